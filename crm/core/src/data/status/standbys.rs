//! Judges the standbys of a managed service.

use super::ManagedStatus;
use crate::data::replication::{Server, SyncState};
use crate::types::id::NodeId;

impl ManagedStatus {
    /// Whether this node's standby does all that the configuration expects of it.
    #[must_use]
    pub fn is_ready(&self, node: &NodeId) -> bool {
        if self.asynchronous.contains(node) { self.streams(node) } else { self.is_current(node) }
    }

    #[must_use]
    pub fn is_current(&self, node: &NodeId) -> bool {
        let standing = self.ledger.as_ref().and_then(|ledger| ledger.standing(node));
        matches!(standing, Some(SyncState::InSync | SyncState::Near)) && self.is_fit(node)
    }

    #[must_use]
    pub fn is_fit(&self, node: &NodeId) -> bool {
        self.copies.get(node).is_some_and(|copy| {
            copy.server == Server::Standby
                && copy.unfit.is_none()
                && !copy.behind
                && !self.ledger.as_ref().is_some_and(|ledger| ledger.lacks_final_writes(copy))
                && !copy.is_barred()
        })
    }

    pub(crate) fn streams(&self, node: &NodeId) -> bool {
        self.copies.get(node).is_some_and(|copy| copy.streams)
    }
}
