//! The controller chooses the next call of the agent.

use super::data_check::DataVerdict;
use super::local_copy::CopyState;
use super::{Orders, ROLLED_BACK, ReplicaController};
use crate::data::operation::{Action, OpOutcome, OpResult};
use crate::data::packet::GroupPhase;
use crate::data::replication::{CopyReport, Ledger, Server, SyncOrder};
use crate::data::status::event::EventData;
use crate::rules::Rule;
use crate::types::id::{OpId, Stamp};
use crate::types::time::Span;
use std::sync::Arc;

/// A standby that neither streams nor replays for this long is started anew, because only a start
/// rewinds or copies. The time doubles with each try. While the primary is silent, a start is
/// unlikely to help, so the longest time applies.
const STALLED: Span = Span::secs(10);
const STALLED_MAX: Span = Span::secs(80);

impl ReplicaController {
    /// Takes in the work that has ended, and begins the next call if one is due. `calls` numbers
    /// the calls of all controllers.
    pub(crate) fn tend(&mut self, orders: &Orders<'_>, calls: &mut u64) {
        if self.lead != orders.lead() {
            self.lead = orders.lead();
            self.retries.reset(orders.now);
            (self.retries.starts, self.stream.stalled) = (0, None);
            self.checks.hurry(orders.now);
        }
        self.take_result(orders);
        self.copy.was_left_stopped = orders.granted
            && self.copy.server() == Server::Stopped
            && (self.copy.was_left_stopped || !orders.may_stop);
        // A planned stop of a standby that works is no part of a restart loop.
        if !orders.wanted && self.retries.tries == 0 {
            (self.retries.starts, self.retries.due) = (0, self.retries.due.min(orders.now));
        }
        self.copy.may_reopen |=
            self.copy.server() == Server::Primary || (orders.applied.is_some() && !orders.granted);
        let (restart, has_stopped) =
            (orders.restart(), matches!(self.copy.server(), Server::Stopped | Server::Starting));
        self.copy.restarted = restart.filter(|_| has_stopped || self.copy.restarted == restart);
        self.update_progress(orders);
        self.confirm_before_promotion(orders);
        let data = self.judge_data(orders);
        let waits = self.awaits_standby_positions(orders) || data == DataVerdict::Wait;
        self.answer_without_a_call(orders, data);
        self.open_to_clients(orders);
        if let Some(open) = &self.open {
            if self.is_overtaken(open, orders) {
                self.cancel_open();
            }
            return;
        }
        let is_free = self.copy.server() == Server::Stopped || orders.ledger.is_none();
        if is_free && self.is_redefined() {
            (self.spec, self.checks.is_stale) = (Arc::new(self.service.server()), true);
            self.retries.reset(orders.now);
        }
        let asked = self.for_the_executor(orders).filter(|_| !waits);
        if let Some(action) = asked.or_else(|| self.of_its_own(orders)) {
            *calls += 1;
            self.call(orders, OpId(*calls), action, asked.is_some());
        }
    }

    fn is_redefined(&self) -> bool {
        self.spec.agent != self.service.agent || self.spec.params != self.service.params
    }

    fn answer_without_a_call(&mut self, orders: &Orders<'_>, data: DataVerdict) {
        if self.open.as_ref().is_some_and(|open| open.asked) {
            return;
        }
        match self.asked_action() {
            // The record names another node only after a proof that this one has stopped.
            Some(Action::Status) if !orders.names_own() => {
                self.answer(OpResult::of(OpOutcome::NotRunning));
            }
            // Another check would wait much longer, and delay the report.
            Some(Action::Status) => {
                if let Some(result) = self.checks.unreported.take() {
                    self.answer(result);
                }
            }
            Some(Action::Start) => {
                let refusal = match (orders.ledger, &self.copy.report) {
                    _ if !orders.names_own() => Some("the record does not name its data"),
                    _ if !self.checks.is_stale && self.copy.rollback.is_some() => Some(ROLLED_BACK),
                    _ if self.has_failed_to_confirm() => {
                        Some("its server does not report its position")
                    }
                    (Some(ledger), Some(copy))
                        if !self.checks.is_stale && self.needs_election(ledger, copy) =>
                    {
                        self.copy.may_reopen = true;
                        Some("its server has ended, and a standby may have newer data")
                    }
                    (Some(ledger), Some(copy)) if !self.checks.is_stale => ledger.defect(copy),
                    _ => None,
                };
                let of_data = if let DataVerdict::Refuse(why) = data { Some(why) } else { None };
                if let Some(why) = refusal.or(of_data) {
                    let reason = Some(format!("this node cannot be the primary: {why}"));
                    self.answer(OpResult { reason, ..OpResult::of(OpOutcome::Failed { code: 1 }) });
                }
            }
            _ => {}
        }
    }

    /// Whether the primary must give up its grant, which it does by failing one start. A grant
    /// outlasts a quick reboot. A primary with a score may have lost data in that reboot unnoticed,
    /// and its standbys would copy the loss.
    fn needs_election(&self, ledger: &Ledger, copy: &CopyReport) -> bool {
        copy.may_lose_data_unnoticed()
            && copy.server == Server::Stopped
            && !ledger.standbys.is_empty()
            && !self.copy.may_reopen
    }

    fn for_the_executor(&self, orders: &Orders<'_>) -> Option<Action> {
        let request = self.asked.as_ref()?;
        match (request.operation.action, self.copy.state()) {
            (Action::Stop, _) if request.is_demoted => Some(Action::Status),
            (Action::Stop, _) => Some(Action::Demote),
            // I7: an address that is only for a standby leaves before the promotion.
            (Action::Start, _) if self.checks.is_stale || orders.readers_here => None,
            (Action::Start, CopyState::Stopped | CopyState::Unknown) => Some(Action::Start),
            (Action::Start, _) => Some(Action::Promote),
            _ => Some(Action::Status),
        }
    }

    fn of_its_own(&mut self, orders: &Orders<'_>) -> Option<Action> {
        let member = self.service.nodes.contains(orders.own) || orders.names_own();
        if !member && self.copy.report.as_ref().is_none_or(|copy| copy.server == Server::Stopped) {
            return None;
        }
        let Some(copy) = self.copy.report.as_ref().filter(|_| !self.checks.is_stale) else {
            return Some(Action::Status);
        };
        let status = (self.checks.due <= orders.now).then_some(Action::Status);
        let Some(ledger) = orders.ledger else { return status };
        if orders.needs_check_after(copy.under) {
            return Some(Action::Status);
        }
        let may_try = self.retries.due <= orders.now && self.asked.is_none();
        let serves = orders.granted && orders.names_own() && copy.server == Server::Primary;
        if serves
            && self.tracks_standbys(copy)
            && may_try
            && orders.applied.is_some()
            && !self.feed.is_applied(&self.awaited(orders))
        {
            return Some(Action::Sync);
        }
        if orders.phase == GroupPhase::Running {
            // The executor already orders a status check in each interval.
            return status.filter(|_| {
                self.checks.pause < self.service.interval && self.checks.silence.is_none()
            });
        }
        if !may_try || orders.granted || !orders.phase.is_stopped() {
            return status;
        }
        if let Some(why) = self.why_stop(orders, ledger, copy).filter(|_| orders.may_stop) {
            if self.retries.tries <= 1 && self.retries.failure.is_none() {
                let (service, reason) = (self.service.id.clone(), why.to_string());
                self.emit(EventData::StandbyStopping { service, reason });
            }
            return Some(Action::Stop);
        }
        if self.starts_a_standby(orders, ledger, copy) { Some(Action::Start) } else { status }
    }

    /// Why a server that runs here without the grant has to stop.
    fn why_stop(
        &self,
        orders: &Orders<'_>,
        ledger: &Ledger,
        copy: &CopyReport,
    ) -> Option<&'static str> {
        let renew = ledger.renew.get(orders.own).map(Stamp::to_string);
        // A stall counts only up to the last status check, because nothing is known about the time
        // since.
        let first = if self.stream.is_connecting { STALLED_MAX } else { STALLED };
        let limit = first.doubled(self.retries.tries, STALLED_MAX);
        let stalled = self.stream.stalled.is_some_and(|(first, last)| last.since(first) >= limit);
        match self.copy.state() {
            CopyState::Stopped => None,
            _ if !orders.wanted => Some("no standby is wanted on this node"),
            // The cluster takes over the first primary as it runs.
            _ if orders.names_own() && ledger.promotions.is_empty() => None,
            CopyState::AwaitingStandbys | CopyState::Primary | CopyState::RolledBack => {
                Some("it runs as a primary without the grant")
            }
            CopyState::Unknown if self.checks.failures < self.service.fall => None,
            CopyState::Unknown => Some("it does not answer"),
            _ if !ledger.is_served() => None,
            _ if self.is_redefined() => Some("its parameters have changed"),
            _ if renew.is_some() && renew != copy.renewed => Some("it is to take a new copy"),
            _ if orders.may_restart && orders.restart() != self.copy.restarted => {
                Some("an operator asked for a restart")
            }
            _ if stalled && orders.primary_heard => Some("it does not stream from the primary"),
            _ => None,
        }
    }

    fn starts_a_standby(&self, orders: &Orders<'_>, ledger: &Ledger, copy: &CopyReport) -> bool {
        // I7: the primary's address leaves before a standby can answer there.
        if !orders.wanted || !orders.may_start || orders.names_own() || orders.writers_here {
            return false;
        }
        match self.copy.state() {
            // The primary opens only after a comparison with this standby's data.
            CopyState::Stopped if ledger.data_positions.contains_key(orders.own) => true,
            CopyState::Stopped => ledger.lets_standby_start(copy),
            CopyState::Standby { follows } => {
                ledger.is_served() && follows != Some(&ledger.primary)
            }
            _ => false,
        }
    }

    /// The primary waits for the standbys that the committed record names, and never decides that
    /// by itself.
    pub(super) fn awaited(&self, orders: &Orders<'_>) -> SyncOrder {
        let mut order = orders.ledger.map(Ledger::sync_order).unwrap_or_default();
        if !Rule::WaitEndsByRecord.holds() {
            order
                .awaited
                .retain(|node, _| self.feed.streams().get(node).is_none_or(|one| one.streams));
        }
        order
    }
}
