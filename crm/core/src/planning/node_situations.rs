//! The state of each node as planning sees it: online, expected, silent or proved off.

use super::voters::is_proved_reset;
use super::wake_up::WakeUp;
use crate::consensus::View;
use crate::data::record::Record;
use crate::membership::peer::Peer;
use crate::model::Cluster;
use crate::placement::NodeSituation;
use crate::types::id::{NodeId, Stamp};
use crm_collections::{SortedMap, SortedSet};

/// The state of every configured node, and of every other one that still owns a group.
pub(crate) fn situations(
    view: View<'_>,
    next: &Record,
    cluster: &Cluster,
) -> SortedMap<NodeId, NodeSituation> {
    let mut nodes: SortedMap<NodeId, NodeSituation> = SortedMap::new();
    for node in &cluster.nodes {
        let situation = if node.id == view.env.id {
            NodeSituation::Online
        } else {
            view.peers()
                .get(&node.id)
                .map_or(NodeSituation::Joining, |peer| situation_of(view, &node.id, peer, next))
        };
        nodes.insert(node.id.clone(), situation);
    }

    // An owner that is no longer configured. Its groups are stopped there normally.
    for owner in next.grants.values().map(|grant| &grant.owner) {
        if !nodes.contains_key(owner) {
            let situation = view
                .peers()
                .get(owner)
                .map_or(NodeSituation::Lost, |peer| situation_of(view, owner, peer, next));
            nodes.insert(owner.clone(), situation);
        }
    }
    nodes
}

fn situation_of(view: View<'_>, name: &NodeId, peer: &Peer, record: &Record) -> NodeSituation {
    if peer.is_proved_dead() || is_proved_reset(view, name) {
        return NodeSituation::Gone;
    }

    let in_initdead = view.env.now.since(view.env.started) < view.env.timing.initdead;
    let owns = record.grants.values().any(|grant| grant.owner == *name);
    if owns && view.has_given_way(name) {
        return NodeSituation::Gone;
    }
    if peer.alive {
        // A report names the record that it was made under, and comes at once.
        let has_applied = peer.report.as_ref().is_some_and(|report| {
            report.applied.epoch == view.stored().epoch && report.applied != Stamp::default()
        });
        if has_applied && !peer.forked {
            return NodeSituation::Online;
        }
        let just_elected = view
            .coordinating()
            .is_some_and(|term| view.env.now.since(term.elected) < view.env.timing.deadtime);
        let soon = (in_initdead || just_elected) && !owns && !peer.forked;
        return if soon { NodeSituation::Awaited } else { NodeSituation::Joining };
    }

    if peer.heard.is_none() && in_initdead && !owns {
        NodeSituation::Awaited
    } else {
        NodeSituation::Lost
    }
}

/// R40: the nodes that are silent for less than the tolerated pause, and those that have not
/// had the time to join a new coordinator.
pub(crate) fn paused_nodes(
    view: View<'_>,
    next: &Record,
    nodes: &SortedMap<NodeId, NodeSituation>,
    wake_up: &mut WakeUp,
) -> SortedSet<NodeId> {
    let (deadtime, mut paused) = (view.env.timing.deadtime, SortedSet::new());
    for (name, peer) in view.peers() {
        if next.intents.leaving.contains(name) {
            continue;
        }
        let until = match nodes.get(name) {
            None | Some(NodeSituation::Online | NodeSituation::Gone) => None,
            Some(_) if peer.alive => {
                let elected = view.coordinating().map(|term| term.elected);
                elected.map(|at| at.max(peer.alive_since) + deadtime)
            }
            Some(_) => peer.heard.map(|heard| heard + deadtime + view.pause_of(name)),
        };
        if until > Some(view.env.now) {
            paused.insert(name.clone());
            wake_up.at(until);
        }
    }
    paused
}

/// Schedules a plan for the end of each wait for a node that is not reached yet.
pub(crate) fn wake_up_for_absent_nodes(
    view: View<'_>,
    next: &Record,
    nodes: &SortedMap<NodeId, NodeSituation>,
    wake_up: &mut WakeUp,
) {
    let (env, timing) = (view.env, view.env.timing);
    if nodes.values().any(|situation| *situation == NodeSituation::Awaited) {
        let ends = env.started + timing.initdead;
        wake_up.at(Some(ends.max(env.now + timing.keepalive)));
    }

    // An owner that has never sent a heartbeat counts as silent after the dead time (H36).
    let mut owners = next.grants.values().filter_map(|grant| view.peers().get(&grant.owner));
    if !env.startup_wait_is_over() && owners.any(|peer| peer.heard.is_none()) {
        wake_up.at(Some(env.started + timing.deadtime));
    }
}
