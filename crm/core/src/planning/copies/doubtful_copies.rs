//! R33: an owner that does not wait for a stale mark may have written alone until it failed.
//!
//! No report can rule that out, so the other copies are marked. The group then waits until that
//! node is back, or for `crm promote --stale`. A tie ends the grant in the first record of a term,
//! so `consensus` makes those marks itself.

use crate::data::packet::GroupPhase;
use crate::data::record::{Grant, Record};
use crate::data::status::event::{EventData, StopProof};
use crate::outbox::Outbox;
use crate::planning::effect::Effect;
use crate::planning::scene::Scene;
use crate::types::id::{GroupId, NodeId};

/// `stop_proof` tells whether a grant is about to end, and why.
pub(crate) fn mark_doubtful_copies(
    scene: Scene<'_>,
    next: &mut Record,
    stop_proof: impl Fn(Scene<'_>, &Record, &GroupId, &Grant) -> Option<StopProof>,
    out: &mut Outbox<Effect>,
) {
    for group in scene.cluster.replicated_groups() {
        let id = &group.id;
        if !scene.view.members.writes_alone(scene.view.env, id) || next.intents.in_maintenance(id) {
            continue;
        }
        let Some(grant) = next.grants.get(id) else { continue };
        let Some(proof) = stop_proof(scene, next, id, grant) else { continue };

        let owner = grant.owner.clone();
        let is_doubtful = |node: &NodeId| may_lack_writes(scene, id, (&owner, proof), node);
        for node in next.doubt_copies(scene.cluster, group, is_doubtful) {
            out.event(EventData::CopyStale { group: id.clone(), node, owner: owner.clone() });
        }
    }
}

fn may_lack_writes(
    scene: Scene<'_>,
    group: &GroupId,
    (owner, proof): (&NodeId, StopProof),
    node: &NodeId,
) -> bool {
    // An operator has promoted this copy by hand.
    if scene.group_on(node, group).is_some_and(|state| state.phase == GroupPhase::Running) {
        return false;
    }
    match proof {
        // An owner that has crashed and booted reports a stop too. Until the copies have connected,
        // nothing has compared them.
        StopProof::Stopped => {
            scene.data_of(node, group).is_some_and(|data| data.awaits_peer)
                && !scene.data_of(owner, group).is_some_and(|data| data.is_current(node))
        }
        // The configuration accepts that both nodes may write.
        StopProof::Silence => false,
        _ => true,
    }
}
