//! A file with the last time at which this daemon was running. If all nodes lose power, no other
//! node can tell when the outage began.

use super::History;
use super::clock::{Reading, micros};
use crm_core::types::id::NodeId;
use std::fs::{File, OpenOptions};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::time::Duration;

const FILE: &str = "alive";
/// An outage of all nodes is reported as longer by at most this.
const INTERVAL: Duration = Duration::from_secs(2);
const STACK_BYTES: usize = 64 * 1024;

/// The history's clock and the wall clock.
pub(super) fn last(directory: &Path) -> Option<(u64, Duration)> {
    let text = std::fs::read_to_string(directory.join(FILE)).ok()?;
    let (number, wall) = text.trim().split_once(' ')?;
    Some((number.parse().ok()?, Duration::from_micros(wall.parse().ok()?)))
}

/// Renews the file for as long as the process lives, in a thread that may wait for the disk.
///
/// The thread also syncs this node's own entries, because it cannot fetch those again. Without
/// them, it would not know after a reset which groups it had run.
pub(crate) fn keep_renewing(history: History, me: &NodeId) -> io::Result<()> {
    let thread = std::thread::Builder::new().name("crmd-alive".to_owned()).stack_size(STACK_BYTES);
    let own_entries = super::file::path(history.directory(), me);
    let renew = move || {
        let mut options = OpenOptions::new();
        options.create(true).write(true).truncate(false);
        let mut file = None;
        loop {
            // A failure is not reported here: the history's own writes fail too, and report it.
            file = file.or_else(|| options.open(history.directory().join(FILE)).ok());
            if let Some(file) = &file {
                let now = Reading::now();
                // The length is fixed, so that one sector is overwritten and no metadata change.
                let line = format!("{:020} {:020}\n", history.clock().read(now), micros(now.wall));
                let _ = file.write_all_at(line.as_bytes(), 0).and_then(|()| file.sync_data());
            }
            let _ = File::open(&own_entries).and_then(|entries| entries.sync_data());
            std::thread::sleep(INTERVAL);
        }
    };
    thread.spawn(renew).map(drop)
}
