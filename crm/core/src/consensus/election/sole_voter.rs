//! The start-up of a node that is the only voter of its record (R16, H23).
//!
//! This node needs no other vote. No other node can have been elected by votes, because only this
//! node could have made it a voter. But the operator may have rightly run `crm confirm-dead` on
//! another node while this machine was down (R20). That node then has newer data, and this node
//! would become a second owner of its groups. So before this node stands, it checks its *possible
//! successors*: every peer that ever held a record of this cluster and is configured to vote.
//!
//! - A reachable peer with a newer record may have continued without this node. If it has a
//!   coordinator, or its record follows a `crm confirm-dead`, this node waits and does not stand.
//!   Otherwise that peer may be unable to stand: it wrote a last record as it left, or this node's
//!   state is from a backup. So this node asks for its vote, which carries the record (R5).
//! - If such a peer falls silent before its record arrives, this node waits, even after a reboot.
//!   Fencing cannot bring back the peer's changes. Only `crm confirm-dead` discards them.
//! - A reachable peer that has applied a record outside this record's past has a diverged history
//!   (H35). While that peer coordinates, this node does not stand. Otherwise it needs the peer's
//!   vote, as described below.
//! - A peer that stays silent for `initdead` is fenced first, if it has a fencing device. After a
//!   planned power-down it gets longer (`fence_waits.rs`).
//! - For a peer without a device, this node waits for `initdead` and no longer. Nothing could prove
//!   that peer dead, and this node's record is committed.
//! - Neither wait ends while another machine answers for the groups' addresses, or while this node
//!   has no network (`going_alone.rs`).
//! - A reachable peer that has applied no record yet may have just restarted its daemon. All its
//!   groups may still run under a history of its own. So this node leads only with that peer's
//!   vote, although the quorum does not need it. A peer that is the only voter of its own record
//!   refuses to vote while anything may run on it. Once it has voted, it starts nothing and makes
//!   these same checks first.
//!
//! During maintenance, or if the whole cluster was stopped, this node fences no peer. It waits
//! instead, as in a tie. A `crm confirm-dead` for the missing peers ends every wait. None of these
//! checks gives a node authority that it did not have before.

use super::{Role, is_after_a_confirmation};
use crate::consensus::fence_slots::Turn;
use crate::consensus::stored_state::After;
use crate::consensus::{Consensus, Effect, View};
use crate::data::record::{Record, Voters};
use crate::data::status::event::list;
use crate::env::Env;
use crate::membership::Membership;
use crate::membership::peer::ProofBy;
use crate::model::Cluster;
use crate::outbox::Outbox;
use crate::rules::Rule;
use crate::types::id::{Epoch, NodeId, Stamp};
use crate::types::time::Time;
use crm_collections::SortedSet;

/// How far the epoch jumps beyond the last known one after a `crm confirm-dead`. The step exceeds
/// the number of elections that the dead node can have won meanwhile.
pub(super) const CONFIRMATION_STEP: u64 = 10_000;

/// The only voter's view of the peers that may have continued without it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum PossibleSuccessors {
    /// No peer has continued without it, or that peer is dead.
    Clear,
    /// This peer is reachable and has a newer record, or coordinates another history.
    Ahead(NodeId),
    /// These peers are reachable, and have not voted for this candidacy.
    Unasked(SortedSet<NodeId>),
    /// These peers have reported a newer record, and are silent now.
    Passed(SortedSet<NodeId>),
    /// These peers are silent and not proved dead. The wait for them ends at the given time.
    Silent(SortedSet<NodeId>, Time),
}

impl Consensus {
    /// Remembers on disk each peer that holds a record of this cluster and is configured to vote. A
    /// node that was never up, as at the founding, cannot have continued alone.
    pub(crate) fn remember_successors(
        &mut self,
        env: &Env,
        members: &Membership,
        name: &NodeId,
        out: &mut Outbox<Effect>,
    ) {
        let beat = members.peers().get(name).and_then(|peer| peer.heartbeat.as_ref());
        let Some(stamp) = beat.map(|beat| beat.stamp).filter(|stamp| *stamp != Stamp::default())
        else {
            return;
        };
        let runs = env
            .config
            .as_ref()
            .and_then(|cluster| cluster.node(name))
            .is_some_and(|node| node.voter);
        let passed = stamp > self.stamp() && self.votes_alone(env);
        let known = if passed { stamp } else { Stamp::default() };
        if runs
            && !env.is_witness()
            && self.store.newest.company.insert(name.clone(), known) != Some(known)
        {
            self.persist(env, members, After::Nothing, out);
        }
    }

    pub(in crate::consensus) fn forget_successors(&mut self, cluster: &Cluster) {
        let votes = |name: &NodeId| cluster.node(name).is_some_and(|node| node.voter);
        self.store.newest.company.retain(|name, _| votes(name));
    }

    fn alone_votes_in(&self, env: &Env, record: &Record) -> bool {
        let mine = |voters: &Voters| {
            voters.len() == 1 && voters.get(&env.id) == Some(&self.store.newest.store)
        };
        mine(&record.voters) && mine(&record.old_voters)
    }

    /// Whether this node, the only voter of its record, refuses its vote. The groups that run here
    /// may be unknown to the candidate's history.
    pub(in crate::consensus) fn keeps_its_vote(&self, env: &Env, nothing_runs: bool) -> bool {
        Rule::CompanyIsAsked.holds() && self.votes_alone(env) && !nothing_runs
    }

    /// This node has voted for a node that is no voter in its record. It must check its peers
    /// before it leads again.
    pub(super) fn gives_its_vote_away(&mut self, env: &Env) {
        if Rule::CompanyIsAsked.holds() && self.votes_alone(env) {
            self.authority.joined = false;
        }
    }

    pub(in crate::consensus) fn votes_alone(&self, env: &Env) -> bool {
        self.record().is_some_and(|own| self.alone_votes_in(env, own))
    }

    /// The epoch to stand in: above all that this node knows of.
    ///
    /// A node that is confirmed dead may have led alone, in epochs that this node does not know.
    /// The new epoch must differ from those (I6, H35), and from any in which that node leads after
    /// it returns. So `crm confirm-dead` makes the epoch jump. Also, a node that decides alone uses
    /// epochs of its own, spaced by the number of configured nodes.
    pub(in crate::consensus) fn next_epoch(&self, env: &Env) -> Epoch {
        let by_operator = !self.confirmations.is_empty();
        let step = if by_operator { CONFIRMATION_STEP } else { 1 };
        let next = self.election.highest_epoch().max(self.store.newest.epoch).0 + step;
        let nodes =
            env.config.as_ref().map(|cluster| &cluster.nodes).filter(|_| {
                (by_operator || self.votes_alone(env)) && Rule::AloneHasItsEpochs.holds()
            });
        let Some(nodes) = nodes else { return Epoch(next) };
        // The nodes take epochs in rotation, in the order of their names.
        let count = nodes.len() as u64;
        let own = 1 + nodes.iter().filter(|node| node.id < env.id).count() as u64;
        let passed = next.checked_rem(count).unwrap_or(0);
        let short = (own + count - passed).checked_rem(count).unwrap_or(0);
        Epoch(next + short)
    }

    /// During the pre-vote: stands for election if that could end the wait.
    pub(super) fn await_successors(
        &mut self,
        env: &Env,
        members: &Membership,
        powered_off: &SortedSet<NodeId>,
        successors: PossibleSuccessors,
        epoch: Epoch,
        until: Time,
        out: &mut Outbox<Effect>,
    ) {
        match successors {
            PossibleSuccessors::Passed(names) | PossibleSuccessors::Silent(names, _)
                if self.view(env, members).operator_confirmed_dead(&names) =>
            {
                self.stand(env, members, epoch, out)
            }
            PossibleSuccessors::Silent(names, from)
                if self.view(env, members).may_fence_successors(from) =>
            {
                self.prepare_tie(env, members, powered_off, &names, out)
            }
            _ => self.give_up_at(env, until, out),
        }
    }

    /// The candidate has the missing peers proved dead, by `crm confirm-dead` or by a fencing
    /// device.
    pub(super) fn resolve_successors(
        &mut self,
        env: &Env,
        members: &Membership,
        successors: PossibleSuccessors,
        until: Time,
        out: &mut Outbox<Effect>,
    ) {
        match successors {
            PossibleSuccessors::Passed(names) | PossibleSuccessors::Silent(names, _)
                if self.view(env, members).operator_confirmed_dead(&names) =>
            {
                self.prove_by_confirmation(&names, out);
                out.push(Effect::CountVotes);
            }
            PossibleSuccessors::Silent(names, from)
                if self.view(env, members).may_fence_successors(from) =>
            {
                for node in names {
                    out.push(Effect::FenceSuccessor(node));
                }
            }
            _ => self.give_up_at(env, until, out),
        }
    }

    pub(super) fn give_up_at(&mut self, env: &Env, until: Time, out: &mut Outbox<Effect>) {
        if env.now >= until {
            // During a pre-vote only an operator fences (R37), and that goes on.
            if let Role::Candidate(_) = std::mem::replace(&mut self.election.role, Role::Follower) {
                out.push(Effect::CancelFencing);
            }
            self.back_off(env);
        }
    }
}

impl View<'_> {
    /// R16: true if this instance has not joined a cluster yet and is the only voter of its record.
    pub(in crate::consensus) fn checks_peers_first(self, record: &Record) -> bool {
        !self.consensus.authority.joined
            && Rule::AloneLooksFirst.holds()
            && self.consensus.alone_votes_in(self.env, record)
    }

    /// The peers that are asked for their votes although the quorum does not need them.
    pub(super) fn successors_to_ask(self, record: &Record) -> impl Iterator<Item = NodeId> {
        let asks = self.checks_peers_first(record) && Rule::CompanyIsAsked.holds();
        self.stored().company.keys().filter(move |_| asks).cloned()
    }

    /// Whether the peer has granted its pre-vote or, during a candidacy, its vote.
    fn has_answered(self, name: &NodeId) -> bool {
        match &self.consensus.election.role {
            Role::Asking(asking) => asking.yes.contains(name),
            Role::Candidate(candidate) => candidate.votes.contains_key(name),
            Role::Follower | Role::Coordinator(_) => false,
        }
    }

    /// Whether an election can bring this node the newer record that a peer has reported.
    fn can_take_record_of(self, name: &NodeId, reported: Stamp) -> bool {
        let beat = self.peers().get(name).and_then(|peer| peer.heartbeat.as_ref());
        let has_no_coordinator =
            beat.is_some_and(|it| it.coordinator.is_none() && it.leading.is_none());
        if !has_no_coordinator || is_after_a_confirmation(reported, self.stamp()) {
            return false;
        }

        let Role::Candidate(candidate) = &self.consensus.election.role else { return true };
        let Some((_, sent)) = candidate.votes.get(name) else { return true };
        sent.as_ref().is_some_and(|sent| sent.stamp >= reported && self.is_continued_by(sent))
    }

    /// The state of the peers that may have continued without this node.
    pub(super) fn possible_successors(self, record: &Record) -> PossibleSuccessors {
        // `record` may have come with a vote. More voters in it do not end the checks.
        if !self.record().into_iter().chain([record]).any(|it| self.checks_peers_first(it)) {
            return PossibleSuccessors::Clear;
        }

        let (mut silent, mut passed, mut unasked) =
            (SortedSet::new(), SortedSet::new(), SortedSet::new());
        let mut from = self.env.started;
        for (name, known) in &self.stored().company {
            let Some(peer) = self.peers().get(name) else { continue };
            let ahead = *known > self.stamp();
            let peer_stamp = peer.heartbeat.as_ref().map(|beat| beat.applied).unwrap_or_default();
            let elsewhere = peer_stamp != Stamp::default() && !record.may_descend_from(peer_stamp);
            let leads = peer.heartbeat.as_ref().is_some_and(|beat| beat.leading.is_some());
            let must_wait = ahead && !self.can_take_record_of(name, *known);
            if peer.alive && (must_wait || (elsewhere && leads)) {
                return PossibleSuccessors::Ahead(name.clone());
            }

            let by_operator =
                peer.proof.as_ref().is_some_and(|proof| proof.by == ProofBy::Operator);
            if peer.alive && peer.heartbeat.is_some() {
                if Rule::CompanyIsAsked.holds() && !self.has_answered(name) {
                    unasked.insert(name.clone());
                }
                continue;
            }
            if by_operator || (peer.is_proved_dead() && !ahead) {
                continue;
            }

            if ahead {
                passed.insert(name.clone());
            }
            let heard = peer.heard.map(|heard| heard + self.env.timing.deadtime);
            let patience = self.boot_wait(name);
            from = from.max(heard.unwrap_or(self.env.started + patience));
            silent.insert(name.clone());
        }

        let cluster = self.env.config.as_ref();
        let provable = |name: &&NodeId| cluster.is_some_and(|cluster| cluster.has_device(name));
        if self.env.now >= from && self.may_go_on_alone() {
            silent = silent.iter().filter(provable).cloned().collect();
        }
        match (passed.is_empty(), silent.is_empty()) {
            (false, _) => PossibleSuccessors::Passed(passed),
            (true, false) => PossibleSuccessors::Silent(silent, from),
            (true, true) if unasked.is_empty() => PossibleSuccessors::Clear,
            (true, true) => PossibleSuccessors::Unasked(unasked),
        }
    }

    /// The silent peers that this node, the only voter, would have to fence.
    pub(crate) fn silent_successors(self) -> SortedSet<NodeId> {
        match self.record().map(|record| self.possible_successors(record)) {
            Some(PossibleSuccessors::Silent(names, _)) => names,
            _ => SortedSet::new(),
        }
    }

    /// H30: whether a candidate may fence them now.
    fn may_fence_successors(self, from: Time) -> bool {
        let hands_off = self.record().is_none_or(|record| {
            self.stays_stopped(record) || record.intents.maintenance.is_some()
        });
        self.env.now >= from && !hands_off && self.may_go_on_alone()
    }

    /// The peers that this node waits for although it is the only voter.
    pub(in crate::consensus) fn missing_successors(self) -> Option<(SortedSet<NodeId>, String)> {
        if matches!(self.consensus.election.role, Role::Coordinator(_)) || self.fork().is_some() {
            return None;
        }
        match self.possible_successors(self.record()?) {
            PossibleSuccessors::Clear => None,
            PossibleSuccessors::Ahead(name) => Some((
                SortedSet::new(),
                format!(
                    "node {name} went on without this node, which waits for the cluster state \
                     from there"
                ),
            )),
            PossibleSuccessors::Unasked(names) => Some((
                SortedSet::new(),
                format!(
                    "this node alone votes, and {} may have continued without it after a `crm \
                     confirm-dead`: it waits for a vote from there, which is given once nothing \
                     runs there. If that does not come, the histories have diverged: decide whose \
                     changes to keep",
                    list(&names)
                ),
            )),
            PossibleSuccessors::Passed(names) => {
                let who = list(&names);
                let have = if names.len() == 1 {
                    "has a newer cluster state and is"
                } else {
                    "have a newer cluster state and are"
                };
                Some((
                    names,
                    format!(
                        "{who} {have} silent: this node lacks the changes made there, and only an \
                         operator can discard them"
                    ),
                ))
            }
            PossibleSuccessors::Silent(names, from) => {
                let is_stopped = self.record().is_some_and(|record| self.stays_stopped(record));
                let start = "`crm start --all` here switches it off and continues without it";
                let tiebreak = self.env.config.as_ref().and_then(|it| it.tiebreak_ping.as_ref());
                let until = if let Some(reason) = self.why_not_alone() {
                    reason
                } else if is_stopped {
                    format!("the cluster is stopped; {start}")
                } else if self.env.now < from && names.iter().any(|it| self.may_be_booting(it)) {
                    format!("it gets another {:#} to boot; {start}", from.since(self.env.now))
                } else if self.env.now < from {
                    format!("it waits for another {:#} (initdead)", from.since(self.env.now))
                } else if !self.may_go_on_alone() {
                    "it checks whether another machine answers for the groups' addresses".to_owned()
                } else if !self.may_fence_successors(from) || self.turn(&names) == Turn::Never {
                    "no node can be fenced now, so it waits".to_owned()
                } else if let Some(address) = tiebreak {
                    format!("it has them fenced only if {address} answers its ping (tiebreak)")
                } else {
                    "it has them fenced first".to_owned()
                };
                let who = list(&names);
                Some((
                    names,
                    format!(
                        "this node alone votes, and {who} may have continued without it after a \
                         `crm confirm-dead`: {until}"
                    ),
                ))
            }
        }
    }
}
