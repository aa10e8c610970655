//! What planning may cause in the other components.

use crate::data::data_report::{CheckRequest, Successor};
use crate::types::id::{GroupId, NodeId};
use crate::types::time::Time;
use crm_collections::SortedMap;

/// The effects of planning on the other components.
#[derive(Debug)]
pub(crate) enum Effect {
    /// All nodes are to probe these named checks now.
    Reprobe(SortedMap<String, Time>),
    /// This node is to check these groups' replicated data.
    CheckData(SortedMap<GroupId, CheckRequest>),
    /// This node is to check whether these groups can move.
    CheckMoves(SortedMap<GroupId, CheckRequest>),
    /// These frozen groups of this node could move.
    Successors(SortedMap<GroupId, Successor>),
    /// That node has a new request, which does not wait for the next heartbeat.
    SendHeartbeat(NodeId),
}
