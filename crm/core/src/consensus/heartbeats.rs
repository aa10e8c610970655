//! Fills in the parts of a heartbeat about the election and the record, and decides which node
//! sends its heartbeats in answer to another node's.
//!
//! The answering node wakes only once for both heartbeats, and the other node has its lease renewed
//! at once. So a node that holds groups should get the answer: the coordinator answers one follower
//! that holds groups, and a follower without groups answers the coordinator. Two nodes with the
//! same record never answer each other. Their heartbeats would cross, and each lease would be
//! renewed one keepalive later.

use super::election_state::Leader;
use super::{Consensus, Effect, View};
use crate::data::packet::{Heartbeat, Leading, Message};
use crate::env::Env;
use crate::outbox::Outbox;
use crate::rules::Rule;
use crate::types::id::NodeId;
use crate::types::time::Span;

impl Consensus {
    /// Follows a coordinator whose lease holds. Returns false if its heartbeat is from an earlier
    /// epoch.
    pub(crate) fn follow(
        &mut self,
        env: &Env,
        from: &NodeId,
        heartbeat: &Heartbeat,
        leading: &Leading,
        out: &mut Outbox<Effect>,
    ) -> bool {
        if heartbeat.epoch < self.store.newest.epoch {
            let epoch = self.store.durable().epoch;
            out.send(from, Message::Behind { epoch });
            return false;
        }
        if leading.lease_holds {
            self.election.follow(Leader {
                node: from.clone(),
                epoch: heartbeat.epoch,
                heard: env.now,
                report_seen: heartbeat.report_seen,
            });
            self.drop_asking();
        }
        true
    }
}

impl<'a> View<'a> {
    /// The one peer whose heartbeats this node answers.
    fn pace_setter(self) -> Option<&'a NodeId> {
        let mut owners = self.record()?.grants.values().map(|grant| &grant.owner);
        if self.coordinating().is_some() {
            let is_heard = |node: &NodeId| self.peers().get(node).is_some_and(|peer| peer.alive);
            return owners.find(|owner| **owner != self.env.id && is_heard(owner));
        }
        let leader = &self.live_leader()?.node;
        owners.all(|owner| *owner != self.env.id).then_some(leader)
    }

    /// Whether this node answers a heartbeat that comes now from that peer. It does so at most
    /// twice a keepalive, because nodes with different records or versions may answer each
    /// other.
    pub(crate) fn is_paced_by(self, from: &NodeId) -> bool {
        let paused = self.peers().get(from).is_some_and(|peer| {
            peer.alive && self.env.now.since(peer.heartbeat_at) * 2 >= self.env.timing.keepalive
        });
        paused && self.pace_setter() == Some(from)
    }

    /// A heartbeat for that peer. The parts that come from the links and from higher components are
    /// left empty.
    pub(crate) fn heartbeat_for(self, to: &NodeId) -> Heartbeat {
        let (durable, coordinator) = (self.durable(), self.coordinator());
        let alive =
            self.peers().iter().filter(|(_, peer)| peer.alive).map(|(name, _)| name.clone());
        let report = self.peers().get(to).and_then(|peer| peer.report.as_ref());
        let receiving_you = match coordinator.as_ref() == Some(to) {
            true => self.members.nodes_that_receive(to),
            false => Vec::new(),
        };

        Heartbeat {
            sent: self.env.now,
            epoch: durable.epoch,
            stamp: durable.stamp,
            applied: self.applied().map(|it| it.record.stamp).unwrap_or_default(),
            store: self.stored().store,
            writes: durable.writes,
            config: durable.config,
            coordinator,
            leading: self.leading_for(to),
            report_seen: report.map_or(0, |report| report.number),
            hears: alive.chain(self.reachable_store()).collect(),
            duplicate: self.members.duplicate_of(self.env, to, self.env.now),
            receiving_you,
            ..Heartbeat::default()
        }
    }

    fn leading_for(self, to: &NodeId) -> Option<Leading> {
        let coordinator = self.coordinating()?;
        let left = self.coordinator_lease_left();
        let lease_holds = coordinator.committed.is_some() && left > Span::ZERO;
        let peer = self.peers().get(to)?;
        // R13 in its strict form: only for a node that has persisted the newest record.
        let newest = peer.heartbeat.as_ref().is_some_and(|heartbeat| {
            heartbeat.epoch == self.durable().epoch && heartbeat.stamp == self.stamp()
        });
        let may = newest || !Rule::LeaseNeedsRecord.holds();
        let renews = if lease_holds && may && !self.armed_by_another_instance(to) {
            peer.heartbeat.as_ref().map(|heartbeat| (heartbeat.sent, left))
        } else {
            None
        };
        // R12: a node gets no authority over a grant while an unspent proof says that it is dead.
        let committed = coordinator.committed.filter(|_| !self.withholds_authority(to));
        Some(Leading { lease_holds, committed, renews, ..Leading::default() })
    }
}
