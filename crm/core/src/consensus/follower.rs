//! The voter's and follower's side: accepting records (R3, R9) and applying committed ones (R10).

use super::authority::Applied;
use super::election::Role;
use super::election_state::Leader;
use super::stored_state::After;
use super::{Consensus, Effect};
use crate::data::packet::Message;
use crate::data::record::Record;
use crate::data::status::event::EventData;
use crate::env::Env;
use crate::membership::Membership;
use crate::outbox::Outbox;
use crate::rules::{Rule, invariant};
use crate::types::id::{Epoch, NodeId, Stamp};
use std::sync::Arc;

impl Consensus {
    /// R9: accepts a record of the sender's own epoch, unless this node's epoch is higher.
    pub(crate) fn on_propose(
        &mut self,
        env: &Env,
        members: &Membership,
        from: &NodeId,
        epoch: Epoch,
        mut record: Record,
        out: &mut Outbox<Effect>,
    ) {
        if epoch < self.store.newest.epoch {
            let epoch = self.store.durable().epoch;
            out.send(from, Message::Behind { epoch });
            return;
        }
        if self.coordinating().is_some() && epoch == self.store.newest.epoch {
            return;
        }

        if record.config.text.is_empty() {
            let own = self.record().map(|own| own.config.clone()).unwrap_or_default();
            if own.digest != record.config.digest {
                out.send(from, Message::ConfigWanted { stamp: record.stamp });
                return;
            }
            record.config = own;
        }

        if record.stamp == self.stamp() && epoch == self.store.newest.epoch {
            if self.store.durable().stamp == record.stamp && self.store.durable().epoch == epoch {
                let store = self.store.newest.store;
                out.send(from, Message::Accepted { epoch, stamp: record.stamp, store });
            }
            return;
        }

        let newer = if Rule::StampHasEpoch.holds() && Rule::Restamp.holds() {
            record.stamp > self.stamp()
        } else {
            record.stamp.version > self.stamp().version || epoch > self.store.newest.epoch
        };
        if !newer || self.refuses_history(env, members, from, &record, out) {
            return;
        }

        if epoch > self.store.newest.epoch {
            self.adopt_epoch(env, members, epoch, out);
        }
        if matches!(self.election.role, Role::Candidate(_)) {
            self.election.role = Role::Follower;
        }
        self.drop_asking();

        let stamp = record.stamp;
        let new_config = self.replace_record(env, record, out);
        let timing = if new_config { self.use_newest_config(env, out) } else { env.timing };
        out.push(Effect::ReviewGroups);

        self.election.stand_at = Some(env.now + timing.deadtime + timing.election);
        self.persist(env, members, After::Accepted { to: from.clone(), epoch, stamp }, out);
        if !Rule::ObeyCommittedOnly.holds() {
            self.authority.committed_hint = Some((epoch, stamp));
        }
    }

    /// R10: the session has already checked that the notice is addressed to this daemon instance.
    pub(crate) fn on_committed(
        &mut self,
        env: &Env,
        members: &Membership,
        from: &NodeId,
        epoch: Epoch,
        stamp: Stamp,
        out: &mut Outbox<Effect>,
    ) {
        if epoch < self.store.newest.epoch {
            let epoch = self.store.durable().epoch;
            out.send(from, Message::Behind { epoch });
            return;
        }
        if self.coordinating().is_none() {
            // The sender of a commit is the coordinator: the report about this record goes there at
            // once.
            let report_seen = self.election.leader.as_ref().map_or(0, |leader| leader.report_seen);
            self.election.follow(Leader { node: from.clone(), epoch, heard: env.now, report_seen });
        }
        self.authority.committed_hint = Some((epoch, stamp));
        self.apply_if_committed(env, members, out);
    }

    /// Applies the newest record once it is both durable here and known to be committed. A node
    /// never applies an older one: its newer record will be committed or replaced soon.
    pub(crate) fn apply_if_committed(
        &mut self,
        env: &Env,
        members: &Membership,
        out: &mut Outbox<Effect>,
    ) {
        let Some((epoch, stamp)) = self.authority.committed_hint else { return };
        if epoch != self.store.durable().epoch
            || epoch != self.store.newest.epoch
            || stamp != self.store.durable().stamp
            || stamp != self.stamp()
            || self.authority.applied.as_ref().is_some_and(|applied| applied.record.stamp == stamp)
        {
            return;
        }
        self.apply_newest(env, members, out);
    }

    /// Applies the newest record.
    pub(super) fn apply_newest(
        &mut self,
        env: &Env,
        members: &Membership,
        out: &mut Outbox<Effect>,
    ) {
        let (Some(record), Some(cluster)) = (self.store.newest.record.clone(), env.config.clone())
        else {
            return;
        };
        if self.authority.unreadable_config.is_some() {
            return;
        }

        invariant!(record.stamp == self.store.durable().stamp, "it applies an unwritten record");
        invariant!(
            self.authority.applied.as_ref().is_none_or(|it| it.record.stamp <= record.stamp),
            "it applies an older record"
        );

        let first = self.authority.applied.is_none();
        let voters = |record: &Record| (record.voters.clone(), record.old_voters.clone());
        let new_voters = self
            .authority
            .applied
            .as_ref()
            .is_some_and(|applied| voters(&applied.record) != voters(&record));
        let new_config = self.authority.applied.as_ref().is_none_or(|applied| {
            applied.record.config.digest != record.config.digest
                || applied.record.retired != record.retired
                || applied.record.rollouts != record.rollouts
                || applied.record.handovers != record.handovers
                || (!record.retired.is_empty()
                    && !applied.record.grants.keys().eq(record.grants.keys()))
        });

        self.store.newest.committed = Some((record.stamp, record.fingerprint()));
        // This instance may decide a tie once a live coordinator has sent it a committed record in
        // which it votes (R6, H6).
        if record.voters.get(&env.id) == Some(&self.store.newest.store) {
            self.authority.joined = true;
        }

        let was_removed = self.authority.applied.as_ref().is_some_and(|applied| applied.removed);
        let removal = self.view(env, members).removal();
        let removed = removal.is_some();
        if let Some(removal) = removal.filter(|_| !was_removed) {
            out.event(EventData::Removed { message: removal.to_string() });
        } else if first {
            out.event(match env.is_witness() {
                true => EventData::StateStored { version: record.stamp },
                false => EventData::StateApplied { version: record.stamp },
            });
        }

        self.authority.applied = Some(Applied { record: Arc::new(record), cluster, removed });
        if new_config {
            self.bound_lease(env);
        }
        out.push(Effect::Applied { new_voters, new_config });
    }
}
