//! R22: the record keeps each reported second copy until it is refuted. So it outlasts the silence
//! of its node, and a change of the coordinator.

use crate::consensus::View;
use crate::data::packet::GroupPhase;
use crate::data::record::{LASTING_FAULTS_MINOR, Record, SecondCopy};
use crate::local_groups::LocalGroups;
use crate::model::{Cluster, Fencing, Group};
use crate::planning::voters::watchdog_proof::is_proved_reset;
use crate::types::id::{GroupId, NodeId};
use crm_collections::SortedMap;

pub(crate) fn note_second_copies(
    view: View<'_>,
    local: &LocalGroups,
    next: &mut Record,
    cluster: &Cluster,
) {
    if !view.all_understand(LASTING_FAULTS_MINOR) {
        return;
    }

    let may_run_twice = |group: &Group| {
        group.is_stateless() || (cluster.fencing == Fencing::None && next.moves_on_silence(group))
    };
    let mut copies: SortedMap<GroupId, SortedMap<NodeId, SecondCopy>> = SortedMap::new();
    for group in &cluster.groups {
        let nodes = cluster.nodes.iter().map(|node| &node.id);
        for node in nodes.filter(|node| next.owner(&group.id) != Some(*node)) {
            let known = next.second_copy(&group.id, node);
            if let Some(copy) = newest_state(view, local, &group.id, node, known)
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
    view: View<'_>,
    local: &LocalGroups,
    group: &GroupId,
    node: &NodeId,
    known: Option<SecondCopy>,
) -> Option<SecondCopy> {
    if view.peers().get(node).is_some_and(|peer| peer.is_proved_dead()) {
        return None;
    }
    if !view.members.is_reachable(view.env, node) {
        // A node does not reset itself for a copy that it leaves running.
        return known.filter(|copy| *copy == SecondCopy::Reported || !is_proved_reset(view, node));
    }

    let state = local.last_report(view, node).and_then(|report| report.groups.get(group));
    match state.map(|state| state.phase) {
        None | Some(GroupPhase::Unknown) => known,
        Some(phase) if phase.is_stopped() => {
            local.has_found_a_copy(view, node, group).then_some(SecondCopy::Reported)
        }
        Some(GroupPhase::StopFailed) => Some(SecondCopy::StopFailed),
        Some(_) => Some(SecondCopy::Running),
    }
}
