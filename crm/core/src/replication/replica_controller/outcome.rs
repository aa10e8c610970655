//! The controller applies the result of a call: it answers the executor, updates the role that
//! groups follow, and schedules the next try.

use super::local_copy::CopyState;
use super::open_call::OpenCall;
use super::{ControllerOutput, Orders, ROLLED_BACK, ReplicaController};
use crate::data::operation::{Action, OpOutcome, OpResult};
use crate::data::packet::GroupPhase;
use crate::data::replication::{CopyReport, Ledger, PRIMARY, STANDBY, Server, SyncState};
use crate::data::replication::{publishable, why_failed};
use crate::data::silence::Silence;
use crate::data::status::event::EventData;
use crate::replication::standby_tracker::StandbyTracker;
use crate::types::time::Span;
use crm_metadata::replica::ReplicaReport;

/// A standby keeps its role for this long outside the limits of lag, so that a burst of writes
/// moves no address.
const GRACE: Span = Span::secs(3);

impl ReplicaController {
    pub(super) fn take_result(&mut self, orders: &Orders<'_>) {
        let Some(result) = self.open.as_mut().and_then(|open| open.result.take()) else { return };
        let Some(call) = self.open.take() else { return };
        let report = ReplicaReport::from_attributes(&result.attributes);
        if call.action == Action::Status {
            return self.status_ended(orders, &call, result, &report);
        }
        let stops = matches!(call.action, Action::Stop | Action::Demote);
        let done =
            result.outcome == OpOutcome::Done || (stops && result.outcome == OpOutcome::NotRunning);
        let may_have_changed = self.copy.server() != Server::Stopped || self.copy.was_left_stopped;
        let reads_final_position =
            stops && done && self.successor_needs_end(orders) && may_have_changed;
        self.checks.start_over();
        self.stream.stalled = None;
        match call.action {
            Action::Start if done && call.asked && !call.cancelled => {
                // The promotion follows.
                self.confirm_after_start();
                self.begin_data_check(orders);
                return self.copy.await_promotion();
            }
            Action::Start if done => self.copy.follow(call.lead.map(|lead| lead.primary)),
            Action::Promote if done => {
                self.feed = StandbyTracker::default();
                let published = publishable(report.published.as_deref());
                self.copy.promote().note_promotion(call.under, published);
            }
            Action::Sync => self.feed.apply(call.awaited, report.position.filter(|_| done)),
            _ if stops => {
                self.feed = StandbyTracker::default();
                self.copy.stop(done);
                self.set_role(None, "its server was stopped");
            }
            _ => {}
        }
        match (call.asked, call.cancelled) {
            // A start without its promotion has not given the executor what it asked for.
            (true, true) if call.action == Action::Start => {
                self.answer(OpResult::of(OpOutcome::Cancelled));
            }
            (true, false) if reads_final_position => {
                self.retries.failure = None;
                self.asked.iter_mut().for_each(|asked| asked.is_demoted = true);
            }
            (true, _) => {
                self.retries.failure = None;
                self.answer(result);
            }
            (false, true) => {}
            (false, false) => self.tried(orders, call.action, (!done).then(|| why_failed(&result))),
        }
    }

    /// Whether the choice of a successor may depend on where the primary's log ends. A node that
    /// leaves cannot report that later.
    fn successor_needs_end(&self, orders: &Orders<'_>) -> bool {
        let is_in_sync =
            |node| orders.ledger.and_then(|it| it.standing(node)) == Some(SyncState::InSync);
        let mut others = self.service.nodes.iter().filter(|node| *node != orders.own);
        self.service.checks_final_position() || (orders.leaves && !others.all(is_in_sync))
    }

    /// Counts a call that the controller began by itself. A start counts as a failed try until the
    /// standby streams. So does a stop after which the status checks still fail.
    fn tried(&mut self, orders: &Orders<'_>, action: Action, why: Option<String>) {
        if why.is_some() || action == Action::Start || self.checks.failures > self.service.fall {
            self.retries.back_off(orders.now, action == Action::Start && why.is_none());
        } else if action == Action::Sync {
            self.retries.tries = 0;
        }
        let why = why.map(|why| format!("{} failed: {why}", action.as_str()));
        if let (Some(why), None) = (&why, &self.retries.failure) {
            self.emit(EventData::ServiceFailed {
                service: self.service.id.clone(),
                reason: why.clone(),
            });
        }
        self.retries.failure = why.map(|why| (action, why));
    }

    fn status_ended(
        &mut self,
        orders: &Orders<'_>,
        call: &OpenCall,
        mut result: OpResult,
        report: &ReplicaReport,
    ) {
        if call.cancelled {
            self.checks.is_stale = true;
        } else {
            let mut copy = CopyReport::read(&result, report, call.under);
            if call.urgent && copy.server == Server::Standby && copy.settings.is_none() {
                copy.settings =
                    self.copy.report.as_ref().and_then(|before| before.settings.clone());
            }
            self.check_log(orders, call.known.as_ref(), &mut copy);
            if report.misnamed || report.needs_restart {
                // The next `start` restarts the standby.
                self.copy.follow(None);
                copy.streams = false;
            }
            self.stream.is_connecting = report.connecting;
            self.count_failed_checks(orders, call, &copy, &result);
            self.apply_status_check(orders, copy, report);
        }
        if call.asked && self.asked.as_ref().is_some_and(|asked| asked.is_demoted) {
            self.answer(OpResult::of(OpOutcome::Done));
        } else if call.asked {
            match (result.outcome, self.copy.state()) {
                (OpOutcome::Done, CopyState::Standby { .. }) => {
                    result.outcome = OpOutcome::NotRunning;
                    result.reason = Some("its server is a standby".to_owned());
                }
                (OpOutcome::Done, CopyState::RolledBack) => {
                    result.outcome = OpOutcome::Failed { code: 1 };
                    result.reason = Some(ROLLED_BACK.to_owned());
                }
                (OpOutcome::Done, CopyState::Unknown) => {
                    result.outcome = OpOutcome::Failed { code: 1 }
                }
                _ => {}
            }
            self.answer(result);
        } else if orders.phase == GroupPhase::Running {
            let works =
                matches!(self.copy.state(), CopyState::AwaitingStandbys | CopyState::Primary);
            self.checks.unreported =
                (self.checks.silence.is_some() && !call.cancelled).then_some(result);
            if !works || !call.cancelled {
                self.outputs.push_back(ControllerOutput::Observed { began: call.began, works });
            }
        }
    }

    fn count_failed_checks(
        &mut self,
        orders: &Orders<'_>,
        call: &OpenCall,
        copy: &CopyReport,
        result: &OpResult,
    ) {
        let earlier = self.checks.silence;
        self.checks.silence = Silence::after(earlier, &self.service.server(), call.began, result);
        match copy.server {
            Server::Unknown => self.checks.count_failure(orders.now, &self.service),
            _ => self.checks.failures = 0,
        }
        // The executor reports the silence of a primary.
        if earlier.is_none() && self.checks.silence.is_some() && !orders.granted {
            let reason = format!("its server is silent: {}", why_failed(result));
            self.emit(EventData::ServiceFailed { service: self.service.id.clone(), reason });
        }
    }

    fn apply_status_check(
        &mut self,
        orders: &Orders<'_>,
        mut copy: CopyReport,
        report: &ReplicaReport,
    ) {
        let now = orders.now;
        let before = self.copy.report.take().unwrap_or_default();
        if copy.server == Server::Unknown {
            (copy.lost, copy.cancelled) = (before.lost, before.cancelled);
        }
        self.copy.report = Some(copy.clone());

        let streaming =
            |feed: &StandbyTracker| feed.streams().values().filter(|one| one.streams).count();
        let streamed = streaming(&self.feed);
        match self.copy.state() {
            CopyState::RolledBack => self.set_role(None, ROLLED_BACK),
            CopyState::AwaitingStandbys | CopyState::Primary if orders.names_own() => {
                let holders = orders.ledger.map(Ledger::holders).unwrap_or_default();
                self.commits_wait = report.awaits.is_some();
                if !self.tracks_standbys(&copy) {
                    self.feed = StandbyTracker::default();
                } else if copy.standbys_report_themselves() {
                    self.feed.read_wait(&self.service, orders.own, report);
                } else {
                    self.feed.read_status(now, &self.service, orders.own, &holders, report);
                }
                let is_open = self.copy.state() == CopyState::Primary;
                if is_open && orders.granted && orders.phase != GroupPhase::Starting {
                    self.set_role(Some(PRIMARY), "");
                }
            }
            CopyState::AwaitingStandbys | CopyState::Primary => {
                self.set_role(None, "its server runs as a primary without the grant")
            }
            CopyState::Stopped => self.set_role(None, "its server does not run"),
            CopyState::Standby { .. } => self.judge_standby(orders, &before, &copy),
            // The server keeps its role until it is stopped.
            CopyState::Unknown | CopyState::Starting => {}
        }
        self.raise_alarms(&before, &copy);
        let same = (before.server, before.streams, streamed)
            == (copy.server, copy.streams, streaming(&self.feed));
        self.checks.plan_next(now, !same, self.service.interval);
    }

    /// A standby has its role while it streams within the limits of lag.
    fn judge_standby(&mut self, orders: &Orders<'_>, before: &CopyReport, copy: &CopyReport) {
        let now = orders.now;
        let is_served = orders.ledger.is_some_and(Ledger::is_served);
        let stalls = is_served && copy.is_stalled_since(before);
        self.stream.stalled =
            stalls.then(|| (self.stream.stalled.map_or(now, |(first, _)| first), now));
        if copy.streams && self.retries.failure.is_none() {
            self.retries.tries = 0;
        }
        // During a failover or a stall the standby has no primary to stream from, and its readers
        // may stay.
        let has_primary = orders.primary_heard && !self.stream.is_connecting && is_served;
        let grace = if has_primary { GRACE } else { self.service.lag_limits().1 };
        if has_primary && !copy.streams && before.staleness(&self.service).is_none() {
            // The stream may have broken only now, however long ago the last check was.
            self.stream.fresh_at = now;
        }
        let is_dropped = copy.leaves_lag_to_coordinator()
            && orders.ledger.is_some_and(|it| it.is_served() && it.standing(orders.own).is_none());
        let too_far = || is_dropped.then(|| "it is too far behind".to_owned());
        match copy.staleness(&self.service).or_else(too_far) {
            None if orders.ledger.is_some() => {
                self.stream.fresh_at = now;
                self.set_role(Some(STANDBY), "");
            }
            Some(why)
                if self.copy.role == Some(PRIMARY) || now.since(self.stream.fresh_at) > grace =>
            {
                self.set_role(None, &why);
            }
            _ => {}
        }
    }

    /// Ends [`CopyState::AwaitingStandbys`] when the standbys have what the primary has recovered.
    pub(super) fn open_to_clients(&mut self, orders: &Orders<'_>) {
        let (Some(ledger), CopyState::AwaitingStandbys) = (orders.ledger, self.copy.state()) else {
            return;
        };
        let has_all =
            |node| self.feed.streams().get(node).is_some_and(|one| one.caught_up.is_some());
        if ledger.all(SyncState::InSync).all(has_all) {
            self.copy.finish_catching_up();
            self.set_role(Some(PRIMARY), "");
        }
    }

    fn raise_alarms(&mut self, before: &CopyReport, copy: &CopyReport) {
        let id = self.service.id.clone();
        if copy.lost > before.lost {
            self.emit(EventData::TransactionsLost { service: id.clone(), count: copy.lost });
        }
        if copy.cancelled > 0 && before.cancelled == 0 {
            self.emit(EventData::CommitCancelled { service: id });
        }
    }

    fn set_role(&mut self, role: Option<&'static str>, why: &str) {
        let (service, reason) = (self.service.id.clone(), why.to_owned());
        let event = match (std::mem::replace(&mut self.copy.role, role), role) {
            (Some(before), None) => EventData::RoleEnded { service, role: before.into(), reason },
            (before, Some(now)) if before != role => {
                EventData::RoleChanged { service, role: now.into(), before: None }
            }
            _ => return,
        };
        self.emit(event);
    }
}
