//! How far the log of a service is known to reach (R29, R30).
//!
//! A restore from a backup leaves a copy that looks healthy and lacks commits. Only knowledge from
//! outside of that copy can reveal it. Each node therefore remembers the furthest positions that
//! any node has reported, and repeats them in its heartbeats. The record stores them whenever it
//! changes for another reason, and whenever the log enters a new segment.

use super::Position;
use crate::types::id::{NodeId, Stamp};
use crm_collections::SortedMap;
use serde::{Deserialize, Serialize};
use std::fmt;

/// PostgreSQL's default. Every online backup ends a segment, so the record is soon ahead of it.
const SEGMENT_BYTES: u64 = 16 << 20;

/// A position on a particular timeline.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(default)]
pub struct LogPoint {
    pub timeline: u32,
    /// Where the timeline began. It distinguishes two timelines that have the same number.
    pub fork: Option<Position>,
    pub position: Position,
}

impl LogPoint {
    /// Whether a log that ends here contains everything up to `other`. A point-in-time recovery
    /// begins a later timeline, but at an earlier position.
    #[must_use]
    pub fn contains(&self, other: &LogPoint) -> bool {
        if self.timeline != other.timeline {
            return self.timeline > other.timeline
                && self.fork.is_none_or(|fork| fork >= other.position);
        }
        let diverged = self.fork.zip(other.fork).is_some_and(|(own, other)| own != other);
        !diverged && self.position >= other.position
    }

    fn advance(&mut self, to: LogPoint) {
        if to.contains(self) {
            *self = LogPoint { fork: to.fork.or(self.fork), ..to };
        }
    }
}

impl fmt::Display for LogPoint {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{} on timeline {}", self.position, self.timeline)?;
        self.fork.map_or(Ok(()), |fork| write!(out, " (begun at {fork})"))
    }
}

/// The furthest known positions under one primary. They never go back.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(default)]
pub struct Progress {
    /// The record from which on these positions were collected.
    pub since: Stamp,
    /// The primary has had this much on its disk.
    pub written: LogPoint,
    /// What the primary has reported as acknowledged by each standby.
    pub acknowledged: SortedMap<NodeId, LogPoint>,
}

impl Progress {
    pub(crate) fn new(since: Stamp, written: LogPoint) -> Progress {
        Progress { since, written, acknowledged: SortedMap::new() }
    }

    /// Adds another node's knowledge, unless that is about another primary.
    pub(crate) fn merge(&mut self, other: &Progress) {
        if other.since == self.since {
            self.note_written(other.written);
            other.acknowledged.iter().for_each(|(node, at)| self.note_acknowledged(node, *at));
        }
    }

    pub(crate) fn note_written(&mut self, at: LogPoint) {
        self.written.advance(at);
    }

    pub(crate) fn note_acknowledged(&mut self, node: &NodeId, at: LogPoint) {
        match self.acknowledged.get_mut(node) {
            Some(known) => known.advance(at),
            None => drop(self.acknowledged.insert(node.clone(), at)),
        }
    }

    /// R29: what was acknowledged in this standby's name, if its log does not contain that.
    #[must_use]
    pub fn missing_on(&self, node: &NodeId, log: LogPoint) -> Option<LogPoint> {
        self.acknowledged.get(node).copied().filter(|acknowledged| !log.contains(acknowledged))
    }

    /// Positions change all the time. Only a change of this value justifies a new record.
    pub(crate) fn milestone(&self) -> (Stamp, u32, u64) {
        let segments = self.written.position.0.div_ceil(SEGMENT_BYTES);
        (self.since, self.written.timeline, segments)
    }
}

/// R30: the primary's data are older than they were. No node is the primary until an operator
/// chooses one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(default)]
pub struct Rollback {
    pub found: LogPoint,
    pub expected: LogPoint,
    /// A server has taken writes on the older data, so a later position proves nothing.
    pub diverged: bool,
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(timeline: u32, fork: u64, position: u64) -> LogPoint {
        LogPoint { timeline, fork: Some(Position(fork)), position: Position(position) }
    }

    #[test]
    fn r30_a_log_contains_a_point_only_if_it_has_passed_through_it() {
        let known = at(2, 100, 500);
        for log in [known, at(2, 100, 501), at(3, 500, 600)] {
            assert!(log.contains(&known), "{log}");
        }
        // A backup, an earlier timeline, and two point-in-time recoveries.
        for log in [at(2, 100, 499), at(1, 0, 900), at(3, 499, 900), at(2, 90, 900)] {
            assert!(!log.contains(&known), "{log}");
        }
    }

    #[test]
    fn positions_never_go_back_and_those_of_another_primary_are_ignored() {
        let mut known = Progress::new(Stamp::default(), at(2, 100, 500));
        let later = Stamp { version: 1, ..Stamp::default() };
        for (since, written, expected) in [
            (known.since, at(2, 100, 400), 500),
            (known.since, at(3, 400, 900), 500),
            (later, at(2, 100, 900), 500),
            (known.since, at(2, 100, 600), 600),
        ] {
            known.merge(&Progress::new(since, written));
            assert_eq!(known.written, at(2, 100, expected));
        }
    }
}
