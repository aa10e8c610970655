//! Names the replication slots of other tools that a change of roles has left behind or lost. It
//! never drops or creates one, because only the tool's owner knows what the tool needs.
//!
//! A standby keeps the names of its primary's slots in a file. After its promotion, the file shows
//! which of them are missing, even if the old primary never returns.

use std::path::Path;
use std::time::Duration;

use super::peers::{self, SLOT_PREFIX};
use super::upstream::Upstream;
use crate::agents::pgsql::queries::session::Session;
use crate::shared::state_files;

const FILE: &str = "primary-slots";
const REFRESH_INTERVAL: Duration = Duration::from_secs(5);
/// A primary that hangs must not hold up the status check of its standby.
const REFRESH_TIMEOUT: Duration = Duration::from_secs(1);

/// A slot that the server copies from the primary moves by itself.
const IS_IDLE: &str = "NOT active AND to_jsonb(s)->>'synced' IS DISTINCT FROM 'true'";
/// Whether the slot keeps more WAL than a standby would keep anyway.
const KEEPS_WAL: &str = "pg_last_wal_replay_lsn() - restart_lsn > \
    pg_size_bytes(current_setting('wal_keep_size')) \
    + pg_size_bytes(current_setting('wal_segment_size'))";

/// The warning about unused slots on a standby that keep WAL, or that its primary lacks.
pub(crate) fn left_on_standby(session: &Session<'_>, streams: bool) -> Option<String> {
    let primary = session.call.context.roles.primary.as_deref()?;
    let rows = session.ask(&[query(&format!("slot_name, {KEEPS_WAL}"), IS_IDLE)]).ok()?;
    let of_primary = streams.then(|| slots_of_primary(session, primary)).flatten();

    let is_missing =
        |slot: &str| of_primary.as_ref().is_some_and(|all| all.lines().all(|it| it != slot));
    let slots = rows.lines().filter_map(|row| row.split_once('|'));
    let left = slots.filter(|(slot, keeps_wal)| *keeps_wal == "t" || is_missing(slot));
    let left = Vec::from_iter(left.map(|(slot, _)| slot));
    (!left.is_empty()).then(|| {
        format!(
            "this standby keeps WAL for the unused replication slots {}. Drop them here with \
             pg_drop_replication_slot, and create them on {primary} if their tools need them",
            left.join(", ")
        )
    })
}

/// The warning about the slots that the previous primary had, and that this one lacks.
pub(super) fn missing_on_primary(session: &Session<'_>) -> Option<String> {
    let file = state_files::path(&session.call.context, FILE).ok()?;
    let expected = state_files::load(&file).ok()?.filter(|names| !names.is_empty())?;
    let present = session.ask(&[query("slot_name", "true")]).ok()?;
    let missing = expected.lines().filter(|slot| present.lines().all(|it| it != *slot));
    let missing = Vec::from_iter(missing);

    // Once a slot is there, the operator is free to drop it.
    if missing.len() < expected.lines().count() {
        let _ = state_files::store(&file, &missing.join("\n"));
    }
    (!missing.is_empty()).then(|| {
        format!(
            "the new primary lacks the replication slots {}, which the previous one had. Create \
             them, or remove {} if their tools are gone",
            missing.join(", "),
            file.display()
        )
    })
}

/// One name per line, as of the last answer of a primary.
fn slots_of_primary(session: &Session<'_>, primary: &str) -> Option<String> {
    let (context, instance) = (&session.call.context, session.instance);
    let file = state_files::path(context, FILE).ok()?;
    let known = state_files::load(&file).ok()?;
    if context.roles.urgent || is_recent(&file) {
        return known;
    }

    let (peer, deadline) = (peers::find(instance, primary).ok()?, session.deadline);
    let upstream = Upstream::new(instance, peer, &context.node, deadline.at_most(REFRESH_TIMEOUT));
    let names = upstream.ask(&query("slot_name", "true")).ok().or(known)?;
    // A full `/run` is no fault of the server, and the readiness checks report it.
    let _ = state_files::store(&file, &names);
    Some(names)
}

fn is_recent(file: &Path) -> bool {
    let written = file.metadata().and_then(|meta| meta.modified());
    written.is_ok_and(|at| at.elapsed().is_ok_and(|age| age < REFRESH_INTERVAL))
}

/// Selects from the permanent slots of other tools.
fn query(columns: &str, condition: &str) -> String {
    format!(
        "SELECT {columns} FROM pg_replication_slots s WHERE NOT temporary \
         AND NOT starts_with(slot_name, '{SLOT_PREFIX}') AND {condition} ORDER BY slot_name"
    )
}
