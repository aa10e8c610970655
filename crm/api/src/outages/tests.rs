use super::*;
use crate::test_events::*;
use crm_core::data::status::event::{
    Event, EventData, FenceCause, GrantChange, MoveMotive, OperatorAction,
};
use crm_core::types::time::Span;

fn told(entries: &[(u64, &str, EventData)]) -> OutageLog {
    let mut log = OutageLog::new(4);
    for (secs, on, event) in entries {
        let at = Duration::from_secs(*secs);
        log.tell(&StampedEvent {
            number: secs * 1_000_000,
            time: crate::rfc3339(at),
            on: Some((*on).into()),
            event: reworded(event.clone()),
        });
    }
    log
}

#[test]
fn a_dead_node_s_group_was_down_from_its_last_heartbeat_until_another_one_served_it() {
    let log = told(&[
        (10, "alpha", running()),
        (21, "beta", lost(Span::secs(1))),
        (22, "beta", EventData::Fenced { node: "alpha".into(), was_off: false }),
        (22, "beta", decided(GrantChange::Assigned { to: "beta".into() }, MoveMotive::Placement)),
        (24, "beta", running()),
    ]);
    let all: Vec<&Interruption> = log.of(&"web".into()).collect();
    let [only] = all[..] else { panic!("{all:?}") };
    assert_eq!((only.began, only.ended), (Duration::from_secs(20), Some(Duration::from_secs(24))));
    assert_eq!(
        (only.from.as_ref().unwrap().as_str(), only.to.as_ref().unwrap().as_str()),
        ("alpha", "beta")
    );
    assert!(only.fault && !only.by_operator);
    assert_eq!(only.evidence.len(), 2);
    assert!(log.down_since().is_empty());
}

#[test]
fn a_failure_begins_when_it_was_seen_and_goes_on_until_the_group_runs() {
    let log = told(&[
        (10, "alpha", running()),
        (30, "alpha", crashed()),
        (31, "alpha", given_up()),
        (31, "alpha", stopping()),
    ]);
    assert_eq!(log.down_since(), [("web".into(), Duration::from_secs(30))].into());
    assert_eq!(log.all().next().unwrap().lasted(Duration::from_secs(40)), Duration::from_secs(10));
}

#[test]
fn a_failure_counts_from_the_last_good_answer() {
    let mut log = told(&[(10, "alpha", running())]);
    log.tell(&StampedEvent {
        number: 30_000_000,
        time: crate::rfc3339(Duration::from_secs(30)),
        on: Some("alpha".into()),
        event: Event { lasted: Some(Span::secs(12)), ..crashed().into() },
    });
    add(&mut log, 30, 30, "alpha", restarting());
    add(&mut log, 37, 37, "alpha", running());
    assert_eq!(lengths(&log), [19]);
}

#[test]
fn a_node_that_was_only_cut_off_has_served_all_the_time() {
    let interruptions = |on, meanwhile| {
        let (runs, lost) = ((10, "alpha", running()), (20, "beta", lost(Span::ZERO)));
        told(&[runs, lost, (25, on, meanwhile), (900, "alpha", crashed())]).all().count()
    };
    let node = || NodeId::new("alpha");
    assert_eq!(
        interruptions("beta", EventData::FenceFailed { node: node(), reason: String::new() }),
        0
    );
    assert_eq!(interruptions("beta", EventData::Fenced { node: node(), was_off: false }), 1);
    assert_eq!(interruptions("alpha", started()), 1);
    let lost = |at| (at, "beta", lost(Span::secs(2)));
    let twice = told(&[(10, "alpha", running()), lost(20), lost(50), lost(51)]);
    assert_eq!(twice.down_since(), [("web".into(), Duration::from_secs(48))].into());
}

#[test]
fn a_stop_has_the_decision_before_it_as_its_cause() {
    let log = told(&[
        (10, "alpha", running()),
        (
            30,
            "alpha",
            decided(GrantChange::StopOrdered { on: "alpha".into() }, MoveMotive::OperatorMove),
        ),
        (30, "alpha", stopping()),
        (31, "beta", running()),
        (40, "beta", running()),
    ]);
    let causes: Vec<_> = log.all().map(|past| (past.by_operator, past.fault)).collect();
    assert_eq!(causes, [(true, false)]);
}

/// A daemon starts on `on` at `secs`, after `gone` seconds without a sign of life.
fn boot(log: &mut OutageLog, secs: u64, on: &str, gone: Option<u64>) {
    let event = Event { lasted: gone.map(Span::secs), ..reworded(started()) };
    let (number, on) = (secs * 1_000_000, Some(on.into()));
    log.tell(&StampedEvent { number, time: String::new(), on, event });
}

fn add(log: &mut OutageLog, secs: u64, wall: u64, on: &str, data: EventData) {
    let (number, time) = (secs * 1_000_000, crate::rfc3339(Duration::from_secs(wall)));
    log.tell(&StampedEvent { number, time, on: Some(on.into()), event: reworded(data) });
}

fn lengths(log: &OutageLog) -> Vec<u64> {
    log.all().map(|past| past.lasted(Duration::MAX).as_secs()).collect()
}

#[test]
fn a_blackout_counts_from_the_last_sign_of_life_whichever_node_comes_back() {
    for (back, gone, length) in
        [("alpha", Some(15), 17), ("beta", Some(15), 17), ("alpha", None, 2)]
    {
        let mut log = told(&[(10, "alpha", running())]);
        boot(&mut log, 115, back, gone);
        add(&mut log, 116, 116, back, EventData::GroupStarting { group: "web".into() });
        add(&mut log, 117, 117, back, running());
        assert_eq!(lengths(&log), [length]);
        let past = log.all().next().unwrap();
        assert_eq!((past.is_upper_bound(), past.began_earlier), (back == "beta", gone.is_none()));
    }
}

#[test]
fn a_silence_is_no_outage_if_the_node_returns_with_the_group() {
    let silent = || told(&[(10, "alpha", running()), (23, "beta", lost(Span::secs(3)))]);
    let mut log = silent();
    boot(&mut log, 25, "alpha", Some(5));
    add(&mut log, 26, 26, "alpha", EventData::GroupAdopted { group: "web".into() });
    assert_eq!(lengths(&log), [0; 0]);
    for (on, end) in [
        ("beta", EventData::PeerBack { node: "alpha".into() }),
        ("alpha", EventData::Fenced { node: "beta".into(), was_off: false }),
    ] {
        let mut log = silent();
        add(&mut log, 30, 30, on, end);
        assert_eq!(lengths(&log), [0; 0]);
    }
}

#[test]
fn a_lost_carrier_is_an_outage_until_the_group_runs_again() {
    let (group, resource, agent, reason) =
        ("web".into(), "vip".into(), "vip".into(), String::new());
    let log = told(&[
        (10, "alpha", running()),
        (20, "alpha", EventData::CannotRunNow { group, resource, agent, reason }),
        (24, "alpha", EventData::GroupRunning { group: "web".into(), lasted: Span::secs(4) }),
    ]);
    assert_eq!(lengths(&log), [4]);
}

#[test]
fn an_ignored_failure_does_not_lengthen_a_later_move() {
    let log = told(&[
        (10, "alpha", running()),
        (20, "alpha", crashed()),
        (50, "alpha", stopping()),
        (51, "beta", running()),
    ]);
    assert_eq!(lengths(&log), [1]);
}

#[test]
fn a_wall_clock_that_is_a_day_ahead_changes_no_length() {
    for (first, second) in [(86_400, 0), (0, 86_400)] {
        let mut log = told(&[(10, "alpha", running())]);
        add(&mut log, 20, 20 + first, "alpha", stopping());
        add(&mut log, 23, 23 + second, "beta", running());
        assert_eq!((lengths(&log), log.all().next().unwrap().began.as_secs()), (vec![3], 20));
    }
}

#[test]
fn an_operator_s_stop_does_not_lower_the_availability() {
    let stop = decided(GrantChange::StopOrdered { on: "alpha".into() }, MoveMotive::OperatorStop);
    let mut log = told(&[
        (0, "alpha", running()),
        (50, "alpha", stop),
        (50, "alpha", stopping()),
        (950, "alpha", EventData::GroupStarting { group: "web".into() }),
        (951, "alpha", running()),
    ]);
    assert_eq!(log.availability(1_000_000_000)[&"web".into()].day.percent(), Some(99.0));
    assert!(!log.is_disordered());
    add(&mut log, 40, 40, "beta", lost(Span::ZERO));
    assert!(log.is_disordered());
}

#[test]
fn an_external_fault_is_an_outage_while_it_lasts_unless_it_is_over_at_once() {
    let (group, resource, agent, reason) =
        ("web".into(), "vip".into(), "vip".into(), String::new());
    let fault = (20, "alpha", EventData::CannotRunNow { group, resource, agent, reason });
    let log = told(&[(10, "alpha", running()), fault.clone()]);
    assert_eq!(log.availability(30_000_000)[&"web".into()].day.percent(), Some(50.0));
    assert_eq!(
        lengths(&told(&[(10, "alpha", running()), fault, (20, "alpha", running())])),
        [0; 0]
    );
}

#[test]
fn a_fencing_counts_from_its_request() {
    let (node, cause) = (|| NodeId::new("alpha"), FenceCause::Operator);
    let log = told(&[
        (10, "alpha", running()),
        (20, "beta", EventData::Fencing { node: node(), agents: Vec::new(), cause }),
        (23, "beta", EventData::Fenced { node: node(), was_off: false }),
        (24, "beta", running()),
    ]);
    assert_eq!(lengths(&log), [4]);
    assert!(log.all().all(Interruption::is_upper_bound));
}

#[test]
fn an_outage_ends_when_an_operator_stops_the_failed_group() {
    let action = Some(OperatorAction::Stop("web".into()));
    let log = told(&[
        (0, "alpha", running()),
        (90, "alpha", given_up()),
        (100, "beta", EventData::Operator { by: String::new(), command: String::new(), action }),
        (1000, "alpha", EventData::GroupStarting { group: "web".into() }),
        (1000, "alpha", running()),
    ]);
    assert_eq!(Vec::from_iter(log.all().map(|it| it.stopped)), [false, true]);
    assert_eq!(log.availability(1_000_000_000)[&"web".into()].day.percent(), Some(90.0));
}

#[test]
fn frozen_io_is_an_outage_until_it_thaws_or_the_group_runs_elsewhere() {
    let (group, lasted) = (GroupId::new("web"), Span::secs(2));
    let (resource, reason) = ("drbd".into(), "I/O is suspended".to_owned());
    let frozen = EventData::GroupFrozen { group: group.clone(), resource, reason, lasted };
    let thawed = (50, "alpha", EventData::GroupThawed { group, lasted });
    let moved = vec![(40, "alpha", stopping()), thawed.clone(), (55, "beta", running())];
    for (rest, end) in [(vec![thawed], 50), (moved, 55)] {
        let log =
            told(&[vec![(10, "alpha", running()), (22, "alpha", frozen.clone())], rest].concat());
        let outages: Vec<_> = log.all().map(|it| (it.began.as_secs(), it.ended)).collect();
        assert_eq!(outages, [(20, Some(Duration::from_secs(end)))]);
    }
}

#[test]
fn an_outage_that_several_nodes_saw_counts_once_and_lasts_through_the_takeover() {
    let unserved = || EventData::GroupUnserved {
        group: "web".into(),
        reason: "the disk hangs".to_owned(),
        lasted: Span::secs(1),
    };
    let served = || EventData::GroupServed { group: "web".into(), node: "alpha".into() };
    let log = told(&[
        (10, "alpha", running()),
        (21, "beta", unserved()),
        (22, "alpha", unserved()),
        (50, "beta", served()),
        (51, "alpha", served()),
        (101, "beta", unserved()),
        (291, "beta", lost(Span::secs(1))),
        (296, "beta", running()),
        // The service that it needs is down on beta too.
        (
            297,
            "beta",
            EventData::GroupUnserved {
                group: "web".into(),
                reason: String::new(),
                lasted: Span::secs(2),
            },
        ),
    ]);
    let now = Duration::from_secs(300);
    let found = log.all().map(|past| (past.lasted(now).as_secs(), past.kept_running));
    assert_eq!(Vec::from_iter(found), [(30, true), (196, false), (4, false)]);
    assert_eq!(log.states(), [("web".into(), RecordedState::Impaired)].into());
    assert_eq!(log.totals().map(|(_, totals)| totals.takeovers).sum::<u64>(), 1);
}

#[test]
fn the_late_stop_of_a_machine_that_was_paused_is_no_planned_move() {
    let log = told(&[
        (10, "alpha", running()),
        (20, "alpha", stopping()),
        (23, "beta", lost(Span::secs(3))),
        (25, "beta", running()),
    ]);
    assert!(log.all().all(|past| past.fault && past.cause.contains("fell silent")));
}

fn start_failed(reason: &str) -> EventData {
    EventData::StartFailed { group: "web".into(), resource: "app".into(), reason: reason.into() }
}

#[test]
fn the_account_names_the_last_failed_start_and_who_has_ended_the_outage() {
    let (by, command) = ("root".to_owned(), "crm clear web".to_owned());
    let clear = EventData::Operator { by, command, action: None };
    let starting = EventData::GroupStarting { group: "web".into() };
    let retry = EventData::Retrying { group: "web".into(), next_in: Span::ZERO };
    let ending = |last: &[(u64, &str, EventData)]| {
        let failed = [
            (10, "alpha", running()),
            (20, "alpha", restarting()),
            (21, "alpha", start_failed("it is locked")),
            (22, "beta", start_failed("no space is left")),
        ];
        let log = told(&[&failed, last, &[(193, "alpha", running())]].concat());
        let outage = log.all().next().unwrap();
        assert_eq!((outage.length(Duration::MAX).as_str(), outage.restart), ("2 min 53 s", None));
        outage.ending()
    };

    let error = "; the last failed start: on beta no space is left";
    assert_eq!(
        ending(&[(100, "beta", clear.clone()), (101, "alpha", starting.clone())]),
        format!("alpha served it after root ran `crm clear web`{error}")
    );
    for by_itself in [
        [(100, "beta", clear.clone()), (150, "alpha", starting.clone())],
        [(100, "beta", clear.clone()), (101, "beta", retry)],
        [(100, "alpha", starting), (190, "beta", clear)],
    ] {
        assert_eq!(ending(&by_itself), format!("the cluster restarted it on alpha{error}"));
    }
}

#[test]
fn a_silence_lowers_the_availability_only_once_it_is_confirmed() {
    let mut log = told(&[(10, "alpha", running()), (20, "beta", lost(Span::ZERO))]);
    let down = |log: &OutageLog| log.availability(140_000_000)[&"web".into()].day.down_ms;
    assert_eq!(down(&log), 0);
    add(&mut log, 130, 130, "beta", EventData::Fenced { node: "alpha".into(), was_off: true });
    assert_eq!(down(&log), 120_000);
}

#[test]
fn a_fencing_after_a_blackout_counts_from_the_owner_s_last_sign_of_life() {
    for (beta_gone, at_first) in [(25, 101), (625, 701)] {
        let mut log = told(&[(10, "alpha", running())]);
        boot(&mut log, 1025, "beta", Some(beta_gone));
        add(
            &mut log,
            1080,
            1080,
            "beta",
            EventData::Fenced { node: "alpha".into(), was_off: true },
        );
        add(&mut log, 1101, 1101, "beta", running());
        assert_eq!(lengths(&log), [at_first]);

        boot(&mut log, 1200, "alpha", Some(200));
        assert_eq!(lengths(&log), [101]);
        assert_eq!(log.availability(1_300_000_000)[&"web".into()].day.down_ms, 101_000);
    }
}

#[test]
fn the_move_away_from_a_disk_that_has_hung_belongs_to_the_fault() {
    let (group, lasted) = (GroupId::new("web"), Span::ZERO);
    let (resource, reason) = ("drbd".into(), String::new());
    let frozen = EventData::GroupFrozen { group: group.clone(), resource, reason, lasted };
    for (moved, is_fault) in [(217, true), (300, false)] {
        let log = told(&[
            (10, "alpha", running()),
            (20, "alpha", frozen.clone()),
            (216, "alpha", EventData::GroupThawed { group: group.clone(), lasted }),
            (moved, "alpha", stopping()),
            (moved + 44, "beta", running()),
        ]);
        assert_eq!(log.all().last().map(|it| it.fault), Some(is_fault));
    }
}

#[test]
fn a_starved_daemon_is_no_outage_but_a_paused_machine_is() {
    let finding = crm_core::data::status::event::SilenceFinding::AnswersPing;
    let answers = (24, "beta", EventData::SilenceProbed { node: "alpha".into(), finding });
    for (meanwhile, expected) in [(Some(answers), vec![]), (None, vec![10])] {
        let mut events = vec![(10, "alpha", running()), (23, "beta", lost(Span::secs(3)))];
        events.extend(meanwhile);
        events.push((30, "alpha", EventData::Stalled { gap: Span::secs(10) }));
        assert_eq!(lengths(&told(&events)), expected);
    }
}

#[test]
fn a_group_that_waits_after_a_blackout_has_been_down_since_the_blackout() {
    let (group, reason, lasted) = ("web".into(), String::new(), Span::secs(1));
    let unserved = EventData::GroupUnserved { group, reason, lasted };
    let adopted = EventData::GroupAdopted { group: "web".into() };
    for (meanwhile, length) in [(None, 93), (Some(adopted), 7)] {
        let mut log = told(&[(10, "alpha", running())]);
        boot(&mut log, 115, "beta", Some(15));
        boot(&mut log, 180, "alpha", Some(80));
        meanwhile.into_iter().for_each(|event| add(&mut log, 181, 181, "alpha", event));
        add(&mut log, 187, 187, "beta", unserved.clone());
        add(&mut log, 193, 193, "beta", running());
        assert_eq!(lengths(&log), [length]);
    }
}
