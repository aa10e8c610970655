//! The coordinator writes its first record (R7), commits records (R8) and announces the commits
//! (R10, R12).

use crate::commands::Origin;
use crate::commands::operator::{Command, Outcome};
use crate::consensus::quorum::{Weight, weigh};
use crate::consensus::record::{Armed, ConfigText, Record, bound_history};
use crate::consensus::stored_state::After;
use crate::node::Node;
use crate::placement::Placement;
use crate::planning::data_checks::DataChecks;
use crate::planning::external_fault_timers::ExternalFaultTimers;
use crate::planning::need_timers::NeedTimers;
use crate::protocol::packet::Message;
use crate::rules::{Rule, Rules};
use crate::status::Decision;
use crate::status::event::EventData;
use crate::types::backoff::Backoff;
use crate::types::hashing::hash_by;
use crate::types::id::{Epoch, GroupId, NodeId, Stamp, StoreId};
use crate::types::time::{Span, Time};
use std::collections::{BTreeMap, BTreeSet, VecDeque};

/// The most commands that may wait for the next record.
pub(crate) const QUEUE_MAX: usize = 256;
/// Decisions remembered per group, for `crm why`.
const DECISIONS_MAX: usize = 8;

/// State of a node that coordinates an epoch.
#[derive(Clone, Debug)]
pub(crate) struct Coordinator {
    pub(crate) epoch: Epoch,
    pub(crate) elected: Time,
    /// The one version in flight (R8).
    pub(crate) proposal: Option<Proposal>,
    /// Newest committed stamp of this epoch; nothing is done before the first (H2).
    pub(crate) committed: Option<Stamp>,
    /// The nodes whose current daemon instance has an armed watchdog in the newest committed record
    /// (H16).
    pub(crate) armed: BTreeMap<NodeId, Armed>,
    /// Newest send time that each voter has acknowledged (R13).
    pub(crate) acknowledged: BTreeMap<NodeId, Time>,
    pub(crate) queue: VecDeque<(Origin, Command)>,
    /// An input of the placement has changed.
    pub(crate) dirty: bool,
    pub(crate) placement: Placement,
    /// When each failure was first seen by this coordinator, for its expiry.
    pub(crate) failing_since: BTreeMap<(GroupId, NodeId), Time>,
    /// Groups that wait on their owner for an external fault to end.
    pub(crate) waiting: BTreeMap<GroupId, ExternalFaultTimers>,
    pub(crate) needs: NeedTimers,
    pub(crate) data_checks: DataChecks,
    /// Groups that have failed, now or recently, on every node where they could run.
    pub(crate) retries: BTreeMap<GroupId, Backoff>,
    pub(crate) decisions: BTreeMap<GroupId, VecDeque<Decision>>,
    /// Next moment at which time alone may change the plan.
    pub(crate) plan_at: Option<Time>,
}

/// A record on its way to a quorum.
#[derive(Clone, Debug, Hash)]
pub(crate) struct Proposal {
    pub(crate) stamp: Stamp,
    accepted: BTreeSet<NodeId>,
    /// The commands that this record carries out, each with its reply.
    pub(crate) replies: Vec<(Origin, String)>,
}

// The placement is derived from the other fields, and the decisions are only displayed.
hash_by!(Coordinator: epoch proposal committed armed acknowledged queue dirty plan_at failing_since waiting needs data_checks retries);

impl Coordinator {
    pub(crate) fn decided(&mut self, group: &GroupId, decision: Decision) {
        let decisions = self.decisions.entry(group.clone()).or_default();
        if decisions.len() == DECISIONS_MAX {
            decisions.pop_front();
        }
        decisions.push_back(decision);
    }
}

impl<R: Rules> Node<R> {
    /// R7: proposes the newest record found, restamped with this node's epoch. After a tie it omits
    /// the votes and grants of the fenced nodes. Nothing else is done until it is committed.
    pub(crate) fn become_coordinator(
        &mut self,
        epoch: Epoch,
        best: Record,
        present: &BTreeSet<NodeId>,
        excluded: &BTreeSet<NodeId>,
        asked: Time,
    ) {
        let mut record = if R::holds(Rule::Restamp) { best.restamped(epoch) } else { best };
        bound_history::<R>(&mut record);
        for node in excluded {
            record.voters.remove(node);
            if R::holds(Rule::TieEmptiesGrants) {
                record.grants.retain(|_, grant| grant.owner != *node);
                for roles in record.roles.values_mut() {
                    roles.remove(node);
                }
            }
        }
        if record.voters.is_empty() {
            // The operator confirmed the only voter dead. This node takes over its vote; there was
            // no other voter (R20).
            record.voters.insert(self.id.clone(), self.store.newest.store);
            record.old_voters = record.voters.clone();
        }
        let acknowledged =
            present.iter().filter(|n| **n != self.id).map(|n| (n.clone(), asked)).collect();

        self.standing.role = crate::consensus::election::Role::Coordinator(Box::new(Coordinator {
            epoch,
            elected: self.now,
            proposal: None,
            committed: None,
            armed: record.armed.clone(),
            acknowledged,
            queue: VecDeque::new(),
            dirty: true,
            placement: Placement::default(),
            failing_since: BTreeMap::new(),
            waiting: BTreeMap::new(),
            needs: NeedTimers::default(),
            data_checks: DataChecks::new(epoch),
            retries: BTreeMap::new(),
            decisions: BTreeMap::new(),
            plan_at: None,
        }));
        self.standing.stand_at = None;
        self.standing.leader = None;
        let (voters, dead) = (present.clone(), excluded.clone());
        self.event(EventData::Elected { node: self.id.clone(), epoch, voters, dead });
        self.propose(record, Vec::new());
    }

    /// R8: persists first, then sends, then counts.
    pub(crate) fn propose(&mut self, mut record: Record, replies: Vec<(Origin, String)>) {
        bound_history::<R>(&mut record);
        record.note_needs();
        let stamp = record.stamp;
        let new_config = self.record().is_none_or(|own| own.config.digest != record.config.digest);
        self.store.newest.record = Some(record);
        if new_config {
            self.use_newest_config();
        }
        if self.authority.misread.is_some() {
            self.step_down("it does not understand the newest configuration");
        }
        if let Some(coordinator) = self.coordinating_mut() {
            coordinator.proposal = Some(Proposal { stamp, accepted: BTreeSet::new(), replies });
        }
        self.local.reconsider();
        self.persist(After::Proposed { stamp });
    }

    pub(crate) fn on_own_record_written(&mut self, stamp: Stamp) {
        let mine = self.id.clone();
        let Some(coordinator) = self.coordinating_mut() else { return };
        let Some(proposal) = &mut coordinator.proposal else { return };
        if proposal.stamp != stamp {
            return;
        }
        proposal.accepted.insert(mine);
        let names: Vec<NodeId> = self.peers.keys().cloned().collect();
        for name in names {
            self.send_record(&name);
        }
        self.commit_if_decided();
    }

    /// Sends the newest durable record. The configuration text is left out if the node has it.
    fn send_record(&mut self, to: &NodeId) {
        let Some(epoch) = self.coordinating().map(|coordinator| coordinator.epoch) else { return };
        let Some(mut record) = self.store.newest.record.clone() else { return };
        if record.stamp != self.store.durable().stamp {
            return;
        }
        let Some(peer) = self.peers.get_mut(to) else { return };
        if !peer.alive || peer.forked {
            return;
        }
        peer.proposed_at = Some(self.now);
        if peer.heartbeat.as_ref().is_some_and(|beat| beat.config == record.config.digest) {
            record.config = ConfigText { digest: record.config.digest, text: "".into() };
        }
        self.send(to, Message::Propose { epoch, record: Box::new(record) });
    }

    pub(crate) fn on_config_wanted(&mut self, from: &NodeId, stamp: Stamp) {
        let Some(epoch) = self.coordinating().map(|coordinator| coordinator.epoch) else { return };
        let Some(record) = self.store.newest.record.clone() else { return };
        if record.stamp == stamp && self.store.durable().stamp == stamp {
            self.send(from, Message::Propose { epoch, record: Box::new(record) });
        }
    }

    /// Repeats the newest record to each node that has not persisted it.
    pub(crate) fn resend_record(&mut self) {
        if self.coordinating().is_none() {
            return;
        }
        let (now, keepalive, stamp, epoch) = (
            self.now,
            self.timing.keepalive,
            self.store.durable().stamp,
            self.store.durable().epoch,
        );
        let behind: Vec<NodeId> = self
            .peers
            .iter()
            .filter(|(_, peer)| {
                peer.alive
                    && peer.proposed_at.is_none_or(|at| now.since(at) >= keepalive)
                    && peer
                        .heartbeat
                        .as_ref()
                        .is_some_and(|beat| beat.stamp != stamp || beat.epoch != epoch)
            })
            .map(|(name, _)| name.clone())
            .collect();
        for name in behind {
            self.send_record(&name);
        }
    }

    pub(crate) fn on_accepted(
        &mut self,
        from: &NodeId,
        epoch: Epoch,
        stamp: Stamp,
        store: StoreId,
    ) {
        let Some(record) = self.record() else { return };
        let votes =
            record.voters.get(from) == Some(&store) || record.old_voters.get(from) == Some(&store);
        let Some(coordinator) = self.coordinating_mut() else { return };
        if coordinator.epoch != epoch {
            return;
        }
        if let Some(proposal) = &mut coordinator.proposal
            && proposal.stamp == stamp
            && votes
        {
            proposal.accepted.insert(from.clone());
            self.commit_if_decided();
            return;
        }
        let obeys = self
            .peers
            .get(from)
            .and_then(|peer| peer.heartbeat.as_ref())
            .is_some_and(|beat| beat.obeyed == stamp);
        if self.coordinating().is_some_and(|c| c.committed == Some(stamp)) && !obeys {
            self.send_committed(from);
        }
    }

    pub(crate) fn commit_if_decided(&mut self) {
        let (Some(coordinator), Some(record)) = (self.coordinating(), self.record()) else {
            return;
        };
        let Some(proposal) = &coordinator.proposal else { return };
        // Nothing is committed while this node's own write is still in progress.
        if proposal.accepted.is_empty() || record.stamp != proposal.stamp {
            return;
        }
        let proved = self.proved();
        if weigh::<R>(record, &proposal.accepted, &proved, self.tie_authority()) != Weight::Decisive
        {
            return;
        }
        let stamp = proposal.stamp;
        let own_is_durable = self.store.durable().stamp == stamp;
        if !own_is_durable {
            return;
        }
        let armed = record.armed.clone();
        let Some(coordinator) = self.coordinating_mut() else { return };
        let replies = coordinator.proposal.take().map(|proposal| proposal.replies);
        coordinator.committed = Some(stamp);
        coordinator.armed = armed;
        coordinator.dirty = true;
        for (origin, message) in replies.unwrap_or_default() {
            self.answer(&origin, Outcome::Done { stamp, message });
        }
        self.obey();
        let names: Vec<NodeId> = self.peers.keys().cloned().collect();
        for name in names {
            self.send_committed(&name);
        }
    }

    /// R12: gives authority to a node's live instance, which spends the proofs about earlier ones.
    /// It is withheld while it would give back a grant that a proof has ended.
    fn send_committed(&mut self, to: &NodeId) {
        if self.withholds_authority(to) {
            return;
        }
        let Some((epoch, Some(stamp))) = self.coordinating().map(|c| (c.epoch, c.committed)) else {
            return;
        };
        if !self.peers.get(to).is_some_and(|peer| peer.alive && peer.session.live().is_some()) {
            return;
        }
        self.spend_proof(to);
        self.send(to, Message::Committed { epoch, stamp });
    }

    /// R12: called for every message that gives authority to a node's live instance.
    pub(crate) fn spend_proof(&mut self, to: &NodeId) {
        let Some(peer) = self.peers.get_mut(to) else { return };
        let Some(live) = peer.session.live() else { return };
        peer.authority_to = Some(live);
        if R::holds(Rule::ProofIsSpent)
            && peer.proof.as_ref().is_some_and(|proof| proof.incarnation != Some(live))
        {
            peer.proof = None;
        }
    }

    pub(crate) fn withholds_authority(&self, to: &NodeId) -> bool {
        if !R::holds(Rule::ProofIsSpent) {
            return false;
        }
        let (Some(peer), Some(record)) = (self.peers.get(to), self.record()) else { return true };
        if self.is_contested(to) {
            return true;
        }
        let counts = record.voters != record.old_voters && record.old_voters.contains_key(to);
        // Another coordinator may have been elected meanwhile, and may have proved an earlier
        // instance of that node dead. It would have had a majority, and asked for the proof, before
        // the current instance started.
        let followed = self.followed_at().is_some_and(|at| at >= peer.run_since);
        if R::holds(Rule::AuthorityIsConfirmed) && !followed {
            return true;
        }
        // The committed record may still hold a grant that the pending record removes because of
        // the proof.
        let under_way = R::holds(Rule::AuthorityAwaitsMove)
            && self.coordinating().is_some_and(|c| c.committed != Some(record.stamp));
        // A proof that the old voter set still depends on is not spent yet either (H10).
        peer.is_proved_dead()
            && (under_way
                || counts
                || record.grants.values().any(|grant| grant.owner == *to)
                || record.roles.values().any(|roles| roles.contains_key(to)))
    }

    pub(crate) fn coordinator_dirty(&mut self) {
        if let Some(coordinator) = self.coordinating_mut() {
            coordinator.dirty = true;
        }
    }

    /// One pass of the coordinator's control loop.
    pub(crate) fn coordinate(&mut self) {
        if self.coordinating().is_none() {
            return;
        }
        if self.coordinator_lease_left() == Span::ZERO {
            if self.awaits_proof() {
                // Nothing is started, committed or counted meanwhile.
                self.local.reconsider();
                return;
            }
            self.step_down("its lease has expired because it reaches no quorum");
            self.standing.stand_at = Some(self.now);
            return;
        }
        // H26: a reachable voter is in a higher epoch. Stand in a still higher one, and leave the
        // groups running.
        let epoch = self.store.newest.epoch;
        let above = self
            .peers
            .values()
            .filter(|peer| peer.alive && !peer.forked)
            .filter_map(|peer| peer.heartbeat.as_ref())
            .any(|beat| beat.epoch > epoch);
        if above && self.coordinating().is_some_and(|c| c.committed.is_some()) {
            self.stand(self.next_epoch());
            return;
        }
        self.commit_if_decided();
        let now = self.now;
        let Some(coordinator) = self.coordinating_mut() else { return };
        if coordinator.plan_at.is_some_and(|at| at <= now) {
            coordinator.plan_at = None;
            coordinator.dirty = true;
        }
        if coordinator.committed.is_none() || coordinator.proposal.is_some() {
            return;
        }
        if !coordinator.dirty && coordinator.queue.is_empty() {
            return;
        }
        coordinator.dirty = false;
        if self.gives_way() {
            return;
        }
        self.fence_nodes_that_need_it();
        if self.awaits_follower_until().is_some() {
            self.coordinator_dirty();
            return;
        }
        self.plan();
    }

    /// Ends this node's term or candidacy. The outcome of commands in progress is unknown.
    pub(crate) fn step_down(&mut self, why: &str) {
        // The lease that its voters gave this node holds until it expires. The next coordinator
        // waits for that (H9, H26).
        let lease = self.coordinator_lease_until();
        let role =
            std::mem::replace(&mut self.standing.role, crate::consensus::election::Role::Follower);
        self.local.reconsider();
        if let crate::consensus::election::Role::Coordinator(coordinator) = role {
            self.event(EventData::SteppedDown { epoch: coordinator.epoch, reason: why.to_owned() });
            self.authority.replace_lease(lease);
            let in_flight = coordinator.proposal.into_iter().flat_map(|p| p.replies);
            for (origin, _) in in_flight {
                let reason = format!(
                    "the coordinator stepped down before it was known to be committed: {why}"
                );
                self.answer(&origin, Outcome::Unknown { reason });
            }
            for (origin, _) in coordinator.queue {
                self.answer(&origin, Outcome::NoQuorum { reason: why.to_owned() });
            }
        }
        self.cancel_all_fences();
    }

    pub(crate) fn coordinator_deadline(&self) -> Option<Time> {
        let coordinator = self.coordinating()?;
        let lease = self.coordinator_lease_until().filter(|until| *until > self.now);
        let work = (coordinator.committed.is_some()
            && coordinator.proposal.is_none()
            && lease.is_some()
            && (coordinator.dirty || !coordinator.queue.is_empty()))
        .then(|| self.awaits_follower_until().unwrap_or(self.now));
        let plan_at = coordinator.plan_at.filter(|_| lease.is_some());
        [lease, plan_at, work].into_iter().flatten().min()
    }
}
