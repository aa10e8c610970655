//! The nodes that could take over a group with replicated data, once their copies have caught up.

use crate::data::record::Record;
use crate::model::{Cluster, Group, SyncMode};
use crate::placement::Stay;
use crate::planning::scene::Scene;
use crate::types::id::{GroupId, NodeId};

/// The groups with a copy of their data on each node, unless an operator has stopped them.
pub(super) fn groups_with_copies<'a>(
    cluster: &'a Cluster,
    record: &Record,
) -> impl Iterator<Item = &'a Group> {
    let groups = cluster.groups.iter().filter(|group| cluster.has_data_copies(group));
    groups.filter(|group| !record.intents.stops(&group.id))
}

/// The other nodes that could run the group if they were present, and their copies up to date.
pub(super) fn possible_successors<'a>(
    scene: Scene<'a>,
    next: &Record,
    group: &Group,
    owner: &NodeId,
) -> Vec<&'a NodeId> {
    let has_copy = |node: &NodeId| match scene.cluster.managed_by(&group.id) {
        Some(service) => {
            let policy = &service.policy;
            service.nodes.contains(node)
                && !policy.never_promote.contains(node)
                && (service.sync == SyncMode::Off || !policy.asynchronous.contains(node))
        }
        None => {
            let peers = scene.data_of(owner, &group.id).map(|data| &data.peers);
            peers.is_none_or(|peers| peers.is_empty() || peers.contains_key(node))
                || next.is_stale(&group.id, node)
        }
    };

    let others = scene.cluster.nodes.iter().map(|node| &node.id).filter(|node| *node != owner);
    let permitted = others.filter(|node| {
        group.may_run_on(node) && scene.cluster.service_missing_on(group, node).is_none()
    });
    permitted.filter(|node| has_copy(node)).collect()
}

/// Why a group stays on its owner although it is to go to `to`.
pub(crate) fn stays_for_copy(
    scene: Scene<'_>,
    owner: &NodeId,
    group: &GroupId,
    to: &NodeId,
) -> Stay {
    let (owner, group, to) = (owner.clone(), group.clone(), to.clone());
    if !scene.is_reachable(&to) {
        Stay::AwaitsNode { owner, group, to }
    } else if scene.cluster.managed_by(&group).is_some() {
        Stay::AwaitsStandby { owner, group, to }
    } else {
        Stay::AwaitsCopy { owner, group, to }
    }
}
