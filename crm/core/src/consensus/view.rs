//! What this node knows about the cluster, for reading only.

use super::Consensus;
use super::authority::Applied;
use super::coordinator::Coordinator;
use super::election::Role;
use super::election_state::Leader;
use super::quorum::{Weight, weigh};
use super::stored_state::Durable;
use crate::data::record::{Record, Stored};
use crate::env::Env;
use crate::membership::Membership;
use crate::membership::peer::Peers;
use crate::model::{Cluster, WITNESS};
use crate::types::id::{GroupId, NodeId, Stamp};
use crate::types::time::Time;
use crm_collections::SortedSet;

/// Membership and consensus together. The components above them take it as an argument.
#[derive(Clone)]
pub(crate) struct View<'a> {
    pub(crate) env: &'a Env,
    pub(crate) members: &'a Membership,
    pub(super) consensus: &'a Consensus,
}

impl Copy for View<'_> {}

impl<'a> View<'a> {
    pub(crate) fn peers(self) -> &'a Peers {
        self.members.peers()
    }

    /// The state that the disk holds once every open write is done.
    pub(crate) fn stored(self) -> &'a Stored {
        &self.consensus.store.newest
    }

    pub(crate) fn durable(self) -> Durable {
        self.consensus.store.durable()
    }

    /// The newest record, which may not be committed yet.
    pub(crate) fn record(self) -> Option<&'a Record> {
        self.consensus.record()
    }

    /// The version of the newest record.
    pub(crate) fn stamp(self) -> Stamp {
        self.consensus.stamp()
    }

    /// The committed record that this daemon instance has applied (R10).
    pub(crate) fn applied(self) -> Option<&'a Applied> {
        self.consensus.authority.applied.as_ref()
    }

    /// Why this node's history has diverged from another node's (H35).
    pub(crate) fn fork(self) -> Option<&'a String> {
        self.consensus.authority.fork().map(|fork| &fork.reason)
    }

    /// Why this node cannot read the newest record's configuration.
    pub(crate) fn unreadable_config(self) -> Option<&'a String> {
        self.consensus.authority.unreadable_config.as_ref()
    }

    /// This node's own term, if it is the coordinator.
    pub(crate) fn coordinating(self) -> Option<&'a Coordinator> {
        self.consensus.coordinating()
    }

    /// The coordinator that this node followed last, even if it has fallen silent.
    pub(crate) fn last_leader(self) -> Option<&'a Leader> {
        self.consensus.election.leader.as_ref()
    }

    pub(crate) fn is_candidate(self) -> bool {
        matches!(self.consensus.election.role, Role::Candidate(_))
    }

    /// In a tie: when this node will fence the others.
    pub(crate) fn may_fence_at(self) -> Option<Time> {
        self.consensus.election.role.may_fence_at()
    }

    /// The coordinator, as far as this node knows.
    pub(crate) fn coordinator(self) -> Option<NodeId> {
        if self.coordinating().is_some() {
            return Some(self.env.id.clone());
        }
        self.live_leader().map(|leader| leader.node.clone())
    }

    /// The last coordinator that reported a valid lease, unless it has been silent for a deadtime.
    pub(crate) fn live_leader(self) -> Option<&'a Leader> {
        self.consensus.election.leader.as_ref().filter(|leader| {
            leader.epoch >= self.stored().epoch
                && self.env.now.since(leader.heard) < self.env.timing.deadtime
        })
    }

    /// The record and configuration that this node goes by without a coordinator: the ones that it
    /// has applied, or else the ones on its disk.
    pub(crate) fn last_known_state(self) -> Option<(&'a Record, &'a Cluster)> {
        match self.applied() {
            Some(applied) => Some((&applied.record, &applied.cluster)),
            None => Some((self.record()?, self.env.config.as_deref()?)),
        }
    }

    /// Whether this node knows that its configuration or its history is not the cluster's, or that
    /// another machine has its name.
    pub(crate) fn has_diverged(self) -> bool {
        self.fork().is_some()
            || self.unreadable_config().is_some()
            || self.is_removed()
            || self.members.is_refused()
            || self.members.newer_unknown_node(self.env, self.stamp()).is_some()
    }

    /// Whether the group is this node's, or is in the record that it is about to apply.
    pub(crate) fn owns(self, group: &GroupId) -> bool {
        let applied = self.applied().map(|applied| applied.record.as_ref());
        applied
            .into_iter()
            .chain(self.record())
            .any(|record| record.owner(group) == Some(&self.env.id))
    }

    /// Whether enough voters are reachable to commit a record now.
    pub(crate) fn reaches_a_quorum(self, record: &Record) -> bool {
        let heard =
            self.peers().iter().filter(|(_, peer)| peer.alive).map(|(name, _)| name.clone());
        let present: SortedSet<NodeId> =
            heard.chain([self.env.id.clone()]).chain(self.confirming_store()).collect();
        weigh(record, &present, &self.proved(), self.tie_authority()) == Weight::Decisive
    }

    /// Whether a reachable voter has this record as its newest.
    pub(crate) fn another_can_lead(self, stamp: Stamp) -> bool {
        let (Some(record), Some(cluster)) = (self.record(), self.env.config.as_ref()) else {
            return false;
        };
        record.voters.keys().any(|voter| {
            cluster.is_voter(voter)
                && voter.as_str() != WITNESS
                && self.peers().get(voter).is_some_and(|peer| {
                    peer.alive
                        && !peer.forked
                        && peer.heartbeat.as_ref().is_some_and(|beat| beat.stamp == stamp)
                })
        })
    }

    /// The silent voters.
    pub(crate) fn silent_voters(self) -> SortedSet<NodeId> {
        let Some(record) = self.record() else { return SortedSet::new() };
        let voters = record.voters.keys().chain(record.old_voters.keys());
        let silent = |node: &&NodeId| self.peers().get(*node).is_some_and(|peer| !peer.alive);
        voters.filter(silent).cloned().collect()
    }

    /// How many more voters may fail before the quorum is lost. `None`: it is lost already.
    pub(crate) fn spare_votes(self) -> Option<usize> {
        let record = self.record()?;
        let store = self.reachable_store();
        // A voter counts only if it shares this history, and heartbeats pass in both directions.
        let reachable = |voter: &&NodeId| {
            let peer = self.peers().get(*voter).filter(|peer| peer.alive && !peer.forked);
            let peer = peer.filter(|it| it.report.as_ref().is_none_or(|it| it.refuses.is_none()));
            let beat = peer.and_then(|peer| peer.heartbeat.as_ref());
            **voter == self.env.id
                || store.as_ref() == Some(*voter)
                || beat.is_some_and(|beat| beat.hears.contains(&self.env.id))
        };
        record.voters.keys().filter(reachable).count().checked_sub(record.voters.len() / 2 + 1)
    }

    /// Whether this node coordinates, and has committed its first record.
    pub(crate) fn leads(self) -> bool {
        self.coordinating().is_some_and(|it| it.committed.is_some())
    }

    /// Whether this node coordinates with a quorum, and that node owns nothing.
    pub(crate) fn is_dispensable(self, name: &NodeId) -> bool {
        let Some(record) = self.record().filter(|_| self.coordinating().is_some()) else {
            return false;
        };
        let owns = record.grants.values().any(|grant| grant.owner == *name)
            || record.roles.values().any(|roles| roles.contains_key(name));
        !owns && self.reaches_a_quorum(record)
    }

    /// The next timer of an election, a lease or a write.
    pub(crate) fn deadline(self) -> Option<Time> {
        let lease = self.consensus.authority.lease_until().filter(|until| *until > self.env.now);
        [self.election_deadline(), lease, self.store_deadline()].into_iter().flatten().min()
    }
}
