//! R22: the record keeps each reported second copy until it is refuted. So it outlasts the silence
//! of its node, and a change of the coordinator.

use crate::data::packet::GroupPhase;
use crate::data::record::{Record, SecondCopy};
use crate::model::{Fencing, Group};
use crate::planning::scene::Scene;
use crate::planning::voters::is_proved_reset;
use crate::types::id::{GroupId, NodeId};
use crm_collections::SortedMap;

pub(super) fn note_second_copies(scene: Scene<'_>, next: &mut Record) {
    let may_run_twice = |group: &Group| {
        group.is_stateless()
            || (scene.cluster.fencing == Fencing::None && next.moves_on_silence(group))
    };
    let mut copies: SortedMap<GroupId, SortedMap<NodeId, SecondCopy>> = SortedMap::new();
    for group in &scene.cluster.groups {
        let nodes = scene.cluster.nodes.iter().map(|node| &node.id);
        for node in nodes.filter(|node| next.owner(&group.id) != Some(*node)) {
            let known = next.second_copy(&group.id, node);
            if let Some(copy) = newest_state(scene, &group.id, node, known)
                && !may_run_twice(group)
            {
                copies.entry(group.id.clone()).or_default().insert(node.clone(), copy);
            }
        }
    }
    next.second_copies = copies;
}

/// Only the node's own report of a stop, or a proof of its death, ends what is `known`.
fn newest_state(
    scene: Scene<'_>,
    group: &GroupId,
    node: &NodeId,
    known: Option<SecondCopy>,
) -> Option<SecondCopy> {
    if scene.view.peers().get(node).is_some_and(|peer| peer.is_proved_dead()) {
        return None;
    }
    if !scene.is_reachable(node) {
        // A node does not reset itself for a copy that it leaves running.
        return known
            .filter(|copy| *copy == SecondCopy::Reported || !is_proved_reset(scene.view, node));
    }

    let state = scene.last_report(node).and_then(|report| report.groups.get(group));
    match state.map(|state| state.phase) {
        None | Some(GroupPhase::Unknown) => known,
        Some(phase) if phase.is_stopped() => {
            scene.local.has_found_a_copy(scene.view, node, group).then_some(SecondCopy::Reported)
        }
        Some(GroupPhase::StopFailed) => Some(SecondCopy::StopFailed),
        Some(_) => Some(SecondCopy::Running),
    }
}
