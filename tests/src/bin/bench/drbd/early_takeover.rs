//! The same outage with a witness and the times of the layout "Two virtual machines": with
//! `early_takeover`, with the watchdog wait, and with a fencing device that answers at once.

use std::time::{Duration, Instant};

use crm_tests::machines::guarded_pair::{GuardedPair, LONG, NAMES, NODES, RECORDS};
use crm_tests::machines::{Result, records};

use super::INTERVAL;
use super::nodes::AWAIT_FIRST_RECORD;
use crate::table::{Table, median};

const DEVICES: &str = "
  alpha: {agent: command, command: /root/power off alpha, check: /root/power status alpha}
  beta: {agent: command, command: /root/power off beta, check: /root/power status beta}";

fn configuration(is_early: bool, pause: &str, fencing: &str) -> String {
    format!(
        "{NODES}heartbeat: {{lease: 5s, stop_margin: 1s, watchdog: 3s, rejoin_after: 1s,
  tolerated_pause: {pause}}}
fencing: {fencing}
groups:
  db:
    prefer: [alpha, beta]
    early_takeover: {is_early}
    resources:
      - drbd: r0
      - filesystem: {{device: /dev/drbd0, at: /srv, type: ext4}}
      - vip: 10.9.0.100/24
"
    )
}

pub(crate) fn measure(rounds: usize, table: &mut Table) {
    let variants = [
        ("`early_takeover`", configuration(true, "3s", "none")),
        ("the watchdog wait", configuration(false, "3s", "none")),
        ("`early_takeover` without a pause", configuration(true, "0s", "none")),
        ("a fencing device without a pause", configuration(false, "0s", DEVICES)),
    ];
    let pair = &mut GuardedPair::new(1, &variants[0].1, INTERVAL).unwrap();
    start_servers(pair).unwrap();

    let [early, watchdog, at_once, device] = variants.map(|(name, text)| {
        let outages = takeovers(pair, &text, rounds).unwrap_or_else(|it| panic!("{name}: {it}"));
        table.times(&format!("DRBD, power cut to first write: {name}"), &outages, None);
        median(&outages).as_secs_f64()
    });
    table.values("early / the watchdog wait", &[early / watchdog], "times", Some(0.5));
    table.values("early / a device, without a pause", &[at_once / device], "times", Some(1.5));
}

/// The server runs on both nodes, so that its start is not measured.
fn start_servers(pair: &mut GuardedPair) -> Result<()> {
    let server = format!("{} {RECORDS} /root/await.py", records::SERVER);
    let script = format!("ln -sf $(lab-port fence) /root/power-port; {server} &");
    for node in &mut pair.nodes {
        node.write_file("/root/await.py", AWAIT_FIRST_RECORD)?;
        node.write_file("/root/power", include_str!("power.sh"))?;
        node.write_file("/root/at-boot", &script)?;
        node.spawn("chmod +x /root/power; sync; . /root/at-boot")?;
    }
    Ok(())
}

/// The owner is the coordinator in every round, so each takeover includes an election.
fn takeovers(pair: &mut GuardedPair, text: &str, rounds: usize) -> Result<Vec<Duration>> {
    pair.settle(0)?;
    pair.nodes[0].write_file("/root/cluster.yaml", text)?;
    pair.until(0, "crm apply --yes /root/cluster.yaml")?;

    let mut outages = Vec::new();
    let mut owner = usize::from(pair.settle(0)?["groups"][0]["owner"] == NAMES[1]);
    for _ in 0..rounds {
        let cut = Instant::now();
        pair.nodes[owner].power_cut()?;
        owner = 1 - owner;
        let first = pair.client.wait_for(LONG, |ack| ack.sent > cut && ack.node == NAMES[owner])?;
        eprintln!("  {:.2?}", first.received - cut);
        outages.push(first.received - cut);

        let lost = pair.client.missing(&mut pair.nodes[owner], RECORDS)?;
        assert!(lost.is_empty(), "lost {lost:?}");
        pair.nodes[1 - owner].power_on()?;
        pair.settle(owner)?;
    }
    Ok(outages)
}
