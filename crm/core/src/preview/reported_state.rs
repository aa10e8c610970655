//! Reads from a node's report what runs of a group when a dry run begins.

use crate::data::packet::GroupReport;
use crate::data::record::Record;
use crate::model::Group;
use std::sync::Arc;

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

/// The definition by which the node runs the configured `group`.
pub(super) fn running_definition(group: &Group, state: &GroupReport, record: &Record) -> Group {
    let earlier = record.retired.get(&group.id).filter(|_| state.redefining);
    let mut definition = earlier.map_or(group, Arc::as_ref).clone();
    let Some(change) = &state.deferred else {
        // The edit is under way, or the node has an earlier release.
        definition.resources.truncate(state.extended_from.map_or(usize::MAX, |it| it as usize));
        return definition;
    };

    // Of several definitions with one name, the record has the oldest first.
    let mut known = std::mem::take(&mut definition.resources);
    known.extend_from_slice(&group.resources);
    let outgoing = change.outgoing.iter().filter_map(|name| {
        let position = known.iter().position(|it| it.id == *name)?;
        Some(known.remove(position))
    });
    let kept = group.resources.iter().take(change.kept as usize).cloned();
    Group { resources: kept.chain(outgoing).collect(), ..definition }
}
