//! Elections: the pre-vote (R1), voting (R2), standing (R4), being elected (R5) and ties (R6).

mod confirm_dead;
mod override_quorum;
mod restored_voter;
mod sole_voter;
mod tie;
mod voter;

pub(super) use confirm_dead::Confirmation;
pub(crate) use override_quorum::OVERRIDE_HOLDS;
pub(super) use override_quorum::is_after_a_confirmation;

use super::coordinator::Coordinator;
use super::quorum::{Weight, weigh};
use super::store_vote::Demand;
use super::stored_state::After;
use super::{Consensus, Effect, View};
use crate::data::packet::Message;
use crate::data::record::Record;
use crate::env::Env;
use crate::membership::Membership;
use crate::model::WITNESS;
use crate::outbox::Outbox;
use crate::rules::{Rule, invariant};
use crate::types::id::{Epoch, NodeId, StoreId};
use crate::types::time::{Span, Time};
use crm_collections::{SortedMap, SortedSet};
use sole_voter::PossibleSuccessors;
use std::hash::Hash;

/// A node's role in elections.
#[derive(Clone, Debug, Hash)]
pub(super) enum Role {
    Follower,
    Asking(Asking),
    Candidate(Candidate),
    Coordinator(Box<Coordinator>),
}

impl Role {
    /// In a tie: when this node will fence the others.
    pub(super) fn may_fence_at(&self) -> Option<Time> {
        match self {
            Role::Asking(asking) => asking.fence_at,
            _ => None,
        }
    }
}

/// R1: the pre-vote. The node asks whether it would be elected, which changes no state.
#[derive(Clone, Debug, Hash)]
pub(super) struct Asking {
    epoch: Epoch,
    yes: SortedSet<NodeId>,
    until: Time,
    /// In a tie: the earliest time to fence.
    fence_at: Option<Time>,
    /// `Some` once the tie-break address has been pinged, and true once it has answered.
    pinged: Option<bool>,
}

/// R4: the node stands in an epoch of its own, which is on disk before it asks for votes.
#[derive(Clone, Debug, Hash)]
pub(super) struct Candidate {
    pub(super) epoch: Epoch,
    /// When the epoch became durable and the first requests were sent.
    asked: Option<Time>,
    votes: SortedMap<NodeId, (StoreId, Option<Record>)>,
    until: Time,
}

impl Consensus {
    /// Lower names stand first, and no two nodes at the same moment.
    fn standing_delay(&mut self, env: &Env, members: &Membership) -> Span {
        let rank = self.record().map_or(0, |record| {
            record
                .voters
                .keys()
                .filter(|voter| **voter < env.id)
                .filter(|voter| members.peers().get(*voter).is_some_and(|peer| peer.alive))
                .count()
        }) as u64;
        Span::millis(rank * 40) + Span(self.spread(5_000))
    }

    /// Resumes the candidacy of an earlier daemon instance. R4 forbids that, so only a broken build
    /// does it.
    fn resume_candidacy(&mut self, env: &Env) {
        let own = self.store.newest.vote.as_ref() == Some(&env.id);
        if own && !Rule::CandidacyIsNew.holds() {
            let (epoch, until) = (self.store.newest.epoch, env.now + env.timing.election);
            let votes = SortedMap::new();
            self.election.role =
                Role::Candidate(Candidate { epoch, asked: Some(env.now), votes, until });
        }
    }

    pub(crate) fn stand_if_due(
        &mut self,
        env: &Env,
        members: &Membership,
        powered_off: &SortedSet<NodeId>,
        out: &mut Outbox<Effect>,
    ) {
        match &self.election.role {
            Role::Coordinator(_) => {}
            Role::Follower => {
                if self.view(env, members).live_leader().is_some() {
                    self.election.stand_at = None;
                    return;
                }
                let Some(at) = self.election.stand_at else {
                    let delay = self.standing_delay(env, members);
                    self.election.stand_at = Some(env.now + delay);
                    return;
                };
                if env.now < at {
                    return;
                }
                self.election.stand_at = None;
                if self.view(env, members).can_stand() {
                    self.ask(env, members, powered_off, out);
                } else {
                    self.back_off(env);
                }
            }
            Role::Asking(_) => self.count_pre_votes(env, members, powered_off, out),
            Role::Candidate(_) => self.count_votes(env, members, out),
        }
    }

    fn back_off(&mut self, env: &Env) {
        let wait = env.timing.election.as_micros() / 2;
        let spread = self.spread(wait.max(1));
        self.election.stand_at = Some(env.now + Span(wait + spread));
    }

    /// Ends a candidacy that can do nothing now. The next one begins by checking which nodes are
    /// reachable.
    pub(crate) fn ask_anew(&mut self, env: &Env, out: &mut Outbox<Effect>) {
        self.election.role = Role::Follower;
        out.push(Effect::CancelFencing);
        self.election.stand_at = Some(env.now);
    }

    fn ask(
        &mut self,
        env: &Env,
        members: &Membership,
        powered_off: &SortedSet<NodeId>,
        out: &mut Outbox<Effect>,
    ) {
        let epoch = self.next_epoch(env);
        self.election.role = Role::Asking(Asking {
            epoch,
            yes: [env.id.clone()].into(),
            until: env.now + env.timing.election,
            fence_at: None,
            pinged: None,
        });
        for voter in self.view(env, members).other_voters() {
            out.send(&voter, Message::PreVote { epoch });
        }
        self.count_pre_votes(env, members, powered_off, out);
    }

    /// A store may take longer to answer than a node.
    pub(crate) fn extend_election(&mut self, at_least: Time) {
        if let Role::Asking(Asking { until, .. }) | Role::Candidate(Candidate { until, .. }) =
            &mut self.election.role
        {
            *until = at_least.max(*until);
        }
    }

    pub(super) fn drop_asking(&mut self) {
        if matches!(self.election.role, Role::Asking(_)) {
            self.election.role = Role::Follower;
        }
    }

    pub(crate) fn on_pre_vote_reply(&mut self, from: &NodeId, epoch: Epoch, granted: bool) {
        if let Role::Asking(asking) = &mut self.election.role
            && asking.epoch == epoch
            && granted
        {
            asking.yes.insert(from.clone());
        }
    }

    fn count_pre_votes(
        &mut self,
        env: &Env,
        members: &Membership,
        powered_off: &SortedSet<NodeId>,
        out: &mut Outbox<Effect>,
    ) {
        let Role::Asking(asking) = &self.election.role else { return };
        let (epoch, until) = (asking.epoch, asking.until);
        let Some(record) = self.record() else { return };

        match weigh(record, &asking.yes, &SortedSet::new(), false) {
            Weight::Decisive => match self.view(env, members).possible_successors(record) {
                PossibleSuccessors::Clear => self.stand(env, members, epoch, out),
                successors => {
                    self.await_successors(env, members, powered_off, successors, epoch, until, out)
                }
            },
            Weight::Tie(missing) if self.view(env, members).operator_confirmed_dead(&missing) => {
                self.stand(env, members, epoch, out)
            }
            Weight::Tie(missing) if self.view(env, members).tie_is_possible(&missing) => {
                self.prepare_tie(env, members, powered_off, &missing, out)
            }
            _ if self.view(env, members).may_inherit(record, &asking.yes).is_some() => {
                self.stand(env, members, epoch, out)
            }
            _ if env.now >= until => {
                self.election.role = Role::Follower;
                self.back_off(env);
            }
            _ => {}
        }
    }

    /// Stands without a pre-vote, because an operator wants the coordinator fenced (R1).
    pub(crate) fn replace_leader(
        &mut self,
        env: &Env,
        members: &Membership,
        out: &mut Outbox<Effect>,
    ) {
        if self.view(env, members).can_replace_leader() {
            self.stand(env, members, self.next_epoch(env), out);
        }
    }

    /// R4: persists a new epoch and this node's own vote before any request or fencing.
    pub(super) fn stand(
        &mut self,
        env: &Env,
        members: &Membership,
        epoch: Epoch,
        out: &mut Outbox<Effect>,
    ) {
        self.adopt_epoch(env, members, epoch, out);
        self.store.newest.vote = Some(env.id.clone());
        self.election.role = Role::Candidate(Candidate {
            epoch,
            asked: None,
            votes: SortedMap::new(),
            until: env.now + env.timing.election,
        });
        self.persist(env, members, After::Stand { epoch }, out);
    }

    /// Moves to a higher epoch: everything that belonged to the old one ends (R2, H5).
    pub(super) fn adopt_epoch(
        &mut self,
        env: &Env,
        members: &Membership,
        epoch: Epoch,
        out: &mut Outbox<Effect>,
    ) {
        invariant!(epoch > self.store.newest.epoch, "the new epoch is not higher");
        self.step_down(env, members, "a newer election has begun", out);
        self.store.newest.epoch = epoch;
        self.store.newest.vote = None;
        self.election.hear_of(epoch);
        out.push(Effect::NewEpoch);
    }

    pub(super) fn ask_for_votes(
        &mut self,
        env: &Env,
        members: &Membership,
        epoch: Epoch,
        out: &mut Outbox<Effect>,
    ) {
        let now = env.now;
        let Role::Candidate(candidate) = &mut self.election.role else { return };
        if candidate.epoch != epoch {
            return;
        }
        candidate.asked = Some(now);
        for voter in self.view(env, members).other_voters() {
            out.send(&voter, Message::VoteRequest { epoch });
        }
        self.count_votes(env, members, out);
    }

    pub(crate) fn resend_election(
        &self,
        env: &Env,
        members: &Membership,
        out: &mut Outbox<Effect>,
    ) {
        match &self.election.role {
            Role::Asking(asking) => {
                let epoch = asking.epoch;
                for voter in self.view(env, members).other_voters() {
                    out.send(&voter, Message::PreVote { epoch });
                }
            }
            Role::Candidate(candidate) if candidate.asked.is_some() => {
                let epoch = candidate.epoch;
                let waiting: Vec<NodeId> = self
                    .view(env, members)
                    .other_voters()
                    .into_iter()
                    .filter(|voter| !candidate.votes.contains_key(voter))
                    .collect();
                for voter in waiting {
                    out.send(&voter, Message::VoteRequest { epoch });
                }
            }
            _ => {}
        }
    }

    pub(crate) fn on_vote(
        &mut self,
        from: &NodeId,
        epoch: Epoch,
        store: StoreId,
        record: Option<Box<Record>>,
    ) {
        if let Role::Candidate(candidate) = &mut self.election.role
            && candidate.epoch == epoch
        {
            candidate.votes.insert(from.clone(), (store, record.map(|record| *record)));
        }
    }

    /// A peer has refused because its epoch is higher.
    pub(crate) fn on_behind(&mut self, env: &Env, epoch: Epoch, out: &mut Outbox<Effect>) {
        self.election.hear_of(epoch);
        if let Role::Candidate(candidate) = &self.election.role
            && candidate.epoch < epoch
        {
            self.election.role = Role::Follower;
            out.push(Effect::CancelFencing);
            self.back_off(env);
        }
        out.push(Effect::Replan);
    }

    /// R5: the voters of the newest record found decide the election.
    pub(crate) fn count_votes(
        &mut self,
        env: &Env,
        members: &Membership,
        out: &mut Outbox<Effect>,
    ) {
        let Role::Candidate(candidate) = &self.election.role else { return };
        let (epoch, Some(asked), until) = (candidate.epoch, candidate.asked, candidate.until)
        else {
            return;
        };

        let Some(own) = self.record() else { return };
        let mut best = own;
        for record in candidate.votes.values().filter_map(|(_, record)| record.as_ref()) {
            if newer(record, best) {
                best = record;
            }
        }

        let voted = candidate.votes.keys().cloned().collect();
        if let Some(dead) = self.view(env, members).may_inherit(best, &voted) {
            let best = best.clone();
            self.inherit(env, members, epoch, best, &dead, asked, out);
            return;
        }
        let view = self.view(env, members);
        let awaits_votes =
            view.replaced_by_confirmation(best).is_some() || view.may_vote_in_newer_record(best);
        if awaits_votes && env.now < until {
            return;
        }

        if best.voters.get(&env.id) != Some(&self.store.newest.store) {
            // The voter that sent that record waits for the length of one election. This node must
            // not stand before that voter does, or neither is ever elected.
            self.election.role = Role::Follower;
            let wait = env.timing.election * 2;
            self.election.stand_at = Some(env.now + wait + Span(self.spread(wait.0.max(1))));
            return;
        }

        let view = self.view(env, members);
        if view.has_missed_a_confirmation(best) || view.would_vote_in_another_history(best) {
            return self.give_up_at(env, until, out);
        }

        let known = |voter: &NodeId, store: &StoreId| {
            best.voters.get(voter) == Some(store) || best.old_voters.get(voter) == Some(store)
        };
        let mut present: SortedSet<NodeId> = candidate
            .votes
            .iter()
            .filter(|(voter, (store, _))| known(voter, store))
            .map(|(voter, _)| voter.clone())
            .collect();
        present.insert(env.id.clone());

        let proved = self.view(env, members).proved();
        match weigh(best, &present, &proved, self.view(env, members).tie_authority()) {
            Weight::Decisive => {
                let successors = self.view(env, members).possible_successors(best);
                if successors != PossibleSuccessors::Clear {
                    return self.resolve_successors(env, members, successors, until, out);
                }
                let by_tie = weigh(best, &present, &SortedSet::new(), true) != Weight::Decisive;
                let best = best.clone();
                self.forget_confirmation(None);
                // No node that was declared dead keeps a grant, whether its vote was needed or not
                // (R7).
                let excluded =
                    if by_tie || !self.authority.joined { proved } else { SortedSet::new() };
                self.become_coordinator(env, members, epoch, best, &present, &excluded, asked, out);
            }
            Weight::Tie(missing) if self.view(env, members).operator_confirmed_dead(&missing) => {
                // R20: the operator's confirmation gives this candidacy the authority that a boot
                // took away.
                self.authority.joined = true;
                self.prove_by_confirmation(&missing, out);
                out.push(Effect::CountVotes);
            }
            Weight::Tie(missing) if self.view(env, members).tie_is_possible(&missing) => {
                out.push(Effect::FenceInTie(missing));
            }
            _ if env.now >= until => {
                self.election.role = Role::Follower;
                out.push(Effect::CancelFencing);
                self.back_off(env);
            }
            _ => {}
        }
    }

    /// A daemon that has just started listens for a coordinator before it stands.
    pub(crate) fn schedule_first_election(&mut self, env: &Env, members: &Membership) {
        self.election.stand_at =
            Some(env.now + env.timing.keepalive * 2 + self.standing_delay(env, members));
        self.resume_candidacy(env);
    }

    pub(crate) fn hear_of(&mut self, epoch: Epoch) {
        self.election.hear_of(epoch);
    }

    pub(crate) fn on_lost(&mut self, env: &Env, members: &Membership, name: &NodeId) {
        if self.election.leader.as_ref().is_some_and(|leader| leader.node == *name) {
            self.election.leader = None;
        }
        let none_leads = self.election.leader.is_none() && self.coordinating().is_none();
        if none_leads && self.election.stand_at.is_none() {
            self.election.stand_at = Some(env.now + self.standing_delay(env, members));
        }
    }
}

impl View<'_> {
    /// R4: a node stands only if it votes in its own record, may vote in a newer one, or takes over
    /// the votes of dead nodes. A witness never stands.
    fn can_stand(self) -> bool {
        (!self.members.is_leaving() || self.may_stand_while_leaving())
            && !self.members.is_refused()
            && self.fork().is_none()
            && !self.env.is_witness()
            // An unknown node claims a newer record, so the cluster may have continued without this
            // node (R16, R20).
            && self.members.newer_unknown_node(self.env, self.stamp()).is_none()
            && self.env.config.is_some()
            && self.unreadable_config().is_none()
            && self.record().is_some_and(|record| {
                record.voters.get(&self.env.id) == Some(&self.stored().store)
                    || self.replaced_by_confirmation(record).is_some()
                    || self.may_vote_in_newer_record(record)
            })
    }

    /// R14: a node that shuts down lets another one coordinate. But its groups may need a record
    /// in order to stop, such as a stale mark, so it stands if no node that stays could.
    fn may_stand_while_leaving(self) -> bool {
        let alive = self.peers().iter().filter(|(_, peer)| peer.alive);
        let mut present: SortedSet<NodeId> = alive.map(|(name, _)| name.clone()).collect();
        let Some(record) = self.record().filter(|_| !present.is_empty()) else { return true };

        let could_lead = |node: &NodeId| {
            node.as_str() != WITNESS && record.voters.contains_key(node) && !self.is_leaving(node)
        };
        if record.groups_run_by(&self.env.id) == 0 || present.iter().any(could_lead) {
            return false;
        }
        // It fences no node in order to be elected.
        present.insert(self.env.id.clone());
        present.extend(record.voters.keys().filter(|it| self.env.is_witness_store(it)).cloned());
        weigh(record, &present, &SortedSet::new(), false) == Weight::Decisive
    }

    /// Whether this peer has reported that it shuts down, or the record says so.
    pub(crate) fn is_leaving(self, node: &NodeId) -> bool {
        let report = self.peers().get(node).and_then(|peer| peer.report.as_ref());
        report.is_some_and(|report| report.leaving)
            || self.record().is_some_and(|record| record.intents.leaving.contains(node))
    }

    /// Whether this node follows a coordinator, and could be elected in its place.
    pub(crate) fn can_replace_leader(self) -> bool {
        let votes = |record: &Record| record.voters.get(&self.env.id) == Some(&self.stored().store);
        matches!(self.consensus.election.role, Role::Follower)
            && self.record().is_some_and(votes)
            && self.can_stand()
    }

    /// The other nodes to ask for a vote: the voters of both sets, nodes that may have become
    /// voters meanwhile (R20), and the nodes that an only voter also asks (R16).
    fn other_voters(self) -> Vec<NodeId> {
        let Some(record) = self.record() else { return Vec::new() };
        let voters = record.voters.keys().chain(record.old_voters.keys()).cloned();
        let others =
            self.other_successors(record).into_iter().chain(self.successors_to_ask(record));
        let all: SortedSet<NodeId> = voters.chain(others).collect();
        all.into_iter().filter(|voter| *voter != self.env.id).collect()
    }

    /// Nodes that a device or the operator proved dead in this epoch.
    pub(crate) fn proved(self) -> SortedSet<NodeId> {
        let proved = self
            .peers()
            .iter()
            .filter(|(name, peer)| peer.is_proved_dead() || self.silence_proves(name));
        proved.map(|(name, _)| name.clone()).collect()
    }

    /// H4: the silence of an armed node proves nothing to a node that does not lead.
    fn silence_proves(self, name: &NodeId) -> bool {
        if Rule::SilenceDecidesNoTie.holds() {
            return false;
        }
        let armed = self.record().and_then(|record| record.armed.get(name));
        let silent = self.peers().get(name).and_then(|peer| peer.silent_for(self.env.now));
        armed.zip(silent).is_some_and(|(armed, silent)| silent >= self.env.reset_bound(armed))
    }

    /// R31: what this node's election still lacks from a witness that is a store.
    pub(crate) fn election_demand(self) -> Option<Demand> {
        let is_store = |name: &NodeId| self.env.is_witness_store(name);
        let demand = match &self.consensus.election.role {
            Role::Asking(asking) if !asking.yes.iter().any(is_store) => {
                Demand::PreVote(asking.epoch)
            }
            Role::Candidate(it) if it.asked.is_some() && !it.votes.keys().any(is_store) => {
                Demand::Vote(it.epoch)
            }
            _ => return None,
        };
        self.other_voters().iter().any(is_store).then_some(demand)
    }

    pub(super) fn election_deadline(self) -> Option<Time> {
        match &self.consensus.election.role {
            Role::Follower => {
                let lost = self
                    .consensus
                    .election
                    .leader
                    .as_ref()
                    .map(|leader| leader.heard + self.env.timing.deadtime);
                self.consensus.election.stand_at.or(lost)
            }
            Role::Asking(asking) => {
                let waits = asking.fence_at.filter(|at| *at > self.env.now);
                Some(waits.map_or(asking.until, |at| at.min(asking.until)))
            }
            Role::Candidate(candidate) => Some(candidate.until).filter(|at| *at > self.env.now),
            Role::Coordinator(_) => None,
        }
    }
}

/// H1: epoch first, then version.
fn newer(one: &Record, other: &Record) -> bool {
    if Rule::StampHasEpoch.holds() {
        one.stamp > other.stamp
    } else {
        one.stamp.version > other.stamp.version
    }
}
