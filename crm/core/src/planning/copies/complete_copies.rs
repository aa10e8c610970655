//! R48: remembers which copies were complete when their nodes shut down.
//!
//! After a boot, DRBD cannot tell whether an absent peer has newer data. The record can: nothing
//! is written without a grant. So if a site was shut down and only one node returns, that node's
//! copy is made the only valid one, as `crm promote --stale` would do.

use crate::consensus::View;
use crate::data::record::Record;
use crate::data::stale_mark::MarkKind;
use crate::data::status::event::EventData;
use crate::membership::peer::ProofBy;
use crate::model::{Cluster, Group};
use crate::outbox::Outbox;
use crate::placement::NodeSituation;
use crate::planning::effect::Effect;
use crate::planning::scene::Scene;
use crate::types::id::{GroupId, NodeId};
use crm_collections::SortedMap;

/// What a node's agent says about its own copy.
#[derive(Clone, Copy, PartialEq, Eq)]
enum OwnCopy {
    Eligible,
    /// It is whole, and the agent cannot tell whether it is the newest.
    Unverified,
    Incomplete,
}

pub(crate) fn update_complete_copies(
    scene: Scene<'_>,
    next: &mut Record,
    nodes: &SortedMap<NodeId, NodeSituation>,
    out: &mut Outbox<Effect>,
) {
    // A node that an operator has confirmed dead may have given grants that this record lacks.
    let mut proofs = scene.view.peers().values().filter_map(|peer| peer.proof.as_ref());
    if proofs.any(|proof| proof.by == ProofBy::Operator) {
        next.complete_copies.clear();
        return;
    }

    let groups =
        scene.cluster.replicated_groups().filter(|it| scene.cluster.managed_by(&it.id).is_none());
    for group in groups {
        let id = &group.id;
        if may_be_written(next, id) {
            continue;
        }

        let mut complete = next.complete_copies.remove(id).unwrap_or_default();
        complete.retain(|node| !next.is_stale(id, node));
        for (node, _) in nodes.iter().filter(|(_, it)| **it == NodeSituation::Online) {
            let is_leaving = next.intents.leaving.contains(node);
            match own_copy(scene, node, id) {
                Some(OwnCopy::Eligible) if is_leaving && !next.is_stale(id, node) => {
                    complete.insert(node.clone());
                }
                Some(OwnCopy::Eligible | OwnCopy::Incomplete) => drop(complete.remove(node)),
                Some(OwnCopy::Unverified) if complete.contains(node) && !is_leaving => {
                    mark_absent_copies(next, scene.cluster, group, node, nodes, out);
                }
                Some(OwnCopy::Unverified) | None => {}
            }
        }
        if !complete.is_empty() {
            next.complete_copies.insert(id.clone(), complete);
        }
    }
}

/// Forgets the groups that may be written under `next`. An edit may give a name to another volume.
pub(crate) fn forget_written_copies(view: View<'_>, next: &mut Record) {
    let is_edited = view.record().is_some_and(|it| it.config.digest != next.config.digest);
    let mut complete = std::mem::take(&mut next.complete_copies);
    complete.retain(|group, _| !is_edited && !may_be_written(next, group));
    next.complete_copies = complete;
}

fn may_be_written(record: &Record, group: &GroupId) -> bool {
    record.grants.contains_key(group)
        || record.guards.get(group).is_some_and(|guard| guard.is_displaced())
        || record.second_copies.contains_key(group)
        || record.intents.in_maintenance(group)
}

fn own_copy(scene: Scene<'_>, node: &NodeId, group: &GroupId) -> Option<OwnCopy> {
    let data = scene.data_of(node, group)?;
    let lacks_data = data.incomplete && !data.is_only_unverified;
    if lacks_data || scene.view.members.went_back(scene.view.env, node) {
        return Some(OwnCopy::Incomplete);
    }
    let is_eligible = scene.last_report(node)?.eligible.get(group)?.eligible?;
    Some(if is_eligible && !data.incomplete { OwnCopy::Eligible } else { OwnCopy::Unverified })
}

/// Only if the group is to start on `node`, and no other copy is there to compare with.
fn mark_absent_copies(
    next: &mut Record,
    cluster: &Cluster,
    group: &Group,
    node: &NodeId,
    nodes: &SortedMap<NodeId, NodeSituation>,
    out: &mut Outbox<Effect>,
) {
    let id = &group.id;
    let is_wanted = !next.intents.stops(id) && !next.intents.empties(node);
    let unmarked = cluster.copy_holders(group).filter(|it| *it != node && !next.is_stale(id, it));
    let unmarked = Vec::from_iter(unmarked);
    let is_absent =
        |it: &&NodeId| matches!(nodes.get(*it), Some(NodeSituation::Lost | NodeSituation::Gone));
    if !is_wanted || !group.may_run_on(node) || !unmarked.iter().all(is_absent) {
        return;
    }

    for other in unmarked {
        let reason = format!("{node} came back with every write while {other} stayed away");
        next.mark(id, other, MarkKind::Behind, &reason);
        let (group, owner) = (id.clone(), node.clone());
        out.event(EventData::CopyStale { group, node: other.clone(), owner });
    }
}
