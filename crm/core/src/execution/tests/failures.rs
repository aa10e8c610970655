//! Failed `start`, `stop` and `status` calls.

use super::script::{UP, check};
use crate::data::packet::FailureKind;

#[test]
fn an_ignored_failure_is_reported_again_whenever_the_group_runs_without_the_resource() {
    check(
        "groups g: a=ignore b => a status, b status
         a status not-running =>
         b status not-running =>
         want run => a start, !group-starting
         a start failed => !resource-failed, b start
         b start done => !group-running, !resource-failed [running]
         changed b => b status
         b status not-running => !resource-failed, !resource-restarting, b stop
         b stop done => unwatch b, b start
         b start done => !group-running, !resource-failed [running]",
    );
}

#[test]
fn a_failed_start_stops_what_was_started_and_leaves_the_rest_to_the_coordinator() {
    let mut bench = check(
        "groups g: a b c => a status, b status, c status
         a status not-running =>
         b status not-running =>
         c status not-running =>
         want run => a start, !group-starting
         a start done => b start
         b start failed:disk_full => !start-failed, b stop, !group-stopping
         b stop done => unwatch b, a stop
         a stop done => unwatch a, !group-stopped [failed]
         want run => [failed]
         want hold => [failed]
         +1000s => [failed]
         want run =>
         +4s => [failed]",
    );
    let failures = bench.executor.failures().to_vec();
    assert_eq!(failures.len(), 1);
    assert_eq!((failures[0].number, failures[0].kind), (1, FailureKind::Start));
    assert_eq!(bench.reason(), "start of b (b-agent) failed with exit code 1: disk_full");
    assert!(bench.executor.everything_stopped());
    bench.executor.failures_counted(1);
    assert!(bench.executor.failures().is_empty());
    let mut again = check(
        "groups g: a => a status
         a status not-running =>
         want run => a start, !group-starting
         a start timeout => !start-failed, a stop, !group-stopping
         a stop done => unwatch a, !group-stopped [failed]",
    );
    again.check("clear => a start, !group-starting");
    bench.check(
        "want stop => [stopped]
         want run => a start, !group-starting",
    );
}

#[test]
fn a_failed_stop_blocks_the_group_until_it_is_cleared() {
    let mut bench = check(UP);
    bench.check(
        "want stop => c stop, !group-stopping
         c stop timeout => !stop-failed [stopfailed]
         want run => [stopfailed]
         want stop => [stopfailed]
         clear => c stop, !group-stopping
         c stop done => unwatch c, b stop [stopping]",
    );
    assert_eq!(bench.executor.failures()[0].kind, FailureKind::Stop);
}

#[test]
fn a_failed_stop_that_turns_out_to_have_worked_goes_on() {
    check(UP).check(
        "want stop => c stop, !group-stopping
         c stop failed => !stop-failed [stopfailed]
         changed c => c status
         c status not-running => unwatch c, !found-stopped, b stop, !group-stopping [stopping]",
    );
}

#[test]
fn event_triggers_an_immediate_check_and_repair() {
    let mut bench = check(UP);
    bench.check(
        "+1s =>
         changed b => b status
         changed b =>
         b status not-running => !resource-failed, !resource-restarting, c stop [starting]
         c stop done => unwatch c, b stop
         b stop done => unwatch b, b start
         b start done => c start
         c start done => !group-running [running]",
    );
    let restarts: Vec<u32> =
        bench.executor.resources(&"g".into()).iter().map(|r| r.restarts).collect();
    assert_eq!(restarts, [0, 1, 0]);
}

#[test]
fn event_during_a_check_triggers_another_check() {
    check(UP).check(
        "+1s =>
         changed c => c status
         changed c =>
         changed c =>
         c status done =>
         +20ms => c status
         c status done =>
         +100ms =>",
    );
}

/// An event caused by a start triggers no `status` call that would compete with the next start for
/// the processors. Other events are noticed soon.
#[test]
fn event_during_a_start_triggers_a_check_once_the_group_has_settled() {
    check(
        "groups g: a b c => a status, b status, c status
         a status not-running =>
         b status not-running =>
         c status not-running =>
         want run => a start, !group-starting
         changed a =>
         a start done => b start
         +499ms =>
         +1ms => a status
         a status done =>
         b start done => c start
         changed b => b status",
    );
}

#[test]
fn repeated_false_events_are_checked_with_backoff() {
    let mut bench = check(UP);
    bench.check("+1s =>");
    let mut looks = 0;
    for _ in 0..2000 {
        let mut calls = bench.step("changed a");
        calls.extend(bench.step("+10ms"));
        for call in calls.iter().filter(|call| *call == "a status") {
            bench.step(&format!("{call} done"));
            looks += 1;
        }
    }
    assert!((5..30).contains(&looks), "{looks} looks in 20 s");
}

/// I2: nothing is started while an earlier resource's status is unclear.
#[test]
fn i2_start_waits_for_the_recheck_of_an_unclear_earlier_resource() {
    check(UP).check(
        "+1s =>
         changed c => c status
         c status not-running => !resource-failed, !resource-restarting, c stop [starting]
         changed a => a status
         a status failed => a status
         c stop done => unwatch c
         a status done => c start
         c start done => !group-running [running]",
    );
}

#[test]
fn two_failed_checks_move_a_group_but_one_does_not() {
    check(UP).check(
        "changed c => c status
         c status failed => c status [running]
         c status done => [running]
         changed c =>
         +20ms => c status
         c status timeout =>
         +1s => c status
         c status failed => !resource-failed, !resource-restarting, c stop
         c stop done => unwatch c, c start
         c start done => !group-running [running]",
    );
}

#[test]
fn restarts_are_limited_within_the_window_then_the_group_moves() {
    let mut bench = check(
        "groups g: a => a status
         a status not-running =>
         want run => a start, !group-starting
         a start done => !group-running",
    );
    let fail = "
        changed a => a status
        a status not-running => !resource-failed, !resource-restarting, a stop
        a stop done => unwatch a, a start
        a start done => !group-running [running]";
    bench.check(fail);
    bench.check("+4s =>");
    bench.check(fail);
    bench.check("+4s =>");
    bench.check(
        "changed a => a status
         a status not-running => !resource-failed, !group-failed, a stop, !group-stopping
         a stop done => unwatch a, !group-stopped [failed]",
    );
    assert_eq!(bench.executor.failures()[0].kind, FailureKind::Run);
    assert!(bench.reason().contains("2 restarts within 10m are used up"), "{}", bench.reason());
}

#[test]
fn on_fail_decides_the_reaction_to_a_failure() {
    let up = |on_fail: &str| {
        check(&format!(
            "groups g: a={on_fail} b => a status, b status
             a status not-running =>
             b status not-running =>
             want run => a start, !group-starting
             a start done => b start
             b start done => !group-running
             changed a => a status"
        ))
    };
    up("move").check(
        "a status not-running => !resource-failed, !group-failed, b stop, !group-stopping
         b stop done => unwatch b, a stop
         a stop done => unwatch a, !group-stopped [failed]",
    );
    let mut ignore = up("ignore");
    ignore.check("a status not-running => !resource-failed [running]");
    assert_eq!(ignore.reason(), "a (a-agent) is not running");
    ignore.check(
        "changed a => a status
         a status not-running => [running]
         changed a =>
         +20ms => a status
         a status done => !resource-recovered [running]",
    );
    assert_eq!(ignore.reason(), "");
    let mut block = up("block");
    block.check(
        "a status not-running => !resource-failed, !group-blocked [running]
         +9s => b status
         b status not-running => !resource-failed [starting]",
    );
    assert_eq!(block.reason(), "a (a-agent) is not running");
    block.check(
        "clear => b stop
         b stop done => unwatch b, a stop
         a stop done => unwatch a, a start
         a start done => b start
         b start done => !group-running [running]",
    );
}

#[test]
fn a_missing_agent_of_a_running_resource_is_a_failure_that_names_it() {
    let mut bench = check(UP);
    bench.check(
        "changed c => c status
         c status missing => !resource-failed, !resource-restarting, c stop
         c stop missing => !stop-failed [stopfailed]",
    );
    assert!(bench.reason().contains("`c-agent`"), "{}", bench.reason());
}

#[test]
fn steady_state_logs_nothing_and_polls_are_spread() {
    let mut bench = check(UP);
    let mut moments = Vec::new();
    for _ in 0..300 {
        for call in bench.step("+100ms") {
            assert!(call.ends_with(" status"), "{call}");
            moments.push(bench.now);
            let done = bench.step(&format!("{call} done"));
            assert!(done.is_empty(), "{done:?}");
        }
    }
    assert!((8..=10).contains(&moments.len()), "{moments:?}");
    moments.dedup();
    assert!(moments.len() >= 8, "not all in the same instant: {moments:?}");
}

/// An agent that reports a missing prerequisite may already have added an address or a mount.
#[test]
fn start_with_a_missing_prerequisite_is_stopped_and_reported_as_such() {
    let mut bench = check(
        "groups g: a => a status
         a status not-running =>
         want run => a start, !group-starting
         a start not-installed:no_foo => !start-failed, a stop, !group-stopping
         a stop done => unwatch a, !group-stopped [failed]",
    );
    assert_eq!(
        bench.reason(),
        "start of a (a-agent) reports that something it needs is not installed on this node: \
         no_foo"
    );
    bench.check("want run => [failed]");
}

/// Without a coordinator, no other node would ever try.
#[test]
fn group_that_is_not_moved_is_retried_with_backoff() {
    check(
        "groups g: a => a status
         a status not-running =>
         want run => a start, !group-starting
         a start failed => !start-failed, a stop, !group-stopping
         a stop done => unwatch a, !group-stopped [failed]
         +4s => [failed]
         +1s => !trying-again, a start, !group-starting
         a start failed => !start-failed, a stop, !group-stopping
         a stop done => unwatch a, !group-stopped [failed]
         maintenance on =>
         +100s =>
         maintenance off => [failed]
         +10s => !trying-again, a start, !group-starting
         a start failed => !start-failed, a stop, !group-stopping
         a stop done => unwatch a, !group-stopped [failed]
         +19s =>
         want stop => [stopped]
         +100s =>",
    );
}

/// The failed start may have left something running.
#[test]
fn r21_a_failed_stop_counts_after_the_first_start_since_boot_has_failed() {
    check(
        "boot =>
         groups g: a => a status
         a status not-running =>
         want run => a start, !group-starting
         a start failed => !start-failed, a stop, !group-stopping
         a stop failed => !stop-failed [stopfailed]",
    );
}

#[test]
fn a_group_that_was_given_up_keeps_its_reason_until_that_group_is_cleared() {
    let mut bench = check(
        "groups g: a => a status
         a status not-running =>
         want run => a start, !group-starting
         a start failed:full => !start-failed, a stop, !group-stopping
         a stop done => unwatch a, !group-stopped [failed]",
    );
    let group = "g".into();
    bench.executor.clear(bench.now, Some(&"other".into()));
    assert!(bench.executor.cannot_run(&group));
    assert_eq!(bench.executor.resources(&group)[0].reason, Some(bench.reason()));
    bench.executor.clear(bench.now, Some(&group));
    assert!(!bench.executor.cannot_run(&group));
}

#[test]
fn check_after_an_address_stop_is_delayed_in_favour_of_the_move() {
    check(
        "groups g: a+ => a status
         a status not-running =>
         want run => a start, !group-starting
         a start done => !group-running
         want stop => a stop, !group-stopping
         changed a =>
         a stop done => !group-stopped [stopped]
         +20ms => a status",
    );
}
