//! Notices that a replica's data may differ from the primary's, although their GTIDs are equal.
//!
//! `ALTER TABLE` is sent as text in every log format, so each server fills a new column by itself.
//! The replica looks for such statements in its own binary log. The finding is kept with the data,
//! until a new copy replaces them.

mod new_columns;

use super::backup::memory_tables;
use super::binlog::Statement;
use super::binlog::listed_log;
use super::history::Promotion;
use super::options::filters;
use super::queries::identifier;
use super::server_state::ServerState;
use super::side_directory::SideDirectory;
use super::{Server, server_report};
use crate::contract::Outcome;
use crate::contract::deadline::Deadline;
use crate::replicated::QueryError;
use crate::replicated::markers::Marker;
use crm_metadata::replica::Position;
use new_columns::{Fill, NewColumns};

/// Why the data differ.
const NOTE: &str = "crm-differs";
/// How far the log was read. The note outlasts a reboot, but is written less often.
const SEARCHED: Marker = Marker("searched");
const SEARCHED_NOTE: &str = "crm-searched";
const ROW_NOT_FOUND: &str = "1032";

pub(super) fn reason(side: &SideDirectory) -> Option<String> {
    side.load(NOTE)
}

/// The reason for a new copy. None is taken while a filter would make it differ again.
pub(super) fn due(
    side: &SideDirectory,
    state: &ServerState,
    server: &Server<'_>,
) -> Option<String> {
    let published = server.call.context.roles.published.clone().map(Promotion);
    let is_filtered =
        published.is_some_and(|it| it.is_filtered()) || filters::of_replica(state).is_some();
    reason(side).filter(|_| !is_filtered)
}

/// Why a replica cannot stay equal to its primary. It needs a new copy once that has ended.
pub(super) fn filter_fault(
    side: &SideDirectory,
    state: &ServerState,
    promotion: &Promotion,
) -> Option<String> {
    let of_primary = || "the primary's log has a filter, so this copy lacks writes".to_owned();
    let own = filters::of_replica(state).map(filters::fault);
    let fault = own.or_else(|| promotion.is_filtered().then(of_primary))?;
    note(side, "a filter may have left out writes");
    Some(fault)
}

/// The log has rows, so a change to one that a restart has removed ends the replication.
pub(super) fn note_missing_row(
    server: &Server<'_>,
    side: &SideDirectory,
    state: &ServerState,
    deadline: Deadline,
) {
    let is_stopped = !state.runs("SQL") && state.error("SQL") == Some(ROW_NOT_FOUND);
    if is_stopped && memory_tables::were_emptied(server, deadline) {
        note(side, "a restart has emptied its MEMORY tables");
    }
}

/// For a new copy, until [`forget`]: a failure or a crash may keep rows from being loaded.
pub(super) fn note_unloaded(copy: &SideDirectory) -> Outcome {
    copy.store(NOTE, "the rows of its MEMORY tables were not loaded")
}

/// Keeps the first reason.
fn note(side: &SideDirectory, why: &str) -> Option<()> {
    if reason(side).is_some() { Some(()) } else { side.store(NOTE, why).ok() }
}

/// The data count from now on: the server becomes the primary, or its new copy is complete.
pub(super) fn forget(side: &SideDirectory) {
    for name in [NOTE, SEARCHED_NOTE] {
        // A note that stays can only cause a needless copy.
        let _ = side.work("remove a note", || std::fs::remove_file(side.datadir.join(name)));
    }
}

/// Reads what the replica has applied since the last call. The next call continues after a failure.
pub(super) fn search_log(
    server: &Server<'_>,
    side: &SideDirectory,
    state: &ServerState,
    deadline: Deadline,
) -> Option<()> {
    let (log, end) = (state.log().filter(|_| !server.has_ocf_name)?, state.written()?);
    let parse = |text: String| text.parse().ok().map(Position).filter(|it| *it <= end);
    let stored = side.load(SEARCHED_NOTE).and_then(parse);
    let from = stored.and(stored.max(SEARCHED.get(server.call).and_then(parse)));
    let from = from.unwrap_or(Position(end.0 >> 32 << 32));
    if from == end {
        return Some(());
    }

    let half = deadline.at_most(deadline.remaining() / 2);
    let (statements, reached) =
        if ["encrypt_binlog", "log_bin_compress"].iter().any(|it| state.0.is_on(it)) {
            let files = side.work("list the binary log", || log.files(&side.datadir)).ok()?;
            listed_log::replicated_statements(server, log.server_id, &files, from..end, half)
        } else {
            let read = || log.replicated_statements(&side.datadir, from..end, half);
            side.work("read the binary log", read).ok()?
        };
    let mut has_judged = false;
    for Statement { database, text } in statements {
        let Some(columns) = NewColumns::parse(&database, &text) else { continue };
        has_judged = true;
        if differ(server, &columns, deadline)? {
            let table = format!("{}.{}", columns.database, columns.table);
            note(side, &format!("an `ALTER TABLE` has filled {table} with values that differ"))?;
        }
    }

    SEARCHED.set(server.call, &reached.0.to_string()).ok()?;
    if has_judged || stored.is_none_or(|it| it.0 >> 32 != reached.0 >> 32) {
        side.store(SEARCHED_NOTE, &reached.0.to_string()).ok()?;
    }
    Some(())
}

/// `None` if the server does not answer now.
fn differ(server: &Server<'_>, columns: &NewColumns, deadline: Deadline) -> Option<bool> {
    if columns.fill == Fill::LocalTime && has_other_zone(server, deadline) != Some(true) {
        return Some(false);
    }
    let (database, table) = (identifier(&columns.database), identifier(&columns.table));
    let query = format!(
        "SET STATEMENT max_statement_time = 5 FOR \
         SELECT EXISTS (SELECT 1 FROM {database}.{table}) AS has_rows"
    );
    match server.query(&query, deadline) {
        Ok(row) => Some(row.is_on("has_rows")),
        // The table may have been renamed since.
        Err(QueryError::Failed(_)) => Some(true),
        Err(_) => None,
    }
}

/// Only the zone `SYSTEM` can differ, because the log names any other.
fn has_other_zone(server: &Server<'_>, deadline: Deadline) -> Option<bool> {
    let context = &server.call.context;
    let primary = server.remote(context.roles.link_of(context.other_primary()?).ok()?);
    let query = format!("SELECT @@time_zone AS zone, {} AS offsets", server_report::UTC_OFFSETS);
    let theirs = primary.query(&query, deadline).ok()?;
    let ours = server.query(&format!("SET time_zone = SYSTEM; {query}"), deadline).ok()?;
    Some(theirs.text("zone") == "SYSTEM" && theirs.text("offsets") != ours.text("offsets"))
}
