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

use super::Node;
use crate::membership::peer::Peer;
use crate::model::Cluster;
use crate::types::id::NodeId;
use crate::types::time::{Span, Time};
use std::hash::{Hash, Hasher};

impl Hash for Node {
    fn hash<H: Hasher>(&self, state: &mut H) {
        let view = self.base.view();
        (&view.env.id, view.env.incarnation, self.halted).hash(state);
        self.past(view.env.started, state);

        (&self.base.members, &self.base.consensus, &self.watchdog, &self.witness_store).hash(state);
        (&self.fences, &self.local, &self.commands, &self.leaving).hash(state);
        view.coordinating().map(|_| &self.planner).hash(state);
        // The remaining time matters only for a timed maintenance.
        self.maintenance_seen().filter(|seen| seen.lasts.is_some()).hash(state);

        // Whether the newest reports have arrived; their numbers themselves say nothing.
        view.last_leader().map(|it| it.report_seen < self.local.report().number).hash(state);
        for (name, peer) in view.peers() {
            let announced = peer.heartbeat.as_ref().map_or(0, |beat| beat.report);
            let known = peer.report.as_ref().map_or(0, |report| report.number);
            (announced > known).hash(state);
            self.moments_of(name, peer, state);
        }
        view.awaits_follower_until().is_some().hash(state);
    }
}

impl Node {
    /// Hashes the times of a peer that only serve as starting points.
    fn moments_of<H: Hasher>(&self, name: &NodeId, peer: &Peer, state: &mut H) {
        self.past(peer.alive_since, state);
        self.past(peer.run_since, state);
        peer.proposed_at.is_some().hash(state);
        if let Some(at) = peer.proposed_at {
            self.past(at, state);
        }
        let Some(coordinator) = self.base.view().coordinating() else { return };
        self.past(coordinator.elected, state);
        // T_out counts from the later one (H9), and only for a node that may have a watchdog.
        let armed =
            |cluster: &Cluster| cluster.node(name).is_some_and(|node| node.watchdog.is_some());
        if self.base.env.config.as_deref().is_some_and(armed) {
            peer.renewed.max(coordinator.elected).hash(state);
        }
    }

    /// Hashes a time that matters only until the longest wait counted from it is over. All earlier
    /// times hash the same.
    fn past<H: Hasher>(&self, at: Time, state: &mut H) {
        let timing = &self.base.env.timing;
        let lengths = [timing.initdead, timing.lease, timing.deadtime, timing.rejoin_after];
        let longest = lengths.into_iter().max().unwrap_or_default() + MARGIN;
        if self.base.env.now.since(at) > longest { Time(0) } else { at }.hash(state);
    }
}

/// Covers the time after which a daemon no longer counts as crash-looping, plus a late wake-up.
const MARGIN: Span = Span::secs(2);
