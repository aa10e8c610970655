//! The two kinds of stale marks.
//!
//! The record stores a mark as text. Its kind is a code at the start of that text, so that every
//! release can store it: a snapshot often takes a node back to an earlier release too.

use super::compat::status::{FULL_RESYNC_CODE, mark_text};
use super::record::Record;
use crate::types::id::{GroupId, NodeId};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MarkKind {
    /// The replication knows what the copy lacks, so any resync removes the mark (R33).
    Behind,
    /// After a rollback, the replication's own bookkeeping is wrong (R39).
    NeedsFullResync,
}

impl MarkKind {
    #[must_use]
    pub fn of(mark: &str) -> MarkKind {
        match mark.starts_with(FULL_RESYNC_CODE) {
            true => MarkKind::NeedsFullResync,
            false => MarkKind::Behind,
        }
    }
}

impl Record {
    #[must_use]
    pub fn needs_full_resync(&self, group: &GroupId, node: &NodeId) -> bool {
        let mark = self.stale_marks.get(group).and_then(|marks| marks.get(node));
        mark.is_some_and(|mark| MarkKind::of(mark) == MarkKind::NeedsFullResync)
    }

    /// Replaces any earlier mark. The stamp distinguishes it from one with the same reason.
    pub(crate) fn mark(&mut self, group: &GroupId, node: &NodeId, kind: MarkKind, reason: &str) {
        let text = mark_text(reason.trim_start_matches(FULL_RESYNC_CODE), self.stamp);
        let mark = match kind {
            MarkKind::Behind => text,
            MarkKind::NeedsFullResync => format!("{FULL_RESYNC_CODE}{text}"),
        };
        self.stale_marks.entry(group.clone()).or_default().insert(node.clone(), mark);
    }

    /// Returns whether there was a mark.
    pub(crate) fn unmark(&mut self, group: &GroupId, node: &NodeId) -> bool {
        let removed = self.stale_marks.get_mut(group).and_then(|marks| marks.remove(node));
        self.stale_marks.retain(|_, marks| !marks.is_empty());
        removed.is_some()
    }
}
