//! What a node's heartbeats say about its use of the store.

use crate::types::hashing::hash_by;
use crate::types::id::{Digest, NodeId, StoreId};
use crm_collections::SortedSet;
use serde::{Deserialize, Serialize};

/// The identity and the write counter of a value.
pub type StoreWrite = (StoreId, u64);

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoreReport {
    /// The sender's last confirmed write. Every later read must show it, or a newer value.
    #[serde(default)]
    pub written: Option<StoreWrite>,
    /// The digest of the location of a store that has accepted conflicting writes.
    #[serde(default)]
    pub disqualified: Option<Digest>,
    /// The store has answered the sender since these nodes began to leave (R14).
    #[serde(default)]
    pub answered_since_leave: SortedSet<NodeId>,
}

// The write counter only grows, so no two states with it would be equal.
hash_by!(StoreReport: disqualified answered_since_leave; without written);
