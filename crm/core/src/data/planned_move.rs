//! A move or a stop that no failure has caused, so that there is time to spare the clients (R43).

use crate::data::operation::Operation;
use crate::types::id::{GroupId, NodeId, OpId};
use crate::types::time::Span;
use serde::{Deserialize, Serialize};
use std::fmt;

/// The attribute in which the result of a drain counts the connections that are left.
pub const CONNECTIONS_LEFT: &str = "connections";

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(default)]
pub struct PlannedMove {
    pub from: NodeId,
    /// Only for a group with `drain`.
    pub to: Option<NodeId>,
    /// Its stop was ordered, or that of the primary which it follows.
    pub has_begun: bool,
    pub connections_cut: Option<u32>,
}

/// How far a planned move is, for the node that the group leaves.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum MoveStage {
    Preparing,
    Stopping,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum MoveStep {
    Prepare,
    Unprepare,
    Drain,
}

/// Work that runs beside a group's status checks, and starts and stops nothing. The shell answers
/// with `Input::Finished` within the limit. No result is a failure of the group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MoveOrder {
    pub op: OpId,
    pub group: GroupId,
    pub step: MoveStep,
    pub limit: Span,
    /// The resources whose agents get the step as their action.
    pub calls: Vec<Operation>,
    pub hook: Option<Operation>,
    pub addresses: Vec<String>,
}

/// An address whose new connections this node keeps waiting.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct HeldAddress {
    pub address: String,
    pub interface: Option<String>,
    /// No other node has the address, so this one answers ARP and neighbour discovery for it.
    pub answers: bool,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(default)]
pub struct FinishedMove {
    pub group: GroupId,
    pub from: NodeId,
    pub to: NodeId,
    /// From the order to stop until the group ran again. `None` if the coordinator changed.
    pub outage: Option<Span>,
    /// `None` without a drain.
    pub connections_cut: Option<u32>,
}

impl fmt::Display for FinishedMove {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} moved from {} to {}", self.group, self.from, self.to)?;
        if let Some(outage) = self.outage {
            write!(f, ", outage {:.1} s", outage.as_millis() as f64 / 1000.0)?;
        }
        match self.connections_cut {
            Some(1) => f.write_str(", 1 connection cut"),
            Some(count) => write!(f, ", {count} connections cut"),
            None => Ok(()),
        }
    }
}
