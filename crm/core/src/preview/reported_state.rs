//! Reads from a node's report what runs of a group when a dry run begins.

use crate::data::packet::{GroupReport, Report};
use crate::data::record::Record;

/// The resources of a running group that are down. Numbers are positions in the group.
#[derive(Clone, Copy)]
pub(super) struct Gap {
    pub(super) first_down: usize,
    pub(super) stopped_from: usize,
    /// An edit has appended them, so nothing has depended on them yet.
    pub(super) is_appended: bool,
}

pub(super) fn gap(state: &GroupReport) -> Option<Gap> {
    let change = state.deferred.as_ref()?;
    Some(Gap {
        first_down: change.first_down? as usize,
        stopped_from: change.stopped_from as usize,
        is_appended: state.extended_from.is_some(),
    })
}

/// A node whose report is older than the record may still run a definition that an edit or a
/// rollout has retired.
pub(super) fn with_unseen_edits(report: &Report, record: &Record) -> Report {
    let (mut updated, is_behind) = (report.clone(), report.applied < record.stamp);
    for (id, state) in &mut updated.groups {
        state.redefining |=
            is_behind && !state.phase.is_stopped() && record.retired.contains_key(id);
    }
    updated
}
