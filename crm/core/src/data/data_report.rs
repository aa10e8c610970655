//! What a node reports about a group's replicated data, such as a DRBD volume.

use crate::types::id::{Epoch, NodeId, ResourceId};
use crm_collections::{SortedMap, SortedSet};
use serde::{Deserialize, Serialize};

/// The results of one node's status checks of the replicated resources of one group.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(default)]
pub struct DataReport {
    /// The copies on the other nodes, compared with this node's data. Empty if no agent reports
    /// them.
    pub peers: SortedMap<NodeId, PeerCopy>,
    /// This node's own copy lacks data, for example because its disk has failed.
    pub incomplete: bool,
    /// The checks began after this request had arrived.
    pub answers: Option<CheckRequest>,
    pub findings: Vec<DataFinding>,
    pub resyncs: SortedMap<ResourceId, Resync>,
    /// The settings that must be equal on all nodes. They are left out of the status.
    pub settings: SortedMap<ResourceId, SortedMap<String, String>>,
    /// After a rollback: the commands that discard what is left of this node's copy (R39).
    pub discard_commands: Vec<String>,
    /// After a rollback: every resource's copy is discarded, so its next resync is a full one.
    pub discarded: bool,
    /// The disk below each of this node's copies completes requests (R45).
    pub disk_answers: bool,
    /// A copy on this node tries to connect to a peer, which does not answer.
    pub awaits_peer: bool,
    /// Changes whenever this copy may have missed a write. Set only in a group with
    /// `early_takeover`, while every volume is up to date and has safe settings (R46).
    pub generation: Option<String>,
    /// The nodes whose copy a verification has found different from this one.
    pub differing: SortedSet<NodeId>,
    /// As the owner, this node would acknowledge writes without waiting for a stale mark (R33).
    pub writes_alone: bool,
    /// The copy is whole, and counts as incomplete only because it has met no peer since it was
    /// attached, as after a boot (R48).
    pub is_only_unverified: bool,
    /// As the owner, this node has waited too long with suspended writes, and cannot stop (R50).
    pub needs_fencing: bool,
}

/// Another node could take a frozen group over, and its disk has just completed a request. Only
/// then can it help to give up the owner's disk (R45).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Successor {
    Ready,
    /// The group is also wanted there, as after `crm migrate`.
    Ordered,
}

/// The state of another node's copy, from best to worst.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum PeerCopy {
    /// It has every write.
    Current,
    Unknown,
    /// This node has been able to write without it.
    Behind,
}

/// Identifies a coordinator's request to check a group's replicated resources at once.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(default)]
pub struct CheckRequest {
    pub epoch: Epoch,
    pub number: u64,
}

/// Something that an operator should know about a resource that has not failed.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(default)]
pub struct DataFinding {
    pub resource: ResourceId,
    pub level: FindingLevel,
    /// What is wrong, and what to do.
    pub text: String,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum FindingLevel {
    #[default]
    Note,
    /// The copies differ, or a takeover could lose writes.
    Risk,
    /// A takeover by the reporting node would fail.
    Unfit,
}

/// The progress of a resync, as far as it is known.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(default)]
pub struct Resync {
    pub done_per_mille: Option<u64>,
    pub left_bytes: Option<u64>,
    pub left_seconds: Option<u64>,
}

impl DataReport {
    /// Whether that node's copy had every write at the last check.
    #[must_use]
    pub fn is_current(&self, node: &NodeId) -> bool {
        self.peers.get(node) == Some(&PeerCopy::Current)
    }
}
