//! R39: keeps the copies of a node that went back in time stale until they are discarded.

use crate::data::packet::GroupPhase;
use crate::data::record::Record;
use crate::data::stale_mark::MarkKind;
use crate::data::status::event::EventData;
use crate::model::Group;
use crate::outbox::Outbox;
use crate::planning::effect::Effect;
use crate::planning::scene::Scene;
use crate::types::id::NodeId;

pub(super) fn mark_rolled_back_copies(
    scene: Scene<'_>,
    next: &mut Record,
    out: &mut Outbox<Effect>,
) {
    for group in scene.cluster.replicated_groups() {
        let id = &group.id;
        let holders = || scene.cluster.copy_holders(group);
        let reverted: Vec<&NodeId> =
            holders().filter(|node| scene.view.members.went_back(scene.view.env, node)).collect();

        for cause in reverted.iter().copied() {
            for node in copies_to_replace(scene, next, group, cause) {
                if !next.needs_full_resync(id, node) {
                    let reason = format!("{cause} went back in time, to a snapshot or a backup");
                    next.mark(id, node, MarkKind::NeedsFullResync, &reason);
                    let (group, node, reverted) = (id.clone(), node.clone(), cause.clone());
                    out.event(EventData::CopyRolledBack { group, node, reverted });
                }
            }
        }

        if !reverted.is_empty() {
            continue;
        }

        // The replication knows that a discarded copy lacks everything, so R33 can take over.
        for node in holders() {
            if next.needs_full_resync(id, node)
                && scene.data_of(node, id).is_some_and(|data| data.discarded)
            {
                next.mark(id, node, MarkKind::Behind, "its full resync is not complete");
            }
        }
    }
}

/// Normally that is the copy on the reverted node. But that node may have gone on serving alone
/// while the nodes that could notice the rollback were away. Stopping it would help no client.
fn copies_to_replace<'a>(
    scene: Scene<'a>,
    next: &Record,
    group: &'a Group,
    reverted: &'a NodeId,
) -> Vec<&'a NodeId> {
    let id = &group.id;
    let is_only_copy = next.owner(id) == Some(reverted)
        && scene
            .cluster
            .copy_holders(group)
            .all(|node| next.is_stale(id, node) == (node != reverted));
    if !is_only_copy {
        return vec![reverted];
    }

    let report = scene.last_report(reverted).and_then(|report| report.groups.get(id));
    match report.map(|state| state.phase) {
        None | Some(GroupPhase::Unknown) => Vec::new(),
        Some(GroupPhase::Running) => {
            scene.cluster.copy_holders(group).filter(|node| *node != reverted).collect()
        }
        Some(_) => vec![reverted],
    }
}
