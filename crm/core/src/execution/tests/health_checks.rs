//! The `check` of a resource. Checks are numbered in the order in which they begin.

use super::script::{Bench, check};
use crate::data::checks::{CheckFailure, Health};
use crate::data::packet::FailureKind;
use crate::execution::Alternative;

/// Starts `a b c`, of which `b` has a check, until that check has begun. `b` may carry an
/// `on_fail`.
fn starting(b: &str) -> Bench {
    check(&format!(
        "groups g: a {b}? c => a status, b status, c status
         a status not-running =>
         b status not-running =>
         c status not-running =>
         want run => a start, !group-starting
         a start done => b start
         b start done => check 1 [starting]"
    ))
}

fn running(b: &str) -> Bench {
    let mut bench = starting(b);
    bench.check("check 1 fails => [starting]");
    assert!(bench.reason().starts_with("b has started, and its check"), "{}", bench.reason());
    bench.check("check 1 passes => c start\n c start done => !group-running [running]");
    bench
}

fn fault(bench: &Bench) -> Option<Health> {
    bench.executor.reports().remove(&"g".into())?.check_fault.map(|fault| fault.health)
}

#[test]
fn a_failing_check_restarts_its_resource_and_a_late_verdict_is_dropped() {
    let mut bench = running("b");
    bench.check("check 1 fails => !resource-failed, !resource-restarting, c stop, uncheck 1");
    assert_eq!(bench.reason(), "the check of b (command) fails: HTTP status 503");
    bench.check(
        "c stop done => unwatch c, b stop
         b stop done => unwatch b, b start
         b start done => check 2
         check 1 passes => [starting]
         check 2 passes => c start",
    );
}

#[test]
fn a_check_that_never_passes_is_a_failed_start() {
    let mut bench = starting("b");
    bench.check("check 1 fails =>");
    for _ in 0..5 {
        bench.check("+10s => a status, b status\n a status done =>\n b status done => [starting]");
    }
    bench.check("+9s => [starting]\n +1s => !start-failed, b stop, uncheck 1, !group-stopping");
    assert_eq!(bench.executor.failures()[0].kind, FailureKind::Start);
}

#[test]
fn a_group_can_be_stopped_while_it_waits_for_a_check() {
    starting("b").check("want stop => uncheck 1, b stop, !group-stopping");
}

#[test]
fn a_check_that_cannot_be_run_is_reported_and_neither_blocks_nor_fails() {
    let mut bench = starting("b");
    bench.check("check 1 unknown => !check-unknown, c start\n c start done => !group-running");
    assert!(matches!(fault(&bench), Some(Health::Unknown { .. })));
    bench.check("check 1 passes => !check-passed [running]");
    assert_eq!(fault(&bench), None);
}

#[test]
fn in_maintenance_a_failing_check_is_only_reported_and_status_cannot_overrule_it() {
    let mut bench = running("b");
    bench.check(
        "maintenance on =>
         check 1 fails => !resource-failed
         changed b => b status
         b status done => [starting]
         +3s =>
         check 1 passes => b status
         b status done => !resource-recovered, !group-running [running]
         check 1 fails => !resource-failed
         maintenance off => !resource-restarting, c stop, uncheck 1",
    );
}

#[test]
fn a_blocked_resource_is_reported_until_its_check_passes() {
    let mut bench = running("b=block");
    bench.check("check 1 fails => !resource-failed, !group-blocked [running]");
    assert!(fault(&bench).is_some_and(|health| health.is_failing()));
    bench.check("check 1 passes => b status\n b status done => !resource-recovered");
    assert_eq!(fault(&bench), None);
}

#[test]
fn a_resource_is_not_blamed_for_the_failure_of_an_earlier_one() {
    running("b").check(
        "changed a => a status
         a status not-running => !resource-failed, uncheck 1, !resource-restarting, c stop
         check 1 fails =>",
    );
}

#[test]
fn a_check_is_added_and_removed_without_a_restart() {
    running("b").check(
        "groups g: a b c => uncheck 1 [running]
         groups g: a b c? => check 2 [running]
         groups g: a b c? => [running]
         check 2 passes =>
         check 2 fails => !resource-failed, !resource-restarting, c stop, uncheck 2",
    );
}

/// The check of `b` has not passed within the start timeout, and the group cannot move.
fn tolerated(alternative: Alternative) -> Bench {
    let mut bench = starting("b");
    bench.executor.set_alternative(&"g".into(), alternative);
    bench.check(
        "check 1 fails =>
         +20s => a status, b status
         +20s =>
         a status done =>
         b status done =>
         +20s => a status, b status, !resource-failed, c start
         a status done =>
         b status done =>
         c start done => !group-running [running]",
    );
    assert!(bench.executor.failures().is_empty());
    assert!(fault(&bench).is_some_and(|health| health.is_failing()));
    bench
}

#[test]
fn a_resource_that_fails_its_check_everywhere_keeps_running_and_recovers_with_the_check() {
    let mut bench = tolerated(Alternative::Exhausted);
    // The failures on the other nodes expire.
    bench.executor.set_alternative(&"g".into(), Alternative::Available);
    bench.check("clear =>\n check 1 passes => b status\n b status done => !resource-recovered");
}

#[test]
fn a_tolerated_resource_is_repaired_when_it_exits_or_an_untried_node_appears() {
    tolerated(Alternative::Exhausted).check(
        "changed b => b status
         b status not-running => !resource-failed, !resource-restarting, c stop, uncheck 1",
    );
    let mut bench = tolerated(Alternative::NotNow);
    bench.executor.set_alternative(&"g".into(), Alternative::Available);
    bench.check("want run => !resource-restarting, c stop, uncheck 1");
}

#[test]
fn a_check_that_fails_during_a_restart_by_another_program_does_not_count() {
    running("b").check(
        "changed b => b status
         b status failed/busy=yes => uncheck 1, check 2
         check 2 fails => [running]
         +1s => b status
         b status done => uncheck 2, check 3 [running]",
    );
}

#[test]
fn an_expired_certificate_holds_no_start_up() {
    let mut bench = starting("b");
    bench.executor.set_alternative(&"g".into(), Alternative::NotNow);
    bench.check(
        "check 1 expired => !resource-failed, c start
         c start done => !group-running [running]",
    );
    assert!(matches!(fault(&bench), Some(Health::Failing(CheckFailure::Connection { .. }))));
    bench.check("check 1 passes => b status\n b status done => !resource-recovered");

    // Another node may have a renewed certificate.
    starting("b").check("check 1 expired => !start-failed, b stop, uncheck 1, !group-stopping");
}
