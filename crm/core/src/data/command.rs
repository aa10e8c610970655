//! The operator's commands, and their answers.
//!
//! A command given to any node is forwarded to the coordinator, which answers only after the
//! change is committed (I5). Waiting until the cluster has carried it out is the CLI's work: it
//! watches the status.

use crate::data::replication::ServerRestart;
use crate::types::id::{Digest, GroupId, Incarnation, NodeId, RequestId, Stamp};
use crate::types::time::Span;
use serde::{Deserialize, Serialize};

/// A change an operator asks for.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Command {
    /// Let a group run. This survives reboots.
    Start {
        group: GroupId,
    },
    /// Keep a group stopped. This survives reboots.
    Stop {
        group: GroupId,
    },
    /// Stop and start it where it is.
    Restart {
        group: GroupId,
    },
    /// Move it now; to the best other node if none is named.
    Migrate {
        group: GroupId,
        to: Option<NodeId>,
    },
    Standby {
        node: NodeId,
    },
    Online {
        node: NodeId,
    },
    Maintenance {
        on: bool,
        lasts: Option<Span>,
    },
    /// Clear the failures of one group or all, on one node or all. Also unblocks a failed stop.
    Clear {
        group: Option<GroupId>,
        node: Option<NodeId>,
    },
    /// Power a node off with its fencing device.
    Fence {
        node: NodeId,
    },
    /// The operator's confirmation that a silent node is dead (R20).
    ConfirmDead {
        node: NodeId,
    },
    /// Commit a new configuration on all nodes or none. `base` is the digest that it was edited
    /// from. The command is refused if another configuration is in force by now.
    Apply {
        text: String,
        base: Option<Digest>,
        #[serde(default)]
        options: Option<Box<crate::data::revision::ApplyOptions>>,
    },
    /// Stop every group and leave the cluster down (R15).
    StopCluster,
    /// Allow groups to run again after `StopCluster` (R15).
    StartCluster,
    /// Always refused. It keeps its place, because commands are encoded by their positions.
    Remove {
        node: NodeId,
    },
    /// A node asks to leave for a shutdown (R14).
    Leave {
        node: NodeId,
    },
    /// The owner of a group reports that another node's copy of its data lacks writes from now on
    /// (H24).
    #[serde(rename = "ban")]
    MarkStale {
        group: GroupId,
        node: NodeId,
        by: NodeId,
        reason: String,
    },
    /// Reports that a stale copy is up to date again. Only the mark that the caller saw before
    /// checking the copy is lifted: under a later mark, the owner may be writing alone again (H24).
    #[serde(rename = "lift-ban")]
    LiftStaleMark {
        group: GroupId,
        node: NodeId,
        /// The whole text of the stale mark, which names the record that placed it.
        #[serde(rename = "ban")]
        mark: String,
    },
    /// The operator's command to serve a stale copy of a group's data, and to give up the newer
    /// writes on other copies (H24).
    PromoteStale {
        group: GroupId,
        node: NodeId,
        /// The stale mark that the operator saw on this copy, if there was one.
        #[serde(rename = "ban")]
        mark: Option<String>,
    },
    /// Changes which data of a managed service count. Its group has the service's name.
    Service {
        #[serde(default)]
        group: GroupId,
        #[serde(default)]
        node: NodeId,
        #[serde(default)]
        step: ServiceStep,
    },
    /// Maintenance of one group or service.
    Maintain {
        #[serde(default)]
        group: GroupId,
        #[serde(default)]
        on: bool,
        #[serde(default)]
        lasts: Option<Span>,
    },
    /// `ConfirmDead` on a side that may be a minority (R37). It is never forwarded.
    OverrideQuorum {
        #[serde(default)]
        node: NodeId,
    },
    /// `Fence` for a silent node before it is confirmed dead. It needs no coordinator, and is
    /// never forwarded.
    SwitchOff {
        #[serde(default)]
        node: NodeId,
    },
    /// The operator confirms that a copy which went back in time was resynchronised in full (R39).
    Resynced {
        #[serde(default)]
        group: GroupId,
        #[serde(default)]
        node: NodeId,
    },
    /// Reboots one node, or all of them in turn.
    Reboot {
        #[serde(default)]
        node: Option<NodeId>,
    },
    CancelReboot,
    /// Restarts servers of a managed service in this order.
    RestartServers {
        #[serde(default)]
        group: GroupId,
        #[serde(default)]
        steps: Vec<ServerRestart>,
        /// For each step.
        #[serde(default)]
        timeout: Span,
    },
}

/// The operator's request for one node of a managed service.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ServiceStep {
    /// The node is the first primary.
    #[default]
    Init,
    /// The node sets its data aside and takes a new copy.
    Renew,
    /// The node becomes the primary, although it may lack commits.
    Promote,
    /// The node's data replace those of all other nodes, even if they are older or another
    /// database.
    Adopt,
    /// The standby on the node restarts.
    Restart,
}

impl Command {
    #[must_use]
    pub fn confirm_dead(node: NodeId, overrides_quorum: bool) -> Command {
        match overrides_quorum {
            true => Command::OverrideQuorum { node },
            false => Command::ConfirmDead { node },
        }
    }

    #[must_use]
    pub fn begins_maintenance(&self) -> bool {
        matches!(self, Command::Maintenance { on: true, .. } | Command::Maintain { on: true, .. })
    }

    /// Whether repeating the command has a further effect. A node that asks the next coordinator
    /// does not know whether the last one carried it out. All other commands are idempotent.
    #[must_use]
    pub fn is_done_twice_if_asked_twice(&self) -> bool {
        matches!(
            self,
            Command::Restart { .. }
                | Command::RestartServers { .. }
                | Command::Migrate { to: None, .. }
                | Command::Fence { .. }
                | Command::Service {
                    step: ServiceStep::Restart | ServiceStep::Renew | ServiceStep::Adopt,
                    ..
                }
        )
    }
}

/// The answer to a command.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Outcome {
    /// Committed under this stamp.
    Done { stamp: Stamp, message: String },
    /// Refused, and why. Nothing has changed.
    Refused { reason: String, hint: String },
    /// This node can reach no coordinator that has a quorum.
    NoQuorum { reason: String },
    /// It cannot be known whether it was committed (the coordinator was lost meanwhile).
    Unknown { reason: String },
}

/// The sender of a command.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Origin {
    Local(RequestId),
    Remote { node: NodeId, incarnation: Incarnation, request: u64 },
}

impl Origin {
    /// The node on which the command was given.
    pub(crate) fn node<'a>(&'a self, own: &'a NodeId) -> &'a NodeId {
        match self {
            Origin::Local(_) => own,
            Origin::Remote { node, .. } => node,
        }
    }
}

pub(crate) fn refused(reason: String, hint: &str) -> Outcome {
    Outcome::Refused { reason, hint: hint.to_owned() }
}
