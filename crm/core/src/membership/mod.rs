//! Which nodes are reachable, which daemon instance counts as each node, and which instances are
//! proved dead.

mod daemon_instances;
mod dry_run;
mod duplicate_nodes;
pub(crate) mod failure_detector;
mod link_quality;
mod one_way_links;
pub(crate) mod peer;
mod proofs;
pub(crate) mod receive;
mod rollback;
mod send;
mod session;
mod unknown_nodes;

use crate::data::dropped_packets::DroppedPackets;
use crate::data::encoding::MINOR_LOWEST;
use crate::data::packet::Report;
use crate::data::record::Record;
use crate::env::Env;
use crate::model::{NodeSpec, WITNESS};
use crate::types::id::{GroupId, NodeId, StoreId};
use crate::types::time::Time;
use crm_collections::SortedMap;
use duplicate_nodes::OwnInstance;
use peer::{Peer, Peers};
use rollback::Rollback;
use std::hash::{Hash, Hasher};
use unknown_nodes::UnknownNodes;

#[derive(Clone)]
pub(crate) struct Membership {
    peers: Peers,
    own_instance: OwnInstance,
    rollback: Rollback,
    unknown_nodes: UnknownNodes,
    /// The highest protocol version that each other node has shown.
    versions: SortedMap<NodeId, u8>,
    /// The lowest protocol version that understands the newest record.
    minor_lowest: u8,
    /// This node sends to its contact, because it has no record yet.
    joining: bool,
    is_leaving: bool,
    /// The voter that the witness's store holds, while that store answers.
    store_identity: Option<StoreId>,
    /// The number of this daemon instance's next packet, to any peer.
    next_number: u64,
    next_heartbeat: Time,
    refused: DroppedPackets,
    /// The last input was a packet that was accepted.
    accepted: bool,
}

/// The effects of membership on the other components.
#[derive(Debug)]
pub(crate) enum Effect {
    ReviewGroups,
    Replan,
    Lost(NodeId),
    AliveAgain(NodeId),
    /// Another daemon instance of that peer has been admitted.
    NewInstance(NodeId),
    /// A peer that receives nothing counts this node as lost (R28).
    LostByPeer,
    /// Another machine has been admitted under this node's name (R27).
    NameInUse,
    /// This daemon instance was resumed from a snapshot (R39).
    MemoryReverted,
}

impl Membership {
    pub(crate) fn new(now: Time, joining: bool) -> Membership {
        Membership {
            peers: Peers::new(),
            own_instance: OwnInstance::default(),
            rollback: Rollback::default(),
            unknown_nodes: UnknownNodes::default(),
            versions: SortedMap::new(),
            minor_lowest: MINOR_LOWEST,
            joining,
            is_leaving: false,
            store_identity: None,
            next_number: 1,
            next_heartbeat: now,
            refused: DroppedPackets::default(),
            accepted: false,
        }
    }

    /// R33: whether an owner of the group may write alone before the other copies are marked.
    /// The owner's own word may have been lost with a daemon, so that of any node counts.
    pub(crate) fn writes_alone(&self, env: &Env, group: &GroupId) -> bool {
        let mut beats = self.peers.iter().filter_map(|(_, peer)| peer.heartbeat.as_ref());
        env.writes_alone.contains(group) || beats.any(|beat| beat.writes_alone.contains(group))
    }

    pub(crate) fn peers(&self) -> &Peers {
        &self.peers
    }

    #[cfg(test)]
    pub(crate) fn peers_mut(&mut self) -> &mut Peers {
        &mut self.peers
    }

    pub(crate) fn peer_names(&self) -> Vec<NodeId> {
        self.peers.keys().cloned().collect()
    }

    pub(crate) fn versions(&self) -> &SortedMap<NodeId, u8> {
        &self.versions
    }

    pub(crate) fn next_number(&self) -> u64 {
        self.next_number
    }

    pub(crate) fn dropped_packets(&self) -> DroppedPackets {
        self.refused
    }

    pub(crate) fn accepted(&self) -> bool {
        self.accepted
    }

    pub(crate) fn begin_input(&mut self) {
        self.accepted = false;
    }

    pub(crate) fn is_leaving(&self) -> bool {
        self.is_leaving
    }

    pub(crate) fn announce_leave(&mut self) {
        self.is_leaving = true;
    }

    pub(crate) fn store_identity(&self) -> Option<StoreId> {
        self.store_identity
    }

    pub(crate) fn note_store_identity(&mut self, identity: Option<StoreId>) {
        self.store_identity = identity;
    }

    /// This node has a new record, which needs that protocol version.
    pub(crate) fn note_record(&mut self, needs: u8) {
        self.minor_lowest = needs.max(MINOR_LOWEST);
        self.joining = false;
    }

    /// The peers are the configured nodes, every voter and every owner. Before there is a
    /// configuration, every node that has sent an authentic packet is a peer.
    pub(crate) fn keep_configured_peers(&mut self, env: &Env, record: Option<&Record>) {
        let (Some(cluster), Some(record)) = (&env.config, record) else {
            return;
        };

        // Between a node and the witness all paths count as one link: every packet takes each.
        let links = |node: &NodeSpec| if env.is_witness() { 1 } else { node.links.len() };
        let mut wanted: SortedMap<NodeId, usize> =
            cluster.nodes.iter().map(|node| (node.id.clone(), links(node))).collect();
        if cluster.has_witness() {
            wanted.insert(NodeId::new(WITNESS), 1);
        }
        let owners = record.grants.values().map(|grant| &grant.owner);
        for name in record.voters.keys().chain(record.old_voters.keys()).chain(owners) {
            wanted.entry(name.clone()).or_insert(1);
        }
        wanted.remove(&env.id);

        self.peers.retain(|id, _| wanted.contains_key(id));
        for (id, links) in wanted {
            let now = env.now;
            let peer = self.peers.entry(id).or_insert_with(|| Peer::new(now, links));
            peer.links.resize(links, Default::default());
        }
    }

    pub(crate) fn is_reachable(&self, env: &Env, node: &NodeId) -> bool {
        *node == env.id || self.peers.get(node).is_some_and(|peer| peer.alive)
    }

    /// The witness has been replaced, so nothing that is known about it holds.
    pub(crate) fn reset_witness(&mut self, env: &Env) {
        if let Some(peer) = self.peers.get_mut(&NodeId::new(WITNESS)) {
            *peer = Peer::new(env.now, 1);
        }
    }

    pub(crate) fn note_record_sent(&mut self, env: &Env, to: &NodeId) {
        if let Some(peer) = self.peers.get_mut(to) {
            peer.proposed_at = Some(env.now);
        }
    }

    /// H35: that peer's history has diverged from this node's.
    pub(crate) fn note_diverged(&mut self, name: &NodeId) {
        if let Some(peer) = self.peers.get_mut(name) {
            peer.forked = true;
        }
    }

    pub(crate) fn forget_divergence(&mut self) {
        self.peers.values_mut().for_each(|peer| peer.forked = false);
    }

    /// Keeps a peer's report. Returns false if it is not newer than the last one.
    pub(crate) fn note_report(&mut self, env: &Env, from: &NodeId, report: Report) -> bool {
        let Some(peer) = self.peers.get_mut(from) else { return false };
        if peer.report.as_ref().is_some_and(|last| last.number >= report.number) {
            return false;
        }

        // R13: a lease given under a longer L follows the new times only once the peer has
        // applied them.
        if peer.report.as_ref().is_none_or(|last| last.armed != report.armed) {
            peer.renewed = env.now;
        }
        peer.report = Some(report);
        true
    }

    pub(crate) fn restore_versions(&mut self, shown: SortedMap<NodeId, u8>) {
        for (node, minor) in shown {
            self.versions.entry(node).or_insert(minor);
        }
    }
}

impl Hash for Membership {
    fn hash<H: Hasher>(&self, state: &mut H) {
        (self.joining, self.is_refused(), self.next_heartbeat).hash(state);
        (&self.peers, &self.unknown_nodes).hash(state);
    }
}
