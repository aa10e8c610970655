//! Carries the followed slots across `pg_rewind`, which removes all slots. A new copy could not
//! reach back to the WAL that a slow tool still needs.

use std::fs;
use std::path::PathBuf;

use super::followed;
use crate::agents::pgsql::Instance;
use crate::agents::pgsql::data::files;
use crate::agents::pgsql::server::settings;

/// Each slot's directory, and the content of its only file.
pub(crate) struct SlotFiles(Vec<(PathBuf, Vec<u8>)>);

const STATE: &str = "state";

impl SlotFiles {
    /// Call this only while no server runs on the data directory.
    pub(crate) fn read(instance: &Instance) -> SlotFiles {
        let read = |name: String| {
            let directory = instance.datadir.join("pg_replslot").join(name);
            let state = settings::as_owner(instance, || fs::read(directory.join(STATE))).ok()?;
            Some((directory, state))
        };
        SlotFiles(followed::load(instance).into_iter().filter_map(read).collect())
    }

    /// A slot that cannot be put back is copied from the primary later.
    pub(crate) fn put_back(&self, instance: &Instance) {
        for (directory, state) in &self.0 {
            // The server removes a directory with this ending, but cannot start with half a slot.
            let unfinished = directory.with_extension("tmp");
            if files::make_directory(instance, &unfinished).is_ok() {
                let _ = settings::as_owner(instance, || {
                    settings::store(&unfinished.join(STATE), state)?;
                    fs::rename(&unfinished, directory)
                });
            }
        }
    }
}
