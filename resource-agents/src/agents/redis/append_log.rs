//! Makes every server but a cache keep its append-only log, and chooses the files for its start.
//!
//! With `appendonly yes` a server ignores its snapshot, and with `no` its log, so the setting has
//! to follow the files. A copy of a snapshot is a valid log. A server that starts from such a copy
//! logs its very first write, and needs no command `CONFIG`.

use std::io;

use super::client::Client;
use super::data_files::{DataFiles, Note, copy, remove};
use super::old_files;
use super::server::Server;
use super::snapshot::Snapshot;
use crate::replicated::QueryError;
use crate::replicated::fields::Fields;

/// The [`Snapshot::second`] of the last snapshot that the log was known to include; 0 for none.
const INCLUDED: Note = Note("log-includes");
/// Room for the first writes to a new log.
const SPARE_BYTES: u128 = 1 << 20;

/// What a server loads at its start.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Source {
    Log,
    /// A log that was just made from the snapshot.
    NewLog,
    Snapshot,
    /// Only parts of a log are left. A server would overwrite them.
    Fragments,
}

/// Prepares the files of a stopped server. Those that it will not load are kept if they may differ.
pub(super) fn prepare(server: &Server<'_>, files: &DataFiles) -> io::Result<Source> {
    let (call, config) = (server.call, &server.config);
    let is_cache = config.has_no_snapshots() && !config.is("appendonly", "yes");
    let Some(snapshot) = files.snapshot() else {
        return Ok(match (files.has_log(), files.snapshot_file().exists()) {
            (true, _) => Source::Log,
            // The server reports what is wrong with the file.
            (false, true) => Source::Snapshot,
            _ if is_cache => Source::Snapshot,
            _ if files.log_has_data() => Source::Fragments,
            _ => Source::Log,
        });
    };

    // Only a snapshot lets a replica continue without a full copy. It then writes a new log.
    let may_continue = call.context.other_primary().is_some()
        && old_files::has_origin(files)
        && !config.is_disabled("CONFIG");
    let included = included(files);
    if files.has_log() && !supersedes_log(snapshot, files, included) {
        if !((may_continue || is_cache) && is_snapshot_complete(files)) {
            let may_be_newer = !files.is_log_configured || files.has_log_times_of_a_copy(snapshot);
            if included.is_none() && may_be_newer && !snapshot.is_empty {
                old_files::keep(call, files, &[files.snapshot_file()])?;
                files.set_note(INCLUDED, &snapshot.second.to_string())?;
            }
            return Ok(Source::Log);
        }
    } else if files.log_has_data() {
        old_files::keep(call, files, &files.log())?;
    }

    remove(&files.log())?;
    // On a full disk the server still starts, and gets its log once there is room.
    let is_converted = !(is_cache || may_continue)
        && has_room(files, 0)
        && files.set_note(INCLUDED, &snapshot.second.to_string()).is_ok()
        && copy(&files.snapshot_file(), &files.single_log()).is_ok();
    Ok(if is_converted { Source::NewLog } else { Source::Snapshot })
}

/// Whether a first log and the next snapshot fit. A server whose log does not fit refuses writes.
/// `estimate` is the size of data without a snapshot.
fn has_room(files: &DataFiles, estimate: u64) -> bool {
    let size = files.snapshot_file().metadata().map_or(estimate, |it| it.len());
    nix::sys::statvfs::statvfs(&files.directory).map_or(true, |disk| {
        let free = u128::from(disk.blocks_available()) * u128::from(disk.fragment_size());
        free >= u128::from(size) * 2 + SPARE_BYTES
    })
}

fn included(files: &DataFiles) -> Option<u64> {
    files.note(INCLUDED)?.parse().ok()
}

/// For files that replace others.
pub(super) fn forget_snapshot(files: &DataFiles) -> io::Result<()> {
    files.clear_note(INCLUDED)
}

/// Whether the snapshot equals the log, as it does after a stop.
pub(super) fn is_snapshot_complete(files: &DataFiles) -> bool {
    let is_last =
        |it: Snapshot| included(files) == Some(it.second) && Some(it.begun) >= files.log_written();
    !files.is_log_configured && files.snapshot().is_some_and(is_last)
}

fn supersedes_log(snapshot: Snapshot, files: &DataFiles, included: Option<u64>) -> bool {
    match included {
        Some(second) if snapshot.second == second => false,
        // A server's own snapshots never get older, so this one was restored from a backup.
        Some(second) if snapshot.second < second => !files.is_log_configured,
        // A server that was started with the wrong setting leaves an empty file.
        None if !snapshot.is_empty && !files.log_has_data() => true,
        None if snapshot.is_empty && files.is_log_configured => false,
        // The times show nothing, so the server loads what it would load without the agent.
        None if !snapshot.is_empty && files.has_log_times_of_a_copy(snapshot) => {
            !files.is_log_configured
        }
        _ => Some(snapshot.begun) > files.log_written(),
    }
}

/// Whether the log on disk is certain to have all data. `INFO` does not tell the first writing of a
/// log from a routine one.
pub(super) fn is_complete(info: &Fields) -> bool {
    is_sound(info) && !is_being_written(info)
}

/// Whether the server keeps a log, or is writing its first one.
pub(super) fn is_sound(info: &Fields) -> bool {
    info.is_on("aof_enabled") && !info.is_on("aof_rewrite_scheduled") && !has_failed(info)
}

pub(super) fn is_being_written(info: &Fields) -> bool {
    info.is_on("aof_rewrite_in_progress")
}

fn has_failed(info: &Fields) -> bool {
    ["aof_last_bgrewrite_status", "aof_last_write_status"].iter().any(|it| info.text(it) == "err")
}

pub(super) fn is_cache(client: &mut Client<'_>, info: &Fields) -> bool {
    !info.is_on("aof_enabled") && client.takes_no_snapshots()
}

/// Turns on the log of a server that runs without one. Returns a warning if it has none.
pub(super) fn keep_on(
    server: &Server<'_>,
    client: &mut Client<'_>,
    info: &Fields,
) -> Result<Option<String>, QueryError> {
    if info.is_on("aof_enabled") {
        note_snapshot(server, client)?;
        let has_failed = info.text("aof_last_bgrewrite_status") == "err";
        return Ok(has_failed.then(|| "it cannot write a new append-only file; see its log".into()));
    }
    // A replica turns its log off while it takes a copy.
    let is_busy = info.is_on("loading") || info.is_on("master_sync_in_progress");
    let is_wanted = server.config.is("appendonly", "yes") || !is_cache(client, info);
    if is_busy || !is_wanted {
        return Ok(None);
    }

    let estimate = info.number("used_memory").unwrap_or(0);
    if !server.with_files(|files| Ok(has_room(files, estimate))).unwrap_or(true) {
        return Ok(Some("its disk has no room for an append-only file".into()));
    }
    let is_on = has_expected_name(server, client)
        && matches!(
            client.ask(&["CONFIG", "SET", "appendonly", "yes"])?.code(),
            None | Some("LOADING")
        );
    Ok((!is_on).then(|| {
        let service = &server.call.context.group;
        format!("it keeps no append-only file until `crm service restart {service}`")
    }))
}

/// A running server cannot change the name of its log.
fn has_expected_name(server: &Server<'_>, client: &mut Client<'_>) -> bool {
    let running = client.run(&["CONFIG", "GET", "appendfilename"]).ok().and_then(|mut it| it.pop());
    let expected = server.with_files(|files| Ok(files.log_name.clone())).ok();
    running.is_none() || running == expected
}

/// Notes that the log includes the present snapshot, so that no clock has to show that.
pub(super) fn note_snapshot(
    server: &Server<'_>,
    client: &mut Client<'_>,
) -> Result<(), QueryError> {
    let unnoted = server.with_files(|files| {
        let second = files.snapshot().map_or(0, |it| it.second).to_string();
        Ok(Some(second).filter(|it| files.note(INCLUDED).as_ref() != Some(it)))
    });
    // The server is asked last, because the snapshot may be a copy that it has just received.
    if let Ok(Some(second)) = unnoted
        && is_complete(&client.info()?)
        && has_expected_name(server, client)
    {
        let _ = server.with_files(|files| files.set_note(INCLUDED, &second));
    }
    Ok(())
}
