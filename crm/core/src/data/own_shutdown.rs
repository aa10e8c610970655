//! Recognises the records that a node's own clean shutdown causes (H35).
//!
//! The last node of a pair writes them alone, so its peer lacks them. They hold nothing that the
//! cluster would miss: after a power cut the node would have written none of them.

use crate::data::record::{GrantState, Record, Stored};
use crate::types::id::{NodeId, Stamp};

impl Stored {
    /// The value of [`Stored::before_shutdown`] once `next` has replaced the record of this node.
    pub(crate) fn before_shutdown_with(
        &self,
        node: &NodeId,
        next: &Record,
    ) -> Option<(Stamp, u64)> {
        let record = self.record.as_ref()?;
        let has_begun = self.before_shutdown.is_some() || next.intents.leaving.contains(node);
        if !has_begun || !record.differs_only_by_shutdown(node, next) {
            return None;
        }

        self.before_shutdown.or_else(|| {
            let change = record.last_change_for(node);
            let earlier = record.history.iter().find(|(stamp, _)| *stamp == change);
            Some(earlier.copied().unwrap_or_else(|| (record.stamp, record.fingerprint())))
        })
    }
}

impl Record {
    /// Whether `next` changes at most that node's request to leave, and ends grants of that node.
    fn differs_only_by_shutdown(&self, node: &NodeId, next: &Record) -> bool {
        let has_new_grant = next.grants.iter().any(|(group, grant)| {
            grant.state == GrantState::Held && self.grants.get(group) != Some(grant)
        });
        let rest = |record: &Record| {
            let mut rest = Record { stamp: self.stamp, ..record.clone() };
            rest.intents.leaving.remove(node);
            rest.grants.retain(|_, grant| grant.owner != *node);
            rest.fingerprint()
        };
        !has_new_grant && rest(self) == rest(next)
    }
}
