//! Transactions that only this node has: committed here after the new primary's timeline had begun. They are listed before
//! anything is overwritten, from the log alone, so that the old data need not be opened.

pub(super) mod export_lost;
pub(super) mod keep_lost;

use crm_collections::SortedSet;
use std::fs::File;
use std::os::unix::fs::FileExt;

use super::Instance;
use super::data::control_file::ControlFile;
use super::data::segments::Segments;
use super::data::wal_end::{HEADER, LONG_HEADER, PAGE};
use super::server::{programs, settings};
use crate::contract::Failure;
use crate::contract::deadline::Deadline;
use crate::shared::child;
use crm_metadata::replica::Position;

/// Returns one line per commit, with its transaction id, log position and time.
///
/// # Errors
/// `pg_waldump` cannot be run, or timed out.
pub(super) fn list(
    instance: &Instance,
    timeline: u32,
    fork: Position,
    deadline: Deadline,
) -> Result<Vec<String>, Failure> {
    let commits = dump(instance, timeline, fork, &["--rmgr=Transaction"], deadline)?;
    let messages = dump(instance, timeline, fork, &["--rmgr=LogicalMessage"], deadline)?;
    let segments = ControlFile::read(instance, deadline)?.segments;
    let mut probes = SortedSet::new();
    let read = settings::as_owner(instance, || {
        let is_probe = |line: &&str| {
            let record = segments.and_then(|segments| record(instance, segments, timeline, line));
            record.is_some_and(|bytes| bytes.ends_with(PROBE))
        };
        probes.extend(messages.lines().filter(is_probe).filter_map(number));
        Ok(())
    });
    read.map_err(|error| Failure::system("cannot read the log", &error))?;
    Ok(commits_in(&commits, &probes))
}

/// The bytes of the short record that a line of `pg_waldump` describes. Version 13 prints nothing of a message's content.
fn record(instance: &Instance, segments: Segments, timeline: u32, line: &str) -> Option<Vec<u8>> {
    let field = |name: &str| line.split_once(name)?.1.split(',').next();
    let length: u64 = field("(rec/tot):")?.split_once('/')?.1.trim().parse().ok()?;
    let (mut at, mut bytes) = (Position::parse(field(" lsn:")?)?.0, Vec::new());
    let mut left = Some(length).filter(|length| *length < PAGE)?;
    while left > 0 {
        let path = instance.datadir.join("pg_wal").join(segments.name(timeline, Position(at)));
        let count = left.min(PAGE - at % PAGE);
        let mut part = vec![0; usize::try_from(count).ok()?];
        File::open(path).ok()?.read_exact_at(&mut part, at % segments.bytes()).ok()?;
        bytes.extend(part);
        (at, left) = (at + count, left - count);
        at += if at.is_multiple_of(segments.bytes()) { LONG_HEADER } else { HEADER };
    }
    Some(bytes)
}

/// Whether this node's log of a timeline has anything from this position on.
pub(super) fn is_beyond(
    instance: &Instance,
    timeline: u32,
    fork: Position,
    deadline: Deadline,
) -> bool {
    match dump(instance, timeline, fork, &["--limit=1"], deadline) {
        Ok(text) => !text.trim().is_empty(),
        // Assume yes if in doubt: `pg_rewind` then checks it exactly.
        Err(_) => true,
    }
}

/// Exit code 1 is normal: `pg_waldump` reports the end of the log as an invalid record.
fn dump(
    instance: &Instance,
    timeline: u32,
    from: Position,
    words: &[&str],
    deadline: Deadline,
) -> Result<String, Failure> {
    let mut command = programs::command(instance, "pg_waldump")?;
    command.arg("-p").arg(instance.datadir.join("pg_wal"));
    command.args([format!("--timeline={timeline}"), format!("--start={from}")]).args(words);
    match child::run_for_output(&mut command, deadline, MAX_OUTPUT) {
        Ok((finished, _)) if finished.timed_out || !matches!(finished.code, Some(0 | 1)) => {
            Err(Failure::generic("the log could not be searched for lost transactions"))
        }
        Ok((_, output)) => Ok(output),
        Err(error) => Err(Failure::system("cannot run pg_waldump", &error)),
    }
}

/// `probes` are the test commits of `status`, which contain no user data.
fn commits_in(transactions: &str, probes: &SortedSet<&str>) -> Vec<String> {
    let commits = transactions.lines().filter(|line| line.contains("COMMIT"));
    commits
        .filter(|line| number(line).is_some_and(|number| !probes.contains(number)))
        .map(|line| line.split_once(" tx:").map_or(line, |(_, rest)| rest).trim().to_owned())
        .collect()
}

/// The transaction id.
fn number(line: &str) -> Option<&str> {
    line.split_once(" tx:")?.1.split(',').next().map(str::trim)
}

/// The prefix and the content of the message in a test commit.
const PROBE: &[u8] = b"crm\0probe";
const MAX_OUTPUT: u64 = 64 * 1024 * 1024;

#[cfg(test)]
mod tests {
    use super::commits_in;

    #[test]
    fn commits_are_listed_and_our_own_probes_are_not() {
        let transactions = "rmgr: Transaction len (rec/tot):     46/    46, tx:        728, lsn: 0/0304, prev 0/0303, desc: COMMIT 2026-12-18 15:23:04.753229 UTC\n\
            rmgr: Transaction len (rec/tot):     46/    46, tx:        729, lsn: 0/0305, prev 0/0304, desc: ABORT 2026-12-18\n\
            rmgr: Transaction len (rec/tot):     46/    46, tx:        730, lsn: 0/0306, prev 0/0305, desc: COMMIT 2026-12-18\n";
        let found = commits_in(transactions, &["730"].into());
        assert_eq!(found.len(), 1, "{found:?}");
        assert!(found[0].starts_with("728, lsn: 0/0304"), "{found:?}");
    }
}
