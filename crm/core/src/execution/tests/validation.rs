//! A broken configuration stops no working server in a planned restart.

use super::script::{Bench, UP, check, cluster};
use std::sync::Arc;

/// The group runs as `a b c`, and its edit to `a b#2 c` waits.
fn waiting_edit() -> Bench {
    let mut bench = check(UP);
    bench.check(
        "restart 0 =>
         groups g: a b#2 c! => c#test status [running]
         c status failed => !restart-refused [running]",
    );
    bench
}

#[test]
fn a_restart_begins_only_when_the_command_has_passed() {
    check(UP).check(
        "groups g: a b! c =>
         restart 0 =>
         restart 1 => b#test status [running]
         b status failed => !restart-refused [running]
         restart 1 =>
         restart 2 => b#test status
         b status done => !group-restarting, c stop",
    );
}

#[test]
fn an_edit_waits_until_the_command_passes() {
    waiting_edit().check(
        "+5s => c status
         c status done => c#test status
         c status done => c stop, !group-restarting",
    );
}

#[test]
fn a_rollback_ends_the_wait_without_a_restart() {
    let mut bench = waiting_edit();
    bench.check("groups g: a b c! => [running]\n +5s => c status\n c status done =>");
    assert_eq!(bench.executor.reports()[&"g".into()].validation, None);
}

#[test]
fn a_restart_does_not_carry_a_waiting_edit_past_its_command() {
    let mut bench = waiting_edit();
    bench.check(
        "restart 1 => c#test status
         c status failed => !restart-refused, c#test status
         c status failed => [running]",
    );
}

#[test]
fn a_waiting_edit_delays_neither_a_repair_nor_a_stop() {
    let mut bench = waiting_edit();
    bench.check(
        "changed c => c status
         c status not-running => !resource-failed, !resource-restarting, c stop
         c stop done => unwatch c, c start
         c start done => !group-running
         want stop => c stop, !group-stopping",
    );
}

#[test]
fn an_edit_of_a_group_that_does_not_work_is_not_held_up() {
    let mut bench = check(UP);
    for input in ["changed c", "c status not-running", "groups g: a b c#2!"] {
        bench.step(input);
    }
    assert!(bench.step("c stop done").contains(&"c#2 status".to_owned()));
}

#[test]
fn a_failed_start_counts_only_if_the_edit_keeps_that_resource() {
    for (edit, failures) in [("groups g: a b c x", 1), ("groups g: a b c#2", 0)] {
        let mut bench = check(UP);
        for input in [
            "changed c",
            "c status not-running",
            "c stop done",
            "want hold",
            edit,
            "c start failed",
        ] {
            bench.step(input);
        }
        assert_eq!(bench.executor.failures().len(), failures, "{edit}");
    }
}

#[test]
fn a_new_resource_is_tested() {
    check(UP).check("groups g: a x! b c => c#test status [running]");
}

#[test]
fn an_edit_still_waits_after_the_daemon_has_been_replaced() {
    let mut bench = check("groups g: a x b! => a status, x status, b status");
    bench.executor.recall_definition(&Arc::new(cluster("g: a b").groups[0].clone()));
    bench.check(
        "want run =>
         a status done =>
         b status done =>
         x status not-running => b#test status, !adopted
         b status failed => !restart-refused [running]",
    );
}

#[test]
fn the_command_for_an_edit_runs_after_a_maintenance() {
    check(UP).check(
        "maintenance on =>
         groups g: a b#2! c =>
         maintenance off => b#test status",
    );
}

fn with_readiness_checks() -> Bench {
    let mut bench = check(UP);
    bench.executor.enable_readiness_checks();
    bench
}

#[test]
fn an_edit_waits_for_the_checks_of_its_agents_until_it_is_forced() {
    let mut bench = with_readiness_checks();
    bench.check(
        "groups g: a b c#2 => c#test status\n c status failed => !restart-refused [running]",
    );
    bench.executor.force_edits(true);
    bench.check("want run => c stop, !group-restarting");
}

#[test]
fn an_appended_resource_that_fails_is_withdrawn_until_it_is_cleared() {
    with_readiness_checks().check(
        "groups g: a b c x => c#test status
         c status done => x status
         x status not-running => x start
         x start failed => !edit-withdrawn, x stop
         x stop done => unwatch x, unwatch x [running]
         groups g: a b c x => [running]
         clear => c#test status
         c status done => x status",
    );
}

#[test]
fn the_resources_after_a_withdrawn_one_start_again() {
    with_readiness_checks().check(
        "groups g: a b x c => c#test status
         c status done => c stop, !group-restarting
         c stop done => unwatch c, x status
         x status not-running => x start
         x start missing => !edit-withdrawn, unwatch x, c start
         c start done => !group-running [running]",
    );
}

#[test]
fn a_failed_start_is_ignored_on_request_unless_it_is_that_of_storage() {
    let fail = |resource: &str| {
        let mut bench = check(UP);
        bench.step(&format!("groups g: a b c {resource}"));
        bench.step("x status not-running/eligible=yes");
        bench.step("x start failed");
        bench.phase()
    };
    assert_eq!([fail("x=ignore"), fail("x=ignore*")], ["running", "stopping"]);
}

#[test]
fn a_new_check_that_has_never_passed_restarts_nothing() {
    check(UP).check("groups g: a b? c => check 1\n check 1 fails => !resource-failed [running]");
}
