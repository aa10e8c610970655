//! A run of `crm reboot` (R44).

use crate::data::planned_move::FinishedMove;
use crate::types::id::{GroupId, NodeId, Stamp};
use crate::types::time::Span;
use crm_collections::{SortedMap, SortedSet};
use serde::{Deserialize, Serialize};
use std::fmt;

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(default)]
pub struct RebootRun {
    /// The nodes that are not rebooted yet. It is the turn of the first one.
    pub remaining: Vec<NodeId>,
    pub rebooted: Vec<NodeId>,
    pub step: RebootStep,
    /// The version of the record that began the step.
    pub since: Stamp,
    /// The boot id of the first node, when its turn began.
    pub boot_id: String,
    /// The run has put the first node in standby, and no operator has asked for that.
    pub owns_standby: bool,
    /// The run ends after the update or the reboot that is under way.
    pub is_cancelled: bool,
    /// The groups that had an owner when the run began.
    pub groups: SortedSet<GroupId>,
    pub moves: Vec<FinishedMove>,
    /// Why the run has failed. In a status, this also tells what the step waits for.
    pub reason: Option<String>,
    /// The run has ended, and is kept only for `crm reboot --wait`.
    pub is_dismissed: bool,
    /// For how long each group ran and held its writes back, as far as a coordinator saw it.
    pub writes_waited: SortedMap<GroupId, Span>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum RebootStep {
    #[default]
    AwaitingRedundancy,
    Moving,
    Updating,
    Rebooting,
    Done,
    Cancelled,
    Failed,
}

/// A node's part of the run.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(default)]
pub struct RebootReport {
    pub boot_id: String,
    /// The step whose command has ended.
    pub ended: Option<Stamp>,
    pub error: Option<String>,
}

/// The shell runs this command once for each `since`, even if the daemon is replaced meanwhile.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RebootOrder {
    pub since: Stamp,
    pub step: RebootStep,
    pub command: String,
}

impl RebootRun {
    #[must_use]
    pub fn has_ended(&self) -> bool {
        matches!(self.step, RebootStep::Done | RebootStep::Cancelled | RebootStep::Failed)
    }

    /// The node that is out of service for this run.
    #[must_use]
    pub fn node(&self) -> Option<&NodeId> {
        self.remaining
            .first()
            .filter(|_| !self.has_ended() && self.step != RebootStep::AwaitingRedundancy)
    }

    /// Whether the node is in standby only because this run is rebooting it.
    #[must_use]
    pub fn owns_standby_of(&self, node: &NodeId) -> bool {
        self.owns_standby && self.node() == Some(node)
    }

    /// The nodes, each move, and the time for which writes waited apart from the moves.
    #[must_use]
    pub fn summary(&self) -> Vec<String> {
        let lists = [("rebooted", &self.rebooted), ("not rebooted", &self.remaining)];
        let lines = lists.into_iter().filter(|it| !it.1.is_empty()).map(|(what, nodes)| {
            format!("{what}: {}", Vec::from_iter(nodes.iter().map(NodeId::as_str)).join(", "))
        });
        let waits = self.writes_waited.iter().map(|(group, time)| {
            format!("writes to {group} waited over {:.1} s", time.as_millis() as f64 / 1000.0)
        });
        let no_waits = (self.writes_waited.is_empty() && !self.rebooted.is_empty())
            .then(|| "no writes waited for over 2 s, apart from the moves".to_owned());
        let moves = self.moves.iter().map(ToString::to_string);
        lines.chain(moves).chain(waits).chain(no_waits).collect()
    }
}

impl fmt::Display for RebootRun {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let node = self.node().map_or("", NodeId::as_str);
        match self.step {
            RebootStep::AwaitingRedundancy => f.write_str("waiting for full redundancy"),
            RebootStep::Moving => write!(f, "moving the groups away from {node}"),
            RebootStep::Updating => write!(f, "updating {node}"),
            RebootStep::Rebooting => write!(f, "rebooting {node}"),
            RebootStep::Done => f.write_str("the reboot is complete"),
            RebootStep::Cancelled => f.write_str("the reboot was cancelled"),
            RebootStep::Failed => f.write_str("the reboot has failed"),
        }?;
        self.reason.iter().try_for_each(|reason| write!(f, ": {reason}"))
    }
}
