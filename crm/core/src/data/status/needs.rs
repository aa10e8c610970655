//! The state of the named checks and of the services that run on every node, which groups can name
//! in `needs`.

use crate::data::packet::GroupPhase;
use crate::types::id::{GroupId, NodeId};
use crm_collections::SortedMap;
use serde::{Deserialize, Serialize};
use std::fmt;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum NeedState {
    /// The first result, or the end of the first start, is still to come.
    #[default]
    Pending,
    Healthy,
    /// The check fails, or the service does not work. A service that was stopped on purpose counts
    /// too.
    Failed,
    /// Neither healthy nor failed, for example because the check cannot be run.
    Unknown,
}

/// A node's report about one named check or everywhere service.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(default)]
pub struct NeedReport {
    pub state: NeedState,
    /// Why it is not healthy.
    pub reason: String,
    /// It still counts as healthy, but the last probe failed.
    pub wavering: bool,
    /// `None` for a check.
    pub phase: Option<GroupPhase>,
    /// Why the service did not stop for the last rolling restart.
    #[serde(default)]
    pub refused_restart: Option<String>,
    /// How often the service has failed after a start, under its present definition.
    #[serde(default)]
    pub restarts: u32,
}

impl NeedReport {
    /// Stands in for a report that has not arrived.
    #[must_use]
    pub fn missing() -> NeedReport {
        NeedReport { reason: "it has not been reported yet".to_owned(), ..NeedReport::default() }
    }

    pub(crate) fn unmet(&self, need: &str) -> Option<UnmetNeed> {
        let NeedReport { state, reason, .. } = self.clone();
        (state != NeedState::Healthy).then(|| UnmetNeed { need: need.to_owned(), state, reason })
    }
}

/// One named check or everywhere service, on all nodes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct NeedStatus {
    pub name: String,
    pub needed_by: Vec<GroupId>,
    /// The reachable nodes on which it is configured. Only the coordinator's view has other nodes
    /// than its own.
    pub nodes: SortedMap<NodeId, NeedReport>,
    pub stopped_by_operator: bool,
    /// The nodes on which `crm restart` has yet to restart it, the present one first.
    pub restarting: Vec<NodeId>,
}

/// Something that a group needs, and that is not known to be healthy on a node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(default)]
pub struct UnmetNeed {
    pub need: String,
    pub state: NeedState,
    pub reason: String,
}

/// The text follows the node's name.
impl fmt::Display for UnmetNeed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let UnmetNeed { need, state, reason } = self;
        match state {
            NeedState::Failed => write!(f, "has no healthy {need}: {reason}"),
            _ => write!(f, "is not known to have a healthy {need}: {reason}"),
        }
    }
}
