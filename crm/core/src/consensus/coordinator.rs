//! The coordinator writes its first record (R7), commits records (R8) and announces the commits
//! (R10, R12).

use super::election::Role;
use super::quorum::{Weight, weigh};
use super::stored_state::After;
use super::{Consensus, Effect, View};
use crate::data::command::{Origin, Outcome};
use crate::data::packet::Message;
use crate::data::record::{Armed, ConfigText, Record, bound_history};
use crate::data::status::event::EventData;
use crate::env::Env;
use crate::membership::Membership;
use crate::membership::peer::ProofBy;
use crate::outbox::Outbox;
use crate::rules::{Rule, invariant};
use crate::types::hashing::hash_by;
use crate::types::id::{Epoch, NodeId, Stamp, StoreId};
use crate::types::time::{Span, Time};
use crm_collections::{SortedMap, SortedSet};
use std::hash::Hash;

/// State of a node that coordinates an epoch.
#[derive(Clone, Debug)]
pub(crate) struct Coordinator {
    pub(crate) epoch: Epoch,
    pub(crate) elected: Time,
    /// The one version in flight (R8).
    pub(crate) proposal: Option<Proposal>,
    /// Newest committed stamp of this epoch; nothing is done before the first (H2).
    pub(crate) committed: Option<Stamp>,
    /// The nodes whose current daemon instance has an armed watchdog in the newest committed
    /// record (H16).
    pub(crate) armed: SortedMap<NodeId, Armed>,
    /// Newest send time that each voter has acknowledged (R13).
    pub(crate) acknowledged: SortedMap<NodeId, Time>,
}

/// A record on its way to a quorum.
#[derive(Clone, Debug, Hash)]
pub(crate) struct Proposal {
    pub(crate) stamp: Stamp,
    accepted: SortedSet<NodeId>,
    /// The commands that this record carries out, each with its reply.
    replies: Vec<(Origin, String)>,
    /// The record differs from its predecessor in nothing that fencing depends on.
    fences_alike: bool,
}

hash_by!(Coordinator: epoch proposal committed armed acknowledged; without elected);

impl Consensus {
    /// R7: proposes the newest record found, restamped with this node's epoch. After a tie it omits
    /// the votes and grants of the fenced nodes. Nothing else is done until it is committed.
    pub(crate) fn become_coordinator(
        &mut self,
        env: &Env,
        members: &Membership,
        epoch: Epoch,
        best: Record,
        present: &SortedSet<NodeId>,
        excluded: &SortedSet<NodeId>,
        asked: Time,
        out: &mut Outbox<Effect>,
    ) {
        let is_confirmed = |node: &&NodeId| {
            let proof = members.peers().get(*node).and_then(|peer| peer.proof.as_ref());
            proof.is_some_and(|proof| proof.by == ProofBy::Operator)
        };
        let confirmed = excluded.iter().filter(is_confirmed).cloned().collect();
        let record = self.first_record(env, members, best, epoch, excluded, &confirmed);
        self.begin_term(env, members, epoch, record, present, excluded, asked, out);
    }

    /// `confirmed` are those of the excluded nodes that an operator has confirmed dead (R20).
    pub(super) fn first_record(
        &mut self,
        env: &Env,
        members: &Membership,
        best: Record,
        epoch: Epoch,
        excluded: &SortedSet<NodeId>,
        confirmed: &SortedSet<NodeId>,
    ) -> Record {
        let mut record = if Rule::Restamp.holds() { best.restamped(epoch) } else { best };
        bound_history(&mut record);
        self.view(env, members).mark_older_copies(&mut record, confirmed);
        self.at_confirmation = Default::default();
        // R33: planning would no longer see who has owned these groups.
        if let Some(cluster) = self.view(env, members).config_of(&record) {
            for group in cluster.replicated_groups() {
                let has_failed = record.owner(&group.id).is_some_and(|it| excluded.contains(it));
                if has_failed && members.writes_alone(env, &group.id) {
                    record.doubt_copies(&cluster, group, |_| true);
                }
            }
        }
        for node in excluded {
            record.voters.remove(node);
            if Rule::TieEmptiesGrants.holds() {
                record.grants.retain(|_, grant| grant.owner != *node);
                for roles in record.roles.values_mut() {
                    roles.remove(node);
                }
            }
        }
        record
    }

    pub(super) fn begin_term(
        &mut self,
        env: &Env,
        members: &Membership,
        epoch: Epoch,
        record: Record,
        present: &SortedSet<NodeId>,
        excluded: &SortedSet<NodeId>,
        asked: Time,
        out: &mut Outbox<Effect>,
    ) {
        let acknowledged =
            present.iter().filter(|n| **n != env.id).map(|n| (n.clone(), asked)).collect();

        self.election.role = Role::Coordinator(Box::new(Coordinator {
            epoch,
            elected: env.now,
            proposal: None,
            committed: None,
            armed: record.armed.clone(),
            acknowledged,
        }));
        self.election.stand_at = None;
        self.election.leader = None;

        out.push(Effect::Elected(epoch));
        let (voters, dead) = (present.clone(), excluded.clone());
        out.event(EventData::Elected { node: env.id.clone(), epoch, voters, dead });
        self.propose(env, members, record, Vec::new(), out);
    }

    /// R8: persists first, then sends, then counts.
    pub(crate) fn propose(
        &mut self,
        env: &Env,
        members: &Membership,
        mut record: Record,
        replies: Vec<(Origin, String)>,
        out: &mut Outbox<Effect>,
    ) {
        invariant!(
            self.coordinating().is_some_and(|it| it.proposal.is_none()),
            "a second record is in flight"
        );
        invariant!(record.stamp.epoch == self.store.newest.epoch, "it proposes in another epoch");

        bound_history(&mut record);
        record.note_needs();
        let stamp = record.stamp;
        let fences_alike = self.record().is_some_and(|before| before.fences_like(&record));
        if self.replace_record(env, record, out) {
            self.use_newest_config(env, out);
        }
        if self.authority.unreadable_config.is_some() {
            self.step_down(env, members, "it does not understand the newest configuration", out);
        }
        if let Some(coordinator) = self.coordinating_mut() {
            coordinator.proposal =
                Some(Proposal { stamp, accepted: SortedSet::new(), replies, fences_alike });
        }
        out.push(Effect::ReviewGroups);
        self.persist(env, members, After::Proposed { stamp }, out);
    }

    pub(super) fn on_own_record_written(
        &mut self,
        env: &Env,
        members: &Membership,
        stamp: Stamp,
        out: &mut Outbox<Effect>,
    ) {
        let mine = env.id.clone();
        let Some(coordinator) = self.coordinating_mut() else { return };
        let Some(proposal) = &mut coordinator.proposal else { return };
        if proposal.stamp != stamp {
            return;
        }
        proposal.accepted.insert(mine);
        for name in members.peers().keys() {
            self.send_record(members, name, out);
        }
        self.commit_if_decided(env, members, out);
    }

    /// Sends the newest durable record. The configuration text is left out if the node has it.
    fn send_record(&self, members: &Membership, to: &NodeId, out: &mut Outbox<Effect>) {
        let Some(epoch) = self.coordinating().map(|coordinator| coordinator.epoch) else { return };
        let Some(mut record) = self.store.newest.record.clone() else { return };
        if record.stamp != self.store.durable().stamp {
            return;
        }
        let Some(peer) = members.peers().get(to) else { return };
        if !peer.alive || peer.forked {
            return;
        }
        out.push(Effect::RecordSent(to.clone()));
        if peer.heartbeat.as_ref().is_some_and(|beat| beat.config == record.config.digest) {
            record.config = ConfigText { digest: record.config.digest, text: "".into() };
        }
        out.send(to, Message::Propose { epoch, record: Box::new(record) });
    }

    pub(crate) fn on_config_wanted(&self, from: &NodeId, stamp: Stamp, out: &mut Outbox<Effect>) {
        let Some(epoch) = self.coordinating().map(|coordinator| coordinator.epoch) else { return };
        let Some(record) = self.store.newest.record.clone() else { return };
        if record.stamp == stamp && self.store.durable().stamp == stamp {
            out.send(from, Message::Propose { epoch, record: Box::new(record) });
        }
    }

    /// Repeats the newest record to each node that has not persisted it.
    pub(crate) fn resend_record(&self, env: &Env, members: &Membership, out: &mut Outbox<Effect>) {
        if self.coordinating().is_none() {
            return;
        }

        let (now, keepalive, stamp, epoch) =
            (env.now, env.timing.keepalive, self.store.durable().stamp, self.store.durable().epoch);
        let behind: Vec<NodeId> = members
            .peers()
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
            self.send_record(members, &name, out);
        }
    }

    pub(crate) fn on_accepted(
        &mut self,
        env: &Env,
        members: &Membership,
        from: &NodeId,
        epoch: Epoch,
        stamp: Stamp,
        store: StoreId,
        out: &mut Outbox<Effect>,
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
            self.commit_if_decided(env, members, out);
            return;
        }

        let has_applied = members
            .peers()
            .get(from)
            .and_then(|peer| peer.heartbeat.as_ref())
            .is_some_and(|beat| beat.applied == stamp);
        if self.coordinating().is_some_and(|c| c.committed == Some(stamp)) && !has_applied {
            out.push(Effect::RepeatCommit(from.clone()));
        }
    }

    pub(crate) fn commit_if_decided(
        &mut self,
        env: &Env,
        members: &Membership,
        out: &mut Outbox<Effect>,
    ) {
        let (Some(coordinator), Some(record)) = (self.coordinating(), self.record()) else {
            return;
        };
        let Some(proposal) = &coordinator.proposal else { return };
        // Nothing is committed while this node's own write is still in progress.
        if proposal.accepted.is_empty() || record.stamp != proposal.stamp {
            return;
        }

        let proved = self.view(env, members).proved();
        if weigh(record, &proposal.accepted, &proved, self.view(env, members).tie_authority())
            != Weight::Decisive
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

        out.push(Effect::Replan);
        for (origin, message) in replies.unwrap_or_default() {
            out.push(Effect::Answer(origin, Outcome::Done { stamp, message }));
        }
        self.apply_newest(env, members, out);
        out.push(Effect::AnnounceCommit);
    }

    /// Ends this node's term or candidacy. The outcome of commands in progress is unknown.
    pub(crate) fn step_down(
        &mut self,
        env: &Env,
        members: &Membership,
        why: &str,
        out: &mut Outbox<Effect>,
    ) {
        // The lease that its voters gave this node holds until it expires. The next coordinator
        // waits for that (H9, H26).
        let lease = self.view(env, members).coordinator_lease_until();
        let role = std::mem::replace(&mut self.election.role, Role::Follower);
        out.push(Effect::ReviewGroups);
        if let Role::Coordinator(coordinator) = role {
            out.event(EventData::SteppedDown { epoch: coordinator.epoch, reason: why.to_owned() });
            self.authority.keep_own_lease(lease);
            let in_flight = coordinator.proposal.into_iter().flat_map(|p| p.replies);
            for (origin, _) in in_flight {
                let reason = format!(
                    "the coordinator stepped down before it was known to be committed: {why}"
                );
                out.push(Effect::Answer(origin, Outcome::Unknown { reason }));
            }
            out.push(Effect::SteppedDown { why: why.to_owned() });
        }
        out.push(Effect::CancelFencing);
    }

    /// If a reachable voter is in a higher epoch, this coordinator stands in a still higher one and
    /// leaves the groups running (H26). A side that continues by an operator's override is not
    /// outbid (R37). Returns whether this term has ended.
    pub(crate) fn outbid_higher_epoch(
        &mut self,
        env: &Env,
        members: &Membership,
        out: &mut Outbox<Effect>,
    ) -> bool {
        let epoch = self.store.newest.epoch;
        let above = members
            .peers()
            .values()
            .filter(|peer| peer.alive && !peer.forked)
            .filter_map(|peer| peer.heartbeat.as_ref())
            .any(|beat| beat.epoch > epoch);
        let view = self.view(env, members);
        if !above || !view.leads() {
            return false;
        }

        if self.record().is_some_and(|record| view.has_missed_a_confirmation(record)) {
            let why = "an operator has let other nodes go on without this one";
            self.step_aside(env, members, why, env.timing.election, out);
        } else {
            self.stand(env, members, self.next_epoch(env), out);
        }
        true
    }

    /// Steps down, and stands again after `pause` unless another node leads by then.
    pub(crate) fn step_aside(
        &mut self,
        env: &Env,
        members: &Membership,
        why: &str,
        pause: Span,
        out: &mut Outbox<Effect>,
    ) {
        self.step_down(env, members, why, out);
        self.election.stand_at = Some(env.now + pause);
    }

    /// R27: this node neither leads nor follows while another machine has its name.
    pub(crate) fn withdraw(&mut self, env: &Env, members: &Membership, out: &mut Outbox<Effect>) {
        self.step_down(env, members, "another machine runs under this node's name", out);
        self.election.leader = None;
    }
}

impl View<'_> {
    pub(super) fn withholds_authority(self, to: &NodeId) -> bool {
        if !Rule::ProofIsSpent.holds() {
            return false;
        }
        let (Some(peer), Some(record)) = (self.peers().get(to), self.record()) else { return true };
        if self.members.is_contested(self.env, to) {
            return true;
        }
        let counts = record.voters != record.old_voters && record.old_voters.contains_key(to);

        // Another coordinator may have been elected meanwhile, and may have proved an earlier
        // instance of that node dead. Such a coordinator would have had its majority, and asked for
        // the proof, before the node's current instance started.
        let followed = self.followed_at().is_some_and(|at| at >= peer.run_since);
        if Rule::AuthorityIsConfirmed.holds() && !followed {
            return true;
        }

        // The committed record may still hold a grant that the pending record removes because of
        // the proof.
        let under_way = Rule::AuthorityAwaitsMove.holds()
            && self.coordinating().is_some_and(|c| c.committed != Some(record.stamp));
        // A proof that the old voter set still depends on is not spent yet either (H10).
        peer.is_proved_dead()
            && (under_way
                || counts
                || record.grants.values().any(|grant| grant.owner == *to)
                || record.roles.values().any(|roles| roles.contains_key(to)))
    }

    /// R12: the message that gives authority to a node's live instance. It is withheld while it
    /// would give back a grant that a proof has ended.
    pub(crate) fn commit_notice(self, to: &NodeId) -> Option<Message> {
        let coordinator = self.coordinating()?;
        let (epoch, stamp) = (coordinator.epoch, coordinator.committed?);
        self.peers().get(to).filter(|peer| peer.alive)?.session.live()?;
        (!self.withholds_authority(to)).then_some(Message::Committed { epoch, stamp })
    }

    /// Whether this coordinator has committed a record, and has none in flight (R8, H2).
    pub(crate) fn may_propose(self) -> bool {
        self.coordinating().is_some_and(|it| it.committed.is_some() && it.proposal.is_none())
    }

    /// Whether a record is in flight that need not hold up a fencing. A silent peer may have this
    /// record or the committed one, so both must give the same turns (R6).
    pub(crate) fn may_fence_before_commit(self) -> bool {
        let coordinator = self.coordinating().filter(|it| it.committed.is_some());
        coordinator.and_then(|it| it.proposal.as_ref()).is_some_and(|it| it.fences_alike)
    }
}
