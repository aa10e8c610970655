//! A resource that does not answer, as opposed to one that answers with an error.

use super::script::{Bench, RUNS, check, cluster};
use crate::data::replication::PRIMARY;
use crate::execution::Want;
use crate::model::{Follow, Resource};
use crate::types::time::Span;
use std::sync::Arc;

const SILENT: &str = "failed/silent=server";
const HUNG_DISK: &str = "failed/silent=disk/outside=hangs/reads_disk=yes";
const FROZEN: &str = "done/frozen=disk";

/// A running group of `a` and `b`, whose status checks have just begun.
fn running(resources: &str, change_b: impl FnOnce(&mut Resource)) -> Bench {
    let (mut bench, mut cluster) = (check("groups =>"), cluster(&format!("g: {resources}")));
    change_b(&mut Arc::make_mut(&mut cluster).groups[0].resources[1]);
    bench.executor.configure(bench.now, &cluster);
    for input in ["want run", "a status done", "b status done", "changed a", "changed b"] {
        bench.step(input);
    }
    bench
}

/// Answers the open checks once a second. Returns the events, each with its second.
fn answer(bench: &mut Bench, seconds: u64, [a, b]: [&str; 2]) -> Vec<String> {
    let mut events = Vec::new();
    for second in 1..=seconds {
        let mut made = bench.step("+1s");
        for (call, result) in [("a status", a), ("b status", b)] {
            if bench.is_open(call) {
                made.extend(bench.step(&format!("{call} {result}")));
            }
        }
        let kinds = made.iter().filter_map(|it| it.strip_prefix('!'));
        events.extend(kinds.map(|kind| format!("{second} {kind}")));
    }
    events
}

#[test]
fn a_server_that_stays_silent_is_reported_at_once_and_restarted_after_its_time() {
    for (timeout, is_short, limit) in [(20, false, 30), (50, false, 50), (4, true, 4)] {
        for result in [SILENT, "timeout"] {
            let mut bench = running("a b", |it| {
                it.timeouts.status = Span::secs(timeout);
                it.options.short_status_timeout = is_short;
            });
            let events = answer(&mut bench, 60, ["done", result]);
            assert_eq!(events[..2], ["2 group-frozen", &format!("{limit} resource-failed")]);
            assert!(bench.is_open("b stop"));
        }
    }
}

/// A server whose next status check is due in ten seconds.
fn polled() -> Bench {
    let mut bench = check("");
    bench.executor.configure(bench.now, &cluster("g: a"));
    bench.check(RUNS);
    bench.check("a status done =>\n +10s => a status\n a status done =>");
    bench
}

#[test]
fn a_hang_dates_from_between_two_checks_or_from_a_check_that_it_has_slowed_down() {
    for (last_good_check, lasted) in [("+0s", 8), ("+4s", 12)] {
        let mut bench = polled();
        for input in ["+10s", last_good_check, "a status done", "+10s", "+3s"] {
            bench.step(input);
        }
        bench.step(&format!("a status {SILENT}"));
        assert_eq!(bench.lasted["group-frozen"], Some(Span::secs(lasted)));
    }
}

#[test]
fn a_hang_does_not_reach_back_into_the_last_one() {
    let (mut bench, silent) = (polled(), format!("a status {SILENT}"));
    for input in ["+10s", "+3s", &silent, "+15s", "a status done", "+10s", "+3s", &silent] {
        bench.step(input);
    }
    assert_eq!(bench.lasted["group-frozen"], Some(Span::secs(8)));
}

#[test]
fn a_hang_does_not_reach_back_into_a_shortage_that_was_excused() {
    let mut bench = polled();
    for input in ["+10s", "a status failed/shortage=yes", "+1s", "+3s"] {
        bench.step(input);
    }
    bench.step(&format!("a status {SILENT}"));
    assert_eq!(bench.lasted["group-frozen"], Some(Span::secs(3)));
}

#[test]
fn a_brief_silence_is_no_outage_however_long_ago_the_last_check_was() {
    let mut bench = polled();
    for input in ["+10s", "+1s", &format!("a status {SILENT}"), "a status done"] {
        bench.step(input);
    }
    assert!(!bench.lasted.contains_key("group-frozen"));
}

#[test]
fn an_error_during_a_silence_counts_at_once() {
    let silent = || {
        let mut bench = running("a b", |_| {});
        answer(&mut bench, 6, ["done", SILENT]);
        bench
    };
    for error in ["not-running", "failed"] {
        assert_eq!(answer(&mut silent(), 1, ["done", error])[0], "1 resource-failed");
    }
    silent().check(
        "changed b => cancel b status
         b status cancelled => b status",
    );
}

#[test]
fn a_server_that_answers_again_in_time_is_left_alone() {
    let mut bench = running("a b", |_| {});
    for _ in 0..3 {
        bench.step("changed b");
        assert_eq!(answer(&mut bench, 28, ["done", SILENT]).len(), 1);
        let report = bench.executor.reports().remove(&"g".into()).expect("a report");
        assert!(report.frozen.is_some_and(|why| why.starts_with("b is silent")));
        assert_eq!(answer(&mut bench, 1, ["done", "done"]), ["1 group-thawed"]);
    }
}

#[test]
fn a_frozen_group_that_fails_or_stops_has_not_thawed() {
    let frozen = || {
        let mut bench = running("a b", |_| {});
        assert_eq!(answer(&mut bench, 6, ["done", SILENT]), ["2 group-frozen"]);
        bench
    };
    assert_eq!(
        answer(&mut frozen(), 1, ["done", "not-running"]),
        ["1 resource-failed", "1 resource-restarting"]
    );

    let mut bench = frozen();
    let inputs = ["want stop", "b status cancelled", "b stop done", "a stop done"];
    let made = Vec::from_iter(inputs.into_iter().flat_map(|input| bench.step(input)));
    assert!(made.contains(&"!group-stopped".to_owned()), "{made:?}");
    assert!(!made.contains(&"!group-thawed".to_owned()), "{made:?}");
}

#[test]
fn the_address_of_a_frozen_primary_thaws_only_once_the_primary_serves() {
    let frozen = || {
        let (mut bench, mut cluster) = (check("groups =>"), cluster("g: a b / h: address"));
        let follow = Follow { service: "g".into(), role: PRIMARY.into(), otherwise: None };
        Arc::make_mut(&mut cluster).groups[1].follow = Some(follow);
        bench.executor.configure(bench.now, &cluster);
        bench.executor.want(bench.now, &[("g".into(), Want::Run), ("h".into(), Want::Run)].into());
        for input in ["changed a", "a status done", "b status done", "address status done"] {
            bench.step(input);
        }
        bench.step("changed b");
        assert_eq!(answer(&mut bench, 6, ["done", SILENT]), ["2 group-frozen"; 2]);
        bench
    };
    assert_eq!(answer(&mut frozen(), 1, ["done", "done"]), ["1 group-thawed"; 2]);

    let mut bench = frozen();
    assert_eq!(
        answer(&mut bench, 1, ["done", "not-running"]),
        ["1 resource-failed", "1 resource-restarting"]
    );
    bench.check(
        "b stop done => unwatch b, b start
         b start done => !group-running, !group-thawed",
    );
}

#[test]
fn the_second_check_gets_the_rest_of_the_time() {
    let mut bench = running("a b", |_| {});
    bench.step("+5s");
    bench.step(&format!("b status {SILENT}"));
    assert_eq!(bench.timeouts["b"], Span::secs(26));
}

#[test]
fn the_silence_of_a_primary_begins_with_the_check_of_its_controller() {
    let mut bench = running("a b", |_| {});
    for input in ["b status done", "+3s", "observed b fails"] {
        bench.step(input);
    }
    bench.step(&format!("b status {SILENT}"));
    bench.step("+1s");
    bench.check(&format!("b status {SILENT} => !group-frozen"));
}

#[test]
fn one_check_that_spans_a_pause_of_the_machine_fails_nothing() {
    let mut bench = running("a b", |_| {});
    bench.step("+45s");
    bench.check("b status timeout => !group-frozen, b status");
}

#[test]
fn a_server_gets_its_time_anew_when_its_volume_is_back() {
    let external_fault = "failed/outside=gone";
    for (stall, seconds) in
        [(FROZEN, 600), (external_fault, 600), (HUNG_DISK, 100), ("timeout", 100)]
    {
        let mut bench = running("a* b", |_| {});
        let mut events = answer(&mut bench, 20, ["done", SILENT]);
        bench.step("changed a");
        events.extend(answer(&mut bench, seconds, [stall, SILENT]));
        events.extend(answer(&mut bench, 29, ["done", SILENT]));
        assert!(!events.iter().any(|it| it.ends_with("failed")), "{stall}: {events:?}");
        answer(&mut bench, 6, ["done", SILENT]);
        assert!(bench.is_open("b stop"), "{stall}");
    }
}

#[test]
fn a_failed_server_is_stopped_only_when_its_volume_is_back() {
    for stall in [FROZEN, HUNG_DISK] {
        for (later, is_restarted) in [("failed", true), ("done", false)] {
            let mut bench = running("a* b", |_| {});
            answer(&mut bench, 60, [stall, "failed"]);
            assert!(!bench.is_open("b stop"), "{stall}");
            answer(&mut bench, 6, ["done", later]);
            assert_eq!(bench.is_open("b stop"), is_restarted, "{stall}");
        }
    }
}

#[test]
fn a_volume_stays_frozen_while_its_agent_hangs() {
    let mut bench = running("a* b", |_| {});
    answer(&mut bench, 5, [FROZEN, "done"]);
    assert_eq!(answer(&mut bench, 600, ["timeout", SILENT]), [""; 0]);
}

#[test]
fn a_disk_that_hangs_is_given_up_much_later_than_one_that_fails() {
    let failed = "failed/outside=error/reads_disk=yes";
    for (hangs_for, then, second) in [(0, failed, 1), (40, failed, 1), (0, HUNG_DISK, 120)] {
        let mut bench = running("a b", |_| {});
        answer(&mut bench, hangs_for, [HUNG_DISK, "done"]);
        let awaits_disk = |it: &Bench| it.executor.reports()[&"g".into()].awaits_disk;
        answer(&mut bench, second - 1, [then, "done"]);
        assert!(!awaits_disk(&bench) && bench.phase() == "running");
        answer(&mut bench, 1, [then, "done"]);
        assert!(awaits_disk(&bench), "{then}");
    }
}

#[test]
fn a_new_daemon_waits_for_a_silent_server_too() {
    let mut bench = check("groups g: a b => a status, b status\n want run =>");
    assert_eq!(answer(&mut bench, 29, ["done", SILENT]), [""; 0]);
    answer(&mut bench, 2, ["done", SILENT]);
    assert!(bench.is_open("b stop"));
}

#[test]
fn a_probe_without_an_answer_is_reported_and_a_frozen_volume_pauses_the_check() {
    let mut bench = running("a* b?", |_| {});
    bench.step("check 1 hangs");
    assert_eq!(answer(&mut bench, 5, ["done", "done"]), ["1 group-frozen"]);
    bench.check("check 1 answers => !group-thawed");

    bench.check("changed a => a status");
    bench.check(&format!("a status {FROZEN} => uncheck 1\n check 1 fails =>"));
    bench.step("+2s");
    bench.check("a status done => check 2");
}
