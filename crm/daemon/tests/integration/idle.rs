//! What an idle daemon costs (I10): no growth, no log, little work.

#![expect(clippy::disallowed_macros, reason = "a test may print")]

use crate::support::{self, Machine};
use crm_core::data::packet::GroupPhase;
use crm_core::data::status::{NodeState, Status};
use crm_test_support::may_run_as_root;
use std::fs;
use std::time::Duration;

/// Only root may list them, because the daemon protects its memory from its own user.
fn descriptors(pid: i32) -> usize {
    // An agent call holds descriptors briefly, but a leaked one shows in every count.
    let counts = (0..20).map(|_| {
        std::thread::sleep(Duration::from_millis(10));
        fs::read_dir(format!("/proc/{pid}/fd")).expect("fd").count()
    });
    counts.min().expect("a count")
}

/// Resident memory in KiB, and processor time in clock ticks.
fn cost(pid: i32) -> (u64, u64) {
    let status = fs::read_to_string(format!("/proc/{pid}/status")).expect("status");
    let resident = status.lines().find_map(|line| line.strip_prefix("VmRSS:")).expect("VmRSS");
    let stat = fs::read_to_string(format!("/proc/{pid}/stat")).expect("stat");
    let fields: Vec<&str> =
        stat.rsplit_once(')').map_or(Vec::new(), |(_, rest)| rest.split_whitespace().collect());
    let ticks = |place: usize| fields[place].parse::<u64>().expect("number");
    let resident = resident.trim().trim_end_matches(" kB").parse().expect("number");
    (resident, ticks(11) + ticks(12))
}

#[test]
fn i10_an_idle_pair_neither_grows_nor_logs() {
    let seconds: u64 =
        std::env::var("CRM_IDLE_SECONDS").ok().and_then(|text| text.parse().ok()).unwrap_or(5);
    let (mut alpha, mut beta) = Machine::pair("  g: {resources: [ocf:test:on]}");
    for machine in [&mut alpha, &mut beta] {
        machine.agent("on", "case $1 in monitor) [ -e $P/../on ] || exit 7;; start) touch $P/../on;; stop) rm -f $P/../on;; esac");
        machine.start();
    }
    // Wait until start-up is over: beta becomes a voter a few seconds after first contact.
    let done = |s: &Status| {
        s.nodes.len() == 2
            && s.nodes
                .iter()
                .all(|n| n.voter && n.state == NodeState::Online && n.applied == Some(s.stamp))
            && s.groups[0].phase == GroupPhase::Running
    };
    alpha.wait_for("both vote", done);
    beta.wait_for("both vote", done);
    // The last lines may still be queued for the log.
    std::thread::sleep(Duration::from_millis(500));
    let last = alpha.client().stream(None, false).expect("events").last();
    let last = last.expect("an event").expect("readable");
    support::wait_until("the last event in the log", || alpha.log().contains(&last.event.text));
    let descriptors_before = may_run_as_root().then(|| descriptors(alpha.pid()));
    let (lines, before) = (alpha.log().lines().count(), cost(alpha.pid()));
    std::thread::sleep(Duration::from_secs(seconds));
    let after = cost(alpha.pid());
    println!(
        "resident {} KiB, {} ms of processor time in {seconds} s",
        after.0,
        (after.1 - before.1) * 10
    );
    assert_eq!(
        alpha.log().lines().count(),
        lines,
        "a steady cluster logs nothing\n{}",
        alpha.log()
    );
    if let Some(before) = descriptors_before {
        assert_eq!(descriptors(alpha.pid()), before, "descriptors");
    }
    assert!(after.0 < before.0 + 512, "memory grew from {} to {} KiB", before.0, after.0);
    assert!(after.1 - before.1 < seconds * 20, "more than a fifth of a processor");
}
