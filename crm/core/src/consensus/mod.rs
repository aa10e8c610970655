//! Elections, quorum, leases and the replication of the record.
//!
//! [`Consensus`] has the transitions. The questions that need the peers too are methods of
//! [`View`].

mod authority;
pub(crate) mod coordinator;
mod disk_stall;
mod divergence;
mod dry_run;
mod election;
mod election_state;
pub(crate) mod fence_slots;
pub(crate) mod fence_waits;
mod follower;
mod going_alone;
mod heartbeats;
mod lease;
mod no_coordinator;
mod older_copies;
mod persist;
pub(crate) mod quorum;
mod removal;
mod sanity_limits;
pub(crate) mod store_vote;
mod stored_state;
#[cfg(test)]
pub(crate) mod tests;
mod versions;
mod view;

pub(crate) use election::OVERRIDE_HOLDS;
pub(crate) use view::View;

use crate::data::command::{Origin, Outcome};
use crate::data::record::{Record, Stored};
use crate::data::status::event::EventData;
use crate::env::Env;
use crate::membership::Membership;
use crate::model::Cluster;
use crate::outbox::Outbox;
use crate::rules::{Rule, invariant};
use crate::types::id::{Epoch, NodeId, Stamp};
use crate::types::time::{Span, Time, whole};
use authority::Authority;
use coordinator::Coordinator;
use crm_collections::{SortedMap, SortedSet};
use election::{Confirmation, Role};
use election_state::ElectionState;
use std::hash::{Hash, Hasher};
use std::sync::Arc;
use stored_state::{After, Store};

#[derive(Clone)]
pub(crate) struct Consensus {
    store: Store,
    election: ElectionState,
    authority: Authority,
    /// The silent nodes that the operator confirmed dead, on a side without a coordinator (R20).
    /// Each confirmation holds for one candidacy, and not beyond this time. Several count
    /// together.
    confirmations: SortedMap<NodeId, Confirmation>,
    at_confirmation: older_copies::AtConfirmation,
    waits: fence_waits::FenceWaits,
    probes: going_alone::AddressProbes,
    /// The state of the generator that spreads the election timers.
    random: u64,
}

/// The effects of consensus on the other components.
#[derive(Debug)]
pub(crate) enum Effect {
    ReviewGroups,
    Replan,
    Answer(Origin, Outcome),
    /// This node has moved to a higher epoch.
    NewEpoch,
    Elected(Epoch),
    SteppedDown {
        why: String,
    },
    LeaseEnded(Time),
    /// The newest record has changed. It needs this protocol version.
    RecordReplaced {
        needs: u8,
    },
    /// The newest record has another configuration.
    Configured {
        cluster: Arc<Cluster>,
        text: Arc<str>,
    },
    /// A committed record has been applied.
    Applied {
        new_voters: bool,
        new_config: bool,
    },
    RecordSent(NodeId),
    AnnounceCommit,
    RepeatCommit(NodeId),
    SendHeartbeat(NodeId),
    /// That peer's history has diverged from this node's (H35).
    Diverged(NodeId),
    /// This node follows a coordinator again after it had given way.
    Reunited,
    /// An operator's confirmation now counts as a proof.
    ConfirmedDead(NodeId),
    FenceInTie(SortedSet<NodeId>),
    FenceSuccessor(NodeId),
    CancelFencing,
    /// Count the votes again, with the proofs of the effects before this one.
    CountVotes,
    /// Apply the newest record if it is committed, after the messages before this effect are sent.
    ApplyIfCommitted,
    /// The disk has failed, for this reason.
    Halt(String),
}

impl Consensus {
    pub(crate) fn new(stored: Stored, seed: u64) -> Consensus {
        let heard_of = stored.company.values().map(|stamp| stamp.epoch);
        let winner = stored.fork.as_ref().map(|fork| fork.winner);
        let highest_epoch = heard_of.chain(winner).fold(stored.epoch, Epoch::max);
        Consensus {
            store: Store::new(stored),
            election: ElectionState::new(highest_epoch),
            authority: Authority::default(),
            confirmations: SortedMap::new(),
            at_confirmation: Default::default(),
            waits: Default::default(),
            probes: Default::default(),
            random: seed | 1,
        }
    }

    pub(crate) fn view<'a>(&'a self, env: &'a Env, members: &'a Membership) -> View<'a> {
        View { env, members, consensus: self }
    }

    /// The newest record, which may not be committed yet.
    pub(crate) fn record(&self) -> Option<&Record> {
        self.store.newest.record.as_ref()
    }

    fn stamp(&self) -> Stamp {
        self.store.newest.stamp()
    }

    #[cfg(test)]
    pub(crate) fn term_mut(&mut self) -> Option<&mut Coordinator> {
        self.coordinating_mut()
    }

    fn coordinating(&self) -> Option<&Coordinator> {
        match &self.election.role {
            Role::Coordinator(coordinator) => Some(coordinator),
            _ => None,
        }
    }

    pub(crate) fn coordinating_mut(&mut self) -> Option<&mut Coordinator> {
        match &mut self.election.role {
            Role::Coordinator(coordinator) => Some(coordinator),
            _ => None,
        }
    }

    /// A number below `bound` from the node's own generator (xorshift), to spread timers.
    fn spread(&mut self, bound: u64) -> u64 {
        self.random ^= self.random << 13;
        self.random ^= self.random >> 7;
        self.random ^= self.random << 17;
        self.random.checked_rem(bound).unwrap_or(0)
    }

    /// Takes the state that was read from the disk into use.
    pub(crate) fn load(&mut self, env: &Env, members: &Membership, out: &mut Outbox<Effect>) {
        // That state may have been renamed into place and not synced (AS1). It is written once more
        // before any of it is sent to others.
        self.persist(env, members, After::Nothing, out);
        if let Some(record) = self.record() {
            out.push(Effect::RecordReplaced { needs: record.needs });
        }
        self.use_newest_config(env, out);
        if let Some(fork) = self.store.newest.fork.clone() {
            out.push(Effect::Diverged(fork.node.clone()));
            self.authority.part(fork);
        }
    }

    /// This node did not run for `gap` before `now`, so its lease is in doubt (R13).
    pub(crate) fn after_stall(
        &mut self,
        env: &Env,
        members: &Membership,
        now: Time,
        gap: Span,
        out: &mut Outbox<Effect>,
    ) {
        if Rule::StallSuspendsStarts.holds() {
            self.doubt_lease(env, members);
        }
        if let Some(stand) = &mut self.election.stand_at {
            *stand = (*stand).max(now + env.timing.deadtime);
        }
        self.store.after_stall(now, gap);
        if gap >= env.timing.deadtime {
            self.probes.after_stall();
            self.waits.listen_from(env, now + env.timing.keepalive * 2);
        }
        out.push(Effect::ReviewGroups);
        out.event(EventData::Stalled { gap: whole(gap) });
    }

    /// Asserts the conditions that hold between any two inputs.
    pub(crate) fn check_invariants(&self, env: &Env) {
        let (stored, durable) = (&self.store.newest, self.store.durable());
        invariant!(durable.epoch <= stored.epoch, "the epoch went back");

        let epoch = match &self.election.role {
            Role::Candidate(candidate) => candidate.epoch,
            Role::Coordinator(coordinator) => coordinator.epoch,
            Role::Follower | Role::Asking(_) => return,
        };
        invariant!(epoch == stored.epoch, "a candidacy or term outlived its epoch");
        invariant!(stored.vote.as_ref() == Some(&env.id), "it stands without its own vote");
        invariant!(!env.is_witness(), "a witness stands for election");
    }
}

impl Hash for Consensus {
    fn hash<H: Hasher>(&self, state: &mut H) {
        let Consensus { store, election, authority, confirmations, waits, probes, .. } = self;
        (store, confirmations, &self.at_confirmation, waits, probes).hash(state);

        (&election.role, election.highest_epoch(), election.stand_at).hash(state);
        election.leader.as_ref().map(|it| (&it.node, it.epoch, it.heard)).hash(state);

        authority.applied.as_ref().map(|applied| applied.record.stamp).hash(state);
        (authority.joined, authority.committed_hint).hash(state);
        (authority.trusted_lease_until(), authority.doubted_lease_until()).hash(state);
        let fork = authority.fork().map(|it| (it.winner, it.refused));
        (fork, authority.unreadable_config.is_some()).hash(state);
    }
}
