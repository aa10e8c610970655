//! Elections: the pre-vote (R1), voting (R2), standing (R4), being elected (R5) and ties (R6).

mod possible_successors;
mod sole_voter;
mod tie;

use self::possible_successors::PossibleSuccessors;
use crate::consensus::coordinator::Coordinator;
use crate::consensus::quorum::{Weight, weigh};
use crate::consensus::record::Record;
use crate::consensus::stored_state::After;
use crate::node::Node;
use crate::protocol::packet::Message;
use crate::rules::{Rule, Rules};
use crate::types::id::{Epoch, NodeId, StoreId};
use crate::types::time::{Span, Time};
use crate::witness_store::Demand;
use std::collections::{BTreeMap, BTreeSet};

/// A node's role in elections.
#[derive(Clone, Debug, Hash)]
pub(crate) enum Role {
    Follower,
    Asking(Asking),
    Candidate(Candidate),
    Coordinator(Box<Coordinator>),
}

impl Role {
    /// In a tie: when this node will fence the others.
    pub(crate) fn may_fence_at(&self) -> Option<Time> {
        match self {
            Role::Asking(asking) => asking.fence_at,
            _ => None,
        }
    }
}

/// R1: the pre-vote. The node asks whether it would be elected, which changes no state.
#[derive(Clone, Debug, Hash)]
pub(crate) struct Asking {
    epoch: Epoch,
    yes: BTreeSet<NodeId>,
    until: Time,
    /// In a tie: the earliest time to fence.
    fence_at: Option<Time>,
    /// `Some` once the tie-break address has been pinged, and true once it has answered.
    pinged: Option<bool>,
}

/// R4: the node stands in an epoch of its own, which is on disk before it asks for votes.
#[derive(Clone, Debug, Hash)]
pub(crate) struct Candidate {
    pub(crate) epoch: Epoch,
    /// When the epoch became durable and the first requests were sent.
    asked: Option<Time>,
    votes: BTreeMap<NodeId, (StoreId, Option<Record>)>,
    until: Time,
}

impl<R: Rules> Node<R> {
    pub(crate) fn coordinating(&self) -> Option<&Coordinator> {
        match &self.standing.role {
            Role::Coordinator(coordinator) => Some(coordinator),
            _ => None,
        }
    }

    pub(crate) fn coordinating_mut(&mut self) -> Option<&mut Coordinator> {
        match &mut self.standing.role {
            Role::Coordinator(coordinator) => Some(coordinator),
            _ => None,
        }
    }

    /// R4: a node stands only if it votes in its own record, or takes over the only voter's vote. A
    /// witness never stands.
    fn can_stand(&self) -> bool {
        let leaving = self.leaving.has_begun() && self.peers.values().any(|peer| peer.alive);
        !leaving
            && !self.is_refused()
            && self.authority.fork().is_none()
            && !self.is_witness()
            // An unknown node claims a newer record, so the cluster may have continued without this
            // node (R16, R20).
            && self.newer_unknown_node().is_none()
            && self.config.is_some()
            && self.authority.misread.is_none()
            && self.record().is_some_and(|record| {
                record.voters.get(&self.id) == Some(&self.store.newest.store)
                    || self.only_voter_confirmed_dead(record).is_some()
            })
    }

    /// Lower names stand first, and no two nodes at the same moment.
    pub(crate) fn standing_delay(&mut self) -> Span {
        let rank = self.record().map_or(0, |record| {
            record
                .voters
                .keys()
                .filter(|voter| **voter < self.id)
                .filter(|voter| self.peers.get(*voter).is_some_and(|peer| peer.alive))
                .count()
        }) as u64;
        Span::millis(rank * 40) + Span(self.spread(5_000))
    }

    /// The other nodes to ask for a vote: the voters of both sets, nodes that may have become
    /// voters meanwhile (R20), and the nodes that an only voter also asks (R16).
    fn other_voters(&self) -> Vec<NodeId> {
        let Some(record) = self.record() else { return Vec::new() };
        let voters = record.voters.keys().chain(record.old_voters.keys()).cloned();
        let others =
            self.other_successors(record).into_iter().chain(self.successors_to_ask(record));
        let all: BTreeSet<NodeId> = voters.chain(others).collect();
        all.into_iter().filter(|voter| *voter != self.id).collect()
    }

    /// Nodes that a device or the operator proved dead in this epoch.
    pub(crate) fn proved(&self) -> BTreeSet<NodeId> {
        let proved = self
            .peers
            .iter()
            .filter(|(name, peer)| peer.is_proved_dead() || self.silence_proves(name));
        proved.map(|(name, _)| name.clone()).collect()
    }

    /// H4: the silence of an armed node proves nothing to a node that does not lead.
    pub(crate) fn silence_proves(&self, name: &NodeId) -> bool {
        if R::holds(Rule::SilenceDecidesNoTie) {
            return false;
        }
        let armed = self.record().and_then(|record| record.armed.get(name));
        let silent = self.peers.get(name).and_then(|peer| peer.silent_for(self.now));
        armed.zip(silent).is_some_and(|(armed, silent)| silent >= self.reset_bound(armed))
    }

    /// Resumes the candidacy of an earlier daemon instance. R4 forbids that, so only a broken build
    /// does it.
    pub(crate) fn resume_candidacy(&mut self) {
        let own = self.store.newest.vote.as_ref() == Some(&self.id);
        if own && !R::holds(Rule::CandidacyIsNew) {
            let (epoch, until) = (self.store.newest.epoch, self.now + self.timing.election);
            let votes = BTreeMap::new();
            self.standing.role =
                Role::Candidate(Candidate { epoch, asked: Some(self.now), votes, until });
        }
    }

    pub(crate) fn stand_if_due(&mut self) {
        match &self.standing.role {
            Role::Coordinator(_) => {}
            Role::Follower => {
                if self.live_leader().is_some() {
                    self.standing.stand_at = None;
                    return;
                }
                let Some(at) = self.standing.stand_at else {
                    let delay = self.standing_delay();
                    self.standing.stand_at = Some(self.now + delay);
                    return;
                };
                if self.now < at {
                    return;
                }
                self.standing.stand_at = None;
                if self.can_stand() {
                    self.ask();
                } else {
                    self.back_off();
                }
            }
            Role::Asking(_) => self.count_pre_votes(),
            Role::Candidate(_) => self.count_votes(),
        }
    }

    fn back_off(&mut self) {
        let wait = self.timing.election.as_micros() / 2;
        let spread = self.spread(wait.max(1));
        self.standing.stand_at = Some(self.now + Span(wait + spread));
    }

    /// Ends a candidacy that can do nothing now. The next one begins by checking which nodes are
    /// reachable.
    pub(crate) fn ask_anew(&mut self) {
        self.standing.role = Role::Follower;
        self.cancel_all_fences();
        self.standing.stand_at = Some(self.now);
    }

    fn ask(&mut self) {
        let epoch = self.next_epoch();
        self.standing.role = Role::Asking(Asking {
            epoch,
            yes: [self.id.clone()].into(),
            until: self.now + self.timing.election,
            fence_at: None,
            pinged: None,
        });
        for voter in self.other_voters() {
            self.send(&voter, Message::PreVote { epoch });
        }
        self.count_pre_votes();
    }

    /// R31: what this node's election still lacks from a witness that is a store.
    pub(crate) fn election_demand(&self) -> Option<Demand> {
        let is_store = |name: &NodeId| self.is_witness_store(name);
        let demand = match &self.standing.role {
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

    /// A store may take longer to answer than a node.
    pub(crate) fn extend_election(&mut self, at_least: Time) {
        if let Role::Asking(Asking { until, .. }) | Role::Candidate(Candidate { until, .. }) =
            &mut self.standing.role
        {
            *until = at_least.max(*until);
        }
    }

    pub(crate) fn drop_asking(&mut self) {
        if matches!(self.standing.role, Role::Asking(_)) {
            self.standing.role = Role::Follower;
        }
    }

    /// R1: answers yes, unless a coordinator with a valid lease is reachable.
    pub(crate) fn on_pre_vote(&mut self, from: &NodeId, epoch: Epoch) {
        let leads = self.coordinating().is_some_and(|c| c.committed.is_some())
            && self.coordinator_lease_left() > Span::ZERO;
        let granted = epoch > self.store.newest.epoch
            && !leads
            && !self.keeps_its_vote()
            && self.live_leader().is_none_or(|leader| leader.node == *from)
            && self.authority.fork().is_none();
        let stamp = self.store.durable().stamp;
        if epoch <= self.store.newest.epoch {
            let epoch = self.store.durable().epoch;
            self.send(from, Message::Behind { epoch });
        }
        self.send(from, Message::PreVoteReply { epoch, granted, stamp });
    }

    pub(crate) fn on_pre_vote_reply(&mut self, from: &NodeId, epoch: Epoch, granted: bool) {
        if let Role::Asking(asking) = &mut self.standing.role
            && asking.epoch == epoch
            && granted
        {
            asking.yes.insert(from.clone());
        }
    }

    fn count_pre_votes(&mut self) {
        let Role::Asking(asking) = &self.standing.role else { return };
        let (epoch, until) = (asking.epoch, asking.until);
        let Some(record) = self.record() else { return };
        match weigh::<R>(record, &asking.yes, &BTreeSet::new(), false) {
            Weight::Decisive => match self.company(record) {
                PossibleSuccessors::Clear => self.stand(epoch),
                company => self.await_successors(company, epoch, until),
            },
            Weight::Tie(missing) if self.operator_confirmed_dead(&missing) => self.stand(epoch),
            Weight::Tie(missing) if self.tie_is_possible(&missing) => self.prepare_tie(&missing),
            _ if self.may_inherit(record, &asking.yes).is_some() => self.stand(epoch),
            _ if self.now >= until => {
                self.standing.role = Role::Follower;
                self.back_off();
            }
            _ => {}
        }
    }

    pub(crate) fn startup_wait_is_over(&self) -> bool {
        self.now.since(self.started) >= self.timing.deadtime
    }

    /// R4: persists a new epoch and this node's own vote before any request or fencing.
    pub(crate) fn stand(&mut self, epoch: Epoch) {
        self.adopt_epoch(epoch);
        self.store.newest.vote = Some(self.id.clone());
        self.standing.role = Role::Candidate(Candidate {
            epoch,
            asked: None,
            votes: BTreeMap::new(),
            until: self.now + self.timing.election,
        });
        self.persist(After::Stand { epoch });
    }

    /// Moves to a higher epoch: everything that belonged to the old one ends (R2, H5).
    pub(crate) fn adopt_epoch(&mut self, epoch: Epoch) {
        self.step_down("a newer election has begun");
        self.store.newest.epoch = epoch;
        self.store.newest.vote = None;
        self.standing.hear_of(epoch);
        if R::holds(Rule::ProofDiesWithEpoch) {
            for peer in self.peers.values_mut() {
                peer.past_proof = peer.proof.take().or(peer.past_proof.take());
            }
        }
        for peer in self.peers.values_mut() {
            peer.authority_to = None;
        }
        self.cancel_all_fences();
        self.local.reconsider();
    }

    pub(crate) fn ask_for_votes(&mut self, epoch: Epoch) {
        let now = self.now;
        let Role::Candidate(candidate) = &mut self.standing.role else { return };
        if candidate.epoch != epoch {
            return;
        }
        candidate.asked = Some(now);
        for voter in self.other_voters() {
            self.send(&voter, Message::VoteRequest { epoch });
        }
        self.count_votes();
    }

    pub(crate) fn resend_election(&mut self) {
        match &self.standing.role {
            Role::Asking(asking) => {
                let epoch = asking.epoch;
                for voter in self.other_voters() {
                    self.send(&voter, Message::PreVote { epoch });
                }
            }
            Role::Candidate(candidate) if candidate.asked.is_some() => {
                let epoch = candidate.epoch;
                let waiting: Vec<NodeId> = self
                    .other_voters()
                    .into_iter()
                    .filter(|voter| !candidate.votes.contains_key(voter))
                    .collect();
                for voter in waiting {
                    self.send(&voter, Message::VoteRequest { epoch });
                }
            }
            _ => {}
        }
    }

    /// R2: votes at most once in an epoch.
    pub(crate) fn on_vote_request(&mut self, from: &NodeId, epoch: Epoch) {
        if self.authority.fork().is_some() {
            return;
        }
        if epoch == self.store.newest.epoch && self.store.newest.vote.as_ref() == Some(from) {
            if self.store.durable().epoch == epoch {
                self.send_vote(from, epoch);
            }
            return;
        }
        if epoch <= self.store.newest.epoch {
            let epoch = self.store.durable().epoch;
            self.send(from, Message::Behind { epoch });
            return;
        }
        if self.keeps_its_vote() {
            return;
        }
        self.gives_its_vote_away();
        self.adopt_epoch(epoch);
        self.store.newest.vote = Some(from.clone());
        self.standing.stand_at = Some(self.now + self.timing.election);
        self.persist(After::Vote { to: from.clone(), epoch });
    }

    pub(crate) fn send_vote(&mut self, to: &NodeId, epoch: Epoch) {
        if self.store.newest.epoch != epoch || self.store.newest.vote.as_ref() != Some(to) {
            return;
        }
        let store = self.store.newest.store;
        let record = if R::holds(Rule::VoteCarriesRecord) {
            self.store.newest.record.clone().map(Box::new)
        } else {
            None
        };
        self.send(to, Message::Vote { epoch, store, record });
    }

    pub(crate) fn on_vote(
        &mut self,
        from: &NodeId,
        epoch: Epoch,
        store: StoreId,
        record: Option<Box<Record>>,
    ) {
        if let Role::Candidate(candidate) = &mut self.standing.role
            && candidate.epoch == epoch
        {
            candidate.votes.insert(from.clone(), (store, record.map(|record| *record)));
        }
    }

    /// A peer has refused because its epoch is higher.
    pub(crate) fn on_behind(&mut self, epoch: Epoch) {
        self.standing.hear_of(epoch);
        if let Role::Candidate(candidate) = &self.standing.role
            && candidate.epoch < epoch
        {
            self.standing.role = Role::Follower;
            self.cancel_all_fences();
            self.back_off();
        }
        self.coordinator_dirty();
    }

    /// R5: the voters of the newest record found decide the election.
    fn count_votes(&mut self) {
        let Role::Candidate(candidate) = &self.standing.role else { return };
        let (epoch, Some(asked), until) = (candidate.epoch, candidate.asked, candidate.until)
        else {
            return;
        };
        let Some(own) = self.record() else { return };
        let mut best = own;
        for record in candidate.votes.values().filter_map(|(_, record)| record.as_ref()) {
            if newer::<R>(record, best) {
                best = record;
            }
        }
        let voted = candidate.votes.keys().cloned().collect();
        if let Some(dead) = self.may_inherit(best, &voted) {
            let best = best.clone();
            self.inherit(epoch, best, &dead, asked);
            return;
        }
        if self.only_voter_confirmed_dead(best).is_some() && self.now < until {
            return;
        }
        if best.voters.get(&self.id) != Some(&self.store.newest.store) {
            // The voter that sent that record waits for one election: this node must not stand
            // before it does, or neither is ever elected.
            self.standing.role = Role::Follower;
            let wait = self.timing.election * 2;
            self.standing.stand_at = Some(self.now + wait + Span(self.spread(wait.0.max(1))));
            return;
        }
        let known = |voter: &NodeId, store: &StoreId| {
            best.voters.get(voter) == Some(store) || best.old_voters.get(voter) == Some(store)
        };
        let mut present: BTreeSet<NodeId> = candidate
            .votes
            .iter()
            .filter(|(voter, (store, _))| known(voter, store))
            .map(|(voter, _)| voter.clone())
            .collect();
        present.insert(self.id.clone());
        let proved = self.proved();
        match weigh::<R>(best, &present, &proved, self.tie_authority()) {
            Weight::Decisive => {
                let company = self.company(best);
                if company != PossibleSuccessors::Clear {
                    return self.resolve_successors(company, until);
                }
                let by_tie = weigh::<R>(best, &present, &BTreeSet::new(), true) != Weight::Decisive;
                let best = best.clone();
                self.commands.forget_confirmation(None);
                // No node that was declared dead keeps a grant, whether its vote was needed or not
                // (R7).
                let excluded =
                    if by_tie || !self.authority.joined { proved } else { BTreeSet::new() };
                self.become_coordinator(epoch, best, &present, &excluded, asked);
            }
            Weight::Tie(missing) if self.operator_confirmed_dead(&missing) => {
                // R20: the operator's confirmation gives this candidacy the authority that a boot
                // took away.
                self.authority.joined = true;
                self.commands.forget_confirmation(None);
                self.prove_by_confirmation(&missing);
                self.count_votes();
            }
            Weight::Tie(missing) if self.tie_is_possible(&missing) => {
                for node in &missing {
                    self.want_fence(node, crate::fencing::Why::Tie);
                }
                if self.waits_for_its_turn(&missing) {
                    self.ask_anew();
                }
            }
            _ if self.now >= until => {
                self.standing.role = Role::Follower;
                self.cancel_all_fences();
                self.back_off();
            }
            _ => {}
        }
    }

    pub(crate) fn election_deadline(&self) -> Option<Time> {
        match &self.standing.role {
            Role::Follower => {
                let lost =
                    self.standing.leader.as_ref().map(|leader| leader.heard + self.timing.deadtime);
                self.standing.stand_at.or(lost)
            }
            Role::Asking(asking) => {
                let waits = asking.fence_at.filter(|at| *at > self.now);
                Some(waits.map_or(asking.until, |at| at.min(asking.until)))
            }
            Role::Candidate(candidate) => Some(candidate.until).filter(|at| *at > self.now),
            Role::Coordinator(_) => None,
        }
    }
}

/// H1: epoch first, then version.
fn newer<R: Rules>(one: &Record, other: &Record) -> bool {
    if R::holds(Rule::StampHasEpoch) {
        one.stamp > other.stamp
    } else {
        one.stamp.version > other.stamp.version
    }
}

/// Lists the names for a message.
pub(crate) fn list(nodes: &BTreeSet<NodeId>) -> String {
    let names: Vec<&str> = nodes.iter().map(NodeId::as_str).collect();
    match names.as_slice() {
        [one] => format!("node {one}"),
        _ => format!("nodes {}", names.join(", ")),
    }
}
