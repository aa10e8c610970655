//! R21, R50: whether it helps to fence a node on which a stop has failed, or would hang.

use crate::consensus::View;
use crate::data::packet::Report;
use crate::data::record::Record;
use crate::data::replication::SyncState;
use crate::model::{Cluster, Group};
use crate::types::id::NodeId;

/// False while no other node may run groups, or while this node has the last good copy of some
/// data. Fencing would then stop what works, and start nothing.
pub(crate) fn others_could_take_over(
    view: View<'_>,
    record: &Record,
    cluster: &Cluster,
    node: &NodeId,
) -> bool {
    let is_usable = |other: &&NodeId| {
        *other != node
            && view.members.is_reachable(view.env, other)
            && !record.intents.empties(other)
    };
    let others = Vec::from_iter(cluster.nodes.iter().map(|it| &it.id).filter(is_usable));

    let has_good_copy = |group: &Group, other: &NodeId| match cluster.managed_by(&group.id) {
        Some(service) => {
            let state = record.ledgers.get(&service.id).and_then(|it| it.standing(other));
            matches!(state, Some(SyncState::InSync | SyncState::Near))
        }
        None => group.may_run_on(other) && !record.is_stale(&group.id, other),
    };
    let mut with_copies = cluster
        .groups
        .iter()
        .filter(|group| cluster.has_data_copies(group) && record.owner(&group.id) == Some(node));
    !others.is_empty()
        && with_copies.all(|group| others.iter().any(|other| has_good_copy(group, other)))
}

/// R50: whether `node`, which has sent `report`, owns a group that only its fencing can free.
pub(crate) fn is_frozen_for_good(view: View<'_>, node: &NodeId, report: &Report) -> bool {
    let (Some(record), Some(cluster)) = (view.record(), &view.env.config) else { return false };
    let is_frozen = report.groups.iter().any(|(group, state)| {
        state.data.as_ref().is_some_and(|data| data.needs_fencing && !data.writes_alone)
            && record.owner(group) == Some(node)
            && !record.intents.in_maintenance(group)
    });
    is_frozen && others_could_take_over(view, record, cluster, node)
}
