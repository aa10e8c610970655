//! Replaces the peers' packets, in the copy of a coordinator that makes a preview.

use super::Membership;
use super::peer::{Peer, Proof, ProofBy};
use crate::data::encoding::MINOR_HIGHEST;
use crate::data::packet::Report;
use crate::env::Env;
use crate::types::id::NodeId;

impl Membership {
    pub(crate) fn add_self_as_peer(&mut self, env: &Env) {
        self.peers.insert(env.id.clone(), Peer { alive: true, ..Peer::new(env.started, 0) });
        self.versions.entry(env.id.clone()).or_insert(MINOR_HIGHEST);
    }

    pub(crate) fn assume_report(&mut self, env: &Env, node: &NodeId, report: Report) {
        let peer = self.peers.entry(node.clone()).or_insert_with(|| Peer::new(env.started, 0));
        peer.heartbeat.get_or_insert_default().applied = report.applied;
        (peer.alive, peer.heard, peer.report) = (true, Some(env.now), Some(report));
        self.versions.entry(node.clone()).or_insert(MINOR_HIGHEST);
    }

    pub(crate) fn assume_dead(&mut self, node: &NodeId) {
        if let Some(peer) = self.peers.get_mut(node) {
            peer.alive = false;
            peer.proof = Some(Proof { incarnation: None, mark: 0, by: ProofBy::Device });
        }
    }
}
