//! The status checks of a standby when the role of the primary becomes vacant, or a server stalls.

use super::{ControllerOutput, Orders, ReplicaController};
use crate::data::operation::{Action, OpOutcome, OpResult, Operation};
use crate::data::packet::GroupPhase;
use crate::data::replication::{Ledger, LogPoint, Position, Progress, STANDBY};
use crate::model;
use crate::model::Service;
use crate::types::id::{NodeId, Stamp};
use crate::types::time::{Span, Time};

/// The controller on the node `beta`, and the cluster state that the node has applied.
struct Standby {
    controller: ReplicaController,
    ledger: Ledger,
    applied: Stamp,
    now: Time,
    calls: u64,
}

impl Standby {
    /// Its first status check has found a standby with a setting that awaits a restart.
    fn new() -> Standby {
        let mut standby = Standby {
            controller: ReplicaController::new(Time::default(), &service()),
            ledger: Ledger::serving("alpha", ""),
            applied: Stamp::default(),
            now: Time::default(),
            calls: 0,
        };
        standby.controller.copy.follow(Some(NodeId::new("alpha")));
        let first = standby.next_check(false);
        standby.answer(&first, &[("settings", "checked"), ("pending_restart", "shared_buffers")]);
        standby
    }

    fn tend(&mut self) {
        let orders = Orders {
            now: self.now,
            own: &NodeId::new("beta"),
            ledger: Some(&self.ledger),
            applied: Some(self.applied),
            granted: false,
            leaves: false,
            resumes: false,
            phase: GroupPhase::Stopped,
            may_start: true,
            may_stop: true,
            wanted: true,
            may_restart: true,
            primary_heard: true,
            peer_progress: Vec::new(),
            writers_here: false,
            readers_here: false,
        };
        self.controller.tend(&orders, &mut self.calls);
    }

    fn next_output(&mut self) -> Option<ControllerOutput> {
        self.tend();
        let mut all = std::iter::from_fn(|| self.controller.poll_output());
        all.find(|output| !matches!(output, ControllerOutput::Event(_)))
    }

    #[track_caller]
    fn next_check(&mut self, urgent: bool) -> Operation {
        let output = self.next_output();
        let Some(ControllerOutput::Run(call)) = output else { panic!("no call: {output:?}") };
        let is_urgent = call.word.roles.as_ref().map(|roles| roles.urgent);
        assert_eq!((call.action, is_urgent), (Action::Status, Some(urgent)));
        *call
    }

    fn answer(&mut self, call: &Operation, more: &[(&str, &str)]) {
        let all = [("role", STANDBY)].into_iter().chain(more.iter().copied());
        let attributes = all.map(|(name, value)| (name.to_owned(), value.to_owned())).collect();
        self.controller
            .finished(call.op, &OpResult { attributes, ..OpResult::of(OpOutcome::Done) });
        self.tend();
    }

    fn vacate(&mut self) {
        self.applied.version += 1;
        self.ledger.vacate(self.applied);
    }

    /// The record chooses it for the position 0/200, and the executor asks for the promotion.
    fn chosen() -> Standby {
        let mut standby = Standby::new();
        standby.vacate();
        let check = standby.next_check(true);
        standby.answer(&check, &[("timeline", "1"), ("end", "0/200")]);

        standby.applied.version += 1;
        let end = LogPoint { timeline: 1, fork: None, position: Position(0x200) };
        standby.ledger = Ledger::new(NodeId::new("beta"), "");
        standby.ledger.progress = Some(Progress::new(standby.applied, end));
        standby.controller.ask(Operation { action: Action::Start, ..check });
        standby
    }

    /// A check finds the server stopped, and cannot read where its log ends.
    fn is_found_stopped(&mut self, urgent: bool) {
        let check = self.next_check(urgent);
        self.controller.finished(check.op, &OpResult::of(OpOutcome::NotRunning));
    }

    fn starts(&mut self) {
        let Some(ControllerOutput::Run(call)) = self.next_output() else { panic!("no call") };
        assert_eq!(call.action, Action::Start);
        self.answer(&call, &[]);
    }

    /// Whether it promotes now. Otherwise it must have refused.
    fn promotes(&mut self) -> bool {
        match self.next_output() {
            Some(ControllerOutput::Run(call)) if call.action == Action::Promote => true,
            Some(ControllerOutput::Answer(_, result)) if result.outcome != OpOutcome::Done => false,
            other => panic!("neither a promotion nor a refusal: {other:?}"),
        }
    }

    fn pass_an_interval(&mut self) {
        self.now += service().interval;
    }
}

fn service() -> Service {
    Service {
        id: "pg".into(),
        agent: model::AgentRef { class: model::AgentClass::Own, name: "pgsql".to_owned() },
        params: [].into(),
        nodes: vec![NodeId::new("alpha"), NodeId::new("beta")],
        kind: model::ServiceKind::Managed,
        on_stale: None,
        timeouts: model::Timeouts::default(),
        interval: Span::secs(2),
        max_lag_bytes: None,
        max_lag_age: None,
        roles: [].into(),
        rise: 1,
        fall: 2,
        fixed_fall: false,
        ranks_by_score: false,
        short_status_timeout: false,
        sync: model::SyncMode::On,
        policy: model::RolePolicy::default(),
        has_events: false,
        validate: None,
        check: None,
        settings: std::sync::Arc::default(),
    }
}

#[test]
fn one_check_is_urgent_and_the_report_about_the_settings_outlasts_it() {
    let mut standby = Standby::new();
    standby.vacate();
    let check = standby.next_check(true);
    standby.answer(&check, &[]);
    let report = standby.controller.copy_report().expect("a report");
    assert_eq!(report.under, standby.applied);
    assert!(report.settings.expect("the settings").pending_restart.contains("shared_buffers"));

    standby.pass_an_interval();
    let check = standby.next_check(false);
    standby.answer(&check, &[]);
    assert_eq!(standby.controller.copy_report().expect("a report").settings, None);
}

#[test]
fn a_check_that_began_before_the_vacancy_is_cancelled_and_does_not_count() {
    let mut standby = Standby::new();
    standby.pass_an_interval();
    let outdated = standby.next_check(false);
    standby.vacate();
    let output = standby.next_output();
    assert!(
        matches!(output, Some(ControllerOutput::Cancel(op)) if op == outdated.op),
        "{output:?}"
    );
    standby.answer(&outdated, &[]);
    assert!(standby.controller.copy_report().expect("a report").under < standby.applied);
    standby.next_check(true);
    assert!(standby.next_output().is_none());
}

#[test]
fn what_a_promotion_publishes_is_reported_before_the_next_status_check() {
    let mut standby = Standby::new();
    standby.pass_an_interval();
    let check = standby.next_check(false);
    standby.answer(&check, &[("score", "1")]);

    standby.applied.version += 1;
    standby.ledger = Ledger::new(NodeId::new("beta"), "");
    standby.controller.ask(Operation { action: Action::Start, ..check });
    let Some(ControllerOutput::Run(promotion)) = standby.next_output() else { panic!("no call") };
    assert_eq!(promotion.action, Action::Promote);
    standby.answer(&promotion, &[("published", "log 7")]);
    let report = standby.controller.copy_report().expect("a report");
    assert_eq!((report.under, report.published.as_deref()), (standby.applied, Some("log 7")));
}

#[test]
fn a_standby_that_streams_between_its_restarts_gets_longer_pauses() {
    let mut standby = Standby::new();
    // The agent never confirms this request, so each start is followed by a stop.
    standby.ledger.renew.insert(NodeId::new("beta"), Stamp::default());
    let (mut starts, mut runs) = (0, true);
    for _ in 0..600 {
        standby.now += Span::millis(100);
        while let Some(ControllerOutput::Run(call)) = standby.next_output() {
            starts += u32::from(call.action == Action::Start);
            runs = call.action == Action::Start || (runs && call.action != Action::Stop);
            match runs {
                true => standby.answer(&call, &[("streams", "yes")]),
                false => {
                    _ = standby.controller.finished(call.op, &OpResult::of(OpOutcome::NotRunning))
                }
            }
        }
    }
    assert_eq!(starts, 7, "in one minute");
}

#[test]
fn r29_a_chosen_standby_is_promoted_only_if_a_new_check_finds_its_position() {
    for (end, is_promoted) in [("0/200", true), ("0/300", true), ("0/1FF", false)] {
        let mut standby = Standby::chosen();
        let check = standby.next_check(true);
        standby.answer(&check, &[("timeline", "1"), ("end", end)]);
        assert_eq!(standby.promotes(), is_promoted, "{end}");
    }
}

#[test]
fn r29_a_chosen_standby_has_three_checks_to_report_its_position() {
    for last in [&[("timeline", "1"), ("end", "0/200")][..], &[]] {
        let mut standby = Standby::chosen();
        for answer in [&[], &[], last] {
            let check = standby.next_check(true);
            standby.answer(&check, answer);
        }
        assert_eq!(standby.promotes(), !last.is_empty());
    }
}

#[test]
fn r29_a_stopped_standby_without_a_position_is_checked_after_its_start() {
    for (end, is_promoted) in [("0/200", true), ("0/1FF", false)] {
        let mut standby = Standby::chosen();
        standby.is_found_stopped(true);
        standby.starts();
        let check = standby.next_check(false);
        standby.answer(&check, &[("timeline", "1"), ("end", end)]);
        assert_eq!(standby.promotes(), is_promoted, "{end}");
    }
}

#[test]
fn r29_a_standby_with_a_score_is_promoted_only_with_the_data_for_which_it_was_chosen() {
    for (after_restart, is_promoted) in [(None, true), (Some("200"), true), (Some("0"), false)] {
        let mut standby = Standby::new();
        standby.vacate();
        let check = standby.next_check(true);
        standby.answer(&check, &[("score", "1"), ("data_position", "200")]);
        standby.applied.version += 1;
        standby.ledger = Ledger::new(NodeId::new("beta"), "");
        standby.ledger.expect_position(Some(200));
        standby.controller.ask(Operation { action: Action::Start, ..check });

        if let Some(position) = after_restart {
            standby.controller.hint();
            standby.is_found_stopped(false);
            standby.starts();
            let check = standby.next_check(false);
            standby.answer(&check, &[("score", "1"), ("data_position", position)]);
            // No coordinator answers.
            standby.now += service().timeouts.start;
        }
        assert_eq!(standby.promotes(), is_promoted, "{after_restart:?}");
    }
}

#[test]
fn r29_a_chosen_standby_that_keeps_stopping_fails_its_promotion() {
    let mut standby = Standby::chosen();
    standby.is_found_stopped(true);
    for _ in 0..2 {
        standby.starts();
        standby.is_found_stopped(false);
    }
    assert!(!standby.promotes());
}

/// Answers each check of a standby in this way after `takes`. Returns when it is stopped.
fn stopped_after(mut standby: Standby, takes: Span, result: &OpResult) -> Span {
    let began = standby.now + service().interval;
    standby.now = began;
    loop {
        match standby.next_output() {
            Some(ControllerOutput::Run(call)) if call.action == Action::Stop => {
                return standby.now.since(began);
            }
            Some(ControllerOutput::Run(call)) => {
                standby.now += takes;
                standby.controller.finished(call.op, result);
            }
            _ => standby.now += Span::millis(100),
        }
        assert!(standby.now < began + Span::secs(300), "it is never stopped");
    }
}

fn result(outcome: OpOutcome, attributes: &[(&str, &str)]) -> OpResult {
    let attributes = attributes.iter().map(|(name, value)| ((*name).into(), (*value).into()));
    OpResult { attributes: attributes.collect(), ..OpResult::of(outcome) }
}

#[test]
fn a_silent_standby_gets_more_time_than_a_failing_one_unless_fall_is_set() {
    for (silent, fixed_fall, seconds) in [
        (None, false, 10..11),
        (Some("server"), true, 10..11),
        (Some("server"), false, 30..38),
        (Some("disk"), false, 120..128),
    ] {
        let mut standby = Standby::new();
        standby.controller.service = Service { fixed_fall, ..service() }.into();
        let attributes = Vec::from_iter(silent.map(|what| ("silent", what)));
        let failed = result(OpOutcome::Failed { code: 1 }, &attributes);
        let after = stopped_after(standby, Span::secs(5), &failed);
        assert!(seconds.contains(&(after.as_millis() / 1000)), "{silent:?}: {after}");
    }
}

#[test]
fn a_standby_that_waits_for_a_silent_primary_is_restarted_late() {
    for (fact, seconds) in [("streams", 10..16), ("connecting", 80..86)] {
        let attributes = [("role", STANDBY), ("position", "0/100"), (fact, "-")];
        let after =
            stopped_after(Standby::new(), Span::ZERO, &result(OpOutcome::Done, &attributes));
        assert!(seconds.contains(&(after.as_millis() / 1000)), "{fact}: {after}");
    }
}
