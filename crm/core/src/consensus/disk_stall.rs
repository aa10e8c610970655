//! Handles a disk that neither completes nor fails a write, as with a lost path or a controller
//! that retries for ever.
//!
//! The node's heartbeats continue. So no peer would stand against a coordinator that cannot commit,
//! or take over from an owner that cannot apply records. Such a coordinator therefore lets another
//! node lead. In the end the node treats the write as failed (AS1), and its daemon exits. The peers
//! then handle it like any silent node.

use super::{Consensus, Effect, View};
use crate::data::packet::Heartbeat;
use crate::data::status::Warning;
use crate::data::status::event::EventData;
use crate::env::Env;
use crate::membership::Membership;
use crate::model::Cluster;
use crate::outbox::Outbox;
use crate::rules::Rule;
use crate::types::time::{Span, Time, whole};

/// A write that takes longer is reported. A healthy disk needs milliseconds, a very busy one a
/// second.
const SLOW: Span = Span::secs(5);

/// A write that takes longer has failed. A guest of VMware waits this long for its storage.
const STUCK: Span = Span::secs(180);

/// The shorter limit for a node that runs no group, and whose vote the other nodes wait for. Their
/// groups may be frozen meanwhile. The limit exceeds the kernel's timeout for one command (30 s on
/// most systems).
const STUCK_IF_AWAITED: Span = Span::secs(40);

/// How long a coordinator that has stepped down leaves the elections to the others.
const STANDS_AGAIN: Span = Span::secs(40);

/// The least time between two step-downs. If every disk is slow, changing the coordinator does not
/// help.
const GIVES_WAY_AGAIN: Span = Span::secs(60);

impl Consensus {
    /// Reports a slow write, and ends the daemon if the write takes too long.
    pub(crate) fn watch_store(
        &mut self,
        env: &Env,
        members: &Membership,
        out: &mut Outbox<Effect>,
    ) {
        let Some(waits) = self.store_waits(env) else { return };
        let limit = self.view(env, members).store_limit();
        if waits >= limit && Rule::StuckDiskFails.holds() {
            out.push(Effect::Halt(format!(
                "the store has not answered for {waits:#}: its disk hangs. Until it answers this node \
                 votes for nothing and starts nothing. The kernel's log names the disk"
            )));
            return;
        }

        if waits >= SLOW && !self.store.slow {
            self.store.slow = true;
            out.event(EventData::StoreSlow { message: slow(waits, limit).to_string() });
        }

        // Leases are renewed only for nodes that have the newest record, and it has not been sent
        // yet (H8).
        if self.coordinating().is_some()
            && waits >= self.may_still_coordinate_for(env)
            && self.store.gave_way.is_none_or(|at| env.now.since(at) >= GIVES_WAY_AGAIN)
            && self.view(env, members).another_can_lead(self.store.durable().stamp)
        {
            self.store.gave_way = Some(env.now);
            self.step_aside(
                env,
                members,
                "its store does not answer, and another node can lead",
                STANDS_AGAIN,
                out,
            );
        }
    }

    /// How long a coordinator waits for its own disk before it steps down. With watchdogs, this
    /// leaves time for an election before the leases expire, because they are not renewed
    /// meanwhile.
    fn may_still_coordinate_for(&self, env: &Env) -> Span {
        let counted = |cluster: &Cluster| cluster.nodes.iter().any(|node| node.watchdog.is_some());
        match env.config.as_deref().is_some_and(counted) {
            true => SLOW.min(Span(env.timing.lease.0 / 4)),
            false => SLOW,
        }
    }

    /// A write has completed.
    pub(super) fn store_answers(&mut self, waited: Span, out: &mut Outbox<Effect>) {
        if self.store.slow && self.store.writes_since().is_none() {
            self.store.slow = false;
            out.event(EventData::StoreAnswers { waited: whole(waited) });
        }
    }

    /// How long the oldest write has been under way.
    fn store_waits(&self, env: &Env) -> Option<Span> {
        self.store.writes_since().map(|given| env.now.since(given))
    }
}

impl View<'_> {
    /// How long a write may hang. The shorter limit applies only if the exit of this daemon stops
    /// no group, and unblocks a peer whose own disk has completed the write.
    fn store_limit(self) -> Span {
        let own = self.durable();
        let awaits_vote = |beat: &Heartbeat| {
            let is_undecided = beat.applied < beat.stamp || beat.stamp.epoch < beat.epoch;
            is_undecided && (beat.epoch, beat.stamp) > (own.epoch, own.stamp)
        };
        let peers = self.peers().values().filter(|peer| peer.alive);
        let is_awaited = peers.filter_map(|peer| peer.heartbeat.as_ref()).any(awaits_vote);
        // After a reload, groups run although this instance has applied no record yet.
        let known = self.last_known_state();
        let is_idle = known.is_none_or(|(record, _)| record.groups_run_by(&self.env.id) == 0);
        if is_awaited && is_idle { STUCK_IF_AWAITED } else { STUCK }
    }

    pub(super) fn store_deadline(self) -> Option<Time> {
        let given = self.consensus.store.writes_since()?;
        let leads_on =
            self.coordinating().map(|_| self.consensus.may_still_coordinate_for(self.env));
        let after = [Some(SLOW), Some(self.store_limit()), leads_on].into_iter().flatten();
        after.map(|span| given + span).filter(|due| *due > self.env.now).min()
    }

    /// For `crm status`.
    pub(crate) fn store_warning(self) -> Option<Warning> {
        let waits = self.consensus.store_waits(self.env).filter(|_| self.consensus.store.slow)?;
        Some(slow(waits, self.store_limit()))
    }
}

fn slow(waits: Span, limit: Span) -> Warning {
    Warning::DiskStalled { waited: whole(waits), limit }
}
