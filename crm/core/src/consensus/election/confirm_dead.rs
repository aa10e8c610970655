//! An operator's confirmation that a silent node is dead, on a side without a coordinator (R20).

use crate::consensus::quorum::{Weight, weigh};
use crate::consensus::{Consensus, Effect, View};
use crate::data::command::{Outcome, refused};
use crate::data::record::Record;
use crate::env::Env;
use crate::membership::Membership;
use crate::membership::peer::Peer;
use crate::model::{Cluster, WITNESS};
use crate::outbox::Outbox;
use crate::types::id::{Epoch, NodeId};
use crate::types::time::{Span, Time};
use crm_collections::SortedSet;
use std::sync::Arc;

/// How long a `crm confirm-dead` stays valid. If half of four or more nodes are dead, each needs
/// its own command, which may wait for a silent fencing device.
const CONFIRMATION_HOLDS: Span = Span::secs(120);

#[derive(Clone, Copy, Debug, Hash)]
pub(in crate::consensus) struct Confirmation {
    pub(super) until: Time,
    /// It counts even if fewer than half of the voters are left (R37).
    pub(super) overrides_quorum: bool,
}

impl Consensus {
    /// The node gives up an earlier candidacy: after a confirmation it stands in a new epoch.
    pub(crate) fn confirm_dead(
        &mut self,
        env: &Env,
        members: &Membership,
        node: NodeId,
        out: &mut Outbox<Effect>,
    ) {
        let until = env.now + CONFIRMATION_HOLDS;
        self.confirmations.insert(node, Confirmation { until, overrides_quorum: false });
        self.step_aside(env, members, "an operator confirmed that a node is dead", Span::ZERO, out);
    }

    /// Drops the confirmation for a node that is reachable again, or all of them once they are
    /// used.
    pub(crate) fn forget_confirmation(&mut self, node: Option<&NodeId>) {
        self.confirmations.retain(|about, _| node.is_some_and(|node| node != about));
    }

    /// Uses the confirmations up.
    pub(super) fn prove_by_confirmation(
        &mut self,
        nodes: &SortedSet<NodeId>,
        out: &mut Outbox<Effect>,
    ) {
        self.forget_confirmation(None);
        for node in nodes {
            out.push(Effect::ConfirmedDead(node.clone()));
        }
    }

    /// The operator's confirmations make this candidate the only voter. The other living nodes get
    /// their votes back one at a time (R18).
    pub(super) fn inherit(
        &mut self,
        env: &Env,
        members: &Membership,
        epoch: Epoch,
        best: Record,
        dead: &SortedSet<NodeId>,
        asked: Time,
        out: &mut Outbox<Effect>,
    ) {
        self.authority.joined = true;
        self.prove_by_confirmation(dead, out);
        let mut record = self.first_record(env, members, best, epoch, dead, dead);
        record.voters = [(env.id.clone(), self.store.newest.store)].into();
        record.old_voters = record.voters.clone();
        self.begin_term(env, members, epoch, record, &[env.id.clone()].into(), dead, asked, out);
    }
}

impl View<'_> {
    /// R20: the operator's confirmations cover every missing voter, and none of them is reachable.
    pub(in crate::consensus) fn operator_confirmed_dead(self, missing: &SortedSet<NodeId>) -> bool {
        let confirmations = &self.consensus.confirmations;
        !missing.is_empty()
            && missing.iter().all(|node| {
                confirmations.get(node).is_some_and(|it| self.env.now < it.until)
                    && self.peers().get(node).is_some_and(|peer| !peer.alive)
            })
    }

    /// R20: no reachable peer may receive heartbeats from `node`, and this node must have listened
    /// for long enough itself.
    pub(crate) fn must_be_silent(self, node: &NodeId) -> Result<(), Outcome> {
        let hint = "power it off first, and wait until it is silent";
        if self.reachable_store().as_ref() == Some(node) {
            let reason = "the witness store still answers".to_owned();
            return Err(refused(reason, "its vote is used without a confirmation"));
        }

        let hearer = self.peers().iter().find(|(_, peer)| {
            peer.alive && peer.heartbeat.as_ref().is_some_and(|beat| beat.hears.contains(node))
        });
        if let Some((hearer, _)) = hearer {
            return Err(refused(
                format!("node {node} still sends heartbeats to node {hearer}"),
                hint,
            ));
        }

        let sends = |at| self.env.now.since(at) < self.env.timing.deadtime;
        let is_heard = |peer: &Peer| peer.alive || peer.instances.last_packet.is_some_and(sends);
        if self.peers().get(node).is_none_or(is_heard) {
            return Err(refused(format!("node {node} still sends heartbeats"), hint));
        }

        if !self.env.startup_wait_is_over() {
            let reason = format!("node {node} has not been silent for long enough");
            return Err(refused(reason, "try again in a moment"));
        }
        Ok(())
    }

    /// The nodes whose confirmation would restore a quorum (R20). They exist if exactly half of the
    /// voters are here and only `crm confirm-dead` can prove the others dead. Fewer than half need
    /// an override (R37).
    pub(crate) fn useful_confirmations(self) -> Option<Vec<NodeId>> {
        let record = self.record().filter(|_| self.fork().is_none() && !self.env.is_witness())?;
        let missing = match self.only_other_voter(record) {
            Some(only) => self.silent_successors_and(only, record),
            None if self.missing_successors().is_some() => self.missing_successors()?.0,
            None => self.tied_without_proof(record)?,
        };
        let silent =
            !missing.is_empty() && missing.iter().all(|node| self.must_be_silent(node).is_ok());
        silent.then(|| missing.into_iter().collect())
    }

    /// Whether that node is silent, and belongs to the other half in a tie that this node may
    /// decide.
    pub(crate) fn is_tied_with(self, node: &NodeId) -> bool {
        let missing = self.record().and_then(|record| self.missing_in_tie(record));
        missing.is_some_and(|it| it.contains(node))
            && self.tie_authority()
            && !self.has_diverged()
            && self.must_be_silent(node).is_ok()
    }

    /// The silent voters, if exactly half of the voters are reachable and this node is one of them.
    fn missing_in_tie(self, record: &Record) -> Option<SortedSet<NodeId>> {
        let heard = self.peers().iter().filter(|(_, peer)| peer.alive).map(|(name, _)| name);
        let here: SortedSet<NodeId> =
            heard.chain([&self.env.id]).cloned().chain(self.reachable_store()).collect();
        match weigh(record, &here, &SortedSet::new(), false) {
            Weight::Tie(missing) if record.voters.contains_key(&self.env.id) => Some(missing),
            _ => None,
        }
    }

    /// The missing voters of a tie that this node cannot decide by a fencing device.
    fn tied_without_proof(self, record: &Record) -> Option<SortedSet<NodeId>> {
        let (cluster, missing) = (self.env.config.as_ref()?, self.missing_in_tie(record)?);
        let by_device = |node| cluster.has_device(node) || self.silence_proves(node);
        (!self.tie_authority() || !missing.iter().all(by_device) || self.abstains_in_tie(&missing))
            .then_some(missing)
    }

    /// R20: the operator has confirmed the death of the only voter and of every silent possible
    /// successor, or has overridden the quorum (R37). Returns the dead nodes.
    pub(super) fn replaced_by_confirmation(self, record: &Record) -> Option<SortedSet<NodeId>> {
        if let Some(dead) = self.overridden(record) {
            return Some(dead);
        }
        let only = self.only_other_voter(record)?;
        let dead = self.silent_successors_and(only, record);
        self.operator_confirmed_dead(&dead).then_some(dead)
    }

    /// The nodes that the operator confirmed dead, once all other possible successors have
    /// voted.
    pub(super) fn may_inherit(
        self,
        record: &Record,
        votes: &SortedSet<NodeId>,
    ) -> Option<SortedSet<NodeId>> {
        let dead = self.replaced_by_confirmation(record)?;
        let successors = self.other_successors(record);
        successors.iter().all(|node| dead.contains(node) || votes.contains(node)).then_some(dead)
    }

    fn silent_successors_and(self, only: NodeId, record: &Record) -> SortedSet<NodeId> {
        self.silent_among(self.other_nodes(record)).into_iter().chain([only]).collect()
    }

    /// The only voter, if that is another node. This happens in a pair after this node has left or
    /// was fenced (R14, R19).
    pub(super) fn only_other_voter(self, record: &Record) -> Option<NodeId> {
        let (only, _) = record.voters.first_key_value()?;
        let mut old = record.old_voters.keys();
        let alone =
            record.voters.len() == 1 && old.all(|name| name == only || *name == self.env.id);
        let votes = self.config_of(record).is_some_and(|cluster| cluster.is_voter(&self.env.id));
        (alone && *only != self.env.id && votes).then(|| only.clone())
    }

    /// The other configured nodes. Each may succeed the only voter of this record, or may have been
    /// made a voter by it since. The candidate asks all of them for their votes, so that there is
    /// only one successor and the newest record is found (R5).
    pub(super) fn other_successors(self, record: &Record) -> SortedSet<NodeId> {
        if self.only_other_voter(record).is_none() && self.overridden(record).is_none() {
            return SortedSet::new();
        }
        self.other_nodes(record)
    }

    /// The configured nodes, the witness and the voters, without this node.
    pub(super) fn other_nodes(self, record: &Record) -> SortedSet<NodeId> {
        let cluster = self.config_of(record);
        let witness = cluster.iter().filter(|it| it.has_witness()).map(|_| NodeId::new(WITNESS));
        let nodes = cluster.iter().flat_map(|it| &it.nodes).map(|node| &node.id);
        let all = nodes.chain(record.voters.keys()).chain(record.old_voters.keys()).cloned();
        all.chain(witness).filter(|node| *node != self.env.id).collect()
    }

    pub(super) fn silent_among(self, mut nodes: SortedSet<NodeId>) -> SortedSet<NodeId> {
        let store = self.reachable_store();
        nodes.retain(|node| {
            self.peers().get(node).is_none_or(|peer| !peer.alive) && store.as_ref() != Some(node)
        });
        nodes
    }

    pub(in crate::consensus) fn config_of(self, record: &Record) -> Option<Arc<Cluster>> {
        let own = self.record().is_some_and(|own| own.config.digest == record.config.digest);
        if own { self.env.config.clone() } else { self.env.parser.parse(&record.config.text).ok() }
    }
}
