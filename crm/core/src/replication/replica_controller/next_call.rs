//! The controller chooses the next call of the agent.

use super::data_check::DataVerdict;
use super::{ControllerOutput, EAGER, OpenCall, Orders, ROLLED_BACK, ReplicaController};
use crate::data::operation::{Action, DataFacts, OpOutcome, OpResult, Operation, RoleOrder};
use crate::data::packet::GroupPhase;
use crate::data::planned_move::MoveStage;
use crate::data::replication::{CopyReport, Ledger, Server, SyncOrder, SyncState};
use crate::data::status::event::EventData;
use crate::model::SyncMode;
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
            (self.tries, self.retry_at, self.stalled) = (0, orders.now, None);
            self.starts = 0;
            (self.pause, self.next_check) = (EAGER, self.next_check.min(orders.now + EAGER));
        }
        self.take_result(orders);
        self.was_left_stopped = orders.granted
            && self.server() == Server::Stopped
            && (self.was_left_stopped || !orders.may_stop);
        // A planned stop of a standby that works is no part of a restart loop.
        if !orders.wanted && self.tries == 0 {
            (self.starts, self.retry_at) = (0, self.retry_at.min(orders.now));
        }
        self.may_reopen |=
            self.server() == Server::Primary || (orders.applied.is_some() && !orders.granted);
        let (restart, has_stopped) =
            (orders.restart(), matches!(self.server(), Server::Stopped | Server::Starting));
        self.restarted = restart.filter(|_| has_stopped || self.restarted == restart);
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
        let is_free = self.server() == Server::Stopped || orders.ledger.is_none();
        if is_free && self.is_redefined() {
            (self.spec, self.stale) = (Arc::new(self.service.server()), true);
            (self.tries, self.retry_at) = (0, orders.now);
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
        match self.asked.as_ref().map(|asked| asked.action) {
            // The record names another node only after a proof that this one has stopped.
            Some(Action::Status) if !orders.names_own() => {
                self.answer(OpResult::of(OpOutcome::NotRunning));
            }
            // Another check would wait much longer, and delay the report.
            Some(Action::Status) => {
                if let Some(result) = self.unreported.take() {
                    self.answer(result);
                }
            }
            Some(Action::Start) => {
                let refusal = match (orders.ledger, &self.copy) {
                    _ if !orders.names_own() => Some("the record does not name its data"),
                    _ if !self.stale && self.rollback.is_some() => Some(ROLLED_BACK),
                    _ if self.has_failed_to_confirm() => {
                        Some("its server does not report its position")
                    }
                    (Some(ledger), Some(copy))
                        if !self.stale && self.needs_election(ledger, copy) =>
                    {
                        self.may_reopen = true;
                        Some("its server has ended, and a standby may have newer data")
                    }
                    (Some(ledger), Some(copy)) if !self.stale => ledger.defect(copy),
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
        copy.score.is_some()
            && copy.server == Server::Stopped
            && !ledger.standbys.is_empty()
            && !self.may_reopen
    }

    /// Whether a call that the controller began by itself stands in the way.
    fn is_overtaken(&self, open: &OpenCall, orders: &Orders<'_>) -> bool {
        let demotes = self.asked.as_ref().is_some_and(|asked| asked.action == Action::Stop);
        match open.action {
            _ if open.asked => false,
            Action::Status => {
                // The exit of a silent server does not wait for a check that probably hangs.
                demotes
                    || (self.stale && self.silence.is_some_and(|it| !it.is_too_long(orders.now)))
                    || (self.server() == Server::Standby && orders.needs_check_after(open.under))
            }
            Action::Sync => demotes || open.awaited != self.awaited(orders),
            Action::Start => {
                let leads = open.lead.as_ref().zip(self.lead.as_ref());
                let same = leads.is_some_and(|(then, now)| {
                    then.primary == now.primary && then.renew >= now.renew
                });
                !same || (!orders.wanted && orders.may_stop)
            }
            _ => false,
        }
    }

    fn for_the_executor(&self, orders: &Orders<'_>) -> Option<Action> {
        match (self.asked.as_ref()?.action, self.server()) {
            (Action::Stop, _) if self.demoted => Some(Action::Status),
            (Action::Stop, _) => Some(Action::Demote),
            // I7: an address that is only for a standby leaves before the promotion.
            (Action::Start, _) if self.stale || orders.readers_here => None,
            (Action::Start, Server::Stopped | Server::Unknown) => Some(Action::Start),
            (Action::Start, _) => Some(Action::Promote),
            _ => Some(Action::Status),
        }
    }

    fn of_its_own(&mut self, orders: &Orders<'_>) -> Option<Action> {
        let member = self.service.nodes.contains(orders.own) || orders.names_own();
        if !member && self.copy.as_ref().is_none_or(|copy| copy.server == Server::Stopped) {
            return None;
        }
        let Some(copy) = self.copy.as_ref().filter(|_| !self.stale) else {
            return Some(Action::Status);
        };
        let status = (self.next_check <= orders.now).then_some(Action::Status);
        let Some(ledger) = orders.ledger else { return status };
        if orders.needs_check_after(copy.under) {
            return Some(Action::Status);
        }
        let may_try = self.retry_at <= orders.now && self.asked.is_none();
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
            return status.filter(|_| self.pause < self.service.interval && self.silence.is_none());
        }
        if !may_try || orders.granted || !orders.phase.is_stopped() {
            return status;
        }
        if let Some(why) = self.why_stop(orders, ledger, copy).filter(|_| orders.may_stop) {
            if self.tries <= 1 && self.failure.is_none() {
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
        let first = if self.is_connecting { STALLED_MAX } else { STALLED };
        let limit = first.doubled(self.tries, STALLED_MAX);
        let stalled = self.stalled.is_some_and(|(first, last)| last.since(first) >= limit);
        match copy.server {
            Server::Stopped => None,
            _ if !orders.wanted => Some("no standby is wanted on this node"),
            // The cluster takes over the first primary as it runs.
            _ if orders.names_own() && ledger.promotions.is_empty() => None,
            Server::Primary => Some("it runs as a primary without the grant"),
            Server::Unknown if self.failed_checks < self.service.fall => None,
            Server::Unknown => Some("it does not answer"),
            _ if !ledger.is_served() => None,
            _ if self.is_redefined() => Some("its parameters have changed"),
            _ if renew.is_some() && renew != copy.renewed => Some("it is to take a new copy"),
            _ if orders.may_restart && orders.restart() != self.restarted => {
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
        match copy.server {
            // The primary opens only after a comparison with this standby's data.
            Server::Stopped if ledger.data_positions.contains_key(orders.own) => true,
            Server::Stopped => ledger.lets_standby_start(copy),
            Server::Standby => ledger.is_served() && self.follows.as_ref() != Some(&ledger.primary),
            _ => false,
        }
    }

    /// The primary waits for the standbys that the committed record names, and never decides that
    /// by itself.
    fn awaited(&self, orders: &Orders<'_>) -> SyncOrder {
        let mut order = orders.ledger.map(Ledger::sync_order).unwrap_or_default();
        if !Rule::WaitEndsByRecord.holds() {
            order
                .awaited
                .retain(|node, _| self.feed.streams().get(node).is_none_or(|one| one.streams));
        }
        order
    }

    fn call(&mut self, orders: &Orders<'_>, op: OpId, action: Action, asked: bool) {
        self.unreported = None;
        let mut timeouts = self.service.timeouts;
        if let Some(operation) = self.asked.as_ref().filter(|_| asked) {
            self.spec = operation.spec.clone();
            timeouts = self.spec.timeouts;
        }
        let timeout = match action {
            Action::Start | Action::Promote => timeouts.start,
            Action::Stop | Action::Demote => timeouts.stop,
            Action::Status => match (self.asked.as_ref().filter(|_| asked), self.silence) {
                (Some(operation), _) if operation.action == action => operation.timeout,
                (None, Some(silence)) if !orders.granted && !self.service.fixed_fall => {
                    silence.next_timeout(orders.now, timeouts.status)
                }
                _ => timeouts.status,
            },
            // A busy server may need long for its checkpoints, but no status check can run
            // meanwhile.
            Action::Sync => timeouts.status.doubled(self.tries, timeouts.start),
        };
        match (action, &mut self.copy) {
            (Action::Status, _) => self.stale = false,
            // An agent with a score may wait for its primary, which must not hold up an election.
            (Action::Start, Some(copy))
                if copy.server == Server::Stopped || (copy.score.is_some() && !copy.streams) =>
            {
                copy.server = Server::Starting;
            }
            _ => {}
        }
        let (awaited, lead) = (self.awaited(orders), self.lead.clone());
        let standby = self.copy.as_ref().filter(|copy| copy.server == Server::Standby);
        let urgent = action == Action::Status
            && standby.is_some_and(|copy| {
                self.promotion_checks > 0 || orders.needs_check_after(copy.under)
            });
        let roles = RoleOrder {
            peers: self.peers.clone(),
            addresses: self.addresses.clone(),
            settings: self.service.settings.clone(),
            primary: lead.as_ref().map(|lead| lead.primary.clone()),
            system: orders.ledger.map(|ledger| ledger.system.clone()),
            published: orders.ledger.and_then(|ledger| ledger.published.clone()),
            sync: awaited.awaited.keys().cloned().collect(),
            sync_any: awaited.any,
            sync_required: self.service.sync == SyncMode::Required,
            joining: orders.ledger.is_some_and(|all| all.all(SyncState::Joining).next().is_some()),
            urgent,
            has_older_nodes: orders.has_older_nodes,
            resumes: action == Action::Demote && orders.resumes,
            renew: lead.as_ref().and_then(|lead| lead.renew),
            names: orders.ledger.map(Ledger::connection_names).unwrap_or_default(),
        };
        self.outputs.push_back(ControllerOutput::Run(Box::new(Operation {
            validates: Vec::new(),
            op,
            group: self.service.group_id(),
            resource: self.spec.id.clone(),
            action,
            timeout,
            spec: self.spec.clone(),
            word: DataFacts {
                roles: Some(roles),
                stage: self
                    .asked
                    .as_ref()
                    .map_or((!orders.wanted).then_some(MoveStage::Stopping), |it| it.word.stage),
                ..DataFacts::default()
            },
            probe: false,
        })));
        let under = orders.applied.unwrap_or_default();
        self.open = Some(OpenCall {
            op,
            action,
            began: orders.now,
            asked,
            cancelled: false,
            urgent,
            under,
            lead,
            awaited,
            known: self.progress.clone(),
            result: None,
        });
    }
}
