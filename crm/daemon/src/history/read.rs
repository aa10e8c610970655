//! Merges the history files of all nodes in time order. It streams them, so memory use is fixed.

use super::file::{is_valid_file_name, old, path};
use crate::migrate;
use crm_api::StampedEvent;
use crm_core::types::id::NodeId;
use std::fs::File;
use std::io::{BufRead, BufReader, Seek, SeekFrom};
use std::iter::Peekable;
use std::path::Path;

type NodeEntries = Box<dyn Iterator<Item = StampedEvent> + Send>;

/// The merged entries of all nodes.
pub(crate) struct Entries(Vec<Peekable<NodeEntries>>);

impl Iterator for Entries {
    type Item = StampedEvent;

    fn next(&mut self) -> Option<StampedEvent> {
        let heads = self.0.iter_mut().enumerate();
        let first = heads.filter_map(|(at, node)| Some((node.peek()?.number, at))).min()?;
        self.0.get_mut(first.1)?.next()
    }
}

/// The entries after timestamp `after`. Unreadable lines are skipped.
pub(crate) fn entries(directory: &Path, after: u64) -> Entries {
    let nodes = nodes(directory).into_iter();
    Entries(nodes.map(|node| of_node(directory, &node, after).peekable()).collect())
}

/// The nodes that have a history file.
pub(super) fn nodes(directory: &Path) -> Vec<NodeId> {
    let files = std::fs::read_dir(directory).into_iter().flatten().flatten();
    let names = files.filter_map(|file| file.file_name().into_string().ok());
    let mut nodes: Vec<NodeId> = names
        .filter_map(|name| Some(NodeId::new(name.trim_end_matches(".old").strip_suffix(".log")?)))
        .filter(is_valid_file_name)
        .collect();
    nodes.sort();
    nodes.dedup();
    nodes
}

pub(super) fn of_node(directory: &Path, node: &NodeId, after: u64) -> NodeEntries {
    let new = path(directory, node);
    // Open both files now, so that a rotation meanwhile loses nothing.
    let files = [File::open(old(&new)), File::open(&new)].into_iter().flatten();
    let lines =
        files.flat_map(move |file| seek_near(file, after).split(b'\n').map_while(Result::ok));
    // The timestamp comes first in each line, so old lines need not be parsed.
    let fresh = lines.filter(move |line| number(line).is_some_and(|number| number > after));
    Box::new(fresh.filter_map(|line| {
        let mut entry: StampedEvent = serde_json::from_slice(&line).ok()?;
        migrate::history::upgrade(&mut entry.event);
        Some(entry)
    }))
}

/// The number of the last entry in the file that the next rotation discards.
pub(super) fn last_of_old(path: &Path) -> Option<u64> {
    let lines = seek_near(File::open(old(path)).ok()?, u64::MAX).split(b'\n');
    lines.map_while(Result::ok).filter_map(|line| number(&line)).last()
}

/// Seeks close to the end of the file if only the last few entries are wanted.
fn seek_near(file: File, after: u64) -> BufReader<File> {
    const END_BYTES: i64 = 32 * 1024;
    let mut reader = BufReader::new(file);
    let is_near = reader.seek(SeekFrom::End(-END_BYTES)).is_ok() && {
        let first_whole = (&mut reader).split(b'\n').nth(1).and_then(Result::ok);
        first_whole.and_then(|line| number(&line)).is_some_and(|number| number <= after)
    };
    if !is_near {
        let _ = reader.rewind();
    }
    reader
}

fn number(line: &[u8]) -> Option<u64> {
    let digits = line.strip_prefix(b"{\"number\":")?;
    let end = digits.iter().position(|byte| !byte.is_ascii_digit())?;
    std::str::from_utf8(digits.get(..end)?).ok()?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crm_test_support::TempDir;

    #[test]
    fn only_entries_that_are_too_old_are_skipped() {
        let directory = TempDir::new();
        let path = directory.join("history");
        let line = |number: u64| format!("{{\"number\":{number},{:1000}}}\n", "");
        std::fs::write(&path, (1..=100).map(line).collect::<String>()).expect("a file");
        let first = |after: u64| {
            let mut lines = seek_near(File::open(&path).expect("a file"), after).split(b'\n');
            lines.next().and_then(|line| number(&line.ok()?)).expect("a whole line")
        };
        let found: Vec<u64> = (0..100).map(first).collect();
        std::fs::remove_file(&path).expect("removed");
        assert!(found.iter().zip(1..).all(|(first, wanted)| *first <= wanted), "{found:?}");
        assert!(found[99] > 50, "{found:?}");
    }
}
