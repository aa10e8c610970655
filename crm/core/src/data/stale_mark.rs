//! The kinds of stale marks.
//!
//! The record stores a mark as text. Its kind is a code at the start of that text. The text is
//! part of the record's fingerprint, so its form must not change.

use super::record::Record;
use crate::model::{Cluster, Group};
use crate::types::id::{GroupId, NodeId};

const FULL_RESYNC_CODE: &str = "[full-resync] ";
const DOUBT_CODE: &str = "[in-doubt] ";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MarkKind {
    /// The replication knows what the copy lacks, so any resync removes the mark (R33).
    Behind,
    /// After a rollback, the replication's own bookkeeping is wrong (R39).
    NeedsFullResync,
    /// The copy may be behind. It may also be ahead, if the former owner had lost its disk, so that
    /// node has to compare the copies before it serves again (R33).
    InDoubt,
}

impl MarkKind {
    #[must_use]
    pub fn of(mark: &str) -> MarkKind {
        if mark.starts_with(FULL_RESYNC_CODE) {
            MarkKind::NeedsFullResync
        } else if mark.starts_with(DOUBT_CODE) {
            MarkKind::InDoubt
        } else {
            MarkKind::Behind
        }
    }
}

/// The reason of a stored mark, without its code and stamp.
#[must_use]
pub fn mark_reason(mark: &str) -> &str {
    let mark = mark.trim_start_matches(FULL_RESYNC_CODE).trim_start_matches(DOUBT_CODE);
    mark.rsplit_once(" (record ").map_or(mark, |(reason, _)| reason)
}

impl Record {
    #[must_use]
    pub fn needs_full_resync(&self, group: &GroupId, node: &NodeId) -> bool {
        self.mark_kind(group, node) == Some(MarkKind::NeedsFullResync)
    }

    /// Whether the copy has a mark that says more than [`MarkKind::InDoubt`].
    pub(crate) fn is_surely_stale(&self, group: &GroupId, node: &NodeId) -> bool {
        self.mark_kind(group, node).is_some_and(|kind| kind != MarkKind::InDoubt)
    }

    fn mark_kind(&self, group: &GroupId, node: &NodeId) -> Option<MarkKind> {
        Some(MarkKind::of(self.stale_marks.get(group)?.get(node)?))
    }

    /// Replaces any earlier mark. The stamp distinguishes it from one with the same reason.
    pub(crate) fn mark(&mut self, group: &GroupId, node: &NodeId, kind: MarkKind, reason: &str) {
        let reason = reason.trim_start_matches(FULL_RESYNC_CODE).trim_start_matches(DOUBT_CODE);
        let text = format!("{reason} (record {})", self.stamp);
        let mark = match kind {
            MarkKind::Behind => text,
            MarkKind::NeedsFullResync => format!("{FULL_RESYNC_CODE}{text}"),
            MarkKind::InDoubt => format!("{DOUBT_CODE}{text}"),
        };
        self.stale_marks.entry(group.clone()).or_default().insert(node.clone(), mark);
    }

    /// R33: the group's owner has failed, and may have written alone. Marks the other copies that
    /// `may_lack_writes`, and returns their nodes.
    pub(crate) fn doubt_copies(
        &mut self,
        cluster: &Cluster,
        group: &Group,
        may_lack_writes: impl Fn(&NodeId) -> bool,
    ) -> Vec<NodeId> {
        let id = &group.id;
        // One copy always stays unmarked.
        let Some(owner) = self.owner(id).filter(|it| !self.is_stale(id, it)).cloned() else {
            return Vec::new();
        };
        let mut nodes = Vec::from_iter(cluster.copy_holders(group).cloned());
        nodes.retain(|node| *node != owner && !self.is_stale(id, node) && may_lack_writes(node));
        for node in &nodes {
            let reason = format!("{owner} has failed, and may have written without {node}");
            self.mark(id, node, MarkKind::InDoubt, &reason);
        }
        nodes
    }

    /// Returns whether there was a mark.
    pub(crate) fn unmark(&mut self, group: &GroupId, node: &NodeId) -> bool {
        let removed = self.stale_marks.get_mut(group).and_then(|marks| marks.remove(node));
        self.stale_marks.retain(|_, marks| !marks.is_empty());
        removed.is_some()
    }
}
