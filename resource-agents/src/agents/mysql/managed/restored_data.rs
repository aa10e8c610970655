//! Recognises a primary's data that an operator has restored from a backup.
//!
//! Their GTIDs do not show their age. A backup has no binary log, and one that was rolled forward
//! may have the latest GTID but other rows. But it also lacks the agent's notes.

use std::fs;
use std::io;

use super::Server;
use super::side_directory::{FOLLOWS, SideDirectory};

/// The contract's data position for data of an unknown age.
pub(super) const POSITION: u64 = 1;
/// A new installation has only these databases, as after the replacement of a disk.
const INSTALLED: [&str; 4] = ["mysql", "performance_schema", "sys", "test"];

/// Whether this node has served as the primary, and its data have been replaced since.
pub(super) fn is_present(server: &Server<'_>, side: &SideDirectory) -> bool {
    let context = &server.call.context;
    let is_restored = || -> io::Result<bool> {
        let is_users = |entry: fs::DirEntry| {
            INSTALLED.iter().all(|name| entry.file_name() != *name)
                && entry.path().join("db.opt").exists()
        };
        Ok(!side.datadir.join(FOLLOWS).try_exists()?
            && fs::read_dir(&side.datadir)?.flatten().any(is_users))
    };

    // A disk that fails must not prevent a failover.
    context.is_primary()
        && context.roles.published.is_some()
        && side.work("look for restored data", is_restored).unwrap_or(false)
}
