//! A tie: exactly half of the voters are present. They may decide only after the other half is
//! proved dead (R6, R16, R20, H30).

use super::Role;
use crate::Output;
use crate::consensus::quorum::{Weight, weigh};
use crate::consensus::record::Record;
use crate::fencing::fence_slots::Turn;
use crate::model::{Cluster, WITNESS};
use crate::node::Node;
use crate::rules::{Rule, Rules};
use crate::status::event::EventData;
use crate::types::id::{Epoch, NodeId};
use crate::types::time::{Span, Time};
use std::collections::BTreeSet;
use std::sync::Arc;

impl<R: Rules> Node<R> {
    /// R6, R16: whether this daemon instance may decide a tie. Being the only voter gives no such
    /// right: while `old_voters` has more nodes, the record may never have been committed, and one
    /// of them may have been elected since. Once both sets name only this node, there is no tie.
    pub(crate) fn tie_authority(&self) -> bool {
        self.authority.joined || !R::holds(Rule::TieNeedsAuthority)
    }

    /// H30: this node may fence `missing` to win if it has authority, and each of them is silent
    /// and has a device. R15: a tie does not restart a cluster that the operator has stopped.
    pub(super) fn tie_is_possible(&self, missing: &BTreeSet<NodeId>) -> bool {
        let (Some(cluster), Some(record)) = (&self.config, self.record()) else { return false };
        let silent = |node: &NodeId| {
            self.peers.get(node).is_some_and(|peer| {
                !peer.alive && (peer.heard.is_some() || self.startup_wait_is_over())
            })
        };
        !missing.is_empty()
            && self.tie_authority()
            && !record.intents.cluster_stopped
            && record.intents.maintenance.is_none()
            && missing
                .iter()
                .all(|node| silent(node) && (cluster.has_device(node) || self.silence_proves(node)))
    }

    /// R20: the operator's confirmations cover every missing voter, and none of them is reachable.
    pub(super) fn operator_confirmed_dead(&self, missing: &BTreeSet<NodeId>) -> bool {
        let words = &self.commands.words;
        !missing.is_empty()
            && missing.iter().all(|node| {
                words.get(node).is_some_and(|until| self.now < *until)
                    && self.peers.get(node).is_some_and(|peer| !peer.alive)
            })
    }

    pub(super) fn prove_by_confirmation(&mut self, nodes: &BTreeSet<NodeId>) {
        for node in nodes {
            let incarnation = self.peers.get(node).and_then(|peer| peer.session.live());
            self.prove(node, incarnation, crate::membership::peer::ProofBy::Operator);
        }
    }

    /// The nodes whose confirmation would restore a quorum (R20). They exist if exactly half of the
    /// voters are here and only `crm confirm-dead` can prove the others dead. No command lets fewer
    /// than half continue.
    pub(crate) fn useful_confirmations(&self) -> Option<Vec<NodeId>> {
        let record =
            self.record().filter(|_| self.authority.fork().is_none() && !self.is_witness())?;
        let missing = match self.only_other_voter(record) {
            Some(only) => self.silent_successors_and(only, record),
            None if self.missing_successors().is_some() => self.missing_successors()?.0,
            None => self.tied_without_proof(record)?,
        };
        let silent =
            !missing.is_empty() && missing.iter().all(|node| self.must_be_silent(node).is_ok());
        silent.then(|| missing.into_iter().collect())
    }

    /// The missing voters of a tie that this node cannot decide by a fencing device.
    fn tied_without_proof(&self, record: &Record) -> Option<BTreeSet<NodeId>> {
        let cluster = self.config.as_ref().filter(|_| record.voters.contains_key(&self.id))?;
        let heard = self.peers.iter().filter(|(_, peer)| peer.alive).map(|(name, _)| name);
        let here: BTreeSet<NodeId> =
            heard.chain([&self.id]).cloned().chain(self.reachable_store()).collect();
        let Weight::Tie(missing) = weigh::<R>(record, &here, &BTreeSet::new(), false) else {
            return None;
        };
        let by_device = |node| cluster.has_device(node) || self.silence_proves(node);
        (!self.tie_authority() || !missing.iter().all(by_device)).then_some(missing)
    }

    /// R20: the operator has confirmed the death of the only voter and of every silent possible
    /// successor. Returns all of them.
    pub(super) fn only_voter_confirmed_dead(&self, record: &Record) -> Option<BTreeSet<NodeId>> {
        let only = self.only_other_voter(record)?;
        let dead = self.silent_successors_and(only, record);
        self.operator_confirmed_dead(&dead).then_some(dead)
    }

    /// The nodes that the operator confirmed dead, once all other possible successors of the only
    /// voter have voted.
    pub(super) fn may_inherit(
        &self,
        record: &Record,
        votes: &BTreeSet<NodeId>,
    ) -> Option<BTreeSet<NodeId>> {
        let dead = self.only_voter_confirmed_dead(record)?;
        let successors = self.other_successors(record);
        successors.iter().all(|node| dead.contains(node) || votes.contains(node)).then_some(dead)
    }

    fn silent_successors_and(&self, only: NodeId, record: &Record) -> BTreeSet<NodeId> {
        let store = self.reachable_store();
        let silent = |node: &NodeId| {
            self.peers.get(node).is_none_or(|peer| !peer.alive) && store.as_ref() != Some(node)
        };
        self.other_successors(record).into_iter().filter(silent).chain([only]).collect()
    }

    /// The only voter, if that is another node. This happens in a pair after this node has left or
    /// was fenced (R14, R19).
    fn only_other_voter(&self, record: &Record) -> Option<NodeId> {
        let (only, _) = record.voters.first_key_value()?;
        let mut old = record.old_voters.keys();
        let alone = record.voters.len() == 1 && old.all(|name| name == only || *name == self.id);
        let votes = self.config_of(record).is_some_and(|cluster| cluster.is_voter(&self.id));
        (alone && *only != self.id && votes).then(|| only.clone())
    }

    /// The other configured nodes. Each may succeed the only voter of this record, or may have been
    /// made a voter by it since. The candidate asks all of them for their votes, so that there is
    /// only one successor and the newest record is found (R5).
    pub(super) fn other_successors(&self, record: &Record) -> BTreeSet<NodeId> {
        if self.only_other_voter(record).is_none() {
            return BTreeSet::new();
        }
        let Some(cluster) = self.config_of(record) else { return BTreeSet::new() };
        let witness = cluster.has_witness().then(|| NodeId::new(WITNESS));
        let all = cluster.nodes.iter().map(|node| node.id.clone()).chain(witness);
        all.filter(|node| *node != self.id && !record.voters.contains_key(node)).collect()
    }

    fn config_of(&self, record: &Record) -> Option<Arc<Cluster>> {
        let own = self.record().is_some_and(|own| own.config.digest == record.config.digest);
        if own { self.config.clone() } else { (self.parse)(&record.config.text).ok().map(Arc::new) }
    }

    /// The operator's confirmations give this candidate the dead node's vote.
    pub(super) fn inherit(
        &mut self,
        epoch: Epoch,
        best: Record,
        dead: &BTreeSet<NodeId>,
        asked: Time,
    ) {
        self.authority.joined = true;
        self.commands.forget_confirmation(None);
        self.prove_by_confirmation(dead);
        self.become_coordinator(epoch, best, &[self.id.clone()].into(), dead, asked);
    }

    /// Whether the other side has the first turn in a tie. The side with the lower total `priority`
    /// goes second; if equal, the one with fewer groups. Only the record counts, never volatile
    /// state.
    pub(crate) fn fences_second(&self, missing: &BTreeSet<NodeId>) -> bool {
        let (Some(cluster), Some(record)) = (&self.config, self.record()) else { return false };
        let stake = |node: &NodeId| {
            let owned = record.grants.iter().filter(|(_, grant)| grant.owner == *node);
            let priority =
                |group| cluster.group(group).map_or(0, |group| i64::from(group.priority));
            let important: i64 = owned.map(|(group, _)| priority(group)).sum();
            (important, record.groups_run_by(node))
        };
        let mine = stake(&self.id);
        missing.iter().any(|other| {
            let theirs = stake(other);
            theirs > mine || (theirs == mine && self.id > *other)
        })
    }

    pub(super) fn prepare_tie(&mut self, missing: &BTreeSet<NodeId>) {
        let turn = self.turn(missing);
        let are_off = missing.iter().all(|node| self.reports_off(node));
        let address = self.config.as_ref().and_then(|cluster| cluster.tiebreak_ping.clone());
        let now = self.now;
        let Role::Asking(asking) = &mut self.standing.role else { return };
        let epoch = asking.epoch;
        if are_off {
            // The nodes are off already. The candidacy only has to prove it.
            self.stand(epoch);
            return;
        }
        if let Turn::Later { at } = turn {
            let first = asking.fence_at.is_none();
            (asking.fence_at, asking.pinged) = (Some(at), None);
            asking.until = asking.until.max(at + Span::millis(1));
            if first {
                self.report_tie_wait(missing, at);
            }
            return;
        }
        let fence_at = asking.fence_at.map_or(now, |at| at.min(now));
        asking.fence_at = Some(fence_at);
        asking.until = asking.until.max(fence_at + Span::millis(1));
        // The last check before fencing. This node has just checked which peers are reachable.
        let Role::Asking(asking) = &mut self.standing.role else { return };
        match (address, asking.pinged) {
            (Some(address), None) => {
                asking.pinged = Some(false);
                asking.until = now + self.timing.deadtime;
                self.push(Output::Ping { address });
            }
            (Some(_), Some(false)) if now >= asking.until => {
                self.standing.role = Role::Follower;
                self.back_off();
            }
            (Some(_), Some(false)) => {}
            _ => self.stand(epoch),
        }
    }

    fn report_tie_wait(&mut self, missing: &BTreeSet<NodeId>, at: Time) {
        let wait = crate::node::whole(at.since(self.now));
        self.event(match self.fences_second(missing) {
            true => EventData::TieWaits { nodes: missing.clone(), wait },
            false => EventData::TieWaitsForTurn { wait },
        });
    }

    pub(crate) fn on_pinged(&mut self, answered: bool) {
        self.on_silence_pinged(answered);
        self.on_coordinator_pinged(answered);
        if let Role::Asking(asking) = &mut self.standing.role
            && asking.pinged == Some(false)
            && answered
        {
            asking.pinged = Some(true);
        }
    }
}
