//! Decides whether this node needs the witness's vote now, and how that changes the value.

use super::StoreValue;
use super::requests::PROBE_INTERVAL;
use super::voter::react;
use crate::consensus::quorum::{Weight, weigh};
use crate::consensus::record::Record;
use crate::model::WITNESS;
use crate::node::Node;
use crate::protocol::packet::Message;
use crate::rules::{Rule, Rules};
use crate::types::id::{Epoch, NodeId, Stamp, StoreId};
use crate::types::time::{Span, Time};
use std::collections::BTreeSet;

/// What a node wants from the witness.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Demand {
    PreVote(Epoch),
    Vote(Epoch),
    /// The coordinator wants this record accepted, or its epoch confirmed before the voters change.
    Accept(Stamp),
    /// The same, and its lease depends on the witness.
    Lease(Stamp),
}

/// The result of applying a demand to a value.
#[derive(Default)]
pub(super) struct Step {
    /// The value to write first. There are no replies then.
    pub(super) write: Option<StoreValue>,
    pub(super) replies: Vec<Message>,
    pub(super) diverged: bool,
}

impl<R: Rules> Node<R> {
    /// Whether this name stands for a store, to which no packet is sent.
    pub(crate) fn is_witness_store(&self, name: &NodeId) -> bool {
        self.witness_store.store.is_some() && name.as_str() == WITNESS
    }

    /// The identity with which the witness votes in the newest record.
    pub(super) fn voting_identity(&self) -> Option<StoreId> {
        let (record, name) = (self.record()?, NodeId::new(WITNESS));
        record.voters.get(&name).or(record.old_voters.get(&name)).copied()
    }

    /// What this node needs the store for now, and when time alone may change that.
    pub(super) fn demand(&mut self) -> (Option<Demand>, Option<Time>) {
        let (now, timing, stamp) = (self.now, self.timing, self.store.durable().stamp);
        let asked = match self.coordinating() {
            Some(coordinator) => coordinator.proposal.as_ref().map(|it| Demand::Accept(it.stamp)),
            None => self.election_demand(),
        };
        let known = self.witness_store.waiting.filter(|(demand, _)| Some(*demand) == asked);
        let since = known.map_or(now, |(_, since)| since);
        self.witness_store.waiting = asked.map(|demand| (demand, since));
        if self.coordinating().is_none() {
            if asked.is_none() {
                return (None, None);
            }
            let nodes_answer =
                if self.nodes_are_a_quorum() { since + timing.keepalive } else { since };
            // After a dead time, a coordinator that misses this node has put its name into the value.
            let listened = self.started + timing.deadtime;
            let quiet = self.witness_store.challenge.quiet_until.unwrap_or(now);
            let from = nodes_answer.max(listened).max(quiet);
            return if now >= from { (asked, None) } else { (None, Some(from)) };
        }
        // One lost heartbeat is no reason yet, but the followers must not stand before this.
        let patience = (timing.warntime + timing.keepalive).min(timing.deadtime);
        let votes = self.voting_identity().is_some();
        let lease_from = votes.then(|| self.followed_by_nodes_at().map_or(now, |at| at + patience));
        let commit_from = (votes && asked.is_some()).then_some(since + patience);
        if lease_from.is_some_and(|from| now >= from) {
            return (Some(Demand::Lease(stamp)), None);
        }
        let accept = commit_from.is_some_and(|from| now >= from) || self.voters_await_the_store();
        let next = [lease_from, commit_from].into_iter().flatten().filter(|at| *at > now).min();
        (accept.then_some(Demand::Accept(stamp)), next)
    }

    /// Whether the reachable nodes can decide without the witness.
    pub(crate) fn nodes_are_a_quorum(&self) -> bool {
        let Some(record) = self.record() else { return false };
        let votes = |name: &NodeId| {
            let peer = self.peers.get(name).filter(|peer| peer.alive && !peer.late);
            name.as_str() != WITNESS && peer.is_some() && self.votes(record, name)
        };
        let present: BTreeSet<NodeId> =
            self.peers.keys().filter(|name| votes(name)).chain([&self.id]).cloned().collect();
        weigh::<R>(record, &present, &self.proved(), self.tie_authority()) == Weight::Decisive
    }

    /// A change of the voters may make the lease depend on the witness at once. So the witness has to
    /// confirm the epoch before it is admitted, and before a node loses its vote.
    fn voters_await_the_store(&self) -> bool {
        let (Some(record), Some(cluster)) = (self.record(), &self.config) else { return false };
        let drops = record.voters.keys().any(|voter| !cluster.is_voter(voter));
        (drops || may_admit_a_store(record))
            && self.reachable_store().is_some()
            && self.confirming_store().is_none()
    }

    /// The witness's name, if it is a store whose vote this node could use when it last tried.
    pub(crate) fn reachable_store(&self) -> Option<NodeId> {
        let client = &self.witness_store;
        let identity = client.identity().filter(|_| client.failure.is_none())?;
        self.voting_identity().is_none_or(|voter| voter == identity).then(|| NodeId::new(WITNESS))
    }

    /// The same, if it has confirmed this coordinator's epoch within half a lease.
    pub(crate) fn confirming_store(&self) -> Option<NodeId> {
        let name = self.reachable_store()?;
        let confirmed = *self.coordinating()?.acknowledged.get(&name)?;
        (self.now.since(confirmed) * 2 <= self.timing.lease).then_some(name)
    }

    /// The same, if that answer arrived within `span`.
    pub(crate) fn store_confirmed_within(&self, span: Span) -> Option<NodeId> {
        let (at, _) = self.witness_store.answered?;
        self.confirming_store().filter(|_| self.now.since(at) <= span)
    }

    /// R18: the identity that the coordinator may add to the voters of `next`.
    pub(crate) fn store_to_admit(&self, next: &Record) -> Option<StoreId> {
        let ready = may_admit_a_store(next) && self.confirming_store().is_some();
        self.witness_store.identity().filter(|_| ready)
    }

    /// R18, H20: whether the store no longer holds the voter with this identity.
    pub(crate) fn store_has_lost(&self, identity: StoreId) -> bool {
        self.witness_store.gone == Some(identity)
    }

    /// R1: how long this node's challenge of the value must stay unanswered before it takes the vote.
    /// `None` if it needs no challenge.
    pub(super) fn challenge_wait(&self, value: &StoreValue) -> Option<Span> {
        // R27: an instance that no quorum has admitted since the boot may run on a clone. Only an
        // instance with a lease arms the watchdog.
        let may_be_a_clone = self.authority.obeyed.is_none()
            && !self.watchdog.inherited
            && !self.witness_store.has_won_a_challenge
            && self.voting_identity().is_some();
        match &value.holder {
            // A holder needs time for one read and one write.
            Some(holder) if *holder != self.id || may_be_a_clone => {
                Some(Span(self.timing.lease.0 / 2))
            }
            // Any other coordinator answers at one of its next two probes.
            None if may_be_a_clone => Some(Span(PROBE_INTERVAL.0 * 5 / 2)),
            _ => None,
        }
    }

    /// Applies this node's demand to the value. A coordinator without a demand brings the record up to
    /// date, and removes the holder.
    pub(super) fn step(&self, value: &StoreValue, demand: Option<Demand>) -> Step {
        let (mut next, mut step) = (value.clone(), Step::default());
        let is_free =
            self.challenge_wait(value).is_none() || self.witness_store.challenge.unanswered;
        let message = match demand {
            Some(Demand::PreVote(_) | Demand::Vote(_)) if !is_free => {
                next.challenged = true;
                None
            }
            Some(Demand::PreVote(epoch)) => Some(Message::PreVote { epoch }),
            Some(Demand::Vote(epoch)) => Some(Message::VoteRequest { epoch }),
            _ => self.durable_proposal(),
        };
        if let Some(message) = message {
            let reaction = react::<R>(&value.stored, &self.id, message);
            (next.stored, step.replies) = (reaction.stored, reaction.replies);
            step.diverged = reaction.diverged;
        }
        if next.stored.stamp() != value.stored.stamp() {
            next.stored.committed = self.store.newest.committed;
        }
        let leads = self.coordinating().is_some_and(|it| it.epoch == next.stored.epoch);
        // Only this node writes records of its epoch. Another one is left from an earlier cluster.
        let is_foreign = |(stored, own): (&Record, &Record)| {
            stored.stamp > own.stamp
                || (stored.stamp == own.stamp && stored.fingerprint() != own.fingerprint())
        };
        step.diverged |=
            leads && value.stored.record.as_ref().zip(self.record()).is_some_and(is_foreign);
        if leads || !next.is_same_vote(value) {
            let holds = matches!(demand, Some(Demand::Vote(_) | Demand::Lease(_)));
            (next.holder, next.challenged) = (holds.then(|| self.id.clone()), false);
        }
        let same = next.is_same_vote(value)
            && (&next.holder, next.challenged) == (&value.holder, value.challenged);
        if !same || self.witness_store.reseal {
            next.stored.writes += 1;
            step.write = Some(next);
            if !same && R::holds(Rule::StoreWriteIsConfirmed) {
                step.replies.clear();
            }
        }
        step
    }

    /// R8: the coordinator's newest record, once it is on its own disk.
    pub(super) fn durable_proposal(&self) -> Option<Message> {
        let epoch = self.coordinating()?.epoch;
        let record = self.record().filter(|record| record.stamp == self.store.durable().stamp)?;
        Some(Message::Propose { epoch, record: Box::new(record.clone()) })
    }
}

/// Beside a single node, the store would be needed for every decision, and its loss would stop them.
fn may_admit_a_store(record: &Record) -> bool {
    record.voters.len() >= 2 && !record.voters.contains_key(&NodeId::new(WITNESS))
}
