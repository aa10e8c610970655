//! When the executor calls `status`, and how it acts on the answer.

use super::script::{RUNS, UP, check, cluster};
use crate::model::AgentClass;
use crate::types::time::Span;
use std::sync::Arc;

#[test]
fn maintenance_keeps_checking_resources_that_should_stop() {
    check(UP).check(
        "maintenance on =>
         want stop => !group-stopping
         changed b => b status",
    );
}

#[test]
fn a_failure_dates_from_between_two_checks_whoever_has_run_them() {
    let mut bench = check(UP);
    bench.check(
        "+1s =>
         observed c works =>
         +2s =>
         observed c fails => c status
         +50ms =>",
    );
    bench.step("c status not-running");
    assert_eq!(bench.lasted["resource-failed"], Some(Span::millis(2050)));
}

#[test]
fn a_failure_dates_from_its_event_or_from_between_two_polls() {
    let lasted = |script: &str| {
        let mut bench = check("");
        bench.executor.configure(bench.now, &cluster("g: a"));
        bench.check(RUNS);
        bench.check("a status done =>\n +10s => a status\n a status done =>");
        bench.check(script);
        bench.step("a status not-running");
        bench.lasted["resource-failed"]
    };
    let poll = "+10s => a status\n +1s =>\n a status failed => a status";
    assert_eq!(lasted(poll), Some(Span::secs(6)));
    let slow = "+10s => a status\n +4s =>\n a status done =>\n +10s => a status";
    assert_eq!(lasted(slow), Some(Span::secs(7)));
    assert_eq!(lasted("+8s =>\n changed a => a status\n +1s =>"), Some(Span::secs(1)));
}

#[test]
fn clear_rechecks_unclear_resources_at_once() {
    check(
        "groups g: a => a status
         a status failed => [unknown]
         clear => a status",
    );
}

#[test]
fn successful_check_does_not_cancel_a_failed_start() {
    check(
        "groups g: a => a status
         a status not-running =>
         want run => a start, !group-starting
         want hold =>
         a start failed => !start-failed
         +10s => a status
         a status done => [starting]",
    );
}

#[test]
fn i2_resource_found_running_after_a_starting_one_is_stopped_at_once() {
    check(
        "groups g: a b* => a status, b status
         a status not-running =>
         b status not-running =>
         want run => a start, !group-starting
         changed b => b status
         b status done => !found-running, b stop",
    );
}

#[test]
fn stopped_address_is_checked_often_only_where_it_could_not_run() {
    check(
        "groups g: v+ => v status
         v status not-running/eligible=no =>
         +3s => v status
         v status not-running/eligible=yes =>
         +59s =>
         +1s => v status",
    );
}

#[test]
fn fully_watched_resource_is_polled_once_a_minute() {
    let mut bench = check("");
    bench.executor.configure(bench.now, &cluster("g: a"));
    bench.check(RUNS);
    bench.check(
        "a status done/watched=yes =>
         +59s =>
         +1s => a status
         a status done/watched=yes =>
         changed a => a status
         a status done =>
         +10s => a status
         a status failed/watched=yes => a status",
    );
}

#[test]
fn an_interval_that_was_written_holds_for_a_watched_resource() {
    let mut cluster = cluster("g: a");
    Arc::make_mut(&mut cluster).groups[0].resources[0].may_rest = false;
    let mut bench = check("");
    bench.executor.configure(bench.now, &cluster);
    bench.check(RUNS);
    bench.check("a status done/watched=yes =>\n+10s => a status");
}

/// From an agent, exit code 5 means that nothing is installed. From the admin's command it can mean
/// anything.
#[test]
fn h15_exit_code_5_of_a_check_command_proves_no_stop() {
    for (class, parameter, phase) in [
        (AgentClass::Lsb, "check", "unknown"),
        (AgentClass::Lsb, "other", "stopped"),
        (AgentClass::Own, "check", "stopped"),
    ] {
        let mut cluster = cluster("g: a");
        let resource = &mut Arc::make_mut(&mut cluster).groups[0].resources[0];
        resource.agent.class = class;
        resource.params.insert(parameter.into(), "x".into());
        let mut bench = check("");
        bench.executor.configure(bench.now, &cluster);
        bench.check(&format!("want hold => a#x status\na status not-installed => [{phase}]"));
    }
}
