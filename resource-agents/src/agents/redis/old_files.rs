//! Sets the files aside before a copy replaces them, if they may hold what no other node has.
//!
//! They may, unless a note shows that the present primary has all of it. So the files of a server
//! that has crashed as the primary are kept, and so are files that the agent has never seen.

use std::fs;
use std::io;
use std::path::PathBuf;

use super::data_files::{DataFiles, Note, remove};
use super::replication;
use super::server::Server;
use crate::contract::{Call, Outcome};
use crate::replicated::fields::Fields;
use crate::replicated::unix_time;

/// One of `follows PRIMARY PUBLISHED`, `ends HISTORY OFFSET` and [`DISCARDED`].
const ORIGIN: Note = Note("origin");
const DISCARDED: &str = "discarded";
/// The last request for a new copy that was carried out.
const RENEWED: Note = Note("renewed");

/// The directories `crm-NAME-TIME-SERVICE`, of which only the newest stay.
#[derive(Clone, Copy)]
struct Series {
    name: &'static str,
    most: usize,
}

const OLD: Series = Series { name: "old", most: 3 };
/// Files that the primary has too. They must not displace the others.
const UNUSED: Series = Series { name: "unused", most: 1 };

/// Publishes a new id for each promotion, and how much of which log the server had received.
pub(super) fn publish(call: &Call, info: &Fields) {
    let earlier = replication::parse_history(info.text("master_replid2")).unwrap_or(0);
    let received = info.number("second_repl_offset").unwrap_or(0).saturating_sub(1);
    let id = replication::history(info).unwrap_or(0);
    call.channel.report(|it| it.published = Some(format!("{id} {earlier} {received}")));
}

fn following(call: &Call) -> Option<String> {
    let published = call.context.roles.published.as_deref().unwrap_or_default();
    Some(format!("follows {} {published}", call.context.other_primary()?))
}

/// The files hold nothing new for the present primary, or they have been kept already.
pub(super) fn note_following(server: &Server<'_>) {
    if let Some(text) = following(server.call) {
        // Without the note, one copy too many is kept.
        let _ = server.with_files(|files| files.set_note(ORIGIN, &text));
    }
}

pub(super) fn note_primary(server: &Server<'_>) {
    let _ = server.with_files(|files| files.clear_note(ORIGIN));
}

/// The primary takes no more writes.
pub(super) fn note_end(server: &Server<'_>, end: u64, history: u64) {
    let _ = server.with_files(|files| files.set_note(ORIGIN, &format!("ends {history} {end}")));
}

/// Whether the present primary is known to have all that the files hold.
pub(super) fn is_replicated(call: &Call, files: &DataFiles) -> bool {
    let Some(origin) = files.note(ORIGIN) else { return false };
    let numbers = |text: &str| Vec::from_iter(text.split(' ').flat_map(str::parse::<u64>));
    let published = numbers(call.context.roles.published.as_deref().unwrap_or_default());
    match (origin.strip_prefix("ends ").map(numbers).as_deref(), &published[..]) {
        (Some([history, end]), [_, earlier, received]) => history == earlier && end <= received,
        _ => Some(origin) == following(call),
    }
}

/// Whether the server was a replica, or a primary that was stopped in order.
pub(super) fn has_origin(files: &DataFiles) -> bool {
    files.note(ORIGIN).is_some()
}

/// Keeps some of the files, which also stay where they are.
pub(super) fn keep(call: &Call, files: &DataFiles, which: &[PathBuf]) -> io::Result<()> {
    keep_in(if is_replicated(call, files) { UNUSED } else { OLD }, call, files, which)
}

fn keep_in(series: Series, call: &Call, files: &DataFiles, which: &[PathBuf]) -> io::Result<()> {
    if which.is_empty() {
        return Ok(());
    }
    let (start, end) = (format!("crm-{}-", series.name), format!("-{}", files.service));
    let path = |time: u64| files.directory.join(format!("{start}{time}{end}"));
    let time_of = |name: &str| name.strip_prefix(&start)?.strip_suffix(&end)?.parse::<u64>().ok();
    let entries = fs::read_dir(&files.directory)?.flatten();
    let mut times = Vec::from_iter(entries.filter_map(|it| time_of(it.file_name().to_str()?)));
    times.sort_unstable();

    // The clock may have been set back.
    let next = times.last().map_or(0, |last| last.saturating_add(1));
    let aside = path(unix_time().as_secs().max(next));
    files.link_into(which, &aside).inspect_err(|_| drop(fs::remove_dir_all(&aside)))?;
    call.channel.progress(format!("the old files are kept in {}", aside.display()));

    for oldest in times.into_iter().rev().skip(series.most - 1).map(path) {
        if fs::remove_dir_all(&oldest).is_ok() {
            call.channel.progress(format!("{} was deleted to make room", oldest.display()));
        }
    }
    Ok(())
}

/// The replica starts without its damaged files.
pub(super) fn discard(call: &Call, files: &DataFiles) -> io::Result<()> {
    // A full disk looks like damage. It refuses this write too.
    let probe = Note("probe");
    files.set_note(probe, "room").and(files.clear_note(probe))?;
    keep(call, files, &files.all())?;
    files.set_note(ORIGIN, DISCARDED)?;
    remove(&files.all())
}

/// True from [`discard`] until the server is attached to a primary, or promoted.
pub(super) fn is_discarded(server: &Server<'_>) -> bool {
    server
        .with_files(|files| Ok(files.note(ORIGIN)))
        .is_ok_and(|it| it.as_deref() == Some(DISCARDED))
}

pub(super) fn renewed(server: &Server<'_>) -> Option<String> {
    server.with_files(|files| Ok(files.note(RENEWED))).ok().flatten()
}

/// Carries out an operator's request. Without its files, the server takes a full copy.
pub(super) fn renew(server: &Server<'_>) -> Outcome {
    let request = server.call.context.roles.renew.as_ref();
    let Some(request) = request.filter(|it| renewed(server).as_ref() != Some(it)) else {
        return Ok(());
    };
    server.with_files(|files| {
        let all = files.all();
        keep_in(OLD, server.call, files, &all)?;
        remove(&all)?;
        // The files must not return beside the note after a power cut.
        all.iter().flat_map(|it| it.parent()).try_for_each(|it| fs::File::open(it)?.sync_all())?;
        files.set_note(RENEWED, request)
    })
}
