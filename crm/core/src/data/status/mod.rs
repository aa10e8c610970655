//! The status of a node and its cluster. Served as JSON; the CLI draws it.
//!
//! The coordinator's view is complete. Any other node asks the coordinator, and falls back on its
//! own view. The field `complete` tells the two apart.
//!
//! Several facts appear twice: as text for people, and as a typed value.
//! Code decides on the typed value only.

pub mod event;
mod needs;
mod redundancy;
pub(crate) mod sentences;
mod standbys;

mod reason;

mod warning;

pub use needs::{NeedReport, NeedState, NeedStatus, UnmetNeed};

pub use reason::{Exclusion, Obstacle, Reason, Reasons};
pub use warning::Warning;

use crate::data::checks::CheckFault;
use crate::data::data_report::DataReport;
use crate::data::guard::TakeoverTime;
use crate::data::packet::GroupPhase;
use crate::data::readiness::{NodeFindings, Readiness};
use crate::data::record::Failures;
use crate::data::replication::{CopyReport, Ledger};
use crate::model::{ConfigRisk, Follow, SyncMode, WaitFor};
use crate::types::hashing::hash_by;
use crate::types::id::{Digest, Epoch, GroupId, Incarnation, NodeId, ResourceId, ServiceId, Stamp};
use crate::types::time::Span;
use crm_collections::{SortedMap, SortedSet};
use serde::{Deserialize, Serialize};

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Status {
    pub cluster: String,
    /// The node that made this view.
    pub node: NodeIdOrNone,
    pub incarnation: Incarnation,
    /// Whether this is the coordinator's view: reports of all nodes are in it.
    pub complete: bool,
    /// A coordinator with a quorum is known, and says that its lease holds.
    pub quorum: bool,
    pub coordinator: Option<NodeId>,
    pub epoch: Epoch,
    /// Newest record on this node's disk.
    pub stamp: Stamp,
    /// The committed record that this node has applied.
    #[serde(rename = "obeyed")]
    pub applied: Stamp,
    pub config: Digest,
    /// Digest of the file on disk, where it differs from the configuration in force.
    pub draft_differs: Option<Digest>,
    /// `protection_kind` as text.
    pub protection: String,
    /// `warning_details` as text.
    pub warnings: Vec<String>,
    pub maintenance: Option<String>,
    pub cluster_stopped: bool,
    pub nodes: Vec<NodeStatus>,
    /// The third vote, where the configuration names one.
    pub witness: Option<NodeStatus>,
    pub groups: Vec<GroupStatus>,
    pub services: Vec<ServiceStatus>,
    /// The newest version of the protocol that each node and the witness have shown, as far as it
    /// is known.
    #[serde(default)]
    pub versions: SortedMap<NodeId, u8>,
    /// How long the maintenance still lasts, if it ends by itself.
    #[serde(default)]
    pub maintenance_left: Option<Span>,
    /// `None` without fencing devices.
    #[serde(default)]
    pub fencing_times: Option<FencingTimes>,
    /// What is unsafe in the configuration in force.
    #[serde(default)]
    pub config_risks: Vec<ConfigRisk>,
    /// Fencing devices that prove nothing until they report "on".
    #[serde(default)]
    pub miswired: Vec<MiswiredDevice>,
    /// Second machines that run under a node's name.
    #[serde(default)]
    pub duplicates: Vec<Duplicate>,
    #[serde(default)]
    pub one_way_links: Vec<OneWayLink>,
    /// `None` until the node has a configuration.
    #[serde(default)]
    pub protection_kind: Option<Protection>,
    /// Current warnings for the operator, worst first.
    #[serde(default)]
    pub warning_details: Vec<Warning>,
    /// The named checks.
    #[serde(default)]
    pub checks: Vec<NeedStatus>,
    /// The services with `kind: everywhere`.
    #[serde(default)]
    pub everywhere: Vec<NeedStatus>,
    /// What each reachable node's readiness checks have found about itself and its links.
    #[serde(default)]
    pub readiness: SortedMap<NodeId, NodeFindings>,
    /// The groups and services in a maintenance of their own, each with the time that is left.
    #[serde(default)]
    pub maintained: SortedMap<GroupId, Option<Span>>,
    /// The services whose change has not reached every node.
    #[serde(default)]
    pub rollouts: SortedMap<GroupId, RolloutStatus>,
    #[serde(default)]
    pub reboot: Option<Box<crate::data::reboot::RebootRun>>,
    /// The groups and services that are starting, stopping or moving.
    #[serde(default)]
    pub under_way: SortedSet<GroupId>,
    /// The groups that are down because a maintenance began during their start or move.
    #[serde(default)]
    pub interrupted: SortedSet<GroupId>,
    /// The last run of `crm reboot`, once `reboot` no longer shows it.
    #[serde(default)]
    pub last_reboot: Option<Box<crate::data::reboot::RebootRun>>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct RolloutStatus {
    /// The nodes that still use an earlier definition.
    pub outdated: Vec<NodeId>,
    /// The rollout goes on when the service works on this node.
    pub waits_for: Option<NodeId>,
    /// Why the service's `validate` command fails on that node.
    pub refusal: Option<String>,
    /// Why the new definition of an observed service finds no role on that node.
    pub failure: Option<String>,
    /// Why the stop of the earlier definition has failed on that node.
    pub failed_stop: Option<String>,
}

impl Status {
    /// Whether this group or service is in maintenance, alone or with the whole cluster.
    #[must_use]
    pub fn in_maintenance(&self, id: &GroupId) -> bool {
        self.maintenance.is_some() || self.maintained.contains_key(id)
    }

    /// The reachable nodes that report a copy of the group although they do not own it.
    pub fn other_copies<'a>(
        &'a self,
        group: &'a GroupStatus,
    ) -> impl Iterator<Item = (&'a NodeId, GroupPhase)> {
        let copies = group.elsewhere.iter().map(|(node, phase)| (node, *phase));
        copies.filter(|(id, phase)| {
            let state = self.nodes.iter().find(|node| node.id == **id).map(|node| node.state);
            phase.is_active() && matches!(state, Some(NodeState::Online | NodeState::Joining))
        })
    }

    /// Whether no node is known to speak an older protocol than this program.
    #[must_use]
    pub fn all_upgraded(&self) -> bool {
        self.versions.values().all(|minor| *minor >= super::encoding::MINOR_HIGHEST)
    }

    /// Adds a warning, unless the status has it already.
    pub fn warn(&mut self, warning: Warning) {
        let text = warning.to_string();
        if !self.warnings.contains(&text) && !self.warning_details.contains(&warning) {
            self.warnings.push(text);
            self.warning_details.push(warning);
        }
    }
}

/// A fencing device that reported "off" while its node was sending heartbeats (R26).
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct MiswiredDevice {
    pub node: NodeId,
    /// Its level, such as `2`, or `2.1` under an `all:`.
    pub number: String,
    pub agent: String,
    /// The device can be queried for the power state, so it can regain trust without a change of
    /// the configuration.
    pub checkable: bool,
}

/// Two daemon instances that have run under one node's name at the same time (R27).
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Duplicate {
    pub node: NodeId,
    /// The instance that counts as the node. `None` while it is silent.
    pub first: Option<DaemonInstance>,
    /// The instance that gets no vote and no grant.
    pub second: DaemonInstance,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct DaemonInstance {
    pub incarnation: Incarnation,
    /// The time since its machine booted.
    pub uptime: Option<Span>,
}

/// Heartbeats `from` one node do not get `to` another, while those in the other direction do (R28).
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct OneWayLink {
    pub from: NodeId,
    pub to: NodeId,
    /// `None`: no link between the two works in that direction.
    pub link: Option<u8>,
    /// The UDP port of the heartbeats.
    pub port: u16,
}

/// How long the fencing devices take, and the wait that follows from it (R6).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct FencingTimes {
    /// The slowest device powers its machine off within this time. A device that never answered
    /// counts with its timeout.
    #[serde(default)]
    pub devices_act: Option<Span>,
    /// How long the side with fewer groups waits in a tie. `None` if no tie is possible.
    #[serde(default)]
    pub tie_wait: Option<Span>,
    /// The wait for devices that take no time. `None` where measurements do not change the wait.
    #[serde(default)]
    pub shortest_wait: Option<Span>,
}

/// A node's name in a view; empty before the node knows its own.
pub type NodeIdOrNone = Option<NodeId>;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeStatus {
    pub id: NodeId,
    pub state: NodeState,
    pub voter: bool,
    pub standby: bool,
    pub leaving: bool,
    /// How long it has been silent.
    pub silent_for: Option<Span>,
    pub incarnation: Option<Incarnation>,
    #[serde(rename = "obeyed")]
    pub applied: Option<Stamp>,
    /// Whether the record lists its current daemon instance as armed, if it has a watchdog
    /// configured (H16).
    #[serde(default)]
    pub armed: Option<bool>,
    /// `fencing_result` as text.
    pub fencing: Option<String>,
    /// Links as the local node sees them; empty for the local node itself.
    pub links: Vec<LinkStatus>,
    /// For a silent node: the time until its fencing device is ordered to power it off.
    #[serde(default)]
    pub switched_off_in: Option<Span>,
    /// The result of the last attempt to fence it.
    #[serde(default)]
    pub fencing_result: Option<FencingResult>,
    /// The configuration gives it no vote.
    #[serde(default)]
    pub never_votes: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum FencingResult {
    ProvedDead,
    Failed { reason: String },
}

impl NodeStatus {
    /// A node that votes, of which nothing else is known.
    #[must_use]
    pub fn new(id: NodeId, state: NodeState) -> NodeStatus {
        NodeStatus {
            id,
            state,
            voter: true,
            standby: false,
            leaving: false,
            silent_for: None,
            incarnation: None,
            applied: None,
            armed: None,
            fencing: None,
            links: Vec::new(),
            switched_off_in: None,
            fencing_result: None,
            never_votes: false,
        }
    }

    /// Why the last attempt to fence it failed, if it did.
    #[must_use]
    pub fn fencing_failure(&self) -> Option<&str> {
        match &self.fencing_result {
            Some(FencingResult::Failed { reason }) => Some(reason),
            _ => None,
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum NodeState {
    /// Reachable, and a member.
    Online,
    /// Reachable, but its current daemon instance has not applied a record yet.
    Joining,
    /// Silent, not proved dead. Its groups may not be taken (safety before liveness).
    Lost,
    /// Silent and proved dead by a device or by the operator.
    Dead,
    /// Silent since this daemon started.
    Unseen,
    /// It has left cleanly.
    Left,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LinkStatus {
    pub link: u8,
    pub address: String,
    pub up: bool,
    /// Lost heartbeats of the last 1000, in parts per thousand.
    pub loss_per_mille: u32,
    /// Median and worst of the recent round trips.
    pub round_trip: Option<Span>,
    pub round_trip_worst: Option<Span>,
    /// Longest time between two heartbeats seen while the peer was alive.
    pub longest_gap: Span,
    /// The shortest deadtime that this history supports.
    pub supported_deadtime: Span,
    pub received: u64,
    pub missed: u64,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct GroupStatus {
    pub id: GroupId,
    /// Where it is granted, or still owned while it ends.
    pub owner: Option<NodeId>,
    pub ending: bool,
    /// Phase on its owner, as reported; `Unknown` where no report is at hand.
    pub phase: GroupPhase,
    /// `reasons` as text.
    pub reason: String,
    /// Placement's verdict on each node, in its order: the chosen one first.
    pub verdicts: Vec<Verdict>,
    pub stopped_by_operator: bool,
    pub pinned_to: Option<NodeId>,
    /// `failure_details` as text.
    pub failures: SortedMap<NodeId, String>,
    #[serde(rename = "bans")]
    pub stale_marks: SortedMap<NodeId, String>,
    /// Phases that contradict the grant: found running elsewhere, unknown, stop failed.
    pub elsewhere: SortedMap<NodeId, GroupPhase>,
    pub resources: Vec<ResourceStatus>,
    /// `decision_details` as text.
    pub decisions: Vec<String>,
    /// It failed wherever it could run, and is tried again after this.
    #[serde(default)]
    pub tries_again_in: Option<Span>,
    /// The role that it follows.
    #[serde(default)]
    pub follows: Option<Follow>,
    /// The users of the group's resources that would make a stop fail, at the last check.
    #[serde(default)]
    pub in_use: Option<String>,
    /// What the node that made this view does for the group although it has no quorum.
    #[serde(default)]
    pub without_quorum: Option<WithoutQuorum>,
    /// Why it is where it is, or why it runs nowhere.
    #[serde(default)]
    pub reasons: Reasons,
    #[serde(default)]
    pub failure_details: SortedMap<NodeId, Failures>,
    /// The node on which it failed last, if the coordinator knows the order.
    #[serde(default)]
    pub failed_last: Option<NodeId>,
    /// The last changes of its placement, newest last.
    #[serde(default)]
    pub decision_details: Vec<Decision>,
    /// The names in its `needs`.
    #[serde(default)]
    pub needs: Vec<String>,
    /// The needs that the owner does not report as healthy.
    #[serde(default)]
    pub unmet_needs: Vec<UnmetNeed>,
    /// A check that fails on the owner, or cannot be run there.
    #[serde(default)]
    pub check_fault: Option<CheckFault>,
    /// The readiness of each reachable node that may run the group, except the owner (I11).
    #[serde(default)]
    pub readiness: SortedMap<NodeId, Readiness>,
    /// Why clients get no service although every resource runs.
    #[serde(default)]
    pub frozen: Option<String>,
    /// What each reachable node reports about the group's replicated data.
    #[serde(default)]
    pub data: SortedMap<NodeId, DataReport>,
    /// Why the last planned restart has not begun.
    #[serde(default)]
    pub validation: Option<crate::data::packet::RestartValidation>,
    /// The resources, and the needed or followed services, that have a `validate` command.
    #[serde(default)]
    pub with_validate: Vec<ResourceId>,
    /// It runs by an earlier definition, for the reason in `validation`.
    #[serde(default)]
    pub change_waits: bool,
    /// How many connections were left when its last stop had drained it, if this coordinator knows.
    #[serde(default)]
    pub connections_cut: Option<u32>,
    /// All that ran before an edit still runs, and only the added resources are starting.
    #[serde(default)]
    pub starts_additions: bool,
    /// Why an agent could not prepare or drain it in a planned move.
    #[serde(default)]
    pub move_fault: Option<String>,
    /// Only for a group with `early_takeover` whose owner is reachable.
    #[serde(default)]
    pub takeover: Option<TakeoverTime>,
    /// It is no longer configured, but a maintenance or a failed stop has left it on its owner.
    #[serde(default)]
    pub removed: bool,
    /// What a planned move to each of these nodes would lose.
    #[serde(default)]
    pub move_losses: SortedMap<NodeId, String>,
}

/// A change of a group's placement.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Decision {
    /// The version of the cluster state that made the change.
    pub stamp: Stamp,
    pub change: String,
    pub reasons: Reasons,
    /// What the coordinator knew of each node.
    pub evidence: Vec<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum WithoutQuorum {
    /// It runs the group and restarts what fails.
    Maintained,
    /// It starts the group after this time, unless the other node of the pair answers first.
    StartsIn(Span),
}

impl GroupStatus {
    /// A group without an owner, of which nothing else is known.
    #[must_use]
    pub fn new(id: GroupId) -> GroupStatus {
        GroupStatus { id, phase: GroupPhase::Stopped, ..GroupStatus::default() }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Verdict {
    pub node: NodeId,
    /// May run it now.
    pub possible: bool,
    pub reason: String,
    /// Set if and only if it is not possible.
    #[serde(default)]
    pub exclusion: Option<Exclusion>,
}

impl Verdict {
    /// A node that can run the group.
    #[must_use]
    pub fn possible(node: NodeId, reason: String) -> Verdict {
        Verdict { node, possible: true, reason, exclusion: None }
    }

    /// A node that cannot run the group because of an obstacle to it, or to a colocated group.
    #[must_use]
    pub fn excluded(node: NodeId, obstacle: Obstacle, colocated: Option<GroupId>) -> Verdict {
        let exclusion = Exclusion { node: node.clone(), obstacle, colocated };
        let reason = sentences::verdict_text(&exclusion);
        Verdict { node, possible: false, reason, exclusion: Some(exclusion) }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ResourceStatus {
    pub id: ResourceId,
    pub agent: String,
    pub phase: ResourcePhase,
    pub reason: Option<String>,
    pub restarts: u32,
    pub attributes: SortedMap<String, String>,
}

/// State of one resource on the node that made the view. Unknown is never stopped.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ResourcePhase {
    Unknown,
    Stopped,
    Starting,
    Running,
    Stopping,
    /// Confirmed not running though it should.
    Failed,
    StopFailed,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ServiceStatus {
    pub id: ServiceId,
    pub roles: SortedMap<NodeId, String>,
    pub reason: String,
    /// The last report of each reachable node.
    #[serde(default)]
    pub answers: SortedMap<NodeId, RoleAnswer>,
    #[serde(default)]
    pub managed: Option<ManagedStatus>,
}

/// The state of a managed service besides its roles.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ManagedStatus {
    pub nodes: Vec<NodeId>,
    pub sync: SyncMode,
    pub max_lag: u64,
    pub max_lag_age: Span,
    /// `None` until an operator has named the first primary.
    pub ledger: Option<Ledger>,
    /// The last report of each reachable node about its copy.
    pub copies: SortedMap<NodeId, CopyReport>,
    pub wait_for: WaitFor,
    /// The standbys for which commits never wait. Empty with `sync: off`.
    pub asynchronous: Vec<NodeId>,
    pub never_promote: Vec<NodeId>,
    /// Why the `validate` command has refused the last restart on a node.
    #[serde(default)]
    pub refused_restarts: SortedMap<NodeId, String>,
}

/// A node's report about the role that a service has there.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct RoleAnswer {
    /// `None`: unknown.
    pub role: Option<String>,
    /// How long it has reported this.
    pub since: Option<Span>,
    /// Its replication lag, if the agent reports one.
    pub lag: Option<String>,
    /// Why its last checks were inconclusive. The role then comes from an earlier answer.
    pub problem: Option<String>,
    /// What is wrong with the service's health check there.
    #[serde(default)]
    pub check: Option<String>,
}

hash_by!(Status: epoch stamp;
    without reboot cluster node incarnation complete quorum coordinator applied config draft_differs
    protection warnings maintenance cluster_stopped nodes witness groups services versions
    maintenance_left fencing_times config_risks miswired duplicates one_way_links protection_kind
    warning_details checks everywhere readiness maintained rollouts under_way interrupted
    last_reboot);

/// How a silent node is proved dead.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[serde(rename_all = "kebab-case")]
pub enum Protection {
    #[error("nothing proves a silent node dead; only groups that allow it move without fencing")]
    None,
    #[error(
        "watchdogs are configured, but they need three voters and must be armed on every node; \
         only groups that allow it move without fencing"
    )]
    WatchdogsNotArmed,
    #[error("a silent node's groups move when its watchdog has reset it")]
    Watchdogs,
    #[error("a silent node's groups move when the device has proved it dead")]
    FencingDevice,
}
