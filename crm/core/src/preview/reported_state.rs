//! Reads from a node's report what runs of a group when a dry run begins.

use crate::data::packet::{GroupReport, Report};
use crate::planning::Planner;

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

/// A node whose report is older than an edit still runs the group's earlier definition.
pub(super) fn with_unseen_edits(report: &Report, planner: &Planner) -> Report {
    let mut updated = report.clone();
    for (id, state) in &mut updated.groups {
        state.redefining |= !state.phase.is_stopped() && planner.lacks_edit(report, id);
    }
    updated
}
