//! The voter's side of an election: the answers to a pre-vote (R1) and to a request for its vote
//! (R2).

use crate::consensus::stored_state::After;
use crate::consensus::{Consensus, Effect};
use crate::data::packet::Message;
use crate::env::Env;
use crate::membership::Membership;
use crate::outbox::Outbox;
use crate::rules::{Rule, invariant};
use crate::types::id::{Epoch, NodeId};
use crate::types::time::Span;

impl Consensus {
    /// R1: answers yes, unless a coordinator with a valid lease is reachable.
    pub(crate) fn on_pre_vote(
        &self,
        env: &Env,
        members: &Membership,
        nothing_runs: bool,
        from: &NodeId,
        epoch: Epoch,
        out: &mut Outbox<Effect>,
    ) {
        let leads = self.view(env, members).leads()
            && self.view(env, members).coordinator_lease_left() > Span::ZERO;
        let granted = epoch > self.store.newest.epoch
            && !leads
            && !self.denies_vote(env, members, nothing_runs, from)
            && self.view(env, members).live_leader().is_none_or(|leader| leader.node == *from);
        let stamp = self.store.durable().stamp;
        if epoch <= self.store.newest.epoch {
            let epoch = self.store.durable().epoch;
            out.send(from, Message::Behind { epoch });
        }
        out.send(from, Message::PreVoteReply { epoch, granted, stamp });
    }

    /// R2: votes at most once in an epoch.
    pub(crate) fn on_vote_request(
        &mut self,
        env: &Env,
        members: &Membership,
        nothing_runs: bool,
        from: &NodeId,
        epoch: Epoch,
        out: &mut Outbox<Effect>,
    ) {
        if epoch == self.store.newest.epoch && self.store.newest.vote.as_ref() == Some(from) {
            if self.store.durable().epoch == epoch {
                self.send_vote(from, epoch, out);
            }
            return;
        }
        if epoch <= self.store.newest.epoch {
            let epoch = self.store.durable().epoch;
            out.send(from, Message::Behind { epoch });
            return;
        }

        if self.denies_vote(env, members, nothing_runs, from) {
            return;
        }

        self.gives_its_vote_away(env);
        self.adopt_epoch(env, members, epoch, out);
        self.store.newest.vote = Some(from.clone());
        self.election.stand_at = Some(env.now + env.timing.election);
        self.persist(env, members, After::Vote { to: from.clone(), epoch }, out);
    }

    pub(in crate::consensus) fn send_vote(
        &self,
        to: &NodeId,
        epoch: Epoch,
        out: &mut Outbox<Effect>,
    ) {
        if self.store.newest.epoch != epoch || self.store.newest.vote.as_ref() != Some(to) {
            return;
        }
        invariant!(self.store.durable().epoch == epoch, "it sends a vote that is not on disk");

        let store = self.store.newest.store;
        let record = if Rule::VoteCarriesRecord.holds() {
            self.store.newest.record.clone().map(Box::new)
        } else {
            None
        };
        out.send(to, Message::Vote { epoch, store, record });
    }
}
