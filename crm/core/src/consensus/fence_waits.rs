//! Why a silent node is not switched off yet: it may be paused, be booting after a planned
//! power-down, or hold nothing up (R40). These rules only delay a fencing. They prove nothing.

use super::{Consensus, Effect, View};
use crate::data::record::Record;
use crate::env::Env;
use crate::membership::Membership;
use crate::membership::peer::Peer;
use crate::outbox::Outbox;
use crate::types::id::{NodeId, Stamp};
use crate::types::time::{Span, Time};
use crm_collections::{SortedMap, SortedSet};

/// How much later than this one a server may be up when a site is powered on.
const SLOWEST_BOOT: Span = Span::secs(600);
/// How long the daemon may take to start once its machine has a network.
const SLOWEST_DAEMON_START: Span = Span::secs(60);
/// How long a machine may take to power itself off after its daemon has left.
const SLOWEST_SHUTDOWN: Span = Span::secs(180);
/// A command may time out before this node's turn comes. Its repetition should succeed.
const COMMAND_COUNTS: Span = Span::secs(60);

/// What the higher components know about this node while a peer is silent.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct OwnState {
    /// This node knows that it cannot reach its clients.
    pub(crate) lacks_network: bool,
    /// A group of this node needs a change of the record.
    pub(crate) needs_decision: bool,
    /// This node is updating, or is about to reboot.
    pub(crate) is_out_of_service: bool,
    pub(crate) has_command: bool,
    /// That command is `crm start --all`.
    pub(crate) starts_cluster: bool,
}

#[derive(Clone, Debug, Default, Hash)]
pub(super) struct FenceWaits {
    own: OwnState,
    last_command: Option<Time>,
    last_cluster_start: Option<Time>,
    follows_power_down: bool,
    /// Since when the machine of each silent node has answered pings.
    machines_up: SortedMap<NodeId, Time>,
    tiebreak_fails: bool,
    /// A node that was paused or had no network could receive no heartbeats. So the tolerated pause
    /// of its peers counts from the end of that outage, and lasts until this time.
    listens_until: Option<Time>,
}

impl FenceWaits {
    pub(super) fn lacks_network(&self) -> bool {
        self.own.lacks_network
    }

    pub(super) fn listen_from(&mut self, env: &Env, from: Time) {
        let pause = env.timing.tolerated_pause;
        self.listens_until = (pause > Span::ZERO).then(|| from + pause);
    }

    pub(super) fn on_pinged(&mut self, env: &Env, answered: bool) {
        if std::mem::replace(&mut self.tiebreak_fails, !answered) && answered {
            self.listen_from(env, env.now);
        }
    }
}

impl Consensus {
    pub(crate) fn on_machine_probed(
        &mut self,
        env: &Env,
        node: NodeId,
        is_up: bool,
        out: &mut Outbox<Effect>,
    ) {
        if is_up {
            self.waits.machines_up.entry(node).or_insert(env.now);
        } else {
            self.waits.machines_up.remove(&node);
        }
        out.push(Effect::Replan);
    }

    /// `None`: no peer is silent. Returns whether the state has changed.
    pub(crate) fn note_own_state(
        &mut self,
        env: &Env,
        members: &Membership,
        own: Option<OwnState>,
    ) -> bool {
        let Some(own) = own else {
            let listens_until = self.waits.listens_until.filter(|until| *until > env.now);
            self.waits = FenceWaits { listens_until, ..FenceWaits::default() };
            return false;
        };

        let shows_power_down = self.view(env, members).shows_power_down();
        let waits = &mut self.waits;
        waits.follows_power_down |= shows_power_down;
        waits.last_command = own.has_command.then_some(env.now).or(waits.last_command);
        waits.last_cluster_start =
            own.starts_cluster.then_some(env.now).or(waits.last_cluster_start);
        if waits.own.lacks_network && !own.lacks_network {
            waits.listen_from(env, env.now);
        }
        std::mem::replace(&mut waits.own, own) != own
    }
}

impl View<'_> {
    /// Whether most nodes have left in order. The last ones may have had no quorum to record that,
    /// so one is enough if all reachable voters have just started.
    fn shows_power_down(self) -> bool {
        let left = self.record().map_or(0, |record| record.intents.leaving.len());
        let nodes = self.env.config.as_ref().map_or(0, |cluster| cluster.nodes.len());
        let beats = self.peers().values().filter_map(|peer| peer.heartbeat.as_ref());
        let all_are_new = self.applied().is_none()
            && self.coordinator().is_some()
            && beats.map(|beat| beat.applied).max() == Some(Stamp::default());
        (left >= 2 && left * 2 >= nodes) || (left >= 1 && all_are_new)
    }

    /// How long after the dead time this node may be switched off.
    pub(crate) fn pause_of(self, node: &NodeId) -> Span {
        let timing = self.env.timing;
        let peer = self.peers().get(node);
        match (peer.and_then(|it| it.heard), peer.and_then(|it| it.reported_off)) {
            (None, _) => Span::ZERO,
            (Some(_), None) => timing.tolerated_pause,
            (Some(heard), Some(off)) => {
                off.since.since(heard + timing.deadtime).min(timing.tolerated_pause)
            }
        }
    }

    /// The end of the peer's tolerated pause, counted from when this node could receive heartbeats
    /// again. The ports of a switch come back one after the other.
    pub(crate) fn listens_until(self, node: &NodeId) -> Option<Time> {
        let peer = self.peers().get(node).filter(|it| it.reported_off.is_none())?;
        let pause =
            peer.heard.map(|_| self.env.timing.tolerated_pause).filter(|it| *it > Span::ZERO)?;
        let reachable = self.peers().values().filter(|it| it.alive);
        let in_company = reachable.map(|it| it.alive_since).min();
        self.consensus.waits.listens_until.max(in_company.map(|since| since + pause))
    }

    /// By how much all turns of a tie are postponed.
    pub(super) fn pause_in_tie(self, missing: &SortedSet<NodeId>) -> Span {
        let pauses = missing.iter().map(|node| self.pause_of(node));
        pauses.max().unwrap_or_default()
    }

    /// The turns count from the first node that fell silent. In a larger cluster the last one gets
    /// its pause too, or the time to shut down if all have left in order.
    pub(super) fn last_pause_ends(self, missing: &SortedSet<NodeId>) -> Option<Time> {
        let is_patient = missing.len() > 1 && self.pause_in_tie(missing) > Span::ZERO;
        let record = self.record().filter(|_| is_patient)?;
        let has_left =
            |node| record.intents.leaving.contains(node) && record.groups_run_by(node) == 0;
        let all_have_left = missing.iter().all(has_left);

        let ends = missing.iter().filter_map(|node| {
            let peer = self.peers().get(node).filter(|it| it.reported_off.is_none())?;
            Some(peer.heard? + if all_have_left { SLOWEST_SHUTDOWN } else { self.pause_of(node) })
        });
        ends.max().map(|at| at + self.env.timing.keepalive * 2)
    }

    /// How long to wait for the boot of a node from which this daemon has never received a
    /// heartbeat.
    pub(crate) fn boot_wait(self, node: &NodeId) -> Span {
        let timing = self.env.timing;
        let usual = timing.initdead.max(timing.deadtime);
        if !self.may_be_booting(node) {
            return usual;
        }
        match self.peers().get(node).and_then(|peer| peer.reported_off) {
            Some(off) if off.is_provable => timing.deadtime,
            None if !self.is_cluster_started() => usual.max(self.longest_boot(node)),
            _ => usual,
        }
    }

    /// A machine that has a network is at the end of its boot.
    fn longest_boot(self, node: &NodeId) -> Span {
        let up = self.consensus.waits.machines_up.get(node);
        let left = up.map(|since| since.since(self.env.started) + SLOWEST_DAEMON_START);
        left.unwrap_or(SLOWEST_BOOT).min(SLOWEST_BOOT)
    }

    /// Whether the site was powered down in order, and fencing could catch this node in its boot.
    pub(crate) fn may_be_booting(self, node: &NodeId) -> bool {
        let (now, deadtime) = (self.env.now, self.env.timing.deadtime);
        let sends = |peer: &Peer| peer.links.iter().any(|link| link.delivers(now, deadtime));
        self.consensus.waits.follows_power_down
            && self.peers().get(node).is_some_and(|peer| peer.heard.is_none() && !sends(peer))
            && self.env.config.as_ref().is_some_and(|cluster| cluster.has_device(node))
    }

    /// R15: a stopped cluster fences no node for a quorum, until an operator starts it here.
    pub(crate) fn stays_stopped(self, record: &Record) -> bool {
        record.intents.cluster_stopped && !self.is_cluster_started()
    }

    fn is_cluster_started(self) -> bool {
        self.is_recent(self.consensus.waits.last_cluster_start)
    }

    fn is_recent(self, command: Option<Time>) -> bool {
        command.is_some_and(|at| self.env.now.since(at) < COMMAND_COUNTS)
    }

    /// A node without a network lets its first turn pass, so that the other side wins.
    pub(super) fn passes_first_turn(self) -> bool {
        self.consensus.waits.own.lacks_network && self.tie_authority()
    }

    /// Whether the node is one of a pair, is in standby, and runs nothing.
    fn is_idle(self, node: &NodeId) -> bool {
        self.record().is_some_and(|record| self.is_idle_in(record, node))
    }

    fn is_idle_in(self, record: &Record, node: &NodeId) -> bool {
        let Some(applied) = self.applied() else { return false };
        record.intents.standby.contains(node)
            && record.grants.values().all(|grant| grant.owner != *node)
            && record.voters.len() <= 2
            && applied.cluster.nodes.len() == 2
    }

    /// Whether the node is idle because of `crm reboot`. Once its update has ended, such a node
    /// stands in for a peer that is gone (R44).
    fn is_idle_for_reboot(self, node: &NodeId) -> bool {
        let run = self.record().and_then(|record| record.reboot.as_ref());
        run.is_some_and(|run| run.owns_standby_of(node))
    }

    /// Whether this node is idle for a reboot. As the coordinator it ends the run when its peer
    /// falls silent, but cannot commit that. So the applied record counts too.
    pub(super) fn is_being_rebooted(self) -> bool {
        let me = &self.env.id;
        let mut records = self.record().into_iter().chain(self.applied().map(|it| &*it.record));
        records.any(|record| {
            record.reboot.as_ref().is_some_and(|run| run.owns_standby_of(me))
                && self.is_idle_in(record, me)
        })
    }

    fn has_applied_newest(self) -> bool {
        self.applied().is_some_and(|applied| applied.record.stamp == self.stamp())
    }

    /// Whether this node fences no peer in a tie. An idle node does not power off its working peer.
    /// The working peer leaves the idle node on, as long as nothing waits for a decision.
    pub(crate) fn abstains_in_tie(self, missing: &SortedSet<NodeId>) -> bool {
        let is_off = |node| self.peers().get(node).is_some_and(|it| it.reported_off.is_some());
        let Some(record) = self.record().filter(|_| !missing.iter().all(is_off)) else {
            return false;
        };
        if !missing.iter().all(|node| self.is_idle(node)) {
            return match self.is_being_rebooted() {
                true => !self.stands_in_for(missing),
                false => self.is_idle(&self.env.id),
            };
        }

        let waits = &self.consensus.waits;
        let is_awaited = |node| record.ledgers.values().any(|it| it.standbys.contains_key(node));
        !waits.own.needs_decision
            && !self.is_recent(waits.last_command)
            && self.has_applied_newest()
            && !missing.iter().any(is_awaited)
    }

    /// R44: the update itself may have cut the link, so silence does not show that a peer is gone.
    fn stands_in_for(self, missing: &SortedSet<NodeId>) -> bool {
        !self.consensus.waits.own.is_out_of_service
            && missing.iter().all(|node| self.shows_by_an_address(node))
            && self.may_go_on_alone()
    }

    /// Whether the other side is known to abstain, so that every turn is this node's.
    pub(super) fn has_no_rival(self, missing: &SortedSet<NodeId>) -> bool {
        missing.first().is_some_and(|node| self.is_idle(node) && !self.is_idle_for_reboot(node))
            && !self.is_idle(&self.env.id)
            && self.has_applied_newest()
    }
}
