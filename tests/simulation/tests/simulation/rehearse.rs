//! Runs `crm verify` on the small configurations in `tests/rehearsals/*.yaml`, and compares the
//! effect of each fault on each group with a snapshot. `INSTA_UPDATE=always` rewrites the
//! snapshots. They leave out the figures, so that only a change of behaviour changes them.

use crm_core::types::time::Span;
use crm_sim::rehearse::{self, End, Order, Report, Subject, Token};
use crm_test_support::assert_snapshot;
use std::fmt::Write;
use std::path::{Path, PathBuf};

const ORDER: Order = Order { tries: 2, from: 1, pairs: Some(12), time: None, workers: 2 };

fn folder() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/rehearsals")
}

fn subject(name: &str) -> Subject {
    let path = folder().join(format!("{name}.yaml"));
    Subject::new(&std::fs::read_to_string(path).unwrap()).unwrap()
}

fn verify(name: &str, order: &Order) -> (Subject, Report) {
    let subject = subject(name);
    let report = rehearse::verify(&subject, order, &|_| {}).unwrap();
    (subject, report)
}

/// The part of a report that stays the same as long as the cluster behaves the same.
fn essence(report: &Report) -> String {
    let mut text = String::new();
    for row in &report.rows {
        let mut ends: Vec<&str> = row.ends.iter().map(|(end, _)| end.as_str()).collect();
        ends.sort_unstable();
        let twice = if row.both_s > 0.0 { "TWO HOLDERS" } else { "one holder" };
        let broken = row.breaks.map(|name| format!(" (breaks {name})")).unwrap_or_default();
        let (fault, group, operator) = (&row.fault, &row.group, row.operator);
        let ends = ends.join(" or ");
        let _ = writeln!(text, "{fault}{broken}: {group}: {ends}; {twice}; operator {operator:?}");
    }
    let _ = writeln!(text, "nothing: {}", report.harmless.join("; "));
    let _ = writeln!(text, "{}", if report.kept { "kept" } else { "not kept" });
    text
}

fn is_as_written(name: &str) -> Report {
    let (_, report) = verify(name, &ORDER);
    assert_snapshot(&folder(), name, &essence(&report));
    assert_eq!((report.singles.covered, report.pairs.covered), (report.singles.all, 12));
    report
}

#[test]
fn a_pair_with_devices_keeps_its_promises() {
    let report = is_as_written("pair-device");
    assert!(report.kept, "{}", rehearse::draw(&report));
    let death = report.rows.iter().find(|row| row.id == "dies:alpha").unwrap();
    assert!(death.down_s[2].is_some_and(|down| down > 1.0), "{death:?}");
}

/// From a hang of the serving machine until its group starts elsewhere, in seconds.
fn until_start_after_a_hang(subject: &Subject) -> f64 {
    let events = "1s hang alpha 100s";
    let timeline = rehearse::simulate(subject, events, 1, Some(60_000_000), false).unwrap();
    let start =
        timeline.iter().find(|line| line.who == "beta" && line.text.starts_with("start db/"));
    start.unwrap().at as f64 / 1e6 - 1.0
}

#[test]
fn r6_a_rehearsal_waits_as_long_as_the_budget_says_for_the_measured_devices() {
    for act in [None, Some(Span::millis(270)), Some(Span::secs(3))] {
        let subject = subject("pair-device").with_devices_act(act);
        let usual = crm_config::budget_by(&subject.cluster, act)[0].usual.unwrap();
        let (took, wait) = (until_start_after_a_hang(&subject), usual.wait.as_secs_f64());
        let most = usual.sum().as_secs_f64() + 0.5;
        assert!(wait < took && took < most, "{took} s for {usual:?}");
    }
}

#[test]
fn a_token_carries_the_measured_time() {
    let subject = subject("pair-device").with_devices_act(Some(Span::micros(269_100)));
    let case = Token::parse("freezes:alpha@3.0").unwrap().case(&subject).unwrap();
    let token = Token::of(&case, &subject).to_string();
    assert!(token.ends_with(".270ms"), "{token}");
    assert_eq!(Token::parse(&token).unwrap().devices_act, subject.devices_act);
}

#[test]
fn a_pair_without_fencing_waits_with_its_data() {
    let report = is_as_written("pair-none");
    assert!(report.kept, "{}", rehearse::draw(&report));
    // Only a group without data may run on two nodes (H36).
    assert!(report.rows.iter().any(|row| row.group == "web" && row.both_s > 0.0));
    let judged = report.rows.iter().filter(|row| row.breaks.is_none());
    assert!(judged.filter(|row| row.group == "db").all(|row| row.both_s == 0.0));
}

#[test]
fn a_proxy_pair_follows_its_needs_and_ignores_a_dead_router() {
    let report = is_as_written("pair-proxy");
    assert!(report.kept, "{}", rehearse::draw(&report));
    for id in ["check-fails:uplink:alpha", "service-stays-down:proxy:alpha"] {
        let row = report.rows.iter().find(|row| row.id == id).unwrap();
        assert_eq!(row.ends, [("moves to beta".to_owned(), 2)], "{id}");
    }
    assert!(report.rows.iter().all(|row| row.id != "check-fails:uplink"), "{:?}", report.rows);
}

#[test]
fn three_nodes_with_watchdogs_keep_their_promises() {
    assert!(is_as_written("trio-watchdog").kept);
}

#[test]
fn h36_a_pair_that_moves_data_on_silence_fails_and_shows_both_holders() {
    let (subject, report) = verify("pair-unsafe", &Order { pairs: Some(0), ..ORDER });
    assert!(!report.kept);
    let row = report.rows.iter().find(|row| row.id == "cut:alpha:beta").unwrap();
    assert!(row.both_s > 1.0, "{row:?}");
    let worst = report.worst.iter().find(|worst| worst.failed).unwrap();
    assert!(worst.why.contains("two nodes hold db, with its data"), "{worst:?}");
    // The token reproduces the same run.
    let case = Token::parse(&worst.token).unwrap().case(&subject).unwrap();
    let (timeline, trial) = rehearse::replay(&subject, &case, false).unwrap();
    assert!(trial.groups[0].both > 0, "{:?}", trial.groups);
    let both = |moment: &&rehearse::Moment| moment.text.contains("db IS HELD BY");
    assert!(timeline.iter().any(|moment| both(&moment)), "{timeline:#?}");
    let told = worst.why.rsplit(' ').next().unwrap();
    assert_eq!(told, format!("{:.1}s", trial.groups[0].both as f64 / 1e6));
    let (again, second) = rehearse::replay(&subject, &case, false).unwrap();
    assert_eq!((timeline, trial.digest), (again, second.digest));
}

#[test]
fn same_options_give_the_same_report() {
    let order = Order { tries: 1, pairs: Some(4), ..ORDER };
    let (_, first) = verify("pair-none", &order);
    let (_, second) = verify("pair-none", &Order { workers: 1, ..order });
    assert_eq!(rehearse::draw(&first), rehearse::draw(&second));
    let (_, other) = verify("pair-none", &Order { from: 77, ..order });
    assert_ne!(rehearse::draw(&first), rehearse::draw(&other));
}

#[test]
fn as3_a_device_that_lies_is_shown_and_not_judged() {
    let subject = subject("pair-device");
    let token = |names: &str| Token::parse(&format!("{names}@3.0")).unwrap();
    let both = token("freezes:alpha+device-lies:alpha").case(&subject).unwrap();
    let tries = (1..=12).map(|seed| {
        let case = rehearse::Case { seed, ..both.clone() };
        rehearse::try_once(&subject, &case, false).unwrap()
    });
    let held = tries.filter(|trial| trial.groups[0].both > 0).count();
    assert!(held > 0, "a machine that freezes, is called off and is not: two holders");
    let honest = token("freezes:alpha+device-unreported:alpha").case(&subject).unwrap();
    let trial = rehearse::try_once(&subject, &honest, false).unwrap();
    assert_eq!((trial.groups[0].both, trial.broken.len()), (0, 0));
    assert_ne!(trial.groups[0].end, End::Lost);
}
