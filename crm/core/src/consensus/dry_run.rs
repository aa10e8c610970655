//! Replaces the replication of the record, in the copy of a coordinator that makes a preview.

use super::Consensus;
use super::authority::Applied;
use crate::data::record::Record;
use crate::env::Env;
use std::sync::Arc;

impl Consensus {
    pub(crate) fn assume_committed(&mut self, env: &Env, record: Record) {
        if let Some(coordinator) = self.coordinating_mut() {
            (coordinator.proposal, coordinator.committed) = (None, Some(record.stamp));
        }
        let applied =
            |cluster| Applied { record: Arc::new(record.clone()), cluster, removed: false };
        self.authority.applied = env.config.clone().map(applied);
        self.store.newest.record = Some(record);
    }
}
