//! Reads from a node's report what runs of a group when a dry run begins.

use crate::data::packet::GroupReport;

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
