//! The wait in a tie follows what the nodes measured of their devices (R6).

use crate::protocol::cluster::Lab;
use crate::protocol::common_steps::{apply, ask, logged, settled, until};
use crm_core::Input;
use crm_core::data::command::Command;
use crm_core::types::time::Span;

/// Each of these nodes measures a time. Returns the waits that are recorded for it, as (before, now). All are milliseconds.
fn measure(lab: &mut Lab, times: &[(&str, u64)]) -> Vec<(u64, u64)> {
    let mut waits = vec![lab.record().tie_wait];
    for (node, millis) in times {
        lab.handle(&(*node).into(), Input::DevicesAct { within: Span::millis(*millis) });
    }
    for _ in 0..2000 {
        lab.run(Span::millis(1));
        waits.push(lab.record().tie_wait);
    }
    waits.dedup();
    waits[1..].iter().map(|wait| (wait.before.as_millis(), wait.now.as_millis())).collect()
}

#[test]
fn r6_the_wait_is_at_most_halved_or_doubled_in_two_records() {
    let mut lab = settled("measured a b");
    assert_eq!(
        measure(&mut lab, &[("a", 1000), ("b", 1500)]),
        [(20_000, 10_000), (10_000, 10_000), (10_000, 6000), (6000, 6000)]
    );
    assert_eq!(
        measure(&mut lab, &[("a", 9000)]),
        [(6000, 12_000), (12_000, 12_000), (12_000, 20_000), (20_000, 20_000)]
    );
}

#[test]
fn r6_the_wait_stays_until_every_voter_has_measured() {
    assert_eq!(measure(&mut settled("measured a b"), &[("a", 1000)]), []);
}

/// The halving from the longest wait must not end a little above the measured one.
#[test]
fn r6_the_wait_ends_at_what_was_measured() {
    let mut lab = settled("measured a b");
    assert_eq!(measure(&mut lab, &[("a", 1000), ("b", 1000)]).last(), Some(&(4000, 4000)));
    assert_eq!(measure(&mut lab, &[("b", 1001)]), [(4000, 4010), (4010, 4010)]);
    assert_eq!(measure(&mut lab, &[("b", 1002)]), []);
}

#[test]
fn r6_the_status_names_the_slowest_device_and_the_wait() {
    let times = |lab: &mut Lab| {
        let coordinator = lab.coordinators().pop_first().expect("a coordinator");
        lab.status(&coordinator).fencing_times.expect("devices")
    };
    let mut lab = settled("measured a b");
    let before = times(&mut lab);
    assert_eq!((before.devices_act, before.tie_wait), (None, Some(Span::secs(20))));
    measure(&mut lab, &[("a", 1000), ("b", 1500)]);
    let after = times(&mut lab);
    assert_eq!(after.devices_act, Some(Span::millis(1500)));
    assert_eq!(after.tie_wait, Some(Span::secs(6)));
    assert!(after.shortest_wait < after.tie_wait && after.shortest_wait.is_some());
    let trio = times(&mut settled("measured a b c"));
    assert_eq!((trio.tie_wait, trio.shortest_wait), (None, None));
}

#[test]
fn r6_a_wait_is_recorded_only_where_a_tie_is_possible() {
    for (config, may_tie) in [
        ("measured a b c", false),
        ("measured a b witness", false),
        ("measured a b c witness", true),
    ] {
        let waits = measure(&mut settled(config), &[("a", 1000), ("b", 1000), ("c", 1000)]);
        assert_eq!(!waits.is_empty(), may_tie, "{config}");
    }
}

/// Crashes the follower of a pair, and lets the coordinator propose a record that cannot be
/// committed. Returns how long it takes until the follower is fenced.
fn fenced_after(command: impl FnOnce(&str) -> Option<Command>) -> Span {
    let mut lab = settled("measured a b | g@a h@b");
    let coordinator = lab.coordinators().pop_first().expect("a coordinator");
    let (own, other, follower) = if coordinator == "a" { ("g", "h", "b") } else { ("h", "g", "a") };
    // With more groups, the coordinator has the first turn.
    ask(&mut lab, &coordinator, 1, Command::Stop { group: other.into() });
    lab.run(Span::secs(2));

    lab.crash(&follower.into());
    if let Some(command) = command(own) {
        ask(&mut lab, &coordinator, 2, command);
    }
    until(&mut lab, |lab| !lab.fenced.is_empty())
}

#[test]
fn r6_a_record_in_flight_does_not_cost_the_coordinator_its_turn() {
    let restart = |group: &str| Some(Command::Restart { group: group.into() });
    assert_eq!(fenced_after(restart), fenced_after(|_| None));
}

#[test]
fn r6_a_record_in_flight_does_not_give_the_coordinator_the_first_turn() {
    let mut lab = settled("measured a b | g@a:priority=1 h@b:priority=1");
    let coordinator = lab.coordinators().pop_first().expect("a coordinator");
    let config = |first: &str| {
        let priority = |node: &str| if node == first { 2 } else { 1 };
        format!("measured a b | g@a:priority={} h@b:priority={}", priority("a"), priority("b"))
    };
    let follower = if coordinator == "a" { "b" } else { "a" };
    apply(&mut lab, &coordinator, 1, &config(follower));
    lab.run(Span::secs(2));

    // The follower never gets this record, and uses the first turn.
    lab.cut("a", "b");
    apply(&mut lab, &coordinator, 2, &config(&coordinator));
    lab.run(Span::secs(10));
    assert_eq!(logged(&lab, &format!("to fence node {follower}")), 0, "{:#?}", lab.log);
    assert_eq!(logged(&lab, &format!("to fence node {coordinator}")), 1, "{:#?}", lab.log);
}
