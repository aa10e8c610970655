//! The agent operations that the core requests, and their results.

use crate::data::data_report::Successor;
use crate::data::guard::EarlyTakeover;
use crate::data::rollback::DataHistory;
use crate::model::{Resource, ServerSettings};
use crate::types::id::{GroupId, NodeId, OpId, ResourceId, Stamp};
use crate::types::time::Span;
use crm_collections::{SortedMap, SortedSet};
use serde::{Deserialize, Serialize};
use std::sync::Arc;

/// The attribute by which `status` declares that its watches report every failure that it could
/// find.
pub const WATCHED: &str = "watched";
/// The attribute by which `status` reports that another program is working on the resource.
pub const BUSY: &str = "busy";
/// The attribute of a call that failed because the machine was short of memory or the like.
pub const SHORTAGE: &str = "shortage";
/// The attribute that names an interface which the resource needs, and which does not exist.
pub const MISSING_INTERFACE: &str = "missing_interface";

/// The attribute that says why this machine must be rebooted before it runs groups again.
pub const NEEDS_REBOOT: &str = "needs_reboot";

/// See [`Operation::validates`].
pub const INVALID: &str = "invalid";

/// The action requested of an agent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Action {
    Start,
    Stop,
    Status,
    Promote,
    Demote,
    /// Tells the primary of a managed service for which standbys its commits wait.
    Sync,
}

impl Action {
    /// The argument passed to the agent.
    #[must_use]
    pub fn as_str(self) -> &'static str {
        match self {
            Action::Start => "start",
            Action::Stop => "stop",
            Action::Status => "status",
            Action::Promote => "promote",
            Action::Demote => "demote",
            Action::Sync => "sync",
        }
    }
}

/// Facts about a group's data that this node's own copy cannot show. Empty unless the applied
/// record and a proof support them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct DataFacts {
    /// Every other node that may run the group is recorded to have a stale copy, and this one is
    /// not (I8): no newer data is anywhere.
    pub freshest: bool,
    /// Unlike the other facts, this is also set before a record is applied (R39).
    pub history: DataHistory,
    /// Nodes that a device or the operator proved dead before this node was given the group, and
    /// that have been silent since.
    pub peers_dead: SortedSet<NodeId>,
    /// Set while the group is frozen here, and another node could take it over.
    pub successor: Option<Successor>,
    pub early_takeover: EarlyTakeover,
    /// Set in every call for a managed service.
    pub roles: Option<RoleOrder>,
    /// Where clients expect this server itself. The daemon fills it in for each call.
    pub client_addresses: Vec<String>,
    /// Set if the group leaves this node although nothing has failed. In a stop, it also stands for
    /// a planned restart.
    pub stage: Option<crate::data::planned_move::MoveStage>,
}

/// The record's facts about a managed service.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct RoleOrder {
    /// The nodes of the service, each with the address of its first link.
    pub peers: SortedMap<NodeId, String>,
    /// The addresses at which clients expect the primary itself.
    pub addresses: Vec<String>,
    /// `None` until an operator has named the first one.
    pub primary: Option<NodeId>,
    /// The identifier of the database, once there is a primary.
    pub system: Option<String>,
    /// The text that the primary's agent has published for its standbys.
    pub published: Option<String>,
    /// The standbys for which commits wait.
    pub sync: SortedSet<NodeId>,
    /// One of them is enough.
    pub sync_any: bool,
    /// Commits wait for a standby even right after a promotion.
    pub sync_required: bool,
    /// One of them is not in sync yet, so `sync` has to prove that the wait holds.
    pub joining: bool,
    /// The choice of a primary waits for this status check.
    pub urgent: bool,
    /// A primary that stops now is to start again with its own data.
    pub resumes: bool,
    /// The request of an operator that this node take a new copy.
    pub renew: Option<Stamp>,
    /// The name under which each node's standby connects to the primary.
    pub names: SortedMap<NodeId, String>,
    pub settings: Arc<ServerSettings>,
}

impl RoleOrder {
    /// As the agent finds it in its environment.
    #[must_use]
    pub fn variables(&self) -> SortedMap<String, String> {
        let list = |values: &SortedMap<NodeId, String>| {
            values.iter().map(|(node, it)| format!("{node}={it}")).collect::<Vec<_>>().join(" ")
        };
        let sync: Vec<&str> = self.sync.iter().map(NodeId::as_str).collect();
        let settings = self.settings.values.iter().map(|(name, value)| format!("{name}={value}\n"));
        let all = [
            ("PEERS", list(&self.peers)),
            ("ADDRESSES", self.addresses.join(" ")),
            ("NAMES", list(&self.names)),
            ("PRIMARY", self.primary.as_ref().map(NodeId::to_string).unwrap_or_default()),
            ("SYSTEM", self.system.clone().unwrap_or_default()),
            ("PUBLISHED", self.published.clone().unwrap_or_default()),
            ("SYNC", sync.join(",")),
            ("SYNC_REQUIRED", if self.sync_required { "yes" } else { "" }.to_owned()),
            ("SYNC_ANY", if self.sync_any { "yes" } else { "" }.to_owned()),
            ("JOINING", if self.joining { "yes" } else { "" }.to_owned()),
            ("URGENT", if self.urgent { "yes" } else { "" }.to_owned()),
            ("RESUMES", if self.resumes { "yes" } else { "" }.to_owned()),
            ("SETTINGS", settings.collect()),
            ("HBA", self.settings.hba.as_deref().unwrap_or_default().join("\n")),
            ("RENEW", self.renew.map(|stamp| stamp.to_string()).unwrap_or_default()),
        ];
        all.map(|(name, value)| (format!("CRM_ROLE_{name}"), value)).into()
    }
}

/// One call of an agent. At most one is open per resource.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Operation {
    pub op: OpId,
    pub group: GroupId,
    pub resource: ResourceId,
    pub action: Action,
    /// The shell kills the whole tree after this long and reports [`OpOutcome::TimedOut`].
    pub timeout: Span,
    pub spec: Arc<Resource>,
    pub word: DataFacts,
    /// A status, or a stop, of a resource that has not been seen to run here since this daemon
    /// began, or since it was stopped.
    pub probe: bool,
    /// If there are any, the shell makes these readiness checks in place of the call. Its result
    /// names a resource that fails in the attribute [`INVALID`].
    pub validates: Vec<crate::data::readiness::ResourceOrder>,
}

/// How a call ended. It is reported only when no process of the call is left (H15), except those
/// that an action that succeeded left running on purpose.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct OpResult {
    pub outcome: OpOutcome,
    /// The agent's own message, for the operator.
    pub reason: Option<String>,
    /// `attribute NAME VALUE` lines.
    pub attributes: SortedMap<String, String>,
}

impl OpResult {
    /// A result without a message.
    #[must_use]
    pub fn of(outcome: OpOutcome) -> OpResult {
        OpResult { outcome, reason: None, attributes: SortedMap::new() }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum OpOutcome {
    /// Exit 0: started, stopped, or (status) running.
    Done,
    /// Status only: exit 7 (LSB 3): cleanly stopped.
    NotRunning,
    /// Status only: exit 8: running in the promoted role.
    RunningPromoted,
    /// Any other exit.
    Failed { code: i32 },
    /// Ended by a signal that the shell did not send.
    Signalled { signal: i32 },
    /// Killed after its timeout.
    TimedOut,
    /// Killed because the core cancelled it.
    Cancelled,
    /// There is no such agent on this node.
    Missing,
}
