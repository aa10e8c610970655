//! Defines when two states of a node count as equal, for an exhaustive search of the states.
//!
//! Types of the state implement `Hash` by their meaning: a hash leaves out values that only count,
//! name or inform (numbers of packets, heartbeats, reports and writes; round trips; reasons; the
//! state of the small generator that spreads timers). Two kinds of values are handed to the hasher
//! by a method that nothing else here uses, so that it can tell them from plain numbers: a
//! [`Time`], an [`Epoch`] and the version of a [`Stamp`] by `write_i128`, to be counted from now
//! and from the present ones ([`EPOCHS`], [`VERSIONS`]), and the number of an operation, a fencing
//! request, a write or an operator's request by `write_i64`, which may be left out.
//!
//! [`EPOCHS`]: crate::types::hashing::EPOCHS
//! [`VERSIONS`]: crate::types::hashing::VERSIONS
//! [`Epoch`]: crate::types::id::Epoch
//! [`Stamp`]: crate::types::id::Stamp

use crate::membership::peer::Peer;
use crate::model::Cluster;
use crate::node::Node;
use crate::rules::Rules;
use crate::types::id::{NodeId, StoreId};
use crate::types::time::{Span, Time};
use std::hash::{Hash, Hasher};

impl<R: Rules> Hash for Node<R> {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.id.hash(state);
        self.incarnation.hash(state);
        (self.joining, self.halted, self.authority.joined, self.is_refused()).hash(state);
        self.past(self.started, state);
        self.store.hash(state);
        for (name, peer) in &self.peers {
            name.hash(state);
            peer.hash(state);
            self.moments_of(name, peer, state);
            // Whether its newest report is here; the numbers themselves say nothing.
            let told = peer.heartbeat.as_ref().map_or(0, |beat| beat.report);
            let known = peer.report.as_ref().map_or(0, |report| report.number);
            (told > known).hash(state);
        }
        self.next_heartbeat.hash(state);
        self.awaits_follower_until().is_some().hash(state);
        self.standing.role.hash(state);
        self.standing.highest_epoch().hash(state);
        self.standing.stand_at.hash(state);
        if let Some(leader) = &self.standing.leader {
            (&leader.node, leader.epoch, leader.heard).hash(state);
            (leader.report_seen < self.local.report.number).hash(state);
        }
        self.authority.obeyed.as_ref().map(|obeyed| obeyed.record.stamp).hash(state);
        self.authority.lease_until().hash(state);
        self.authority.committed_hint.hash(state);
        self.fences.hash(state);
        self.local.executor.hash(state);
        self.local.keepers.hash(state);
        self.local.checks.hash(state);
        self.local.hooks.hash(state);
        self.local.staleness().hash(state);
        self.local.report.hash(state);
        self.local.roles.hash(state);
        self.local.needs.hash(state);
        self.commands.hash(state);
        self.silence.hash(state);
        self.strangers.hash(state);
        self.leaving.hash(state);
        self.watchdog.hash(state);
        self.witness_store.hash(state);
        self.authority.fork().is_some().hash(state);
        self.authority.misread.is_some().hash(state);
        self.local.failures_known.hash(state);
        self.local.forgotten.hash(state);
        (&self.local.other_copies, &self.local.established, self.local.repairs_alone).hash(state);
        // The remaining time matters only for a timed maintenance.
        self.maintenance.filter(|seen| seen.lasts.is_some()).hash(state);
    }
}

impl<R: Rules> Node<R> {
    /// The highest write counter that this node knows of each peer's store (H20).
    pub fn writes_known(&self) -> impl Iterator<Item = (StoreId, u64)> {
        self.peers.values().filter_map(|peer| peer.writes)
    }

    /// Hashes the times of a peer that only serve as starting points.
    fn moments_of<H: Hasher>(&self, name: &NodeId, peer: &Peer<R>, state: &mut H) {
        self.past(peer.alive_since, state);
        self.past(peer.run_since, state);
        peer.proposed_at.is_some().hash(state);
        if let Some(at) = peer.proposed_at {
            self.past(at, state);
        }
        let Some(coordinator) = self.coordinating() else { return };
        self.past(coordinator.elected, state);
        // T_out counts from the later one (H9), and only for a node that may have a watchdog.
        let armed =
            |cluster: &Cluster| cluster.node(name).is_some_and(|node| node.watchdog.is_some());
        if self.config.as_deref().is_some_and(armed) {
            peer.renewed.max(coordinator.elected).hash(state);
        }
    }

    /// Hashes a time that matters only until the longest wait counted from it is over. All earlier
    /// times hash the same.
    fn past<H: Hasher>(&self, at: Time, state: &mut H) {
        let timing = &self.timing;
        let lengths = [timing.initdead, timing.lease, timing.deadtime, timing.rejoin_after];
        let longest = lengths.into_iter().max().unwrap_or_default() + MARGIN;
        if self.now.since(at) > longest { Time(0) } else { at }.hash(state);
    }
}

/// Covers the time after which a daemon no longer counts as crash-looping, plus a late wake-up.
const MARGIN: Span = Span::secs(2);
