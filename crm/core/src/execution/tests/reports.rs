//! The executor's reports about a group, for the coordinator and the operator.

use super::script::{Bench, UP, check, cluster};
use crate::data::packet::GroupReport;
use crate::model::OnDiskError;
use std::sync::Arc;

fn report(bench: &Bench) -> GroupReport {
    bench.executor.reports()[&"g".into()].clone()
}

#[test]
fn only_a_definition_that_differs_is_reported_as_waiting() {
    let mut bench = check(UP);
    bench.check(
        "restart 0 =>
         restart 1 => !group-restarting, c stop
         groups g: a b c =>",
    );
    assert!(!report(&bench).redefining);
    assert_eq!(bench.reason(), "an operator asked for a restart");
    bench.check("groups g: a b =>");
    assert!(report(&bench).redefining);
}

#[test]
fn a_group_without_resources_runs_where_it_is_wanted() {
    check(
        "groups g: => [stopped]
         want run => !group-running [running]
         want stop => !group-stopped [stopped]",
    );
}

#[test]
fn users_are_reported_only_of_a_resource_that_runs() {
    for (outcome, users) in [("done", Some("bash")), ("not-running", None)] {
        let mut bench = check("groups g: a => a status");
        bench.step(&format!("a status {outcome}/in_use=bash"));
        assert_eq!(report(&bench).in_use.as_deref(), users);
    }
}

#[test]
fn a_long_text_of_an_agent_is_cut_between_characters() {
    let mut bench = check("groups g: a => a status");
    bench.step(&format!("a status done/in_use={}", "€".repeat(200)));
    assert_eq!(report(&bench).in_use, Some("€".repeat(170)));
}

#[test]
fn i8_only_a_successful_check_updates_eligibility() {
    let failed = "status of d (d-agent) failed with exit code 1";
    for (answer, eligible, reason) in [
        ("not-running/eligible=yes", Some(true), ""),
        ("not-running", None, "d-agent does not say whether it is eligible"),
        ("failed/eligible=yes", None, failed),
        ("failed/eligible=no", None, failed),
    ] {
        let bench = check(&format!("groups g: d* => d status\nd status {answer} =>"));
        let word = &bench.executor.eligibility()[&"g".into()];
        assert_eq!((word.eligible, word.reason.as_str()), (eligible, reason), "{answer}");
    }
}

/// The coordinator would take a starting group with a bad copy for a hindered one, and move it.
#[test]
fn group_with_on_disk_error_stay_reports_no_bad_copy_while_it_starts() {
    let eligible = |bench: &Bench| bench.executor.eligibility()[&"g".into()].eligible;
    for (policy, starting) in [(OnDiskError::Stay, None), (OnDiskError::Move, Some(false))] {
        let mut bench = check(
            "groups g: d* s => d status, s status
             d status done/eligible=no =>
             want run =>
             s status not-running => s start, !group-starting",
        );
        let mut cluster = cluster("g: d* s");
        Arc::make_mut(&mut cluster).groups[0].on_disk_error = policy;
        bench.executor.configure(bench.now, &cluster);
        assert_eq!(eligible(&bench), starting);
        bench.check("s start done => !group-running");
        assert_eq!(eligible(&bench), Some(false));
    }
}

#[test]
fn the_newest_failures_are_kept_until_the_coordinator_has_counted_them() {
    let numbers = |bench: &Bench| -> Vec<u64> {
        bench.executor.failures().iter().map(|failure| failure.number).collect()
    };
    let mut bench = check(
        "groups g: a => a status
         a status not-running =>
         want run => a start, !group-starting",
    );
    for _ in 0..70 {
        bench.step("a start missing");
        bench.step("clear");
    }
    assert_eq!(numbers(&bench), Vec::from_iter(7..=70));
    bench.executor.failures_counted(68);
    assert_eq!(numbers(&bench), [69, 70]);
}
