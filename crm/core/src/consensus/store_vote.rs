//! Counts the vote of a witness that is a store (R31). `witness_store` makes the requests.

use super::quorum::{Weight, weigh};
use super::{Consensus, Effect, View};
use crate::data::packet::Message;
use crate::data::record::Record;
use crate::env::Env;
use crate::membership::Membership;
use crate::model::WITNESS;
use crate::outbox::Outbox;
use crate::rules::Rule;
use crate::types::id::{Epoch, NodeId, Stamp, StoreId};
use crate::types::time::{Span, Time};
use crm_collections::SortedSet;
use std::hash::Hash;

/// What a node wants from the witness.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Demand {
    PreVote(Epoch),
    Vote(Epoch),
    /// The coordinator wants this record accepted, or its epoch confirmed before the voters change.
    Accept(Stamp),
    /// Like `Accept`, and the coordinator's lease depends on the witness.
    Lease(Stamp),
}

impl Consensus {
    /// R13: the witness had voted in no later epoch when the request was sent.
    pub(crate) fn confirm_epoch(&mut self, epoch: Epoch, sent: Time) {
        let checks = Rule::StoreConfirmsEpoch.holds();
        if let Some(coordinator) = self.coordinating_mut()
            && (coordinator.epoch == epoch || !checks)
        {
            let newest = coordinator.acknowledged.entry(NodeId::new(WITNESS)).or_insert(sent);
            *newest = sent.max(*newest);
        }
    }

    pub(crate) fn forget_store_confirmation(&mut self) {
        if let Some(coordinator) = self.coordinating_mut() {
            coordinator.acknowledged.remove(&NodeId::new(WITNESS));
        }
    }

    pub(crate) fn on_witness_reply(
        &mut self,
        env: &Env,
        members: &Membership,
        reply: Message,
        demand: Option<Demand>,
        out: &mut Outbox<Effect>,
    ) {
        let from = &NodeId::new(WITNESS);
        match reply {
            Message::PreVoteReply { epoch, granted, .. } => {
                self.on_pre_vote_reply(from, epoch, granted);
            }
            Message::Vote { epoch, store, record } => self.on_vote(from, epoch, store, record),
            Message::Accepted { epoch, stamp, store } => {
                self.on_accepted(env, members, from, epoch, stamp, store, out)
            }
            Message::Behind { .. } if !Rule::StoreConfirmsEpoch.holds() => {}
            Message::Behind { .. } => match demand {
                Some(Demand::PreVote(_) | Demand::Vote(_)) => self.ask_anew(env, out),
                Some(Demand::Lease(_)) => {
                    self.step_aside(
                        env,
                        members,
                        "the witness has voted in a newer election",
                        Span::ZERO,
                        out,
                    );
                }
                // H26: the nodes still follow this coordinator, so that election has failed.
                _ if self.coordinating().is_some_and(|it| it.committed.is_some()) => {
                    self.stand(env, members, self.next_epoch(env), out);
                }
                _ => {}
            },
            _ => {}
        }
    }
}

impl View<'_> {
    /// The identity with which the witness votes in the newest record.
    pub(crate) fn voting_identity(self) -> Option<StoreId> {
        let (record, name) = (self.record()?, NodeId::new(WITNESS));
        record.voters.get(&name).or(record.old_voters.get(&name)).copied()
    }

    /// The witness's name, if it is a store whose vote this node could use when it last tried.
    pub(crate) fn reachable_store(self) -> Option<NodeId> {
        let identity = self.members.store_identity()?;
        self.voting_identity().is_none_or(|voter| voter == identity).then(|| NodeId::new(WITNESS))
    }

    /// The witness's name, if the store is usable and has confirmed this coordinator's epoch within
    /// half a lease.
    pub(crate) fn confirming_store(self) -> Option<NodeId> {
        let name = self.reachable_store()?;
        let confirmed = *self.coordinating()?.acknowledged.get(&name)?;
        (self.env.now.since(confirmed) * 2 <= self.env.timing.lease).then_some(name)
    }

    /// The leaving node and the staying node, if exactly two nodes vote, both are reachable, and
    /// one is leaving (R14).
    pub(crate) fn parting_pair(self, record: &Record) -> Option<(NodeId, NodeId)> {
        let nodes = record.voters.keys().filter(|name| name.as_str() != WITNESS);
        let (leaving, staying): (Vec<&NodeId>, Vec<&NodeId>) =
            nodes.partition(|name| record.intents.leaving.contains(*name));
        let (&[leaves], &[stays]) = (&leaving[..], &staying[..]) else { return None };
        let is_here = |name: &NodeId| {
            *name == self.env.id || self.peers().get(name).is_some_and(|it| it.alive)
        };
        (is_here(leaves) && is_here(stays)).then(|| (leaves.clone(), stays.clone()))
    }

    /// Whether that node could use the witness when it last tried.
    pub(crate) fn reaches_witness(self, node: &NodeId) -> bool {
        let witness = NodeId::new(WITNESS);
        if *node == self.env.id {
            return self.reachable_store().is_some()
                || self.peers().get(&witness).is_some_and(|peer| peer.alive);
        }
        let beat = self.peers().get(node).and_then(|peer| peer.heartbeat.as_ref());
        beat.is_some_and(|beat| beat.hears.contains(&witness))
    }

    /// Whether the reachable nodes can decide without the witness.
    pub(crate) fn nodes_are_a_quorum(self) -> bool {
        let Some(record) = self.record() else { return false };
        let votes = |name: &NodeId| {
            let peer = self.peers().get(name).filter(|peer| peer.alive && !peer.late);
            name.as_str() != WITNESS && peer.is_some() && self.votes(record, name)
        };
        let present: SortedSet<NodeId> =
            self.peers().keys().filter(|name| votes(name)).chain([&self.env.id]).cloned().collect();
        weigh(record, &present, &self.proved(), self.tie_authority()) == Weight::Decisive
    }
}
