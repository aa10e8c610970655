//! The history of the configuration is stored beside the state, and not in it.

use super::{Disk, FILE_BYTES_MAX, StateFile, replace};
use crm_core::data::record::Stored;
use crm_core::data::revision::Revision;
use crm_core::types::id::StoreId;

const FILE: &str = "config-history";

/// What goes into the state file.
pub(crate) fn without_revisions(stored: &Stored) -> Stored {
    let mut stored = stored.clone();
    stored.record.iter_mut().for_each(|it| it.revisions.clear());
    stored
}

impl<D: Disk> StateFile<D> {
    /// No grant or vote depends on the list, so a failure does not stop the node.
    pub(super) fn save_revisions(&self, stored: &Stored) {
        let path = self.directory.join(FILE);
        if let Some(record) = stored.record.as_ref().filter(|it| !it.revisions.is_empty())
            && let Ok(bytes) = serde_json::to_vec(&(stored.store, &record.revisions))
            && !self.disk.read(&path, FILE_BYTES_MAX).is_ok_and(|old| old == bytes)
        {
            let _ = replace(&self.disk, &path, &bytes, 0o600);
        }
    }

    /// A list that was left by an earlier state is ignored.
    pub(super) fn load_revisions(&self, stored: &mut Stored) {
        if let Some(record) = &mut stored.record
            && let Ok(bytes) = self.disk.read(&self.directory.join(FILE), FILE_BYTES_MAX)
            && let Ok((store, list)) = serde_json::from_slice::<(StoreId, Vec<Revision>)>(&bytes)
            && store == stored.store
        {
            record.revisions = list;
        }
    }
}
