//! Keeps the WAL archive free of holes when the primary changes.
//!
//! With `archive_mode = on` a standby marks each segment that it receives as archived, and an old primary forgets its
//! queue when it becomes a standby. So what the old primary had not archived would never be. Three steps prevent that:
//!
//! 1. A standby notes how far its primary has archived. Before its promotion it queues all later segments ([`requeue`]).
//! 2. An old primary moves its queue to a backlog in the side directory before it rejoins.
//! 3. A background worker archives the backlog, and `status` reports it until it is empty.
//!
//! Both nodes may therefore try one segment, and many archive commands fail for a file that exists. Such a segment moves
//! to the backlog, so that it cannot block the server's archiver, and is dropped once another node lists it as archived.

mod backlog;
mod requeue;
mod worker;

pub(super) use backlog::{Backlog, publish, save_queue};
pub(super) use requeue::{note_progress, requeue};
pub(super) use worker::tend;

use crm_collections::SortedSet;
use std::fs;
use std::path::PathBuf;
use std::time::Duration;

use super::Instance;
use super::data::files;

/// Warns if the first file in a primary's queue has waited too long, because the archive command
/// fails or hangs.
pub(super) fn stalled_queue_warning(instance: &Instance) -> Option<String> {
    let first = with_status(instance, READY).pop_first()?;
    let queued = fs::metadata(status_file(instance, &first, READY)).ok()?.modified().ok()?;
    (queued.elapsed().ok()? > LONGEST_WAIT).then(|| {
        format!(
            "the WAL from {first} on has not been archived for more than {} s; the server's log \
             shows whether `archive_command` fails",
            LONGEST_WAIT.as_secs()
        )
    })
}

/// The names in `pg_wal/archive_status` that have this ending, without it.
fn with_status(instance: &Instance, ending: &str) -> SortedSet<String> {
    let names = files::names(&instance.datadir.join("pg_wal/archive_status"));
    let name = |name: &std::ffi::OsString| {
        Some(name.to_str()?.strip_suffix(ending)?.strip_suffix('.')?.to_owned())
    };
    names.iter().filter_map(name).collect()
}

fn status_file(instance: &Instance, name: &str, ending: &str) -> PathBuf {
    instance.datadir.join(format!("pg_wal/archive_status/{name}.{ending}"))
}

fn wal_file(instance: &Instance, name: &str) -> PathBuf {
    instance.datadir.join("pg_wal").join(name)
}

/// Replaces one status of a file with the other. Call it with the rights of the server's user.
fn set_status(instance: &Instance, name: &str, from: &str, to: &str) -> std::io::Result<()> {
    let new = status_file(instance, name, to);
    fs::rename(status_file(instance, name, from), &new).or_else(|_| fs::write(&new, ""))
}

const READY: &str = "ready";
const DONE: &str = "done";
/// The most segments that a promotion queues, and that a node lists as archived.
const MAX_SEGMENTS: usize = 10_000;
/// The server retries a failed command after one minute, so a single fault is not reported.
const LONGEST_WAIT: Duration = Duration::from_secs(90);
