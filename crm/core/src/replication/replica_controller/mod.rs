//! The controller makes all calls of one service's agent on this node, one at a time.
//!
//! The executor treats the role of the primary as a resource. The controller turns its `start` into
//! a promotion and its `stop` into a demotion. While the node is not the primary, the controller
//! runs a standby.
//!
//! - `local_copy`: the states of the server on this node.
//! - `schedule`: when the next status check, and the next try of a failed call, are due.
//! - `next_call` chooses the next call, `open_call` makes it, and `outcome` applies its result.
//! - `log_check` and `data_check` recognise data that went back in time.

mod data_check;
mod local_copy;
mod log_check;
mod next_call;
mod open_call;
mod outcome;
mod schedule;
#[cfg(test)]
mod tests;

use super::standby_tracker::StandbyTracker;
use crate::data::operation::{Action, OpOutcome, OpResult, Operation};
use crate::data::packet::{GroupPhase, RoleReport};
use crate::data::replication::{CopyReport, Ledger, PRIMARY, Progress, STANDBY, Server, SyncOrder};
use crate::data::status::event::{Event, EventData};
use crate::model::{Cluster, Resource, Service, SyncMode};
use crate::rules::Rule;
use crate::types::hashing::hash_by;
use crate::types::id::{NodeId, OpId, Stamp};
use crate::types::time::Time;
use crm_collections::SortedMap;
use data_check::DataCheck;
use local_copy::LocalCopy;
use open_call::OpenCall;
use schedule::{Checks, Retries};
use std::collections::VecDeque;
use std::sync::Arc;

/// Why a node with a rollback cannot be the primary.
const ROLLED_BACK: &str = "its data went back in time, as after a restore from a backup";

/// The known and the wanted state of a service on this node.
#[derive(Clone, Debug)]
pub(crate) struct Orders<'a> {
    pub(crate) now: Time,
    pub(crate) own: &'a NodeId,
    /// From the record that the node has applied. Until it has applied one, from its disk.
    pub(crate) ledger: Option<&'a Ledger>,
    /// The committed record that the node has applied.
    pub(crate) applied: Option<Stamp>,
    /// The node owns the grant of the primary.
    pub(crate) granted: bool,
    /// No other node takes the role if it stops here, as in a restart or an operator's stop.
    pub(crate) resumes: bool,
    /// This node shuts down.
    pub(crate) leaves: bool,
    /// The executor's view of the role here.
    pub(crate) phase: GroupPhase,
    pub(crate) may_start: bool,
    pub(crate) may_stop: bool,
    /// A standby should run here, unless the node is the primary.
    pub(crate) wanted: bool,
    /// The `validate` command has passed for the restart that is asked for.
    pub(crate) may_restart: bool,
    pub(crate) primary_heard: bool,
    /// From the last heartbeat of each other node of the service that is reachable.
    pub(crate) peer_progress: Vec<Option<&'a Progress>>,
    /// A group may still run here that follows only the primary.
    pub(crate) writers_here: bool,
    /// A group may still run here that follows only a standby.
    pub(crate) readers_here: bool,
}

impl Orders<'_> {
    /// Whether the record says that this node's data count.
    fn names_own(&self) -> bool {
        self.ledger.is_some_and(|ledger| ledger.primary == *self.own)
    }

    /// An operator's request that the standby here restart.
    fn restart(&self) -> Option<Stamp> {
        self.ledger?.restart.get(self.own).copied()
    }

    /// Whether the choice of a primary needs a newer status check than one that began under this
    /// record.
    fn needs_check_after(&self, under: Stamp) -> bool {
        let vacancy = self.ledger.and_then(Ledger::vacancy);
        vacancy.is_some_and(|it| it.since > under && self.applied >= Some(it.since))
    }

    fn lead(&self) -> Option<Lead> {
        self.ledger.map(|ledger| Lead {
            primary: ledger.primary.clone(),
            served: ledger.is_served(),
            renew: ledger.renew.get(self.own).copied(),
            names: ledger.names.clone(),
            awaited: self.names_own().then(|| ledger.sync_order()),
            interrupted: ledger.interrupted.values().max().copied().filter(|_| self.names_own()),
        })
    }
}

/// The state that the record asks of this node. After a change the controller tries at once.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Lead {
    primary: NodeId,
    served: bool,
    renew: Option<Stamp>,
    names: SortedMap<NodeId, Stamp>,
    /// For a primary: the standbys that it is to wait for.
    awaited: Option<SyncOrder>,
    /// For a primary: the record under which a status check must show that the primary still runs.
    interrupted: Option<Stamp>,
}

/// A request from the controller.
#[derive(Clone, Debug)]
pub(crate) enum ControllerOutput {
    Run(Box<Operation>),
    Cancel(OpId),
    /// The end of an operation of the executor.
    Answer(OpId, OpResult),
    /// The result of a status check of the primary that the executor has not asked for.
    Observed {
        began: Time,
        works: bool,
    },
    Event(Event),
}

/// An operation of the executor that waits or is under way.
#[derive(Clone, Debug, Hash)]
struct Request {
    operation: Operation,
    /// The `demote` for a `stop` has succeeded. Its answer waits for a status check, so that the
    /// coordinator learns the primary's final position no later than its stop.
    is_demoted: bool,
}

/// The checks of the data between the executor's `start` and the promotion (R29, R30).
#[derive(Clone, Debug, Default)]
struct StartChecks {
    /// How many status checks were ordered to confirm the position in the log.
    confirmations: u32,
    data: Option<DataCheck>,
    /// When a stopped primary starts even without the positions of its standbys.
    standbys_due: Option<Time>,
}

hash_by!(StartChecks: confirmations data; without standbys_due);

/// How a standby's stream from its primary has fared in the last status checks.
#[derive(Clone, Debug)]
struct StreamHealth {
    /// When the standby was last within the limits of lag.
    fresh_at: Time,
    /// The first and the last of the status checks in a row that found the standby neither
    /// streaming nor advancing.
    stalled: Option<(Time, Time)>,
    /// The standby has found no error, but its primary has not answered yet.
    is_connecting: bool,
}

#[derive(Clone, Debug)]
pub(crate) struct ReplicaController {
    service: Arc<Service>,
    /// The first link of each node of the service.
    peers: SortedMap<NodeId, String>,
    addresses: Vec<String>,
    /// The definition with which the server was started.
    spec: Arc<Resource>,
    lead: Option<Lead>,
    asked: Option<Request>,
    open: Option<OpenCall>,
    checks: Checks,
    retries: Retries,
    copy: LocalCopy,
    start_checks: StartChecks,
    stream: StreamHealth,
    /// A primary's view of its standbys.
    feed: StandbyTracker,
    /// The primary has reported that its commits wait for a standby.
    commits_wait: bool,
    progress: Option<Progress>,
    outputs: VecDeque<ControllerOutput>,
}

hash_by!(ReplicaController: asked open checks retries copy start_checks feed progress;
    without service peers addresses spec lead stream commits_wait outputs);

impl ReplicaController {
    pub(crate) fn new(now: Time, service: &Service) -> ReplicaController {
        ReplicaController {
            service: Arc::new(service.clone()),
            peers: SortedMap::new(),
            addresses: Vec::new(),
            spec: Arc::new(service.server()),
            lead: None,
            asked: None,
            open: None,
            checks: Checks::new(now),
            retries: Retries::new(now),
            copy: LocalCopy::default(),
            start_checks: StartChecks::default(),
            stream: StreamHealth { fresh_at: now, stalled: None, is_connecting: false },
            feed: StandbyTracker::default(),
            commits_wait: false,
            progress: None,
            outputs: VecDeque::new(),
        }
    }

    pub(crate) fn configure(&mut self, service: &Service, cluster: &Cluster) {
        let peers = cluster.peers_of(service);
        self.addresses = cluster.addresses_of(service.id.as_str(), PRIMARY);
        if self.peers != peers {
            // The primary keeps its log for other nodes now, or the standby finds it at another
            // address.
            self.feed.apply(SyncOrder::default(), None);
            self.copy.follow(None);
        }
        (self.service, self.peers) = (Arc::new(service.clone()), peers);
    }

    /// Takes an operation of the executor. Its end comes as [`ControllerOutput::Answer`].
    pub(crate) fn ask(&mut self, operation: Operation) {
        // The data may have been replaced since the last check.
        self.checks.is_stale |=
            operation.action == Action::Start && self.copy.server() == Server::Stopped;
        self.asked = Some(Request { operation, is_demoted: false });
        (self.start_checks.confirmations, self.start_checks.data) = (0, None);
    }

    /// The executor cancels an operation. False if the controller does not have it.
    pub(crate) fn cancel(&mut self, op: OpId) -> bool {
        if self.asked.as_ref().is_none_or(|asked| asked.operation.op != op) {
            return false;
        }
        match self.open.as_ref().is_some_and(|open| open.asked) {
            true => self.cancel_open(),
            false => self.answer(OpResult::of(OpOutcome::Cancelled)),
        }
        true
    }

    /// A call has ended. False if it is not the controller's.
    pub(crate) fn finished(&mut self, op: OpId, result: &OpResult) -> bool {
        let Some(open) = self.open.as_mut().filter(|open| open.op == op) else { return false };
        open.result = Some(result.clone());
        true
    }

    /// The server's process has ended, or may have.
    pub(crate) fn hint(&mut self) {
        self.checks.is_stale = true;
    }

    pub(crate) fn poll_output(&mut self) -> Option<ControllerOutput> {
        self.outputs.pop_front()
    }

    pub(crate) fn deadline(&self, now: Time) -> Option<Time> {
        [self.checks.due, self.retries.due].into_iter().filter(|at| *at > now).min()
    }

    /// Whether the controller has nothing more to stop, or its stop has failed.
    pub(crate) fn is_at_rest(&self) -> bool {
        let gave_up = matches!(self.retries.failure, Some((Action::Stop, _)));
        let idle = self.open.as_ref().is_none_or(|open| open.action == Action::Status);
        let has_no_server =
            self.lead.is_none() || (self.copy.report.is_none() && self.open.is_none());
        idle && self.asked.is_none()
            && (has_no_server || self.copy.server() == Server::Stopped || gave_up)
    }

    /// The report about the copy, for the coordinator.
    pub(crate) fn copy_report(&self) -> Option<CopyReport> {
        let mut copy = self.copy.report.clone()?;
        copy.problem = self.retries.failure.as_ref().map(|(_, why)| why.clone()).or(copy.problem);
        copy.rollback = self.copy.rollback;
        copy.restarted = self.copy.restarted;
        copy.standbys.clone_from(self.feed.streams());
        Some(copy)
    }

    /// The role that groups may follow here. `None` before the first status check.
    pub(crate) fn role_report(&self, own: &NodeId) -> Option<RoleReport> {
        let copy = self.copy_report()?;
        let named = self.lead.as_ref().is_some_and(|lead| lead.primary == *own);
        let role = match self.copy.role {
            _ if named && !Rule::AddressAwaitsRole.holds() => Some(PRIMARY),
            role => role.filter(|role| named || *role == STANDBY),
        };
        let lag = copy.lag_bytes.map(|bytes| ("lag".to_owned(), format!("{bytes} bytes")));
        Some(RoleReport { role: role.map(str::to_owned), attributes: lag.into_iter().collect() })
    }

    /// Whether the primary is told for which standbys to wait, and keeps track of them.
    fn tracks_standbys(&self, copy: &CopyReport) -> bool {
        !copy.standbys_report_themselves()
            || self.service.sync != SyncMode::Off
            || self.commits_wait
    }

    fn asked_action(&self) -> Option<Action> {
        self.asked.as_ref().map(|asked| asked.operation.action)
    }

    fn answer(&mut self, result: OpResult) {
        if let Some(asked) = self.asked.take() {
            self.outputs.push_back(ControllerOutput::Answer(asked.operation.op, result));
        }
    }

    fn emit(&mut self, data: EventData) {
        let event = Event::from(data).group(&self.service.group_id());
        self.outputs.push_back(ControllerOutput::Event(event));
    }
}
