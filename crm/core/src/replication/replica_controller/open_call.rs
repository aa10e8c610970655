//! The one call of the agent that is under way: how it begins, and when it is cancelled.

use super::{ControllerOutput, Lead, Orders, ReplicaController};
use crate::data::operation::{Action, DataFacts, OpResult, Operation, RoleOrder};
use crate::data::planned_move::MoveStage;
use crate::data::replication::{Ledger, Progress, Server, SyncOrder, SyncState};
use crate::model::SyncMode;
use crate::types::id::{OpId, Stamp};
use crate::types::time::Time;

/// The call that is under way.
#[derive(Clone, Debug, Hash)]
pub(super) struct OpenCall {
    pub(super) op: OpId,
    pub(super) action: Action,
    pub(super) began: Time,
    /// The call carries out the executor's operation.
    pub(super) asked: bool,
    pub(super) cancelled: bool,
    /// A status check for which a failover waits. It leaves the settings out.
    pub(super) urgent: bool,
    pub(super) under: Stamp,
    pub(super) lead: Option<Lead>,
    pub(super) awaited: SyncOrder,
    /// The positions that were known when it began.
    pub(super) known: Option<Progress>,
    /// Set when the call has ended, until the controller has applied the result.
    pub(super) result: Option<OpResult>,
}

impl ReplicaController {
    pub(super) fn call(&mut self, orders: &Orders<'_>, op: OpId, action: Action, asked: bool) {
        self.checks.unreported = None;
        let mut timeouts = self.service.timeouts;
        let request = self.asked.as_ref().map(|request| &request.operation);
        if let Some(operation) = request.filter(|_| asked) {
            self.spec = operation.spec.clone();
            timeouts = self.spec.timeouts;
        }
        let timeout = match action {
            Action::Start | Action::Promote => timeouts.start,
            Action::Stop | Action::Demote => timeouts.stop,
            Action::Status => match (request.filter(|_| asked), self.checks.silence) {
                (Some(operation), _) if operation.action == action => operation.timeout,
                (None, Some(silence)) if !orders.granted && !self.service.fixed_fall => {
                    silence.next_timeout(orders.now, timeouts.status)
                }
                _ => timeouts.status,
            },
            // A busy server may need long for its checkpoints, but no status check can run
            // meanwhile.
            Action::Sync => timeouts.status.doubled(self.retries.tries, timeouts.start),
        };
        match action {
            Action::Status => self.checks.is_stale = false,
            Action::Start => self.copy.begin_start(),
            _ => {}
        }
        let (awaited, lead) = (self.awaited(orders), self.lead.clone());
        let standby = self.copy.report.as_ref().filter(|copy| copy.server == Server::Standby);
        let urgent = action == Action::Status
            && standby.is_some_and(|copy| {
                self.start_checks.confirmations > 0 || orders.needs_check_after(copy.under)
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
                stage: request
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

    /// Whether a call that the controller began by itself stands in the way.
    pub(super) fn is_overtaken(&self, open: &OpenCall, orders: &Orders<'_>) -> bool {
        let demotes = self.asked_action() == Some(Action::Stop);
        match open.action {
            _ if open.asked => false,
            Action::Status => {
                // The exit of a silent server does not wait for a check that probably hangs.
                demotes
                    || (self.checks.is_stale
                        && self.checks.silence.is_some_and(|it| !it.is_too_long(orders.now)))
                    || (self.copy.server() == Server::Standby
                        && orders.needs_check_after(open.under))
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

    pub(super) fn cancel_open(&mut self) {
        if let Some(open) = self.open.as_mut().filter(|open| !open.cancelled) {
            open.cancelled = true;
            self.outputs.push_back(ControllerOutput::Cancel(open.op));
        }
    }
}
