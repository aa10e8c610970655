//! Leases (R13). A follower's lease counts from its own send time. The coordinator's lease comes
//! from its quorum. After a stall, a lease keeps groups running but starts none until it is
//! renewed.

use super::quorum::{Weight, weigh};
use super::{Consensus, Effect, View};
use crate::data::packet::Heartbeat;
use crate::data::record::Record;
use crate::env::Env;
use crate::membership::Membership;
use crate::model::WITNESS;
use crate::outbox::Outbox;
use crate::rules::Rule;
use crate::types::id::{Epoch, Incarnation, NodeId};
use crate::types::time::{Span, Time};
use crm_collections::SortedSet;
use std::cmp::Reverse;

impl Consensus {
    /// The lease length L in force. A longer one counts once its record is applied, a shorter one
    /// at once.
    fn lease_length(&self, env: &Env) -> Span {
        let applied = self.authority.applied.as_ref().map(|applied| applied.cluster.timing.lease);
        applied.map_or(env.timing.lease, |lease| lease.min(env.timing.lease))
    }

    /// Shortens a lease that was renewed under a longer L, when a new configuration is applied.
    pub(super) fn bound_lease(&mut self, env: &Env) {
        let latest = env.now + self.lease_length(env);
        self.authority.shorten_lease(latest);
    }

    /// The coordinator acknowledged the heartbeat that this node sent at `sent`. `left` is the rest
    /// of the coordinator's own lease, so that a chain of leases is no longer than one (H9).
    pub(crate) fn renew_lease(
        &mut self,
        env: &Env,
        epoch: Epoch,
        sent: Time,
        left: Span,
        out: &mut Outbox<Effect>,
    ) {
        // The clock of an earlier daemon instance may be ahead of this one's.
        if epoch != self.store.durable().epoch || epoch != self.store.newest.epoch || sent > env.now
        {
            return;
        }
        let left = if Rule::LeaseIsNested.holds() { left } else { self.lease_length(env) };
        let from = if Rule::LeaseFromSendTime.holds() { sent } else { env.now };
        let until = from + self.lease_length(env).min(left);
        if until <= env.now {
            return;
        }
        if self.authority.trusted_lease_until().is_none_or(|now_until| now_until <= env.now) {
            out.push(Effect::ReviewGroups);
        }
        self.authority.extend_lease(until);
    }

    /// Sends an early heartbeat after a record was written, if a third of the lease has passed.
    /// Only a heartbeat that names the newest record renews a lease (R13). While records follow
    /// each other faster than heartbeats, no regular heartbeat would name it.
    pub(super) fn ask_for_renewal(
        &self,
        env: &Env,
        coordinator: &NodeId,
        out: &mut Outbox<Effect>,
    ) {
        let left = self.authority.trusted_lease_until().map(|until| until.since(env.now));
        if left.is_none_or(|left| left * 3 < self.lease_length(env) * 2) {
            out.push(Effect::SendHeartbeat(coordinator.clone()));
        }
    }

    /// Drops a lease that has run out.
    pub(crate) fn lapse_lease(&mut self, out: &mut Outbox<Effect>) {
        if let Some(until) = self.authority.drop_lease() {
            out.push(Effect::LeaseEnded(until));
        }
        out.push(Effect::ReviewGroups);
    }

    /// After a stall, a follower needs a renewal before it starts anything, and a coordinator needs
    /// a quorum before it decides anything. The lease ends when it would have ended anyway.
    pub(super) fn doubt_lease(&mut self, env: &Env, members: &Membership) {
        let as_coordinator = self.view(env, members).coordinator_lease_until();
        self.authority.doubt_lease(as_coordinator);
        if let Some(coordinator) = self.coordinating_mut() {
            coordinator.acknowledged.clear();
        }
    }

    /// A node answered a heartbeat that this node sent at `sent`.
    pub(crate) fn on_acknowledged_beat(
        &mut self,
        env: &Env,
        from: &NodeId,
        beat: &Heartbeat,
        sent: Time,
    ) {
        let mine = env.id.clone();
        let now = env.now;
        let epoch = self.store.newest.epoch;
        let Some(coordinator) = self.coordinating_mut() else { return };
        // The voter set is checked when the lease is computed: a node may become a voter meanwhile.
        if beat.epoch == epoch && beat.coordinator.as_ref() == Some(&mine) && sent <= now {
            let newest = coordinator.acknowledged.entry(from.clone()).or_insert(sent);
            *newest = (*newest).max(sent);
        }
    }
}

impl View<'_> {
    /// The coordinator answers such a heartbeat at once, before the next record outdates it.
    pub(crate) fn asks_for_renewal(self, from: &NodeId, heartbeat: &Heartbeat) -> bool {
        let missed = self.peers().get(from).is_some_and(|peer| {
            self.env.now.since(peer.renewed) * 3 >= self.consensus.lease_length(self.env)
        });
        missed && heartbeat.stamp == self.stamp() && self.coordinating().is_some()
    }

    /// Until when the next record waits for a follower. A quorum can leave a follower always one
    /// record behind, so that its lease is never renewed. After a third of that lease, the
    /// coordinator waits once, for at most two keepalives.
    pub(crate) fn awaits_follower_until(self) -> Option<Time> {
        let elected = self.coordinating()?.elected;
        let patience = self.env.timing.keepalive * 2;
        let behind = self.peers().values().filter(|peer| {
            self.env.now.since(peer.heartbeat_at) < patience
                && peer.heartbeat.as_ref().is_some_and(|beat| beat.stamp != self.stamp())
        });
        // A third leaves time for a second try if the renewal is lost.
        let overdue = Span(self.consensus.lease_length(self.env).0 / 3).max(patience);
        let due =
            behind.map(|peer| peer.renewed.max(elected) + overdue).filter(|at| *at <= self.env.now);
        due.max().map(|at| at + patience).filter(|until| *until > self.env.now)
    }

    /// Whether this node holds a lease on which it may act, as the coordinator or as a follower.
    pub(crate) fn lease_holds(self) -> bool {
        let until = match self.coordinating() {
            Some(_) => self.coordinator_lease_until(),
            None => self.consensus.authority.trusted_lease_until(),
        };
        self.is_leased_until(until)
    }

    /// Whether this node's lease has not ended by its own clock, even if it has stalled since. The
    /// watchdog wait counts from that end, so until then groups may run and the watchdog is fed.
    pub(crate) fn lease_lasts(self) -> bool {
        self.lease_holds() || self.is_leased_until(self.consensus.authority.doubted_lease_until())
    }

    fn is_leased_until(self, until: Option<Time>) -> bool {
        if !Rule::LeaseLapses.holds() {
            return true;
        }

        // H16: an instance that has applied no record may have a lease from a term that committed
        // nothing. A record committed meanwhile may list an earlier instance as armed.
        let Some(applied) = self.applied() else { return false };
        // While the applied record lists an earlier instance, this node's silence would be a false
        // proof.
        if applied
            .record
            .armed
            .get(&self.env.id)
            .is_some_and(|armed| armed.run != self.env.incarnation)
        {
            return false;
        }

        until.is_some_and(|until| until > self.env.now)
            && (self.coordinating().is_none() || !self.armed_by_another_instance(&self.env.id))
    }

    /// When the coordinator's lease ends: L after a quorum last received its heartbeat.
    pub(crate) fn coordinator_lease_until(self) -> Option<Time> {
        self.followed_at().map(|time| time + self.consensus.lease_length(self.env))
    }

    /// The latest time at which a quorum is known to have followed this coordinator. No other
    /// coordinator was elected before then.
    pub(super) fn followed_at(self) -> Option<Time> {
        self.followed_by(|_| true)
    }

    /// Like [`Self::followed_at`], without counting the witness.
    pub(crate) fn followed_by_nodes_at(self) -> Option<Time> {
        self.followed_by(|name| name.as_str() != WITNESS)
    }

    fn followed_by(self, counts: fn(&NodeId) -> bool) -> Option<Time> {
        let coordinator = self.coordinating()?;
        let record = self.record()?;
        let proved = self.proved();
        let authority = self.tie_authority();
        let acknowledged = coordinator.acknowledged.iter();
        let mut voters = Vec::from_iter(
            acknowledged.filter(|(name, _)| counts(name) && self.votes(record, name)),
        );
        voters.push((&self.env.id, &self.env.now));
        voters.sort_by_key(|(_, time)| Reverse(**time));

        // The voters join from the newest acknowledgement to the oldest, until they are a quorum.
        let mut present = SortedSet::from([self.env.id.clone()]);
        for (voter, time) in voters {
            present.insert(voter.clone());
            if weigh(record, &present, &proved, authority) == Weight::Decisive {
                return Some(*time);
            }
        }
        None
    }

    /// Whether a peer votes in this record with the store that it has (H22).
    pub(super) fn votes(self, record: &Record, name: &NodeId) -> bool {
        let peer = self.peers().get(name);
        if self.members.may_vote_twice(self.env, Some(record), name) {
            return false;
        }
        let store = peer.and_then(|peer| peer.heartbeat.as_ref()).map(|beat| beat.store);
        [&record.voters, &record.old_voters].into_iter().any(|voters| {
            voters.get(name).is_some_and(|known| store.is_none_or(|store| store == *known))
        })
    }

    pub(crate) fn coordinator_lease_left(self) -> Span {
        if !Rule::LeaseLapses.holds() {
            return self.consensus.lease_length(self.env);
        }
        self.coordinator_lease_until().map_or(Span::ZERO, |until| until.since(self.env.now))
    }

    /// Whether a follower's lease has run out, and has not been dropped yet.
    pub(crate) fn lease_has_expired(self) -> bool {
        self.consensus.authority.lease_until().is_some_and(|until| until <= self.env.now)
            && self.coordinating().is_none()
    }

    pub(crate) fn live_instance(self, name: &NodeId) -> Option<Incarnation> {
        if *name == self.env.id {
            return Some(self.env.incarnation);
        }
        self.peers().get(name).and_then(|peer| peer.session.live())
    }

    /// Whether the committed or proposed record lists an earlier instance of this node as armed.
    /// Its current instance then gets no lease yet, or its silence would be a false proof (H16).
    pub(crate) fn armed_by_another_instance(self, name: &NodeId) -> bool {
        let Some(coordinator) = self.coordinating() else { return true };
        let under_way = self.record().and_then(|record| record.armed.get(name));
        let known = [coordinator.armed.get(name), under_way];
        known.into_iter().flatten().any(|known| self.live_instance(name) != Some(known.run))
    }
}
