//! The coordinator chooses the voters of the next record (R14, R18, R19).

use crate::consensus::View;
use crate::consensus::quorum::{Weight, weigh};
use crate::data::packet::Heartbeat;
use crate::data::record::Record;
use crate::data::status::event::{EventData, VoteLoss};
use crate::model::{Cluster, WITNESS};
use crate::outbox::Outbox;
use crate::planning::effect::Effect;
use crate::planning::scene::Scene;
use crate::planning::wake_up::WakeUp;
use crate::rules::Rule;
use crate::types::id::{NodeId, StoreId};
use crate::types::time::Time;
use crate::witness_store::client::StoreClient;
use crm_collections::SortedSet;

/// R19: a voter is removed if it was fenced in a tie, or has left a pair cleanly. R18: a node
/// that is configured to vote, follows and is stable is added, one at a time.
pub(crate) fn change_voters(
    scene: Scene<'_>,
    witness_store: &StoreClient,
    next: &mut Record,
    wake_up: &mut WakeUp,
    out: &mut Outbox<Effect>,
) {
    let view = scene.view;
    let proved = view.proved();
    // A node that is proved dead is off, even if its last heartbeat is recent enough to count
    // as alive.
    let alive = view.peers().iter().filter(|(_, peer)| peer.alive && !peer.is_proved_dead());
    let mut present: SortedSet<NodeId> = alive.map(|(name, _)| name.clone()).collect();
    present.insert(view.env.id.clone());
    present.extend(view.confirming_store());

    let tied = |record: &Record| {
        matches!(weigh(record, &present, &SortedSet::new(), false), Weight::Tie(_))
    };
    let dead: Vec<NodeId> =
        next.voters.keys().filter(|voter| proved.contains(*voter)).cloned().collect();
    let may_remove = tied(next) || !Rule::VotesStay.holds();
    if !dead.is_empty() && may_remove && view.tie_authority() {
        for node in dead {
            next.voters.remove(&node);
        }
        return;
    }

    if next.voters.len() == 2 {
        let leaver =
            next.voters.keys().find(|voter| has_left(scene, next, voter, &present)).cloned();
        if let Some(leaver) = leaver {
            next.voters.remove(&leaver);
            return;
        }
    }

    // R14: the node that stays must not depend on a witness that it cannot reach.
    let parting = view.parting_pair(next);
    if parting.is_some() && next.voters.len() == 3 {
        wake_up.at(Some(scene.now() + view.env.timing.keepalive));
    }
    let parting = parting.filter(|(_, stays)| !view.reaches_witness(stays));
    // Without the vote of a node that has just exited, the proposal would block all others.
    let is_still_here = |node: &NodeId| {
        let heard = view.peers().get(node).and_then(|peer| peer.heard);
        *node == view.env.id
            || heard.is_some_and(|at| scene.now().since(at) <= view.env.timing.keepalive)
    };
    let drops_witness = parting.as_ref().is_some_and(|(leaves, _)| {
        has_left(scene, next, leaves, &present) && is_still_here(leaves)
    });

    if let Some((node, cause)) =
        voter_to_drop(view, witness_store, next, scene.cluster, &present, drops_witness)
    {
        out.event(EventData::VoterDropped { node: node.clone(), cause });
        next.voters.remove(&node);
        return;
    }

    let mut next_check: Option<Time> = None;
    let mut added = None;
    for (name, peer) in view.peers() {
        let Some(heartbeat) = &peer.heartbeat else { continue };
        let lacks_vote = scene.cluster.is_voter(name)
            && next.voters.get(name) != Some(&heartbeat.store)
            && !next.voters.contains_key(name)
            && !next.intents.leaving.contains(name);
        let is_untrusted = peer.forked || peer.rolled_back;
        if !lacks_vote || !peer.alive || peer.is_proved_dead() || is_untrusted {
            continue;
        }

        let committed = view.coordinating().and_then(|term| term.committed);
        let follows = committed.is_some_and(|committed| {
            heartbeat.applied == committed
                && heartbeat.stamp == committed
                && heartbeat.epoch == view.stored().epoch
        });
        let runs_only_its_groups = peer.report.as_ref().is_some_and(|report| {
            report
                .groups
                .iter()
                .all(|(group, state)| state.phase.is_stopped() || next.owner(group) == Some(name))
        });
        let stable_at = peer.alive_since + view.env.timing.rejoin_after;
        if scene.now() < stable_at {
            next_check = Some(next_check.map_or(stable_at, |at| at.min(stable_at)));
        } else if follows && runs_only_its_groups {
            added = Some((name.clone(), heartbeat.store));
            break;
        }
    }
    wake_up.at(next_check);

    if added.is_none() && scene.cluster.witness_store.is_some() {
        added = witness_store
            .store_to_admit(view, next)
            .map(|identity| (NodeId::new(WITNESS), identity));
    }
    if let Some((name, store)) = added
        && (name.as_str() != WITNESS || parting.is_none())
    {
        out.event(EventData::VoterAdded { node: name.clone() });
        next.voters.insert(name, store);
    }
}

/// R19, H28: a voter that the configuration does not list as one, or that came back with
/// another store (H22). One at a time, and only if the reachable nodes can commit the change.
fn voter_to_drop(
    view: View<'_>,
    witness_store: &StoreClient,
    next: &Record,
    cluster: &Cluster,
    present: &SortedSet<NodeId>,
    drops_witness: bool,
) -> Option<(NodeId, VoteLoss)> {
    if next.voters != next.old_voters {
        return None;
    }

    // A witness that cannot be asked any more goes first, or a node's loss would leave no quorum.
    let witness = next.voters.get_key_value(&NodeId::new(WITNESS));
    let silent = witness.filter(|(name, _)| !present.contains(*name));
    let mut voters =
        silent.into_iter().chain(&next.voters).filter(|(name, _)| **name != view.env.id);
    let dropped = voters.find_map(|(name, store)| {
        if !cluster.is_voter(name) {
            return Some((name, VoteLoss::NotConfigured));
        }
        if drops_witness && name.as_str() == WITNESS {
            return Some((name, VoteLoss::UnreachableWitness));
        }
        if view.env.is_witness_store(name) && witness_store.is_unsafe(view) {
            return Some((name, VoteLoss::UnsafeStore));
        }
        if view.env.is_witness_store(name) {
            return witness_store.store_has_lost(*store).then_some((name, VoteLoss::AnotherValue));
        }
        let peer = view.peers().get(name).filter(|peer| peer.alive && !peer.forked)?;
        if peer.rolled_back {
            return Some((name, VoteLoss::OlderDisk));
        }
        let has_another_disk =
            peer.heartbeat.as_ref().is_some_and(|heartbeat| heartbeat.store != *store);
        has_another_disk.then_some((name, VoteLoss::AnotherDisk))
    });
    let (name, why) = dropped?;

    let mut without = next.clone();
    without.voters.remove(name);
    // Otherwise its old store no longer acknowledges anything, or cannot be trusted (H20).
    let still_counts = why == VoteLoss::NotConfigured
        || (why == VoteLoss::OlderDisk && !view.members.may_vote_twice(view.env, Some(next), name));
    let deciding_nodes: SortedSet<NodeId> =
        present.iter().filter(|node| *node != name || still_counts).cloned().collect();
    let weight = weigh(&without, &deciding_nodes, &view.proved(), view.tie_authority());
    (weight == Weight::Decisive).then(|| (name.clone(), why))
}

/// R14: the node asked to leave, and reported under the present record that it runs nothing.
/// The remaining voter must be able to lead. A witness never does (R4), so beside one the
/// leaving node keeps its vote for its return.
fn has_left(scene: Scene<'_>, record: &Record, node: &NodeId, present: &SortedSet<NodeId>) -> bool {
    record.intents.leaving.contains(node)
        && !record.grants.values().any(|grant| grant.owner == *node)
        && scene.reports().get(node).is_some_and(|report| {
            report.leaving && report.groups.values().all(|group| group.phase.is_stopped())
        })
        && record.voters.iter().any(|(other, store)| {
            other != node
                && other.as_str() != WITNESS
                && present.contains(other)
                && (*other == scene.view.env.id || has_the_record(scene.view, other, *store))
        })
}

/// Whether the voting store has the newest record. With a proof, a record that makes a node a
/// voter can be committed without that node. Left alone it could not stand, because it would
/// not know of its vote (R4).
fn has_the_record(view: View<'_>, name: &NodeId, store: StoreId) -> bool {
    view.peers().get(name).is_some_and(|peer| {
        let has =
            |heartbeat: &Heartbeat| heartbeat.store == store && heartbeat.stamp == view.stamp();
        !peer.forked && !peer.rolled_back && peer.heartbeat.as_ref().is_some_and(has)
    })
}
