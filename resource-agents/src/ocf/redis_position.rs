//! The data position of a Redis server. Its replication offset does not outlast a restart, so the
//! primary writes a timestamp into the data, which every file and replica then carries.

use std::path::Path;
use std::time::{SystemTime, UNIX_EPOCH};

use super::redis::{ask, info, setting};
use crate::contract::deadline::Deadline;
use crate::shared::state_files;

/// A hash with one field for each node that has been the primary.
const KEY: &str = "crm:position";
const SERVES_STALE_DATA: &str = "slave-serve-stale-data";

/// The latest position that one of `nodes` has written into this server's data. It is 0 for an
/// empty server, and for the data of another cluster.
pub(super) fn read(nodes: &[&str], deadline: Deadline) -> Option<u64> {
    let database = last_database(deadline);
    let reply = ask(&[&["-n", &database, "HMGET", KEY], nodes].concat(), deadline).ok()?;
    reply.split_whitespace().try_fold(0, |latest, it| Some(it.parse::<u64>().ok()?.max(latest)))
}

/// Like [`read`], for a server that has no clients yet. It may be set to refuse all reads.
pub(super) fn read_detached(nodes: &[&str], deadline: Deadline) -> Option<u64> {
    if setting(SERVES_STALE_DATA, deadline) != "no" {
        return read(nodes, deadline);
    }

    ask(&["CONFIG", "SET", SERVES_STALE_DATA, "yes"], deadline).ok()?;
    let position = read(nodes, deadline.at_most(deadline.remaining() / 2));
    ask(&["CONFIG", "SET", SERVES_STALE_DATA, "no"], deadline).ok().and(position)
}

/// Raises the position of the primary if its data have changed, and returns it. An idle server is
/// left alone, because each write brings its next snapshot closer. `directory` keeps the counters.
pub(super) fn advance(
    primary: &str,
    nodes: &[&str],
    directory: &Path,
    deadline: Deadline,
) -> Option<u64> {
    let (position, info) = (read(nodes, deadline)?, info(deadline).ok()?);
    let changes = info.number("rdb_changes_since_last_save")?;
    let counters = |changes: u64| {
        format!("{} {} {changes}", info.text("run_id"), info.text("rdb_last_save_time"))
    };
    let file = directory.join("last-changes");
    if position > 0 && state_files::load(&file).ok().flatten() == Some(counters(changes)) {
        return Some(position);
    }

    // A counter would begin again after `FLUSHALL`.
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_millis();
    let next = u64::try_from(now).ok()?.max(position.saturating_add(1));
    let words = ["-n", &last_database(deadline), "HSET", KEY, primary, &next.to_string()];
    if ask(&words, deadline).ok()?.parse::<u64>().is_err() {
        // The server refuses writes.
        return Some(position);
    }
    let _ = state_files::store(&file, &counters(changes + 1));
    Some(next)
}

/// Applications seldom use it, so they do not see the key.
fn last_database(deadline: Deadline) -> String {
    setting("databases", deadline).parse::<u32>().unwrap_or(1).saturating_sub(1).to_string()
}
