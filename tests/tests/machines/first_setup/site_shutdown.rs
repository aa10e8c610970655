//! A UPS shuts both nodes of docs/getting-started.md down, while the witness stays on.

use std::time::{Duration, Instant};

use crm_tests::machines::{Laboratory, Machine, Specification};

use super::LONG;
use super::getting_started::{FAILOVER, FENCE_AGENT, FIRST_STEP, WITNESS, await_early_takeover};
use super::reader::Reader;

const SQL: &str = "mariadb -h 10.9.0.100 --connect-timeout=2 -N -u shop -pPASSWORD shop -e";

#[test]
#[ignore = "long: twenty minutes; tests/run machines-long"]
fn r14_a_shutdown_of_the_site_resets_nothing_and_the_owner_returns_alone() {
    let mut lab = Laboratory::new().unwrap();
    let mut reader = Reader::new(&mut lab, Specification::fresh, Specification::debian("witness"));
    reader.follow(FIRST_STEP, FENCE_AGENT);
    reader.follow(WITNESS, FAILOVER);
    let ([owner, standby], client) = (&mut reader.nodes, &mut reader.third);
    client.ok(&format!("{SQL} 'create table written (n int primary key)'")).unwrap();

    let rounds = std::env::var("CRM_ROUNDS").map_or(10, |it| it.parse().unwrap());
    for round in 0..rounds {
        await_early_takeover(standby);
        let coordinator = if round % 2 == 0 {
            hand_coordination_over(owner, standby)
        } else {
            hand_coordination_over(standby, owner)
        };
        await_early_takeover(standby);
        start_writes(client, round);

        let began = Instant::now();
        standby.spawn("systemctl poweroff").unwrap();
        if round % 4 == 0 {
            // The owner is slower, so that the coordinator has exited when its shutdown begins.
            let has_left = "! crm status --json | grep -q '\"coordinator\": *\"beta\"'";
            owner.until(has_left, LONG).unwrap();
        }
        owner.spawn("systemctl poweroff").unwrap();
        while owner.is_on() || standby.is_on() {
            assert!(began.elapsed() < LONG, "a machine was reset, or hangs:\n{}", owner.console());
            std::thread::sleep(Duration::from_millis(100));
        }
        println!("round {round}: {coordinator} coordinated; off after {:.0?}", began.elapsed());
        client.ok("touch /tmp/stop").unwrap();

        owner.power_on().and_then(|()| owner.wait_running()).unwrap();
        client.until(&format!("{SQL} 'select n from written' >/tmp/rows"), LONG).unwrap();
        let lost = client.ok("grep -vxFf /tmp/rows /tmp/acknowledged; true").unwrap();
        assert_eq!(lost.trim(), "", "rows were lost");
        standby.power_on().and_then(|()| standby.wait_running()).unwrap();
    }
}

/// Returns the name of the coordinator.
fn hand_coordination_over(from: &mut Machine, to: &mut Machine) -> String {
    let leads = format!("crm status --json | grep -q '\"coordinator\": *\"{}\"'", to.name());
    from.until(&format!("{leads} || {{ systemctl reload crmd; sleep 5; false; }}"), LONG).unwrap();
    to.name().to_owned()
}

/// Returns when the first row is acknowledged.
fn start_writes(client: &mut Machine, round: u32) {
    let first = round * 10_000;
    let writer = format!(
        "for n in $(seq {first} {}); do
           [ -e /tmp/stop ] && break
           timeout 20 {SQL} \"insert into written values ($n)\" && echo $n >>/tmp/acknowledged
           sleep 0.3
         done",
        first + 9_999
    );
    client.write_file("/tmp/writer", &writer).unwrap();
    client.ok("rm -f /tmp/stop; : >/tmp/acknowledged").unwrap();
    client.spawn("sh /tmp/writer >/dev/null 2>&1").unwrap();
    client.until("test -s /tmp/acknowledged", LONG).unwrap();
}
