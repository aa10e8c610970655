//! DRBD 9 with its own quorum and a diskless tiebreaker. These tests fail without `CRM_DRBD_MODULES`, so only
//! the level `drbd-9` runs them.

mod trio;

use std::time::{Duration, Instant};

use crm_tests::machines::records::RecordClient;

use self::trio::Trio;
use crate::minimal_nodes::LONG;
use crate::recorded_pair::RECORDS;
use crate::resource_files::promote;

/// Long enough for a takeover on a busy host, and too short for one that waits for a stop to time out.
const TAKEOVER: Duration = Duration::from_secs(45);
const STOP_TIMEOUT: Duration = Duration::from_secs(60);

/// Why crm asks for a fencing policy even with DRBD's quorum. An isolated Primary loses its connections one
/// after the other. Until the tiebreaker's has timed out too, it has quorum and completes writes on its own disk.
#[test]
#[ignore = "needs DRBD 9; tests/run drbd-9"]
fn quorum_without_a_fencing_policy_loses_a_synced_write() {
    let mut trio = Trio::replicating("io-error");
    // This widens the window, which is otherwise hit only by chance.
    trio.machines[0].ok("drbdsetup net-options r0 2 --ping-timeout=200 --timeout=250").unwrap();
    trio.machines[0].ok("drbdsetup net-options r0 1 --ping-timeout=50 --timeout=60").unwrap();
    trio.machines[0].ok(&write_block(1, "replicated")).unwrap();

    // DRBD holds a new write back until the tiebreaker answers, unless an older one is waiting already.
    trio.isolate("alpha");
    let [alpha, beta, _] = &mut trio.machines;
    alpha.spawn(&write_block(0, "waiting")).unwrap();
    alpha.until("drbdsetup status r0 | grep 'beta connection:'", LONG).unwrap();
    alpha.ok(&write_block(1, "acknowledged")).unwrap();
    alpha.until("drbdsetup status r0 | grep quorum:no", LONG).unwrap();

    beta.until("drbdadm primary r0", LONG).unwrap();
    let block = beta.ok("dd if=/dev/drbd0 bs=4k skip=1 count=1 status=none | head -n 1").unwrap();
    assert_eq!(block, "replicated\n");
}

#[test]
#[ignore = "needs DRBD 9; tests/run drbd-9"]
fn i11_a_lost_tiebreaker_is_a_risk_and_after_its_return_a_takeover_works() {
    let mut trio = Trio::replicating("io-error");
    let client = trio.serve();
    trio.wait_risk("resource-and-stonith", true);
    trio.wait_risk("tiebreaker", false);

    trio.isolate("gamma");
    trio.wait_risk("tiebreaker", true);
    assert_eq!(client.wait_write(Instant::now(), LONG).unwrap().node, "alpha");
    trio.lab.link(1).heal();
    trio.wait_risk("tiebreaker", false);

    trio.machines[0].power_cut().unwrap();
    assert_takeover(&mut trio, &client, TAKEOVER);
}

#[test]
#[ignore = "needs DRBD 9; tests/run drbd-9"]
fn i4_an_owner_whose_writes_fail_without_quorum_is_taken_over() {
    let mut trio = Trio::replicating("io-error");
    let client = trio.serve();
    lose_quorum(&mut trio);
    assert_takeover(&mut trio, &client, TAKEOVER);
    assert!(trio.machines[0].is_on(), "alpha could stop the group, and was fenced nevertheless");
}

/// The server is blocked in the kernel, so the takeover waits until its stop has timed out.
#[test]
#[ignore = "needs DRBD 9; tests/run drbd-9"]
fn i4_an_owner_whose_writes_are_suspended_is_taken_over_late_and_the_check_warns_of_it() {
    let mut trio = Trio::replicating("suspend-io");
    let client = trio.serve();
    lose_quorum(&mut trio);
    assert_takeover(&mut trio, &client, TAKEOVER + STOP_TIMEOUT);

    let findings = trio.machines[1].run("crm drbd check").unwrap().text;
    assert!(findings.contains("on-no-quorum io-error"), "{findings}");
}

/// alpha loses the tiebreaker first. In the other order it could write alone, which makes beta's copy stale.
fn lose_quorum(trio: &mut Trio) {
    trio.lab.link(1).cut_both("alpha", "gamma");
    trio.machines[0].until("drbdsetup status r0 | grep 'gamma connection:'", LONG).unwrap();
    trio.isolate("alpha");
}

/// Without a fencing policy, the takeover needs the operator.
fn assert_takeover(trio: &mut Trio, client: &RecordClient, within: Duration) {
    let fault = Instant::now();
    trio.machines[1].until(&promote("beta", "web"), within).unwrap();
    let outage = client.wait_for(within, |ack| ack.node == "beta").unwrap().received - fault;
    println!("beta acknowledged its first record after {outage:.1?}");

    let missing = client.missing(&mut trio.machines[1], RECORDS).unwrap();
    assert!(missing.is_empty(), "acknowledged, but lost: {missing:?}");
}

fn write_block(number: u32, text: &str) -> String {
    format!("echo {text} | dd of=/dev/drbd0 bs=4k seek={number} oflag=direct conv=sync,fsync")
}
