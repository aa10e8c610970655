//! What `systemctl reboot` costs a client that writes to DRBD.

use std::time::{Duration, Instant};

use crm_tests::machines::records::{self, RecordClient};
use crm_tests::machines::{Machine, Specification};

use crate::minimal_nodes::ALL_GOOD;
use crate::minimal_nodes::SERVICE;
use crate::pair::{CLUSTER, LONG, Pair};
use crate::recorded_pair::RECORDS;

const MARKS: &str = "dmesg | grep -c 'crm-fence-peer.*recorded as stale'; true";
const CONNECTION_CHANGES: &str = "dmesg | grep -c ' conn('; true";

#[test]
#[ignore = "long: fifteen minutes; tests/run stalls"]
fn h24_a_reboot_costs_less_than_a_power_cut_and_marks_the_copy_first() {
    let mut pair = Pair::without_groups(Specification::debian);
    let client = serve_records(&mut pair);
    let (mut owner, mut standby) = (&mut pair.alpha, &mut pair.beta);

    let changes = owner.ok(CONNECTION_CHANGES).unwrap();
    for command in ["reload crmd", "restart crmd", "restart crm-drbd-shutdown"] {
        standby.ok(&format!("systemctl {command}")).unwrap();
        wait_healthy(owner, standby);
        assert_eq!(owner.ok(CONNECTION_CHANGES).unwrap(), changes, "{command}");
    }

    let mut waits = Vec::new();
    for _ in 0..10 {
        let marks = |node: &mut Machine| node.ok(MARKS).unwrap().trim().parse::<u32>().unwrap();
        let before = marks(owner);
        waits.push(longest_wait(&client, || reboot(standby)));
        assert!(marks(owner) > before, "the owner wrote alone without its handler");
        let gap = longest_wait(&client, || wait_healthy(owner, standby));
        println!("the standby left in {:.2?}, and returned in {gap:.2?}", waits.last().unwrap());
        waits.push(gap);
    }

    let (mut moves, mut reboots) = (Vec::new(), Vec::new());
    for _ in 0..3 {
        moves.push(longest_wait(&client, || drop(owner.ok("crm migrate web --yes").unwrap())));
        wait_healthy(owner, standby);
        (owner, standby) = (standby, owner);

        reboots.push(longest_wait(&client, || reboot(owner)));
        (owner, standby) = (standby, owner);
        wait_healthy(owner, standby);
    }
    println!("planned moves: {moves:.2?}; reboots of the owner: {reboots:.2?}");

    assert!(client.missing(owner, RECORDS).unwrap().is_empty(), "records were lost");
    assert_eq!(pair.lab.power().requests(), [], "no node may be fenced");
    assert!(waits.iter().all(|it| *it <= Duration::from_secs(1)), "{waits:.2?}");
    assert!(median(reboots) <= median(moves).mul_f32(1.5));
}

fn serve_records(pair: &mut Pair) -> RecordClient {
    let server = records::SERVER;
    let groups = format!(
        "groups:
  web:
    prefer: [alpha, beta]
    resources:
      - drbd: r0
      - filesystem: {{device: /dev/drbd0, at: /srv/web, type: ext4}}
      - process: {{name: server, command: {server} {RECORDS}}}
      - vip: {SERVICE}/24
"
    );
    for node in [&mut pair.alpha, &mut pair.beta] {
        records::install_server(node).unwrap();
    }
    pair.client.power_cut().unwrap();
    pair.alpha.write_file("/root/cluster.yaml", &format!("{CLUSTER}{groups}")).unwrap();
    pair.alpha.ok("crm apply --yes /root/cluster.yaml && crm migrate web alpha").unwrap();
    wait_healthy(&mut pair.alpha, &mut pair.beta);

    let interval = Duration::from_millis(100);
    RecordClient::start(&pair.lab, SERVICE.parse().unwrap(), interval).unwrap()
}

/// Returns when the machine has been reset and has booted again.
fn reboot(node: &mut Machine) {
    node.qmp().unwrap().forget_events().unwrap();
    node.spawn("systemctl reboot").unwrap();
    node.wait_reset(LONG).unwrap();
    node.wait_booted().unwrap();
}

/// The standby is asked, so that the questions do not slow the owner down.
fn wait_healthy(owner: &mut Machine, standby: &mut Machine) {
    standby.until("crm status --check || ! sleep 1", LONG).unwrap();
    owner.until(ALL_GOOD, LONG).unwrap();
}

fn longest_wait(client: &RecordClient, work: impl FnOnce()) -> Duration {
    let began = client.wait_write(Instant::now(), LONG).unwrap().received;
    work();
    client.wait_write(Instant::now(), LONG).unwrap();
    client.longest_gap(began)
}

fn median(mut all: Vec<Duration>) -> Duration {
    all.sort();
    all[all.len() / 2]
}
