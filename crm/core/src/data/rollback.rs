//! The counters that show when a node has been reverted to a snapshot (R39).

use crate::types::id::{NodeId, StoreId};
use crm_collections::SortedMap;
use serde::{Deserialize, Serialize};

/// What a node keeps on its disk.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DiskCounters {
    /// Rises about once a second while a peer confirms it.
    pub own: u64,
    /// The highest counter that each peer has reported. A snapshot can bring an earlier state
    /// directory back, so there is one for each of the peer's last stores.
    pub peers: SortedMap<NodeId, SortedMap<StoreId, u64>>,
}

/// The part of a heartbeat about the counters.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct CounterReport {
    /// The counter that is on the sender's disk. A power cut cannot lower it.
    pub own: u64,
    /// The highest counters that the recipient has reported to the sender.
    pub yours: SortedMap<StoreId, u64>,
    /// The sender went back in time, and waits for its copies to be marked.
    pub went_back: bool,
}

/// Whether a node's copy of a group's data went back in time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum DataHistory {
    /// No rollback is known.
    #[default]
    Intact,
    /// The daemon has just started, and has not yet compared its counters with a peer's.
    Unchecked,
    /// The copy differs from the others in places that its replication does not know.
    RolledBack,
}
