//! A standby records how far the primary has archived. At a promotion, the later segments are
//! queued for the local archiver.

use std::fs;
use std::io;
use std::path::PathBuf;

use super::{Backlog, DONE, MAX_SEGMENTS, READY, set_status, wal_file, with_status};
use crate::agents::pgsql::Instance;
use crate::agents::pgsql::data::segments::Segments;
use crate::agents::pgsql::data::side_directory::SideDirectory;
use crate::agents::pgsql::queries::server_state::ServerState;
use crate::agents::pgsql::replication::replica_report;
use crate::agents::pgsql::replication::upstream::Upstream;
use crate::agents::pgsql::server::settings;
use crate::contract::{Call, Failure, Outcome};
use crm_metadata::replica::Position;

/// The segments that the primary had not archived at the last query.
pub(super) struct Unarchived {
    /// The start of the first such segment.
    from: Position,
    history_files: Vec<String>,
}

impl Unarchived {
    pub(super) fn read(instance: &Instance) -> Option<Unarchived> {
        let path = SideDirectory::of(instance).join(NOTE);
        let text = settings::as_owner(instance, || fs::read_to_string(path)).ok()?;
        let mut words = text.split_whitespace();
        let from = Position::parse(words.next()?)?;
        Some(Unarchived { from, history_files: words.map(str::to_owned).collect() })
    }

    /// True if everything before the segment with this position is archived.
    pub(super) fn is_current(&self, segments: Segments, at: Position) -> bool {
        self.from >= segments.start(at) && self.history_files.is_empty()
    }
}

/// Asks the primary how far it has archived, and notes that in the side directory.
pub(crate) fn note_progress(instance: &Instance, primary: &Upstream<'_>) -> Outcome {
    let answer = primary.ask(QUEUE)?;
    let fields: Vec<&str> = answer.split('|').collect();
    let [size, written, first, history_files] = *fields.as_slice() else { return Ok(()) };
    let segments = size.parse().ok().and_then(Segments::of_size);
    let Some((segments, written)) = segments.zip(Position::parse(written)) else { return Ok(()) };
    let from = segments.parse(first).map_or(segments.start(written), |(_, start)| start);
    let side = SideDirectory::of(instance);
    side.prepare()?;
    settings::store_as_owner(instance, &side.join(NOTE), &format!("{from} {history_files}\n"))
}

/// Call it just before the promotion. A fault is reported, and does not stop the promotion.
pub(crate) fn requeue(call: &Call, instance: &Instance, facts: &ServerState) {
    let Some((segments, unarchived)) = facts.archiving.zip(Unarchived::read(instance)) else {
        return;
    };
    if let Err(failure) = queue(instance, facts, segments, &unarchived) {
        call.channel.progress(&failure.reason);
        let first = segments.name(facts.timeline, unarchived.from);
        let _ = Backlog::of(instance).note_missing(&[format!("{first}-and-later")]);
    }
}

fn queue(
    instance: &Instance,
    facts: &ServerState,
    segments: Segments,
    unarchived: &Unarchived,
) -> Outcome {
    // A standby that has restarted knows only what it has replayed.
    let received = with_status(instance, DONE).into_iter().filter_map(|name| segments.parse(&name));
    let last = received.map(|(timeline, start)| (timeline, segments.end(start))).max();
    let (timeline, end) = last.unwrap_or_default().max((facts.timeline, facts.position));
    let mut forks = replica_report::forks(instance, timeline);
    forks.push((timeline, end));
    let oldest = Position(end.0.saturating_sub(segments.bytes() * MAX_SEGMENTS as u64));
    let first = Some(unarchived.from.max(oldest));
    let starts = std::iter::successors(first, |at| Some(segments.end(*at)));
    let names = starts.map_while(|at| segments.name_in(&forks, at));
    let (present, missing): (Vec<String>, Vec<String>) = names
        .chain(unarchived.history_files.iter().cloned())
        .partition(|name| wal_file(instance, name).exists());
    // A rewind has copied the queue that the primary had at that time.
    let mut outdated = with_status(instance, READY);
    outdated.retain(|name| segments.parse(name).is_none_or(|(_, at)| at < unarchived.from));
    let marked = settings::as_owner(instance, || -> io::Result<()> {
        outdated.iter().try_for_each(|name| set_status(instance, name, READY, DONE))?;
        present.iter().try_for_each(|name| set_status(instance, name, DONE, READY))?;
        fs::File::open(wal_file(instance, "archive_status"))?.sync_all()
    });
    marked.map_err(|error| Failure::system("cannot queue the WAL for the archive", &error))?;
    Backlog::of(instance).note_missing(&missing)?;
    store_requeued(instance, &Vec::from_iter(with_status(instance, READY)))
}

/// The files of the former primary that this server's archiver has been given.
pub(super) fn requeued(instance: &Instance) -> Vec<String> {
    let text = settings::as_owner(instance, || fs::read_to_string(requeued_path(instance)));
    text.unwrap_or_default().lines().map(str::to_owned).collect()
}

pub(super) fn store_requeued(instance: &Instance, names: &[String]) -> Outcome {
    match names {
        [] => super::files::remove(instance, &requeued_path(instance)),
        _ => settings::store_as_owner(instance, &requeued_path(instance), &names.join("\n")),
    }
}

pub(super) fn requeued_path(instance: &Instance) -> PathBuf {
    SideDirectory::of(instance).join("archive-requeued")
}

const NOTE: &str = "archive-progress";
/// The position is read before the queue, so no segment is completed unseen between the two.
const QUEUE: &str = "\
SELECT pg_size_bytes(current_setting('wal_segment_size')), written, \
  (SELECT left(min(name COLLATE \"C\"), 24) FROM pg_ls_archive_statusdir() WHERE name ~ '^[0-9A-F]{24}[.]ready$'), \
  (SELECT string_agg(left(name, 16), ' ') FROM pg_ls_archive_statusdir() WHERE name ~ '^[0-9A-F]{8}[.]history[.]ready$') \
FROM pg_current_wal_lsn() written";
