//! The controller makes all calls of one service's agent on this node, one at a time.
//!
//! The executor treats the role of the primary as a resource. The controller turns its `start` into
//! a promotion and its `stop` into a demotion. While the node is not the primary, the controller
//! runs a standby. `next_call` chooses the next call, `outcome` applies its result, and `log_check`
//! and `data_check` recognise data that went back in time.

mod data_check;
mod log_check;
mod next_call;
mod outcome;
#[cfg(test)]
mod tests;

use super::standby_tracker::StandbyTracker;
use crate::data::operation::{Action, OpOutcome, OpResult, Operation};
use crate::data::packet::{GroupPhase, RoleReport};
use crate::data::replication::Ledger;
use crate::data::replication::SyncOrder;
use crate::data::replication::{CopyReport, Server};
use crate::data::replication::{PRIMARY, STANDBY};
use crate::data::replication::{Progress, Rollback};
use crate::data::silence::Silence;
use crate::data::status::event::{Event, EventData};
use crate::model::{Cluster, Resource, Service, SyncMode};
use crate::rules::Rule;
use crate::types::hashing::hash_by;
use crate::types::id::{NodeId, OpId, Stamp};
use crate::types::time::{Span, Time};
use crm_collections::SortedMap;
use std::collections::VecDeque;
use std::sync::Arc;

/// The first pause between two status checks after a change. It doubles up to the service's
/// interval.
const EAGER: Span = Span::millis(100);
/// Why a node with a [`Rollback`] cannot be the primary.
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
    pub(crate) has_older_nodes: bool,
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

/// The call that is under way.
#[derive(Clone, Debug, Hash)]
struct OpenCall {
    op: OpId,
    action: Action,
    began: Time,
    /// The call carries out the executor's operation.
    asked: bool,
    cancelled: bool,
    /// A status check for which a failover waits. It leaves the settings out.
    urgent: bool,
    under: Stamp,
    lead: Option<Lead>,
    awaited: SyncOrder,
    /// The positions that were known when it began.
    known: Option<Progress>,
    /// Set when the call has ended, until the controller has applied the result.
    result: Option<OpResult>,
}

#[derive(Clone, Debug)]
pub(crate) struct ReplicaController {
    service: Arc<Service>,
    /// The first link of each node of the service.
    peers: SortedMap<NodeId, String>,
    addresses: Vec<String>,
    /// The definition with which the server was started.
    spec: Arc<Resource>,
    /// The operation of the executor that waits or is under way.
    asked: Option<Operation>,
    /// The executor's `stop` has succeeded. Its answer waits for a status check, so that the
    /// coordinator learns the primary's final position no later than its stop.
    demoted: bool,
    /// R30: the primary was down while the cluster left it alone, as in a maintenance. An operator
    /// may have restored its data since the last status check.
    was_left_stopped: bool,
    open: Option<OpenCall>,
    /// `None` before the first status check.
    copy: Option<CopyReport>,
    /// Something has happened since the last status check, so its result may be outdated.
    stale: bool,
    next_check: Time,
    pause: Span,
    lead: Option<Lead>,
    feed: StandbyTracker,
    /// The primary has reported that its commits wait for a standby.
    commits_wait: bool,
    /// The primary that the running standby was told to follow.
    follows: Option<NodeId>,
    /// The primary was started, and its address waits until the standbys have the commits that it
    /// recovered.
    catching_up: bool,
    role: Option<&'static str>,
    /// When the standby was last within the limits of lag.
    fresh_at: Time,
    /// The first and the last of the status checks in a row that found the standby neither
    /// streaming nor advancing.
    stalled: Option<(Time, Time)>,
    /// The standby has found no error, but its primary has not answered yet.
    is_connecting: bool,
    failed_checks: u32,
    silence: Option<Silence>,
    /// The controller's own check has found the primary silent, and the executor is about to ask.
    unreported: Option<OpResult>,
    /// The number of consecutive calls that did not help, the earliest time for the next, and why
    /// the last failed.
    tries: u32,
    retry_at: Time,
    failure: Option<(Action, String)>,
    /// Starts of the standby in quick succession, even if it streamed in between.
    starts: u32,
    /// This daemon has seen the primary run here, or the grant was given after the daemon's start.
    may_reopen: bool,
    progress: Option<Progress>,
    rollback: Option<Rollback>,
    /// How many status checks were ordered to confirm the position for the promotion that is due.
    promotion_checks: u32,
    data_check: Option<data_check::DataCheck>,
    /// When a stopped primary starts even without the positions of its standbys.
    start_due: Option<Time>,
    /// The open request for a restart, once the server has been stopped for it.
    restarted: Option<Stamp>,
    outputs: VecDeque<ControllerOutput>,
}

hash_by!(ReplicaController: asked demoted open copy stale next_check feed follows catching_up role
    tries retry_at progress restarted rollback promotion_checks data_check;
    without service peers addresses spec pause lead fresh_at stalled failed_checks failure starts
    may_reopen start_due outputs silence unreported is_connecting commits_wait was_left_stopped);

impl ReplicaController {
    pub(crate) fn new(now: Time, service: &Service) -> ReplicaController {
        ReplicaController {
            service: Arc::new(service.clone()),
            peers: SortedMap::new(),
            addresses: Vec::new(),
            spec: Arc::new(service.server()),
            asked: None,
            demoted: false,
            was_left_stopped: false,
            open: None,
            copy: None,
            stale: true,
            next_check: now,
            pause: EAGER,
            lead: None,
            feed: StandbyTracker::default(),
            commits_wait: false,
            follows: None,
            catching_up: false,
            role: None,
            fresh_at: now,
            stalled: None,
            is_connecting: false,
            failed_checks: 0,
            silence: None,
            unreported: None,
            tries: 0,
            retry_at: now,
            failure: None,
            starts: 0,
            may_reopen: false,
            progress: None,
            rollback: None,
            promotion_checks: 0,
            data_check: None,
            start_due: None,
            restarted: None,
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
            self.follows = None;
        }
        (self.service, self.peers) = (Arc::new(service.clone()), peers);
    }

    /// Takes an operation of the executor. Its end comes as [`ControllerOutput::Answer`].
    pub(crate) fn ask(&mut self, operation: Operation) {
        // The data may have been replaced since the last check.
        self.stale |= operation.action == Action::Start && self.server() == Server::Stopped;
        (self.asked, self.demoted) = (Some(operation), false);
        (self.promotion_checks, self.data_check) = (0, None);
    }

    /// The executor cancels an operation. False if the controller does not have it.
    pub(crate) fn cancel(&mut self, op: OpId) -> bool {
        if self.asked.as_ref().is_none_or(|asked| asked.op != op) {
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
        self.stale = true;
    }

    pub(crate) fn poll_output(&mut self) -> Option<ControllerOutput> {
        self.outputs.pop_front()
    }

    pub(crate) fn deadline(&self, now: Time) -> Option<Time> {
        [self.next_check, self.retry_at].into_iter().filter(|at| *at > now).min()
    }

    /// Whether the controller has nothing more to stop, or its stop has failed.
    pub(crate) fn is_at_rest(&self) -> bool {
        let gave_up = matches!(self.failure, Some((Action::Stop, _)));
        let idle = self.open.as_ref().is_none_or(|open| open.action == Action::Status);
        let has_no_server = self.lead.is_none() || (self.copy.is_none() && self.open.is_none());
        idle && self.asked.is_none()
            && (has_no_server || self.server() == Server::Stopped || gave_up)
    }

    /// The report about the copy, for the coordinator.
    pub(crate) fn copy_report(&self) -> Option<CopyReport> {
        let mut copy = self.copy.clone()?;
        copy.problem = self.failure.as_ref().map(|(_, why)| why.clone()).or(copy.problem);
        copy.rollback = self.rollback;
        copy.restarted = self.restarted;
        copy.standbys.clone_from(self.feed.streams());
        Some(copy)
    }

    /// The role that groups may follow here. `None` before the first status check.
    pub(crate) fn role_report(&self, own: &NodeId) -> Option<RoleReport> {
        let copy = self.copy_report()?;
        let named = self.lead.as_ref().is_some_and(|lead| lead.primary == *own);
        let role = match self.role {
            _ if named && !Rule::AddressAwaitsRole.holds() => Some(PRIMARY),
            role => role.filter(|role| named || *role == STANDBY),
        };
        let lag = copy.lag_bytes.map(|bytes| ("lag".to_owned(), format!("{bytes} bytes")));
        Some(RoleReport { role: role.map(str::to_owned), attributes: lag.into_iter().collect() })
    }

    /// Whether the primary is told for which standbys to wait, and keeps track of them.
    fn tracks_standbys(&self, copy: &CopyReport) -> bool {
        copy.score.is_none() || self.service.sync != SyncMode::Off || self.commits_wait
    }

    fn server(&self) -> Server {
        self.copy.as_ref().map_or(Server::Unknown, |copy| copy.server)
    }

    fn answer(&mut self, result: OpResult) {
        if let Some(asked) = self.asked.take() {
            self.outputs.push_back(ControllerOutput::Answer(asked.op, result));
        }
    }

    fn cancel_open(&mut self) {
        if let Some(open) = self.open.as_mut().filter(|open| !open.cancelled) {
            open.cancelled = true;
            self.outputs.push_back(ControllerOutput::Cancel(open.op));
        }
    }

    fn emit(&mut self, data: EventData) {
        let event = Event::from(data).group(&self.service.group_id());
        self.outputs.push_back(ControllerOutput::Event(event));
    }
}
