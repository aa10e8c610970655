//! A tie: exactly half of the voters are present. They may decide only after the other half is
//! proved dead (R6, R16, R20, H30).

use super::Role;
use crate::consensus::fence_slots::Turn;
use crate::consensus::quorum::{Weight, weigh};
use crate::consensus::{Consensus, Effect, View};
use crate::data::output::Output;
use crate::data::status::event::EventData;
use crate::env::Env;
use crate::membership::Membership;
use crate::outbox::Outbox;
use crate::rules::Rule;
use crate::types::id::NodeId;
use crate::types::time::{Span, Time, whole};
use crm_collections::SortedSet;

impl Consensus {
    pub(super) fn prepare_tie(
        &mut self,
        env: &Env,
        members: &Membership,
        powered_off: &SortedSet<NodeId>,
        missing: &SortedSet<NodeId>,
        out: &mut Outbox<Effect>,
    ) {
        let turn = self.view(env, members).turn(missing);
        let are_off = missing.is_subset(powered_off);
        let address = env.config.as_ref().and_then(|cluster| cluster.tiebreak_ping.clone());
        let now = env.now;
        let Role::Asking(asking) = &mut self.election.role else { return };
        let epoch = asking.epoch;

        if are_off {
            // The nodes are off already. The candidacy only has to prove it.
            self.stand(env, members, epoch, out);
            return;
        }

        if turn == Turn::Never {
            let until = asking.until;
            asking.fence_at = None;
            return self.give_up_at(env, until, out);
        }
        if let Turn::Later { at } = turn {
            let first = asking.fence_at.is_none();
            (asking.fence_at, asking.pinged) = (Some(at), None);
            asking.until = asking.until.max(at + Span::millis(1));
            if first {
                self.report_tie_wait(env, members, missing, at, out);
            }
            return;
        }

        let fence_at = asking.fence_at.map_or(now, |at| at.min(now));
        asking.fence_at = Some(fence_at);
        asking.until = asking.until.max(fence_at + Span::millis(1));

        // The last check before fencing. This node has just checked which peers are reachable.
        let Role::Asking(asking) = &mut self.election.role else { return };
        match (address, asking.pinged) {
            (Some(address), None) => {
                asking.pinged = Some(false);
                asking.until = now + env.timing.deadtime;
                out.output(Output::Ping { address });
            }
            (Some(_), Some(false)) if now >= asking.until => {
                self.election.role = Role::Follower;
                self.back_off(env);
            }
            (Some(_), Some(false)) => {}
            _ => self.stand(env, members, epoch, out),
        }
    }

    fn report_tie_wait(
        &self,
        env: &Env,
        members: &Membership,
        missing: &SortedSet<NodeId>,
        at: Time,
        out: &mut Outbox<Effect>,
    ) {
        let wait = whole(at.since(env.now));
        let view = self.view(env, members);
        out.event(match view.fences_second(missing) {
            _ if view.passes_first_turn() => EventData::TieWaitsWithoutNetwork { wait },
            true => EventData::TieWaits { nodes: missing.clone(), wait },
            // The wait for a pause has its own event.
            false if at.since(env.now) <= view.pause_in_tie(missing) => return,
            false => EventData::TieWaitsForTurn { wait },
        });
    }

    pub(crate) fn on_pinged(&mut self, env: &Env, answered: bool) {
        self.waits.on_pinged(env, answered);
        if let Role::Asking(asking) = &mut self.election.role
            && asking.pinged == Some(false)
            && answered
        {
            asking.pinged = Some(true);
        }
    }
}

impl View<'_> {
    /// R6, R16: whether this daemon instance may decide a tie. Being the only voter gives no such
    /// right: while `old_voters` has more nodes, the record may never have been committed, and one
    /// of them may have been elected since. Once both sets name only this node, there is no tie.
    pub(crate) fn tie_authority(self) -> bool {
        self.consensus.authority.joined || !Rule::TieNeedsAuthority.holds()
    }

    /// H30: this node may fence `missing` to win if it has authority, and each of them is silent
    /// and has a device. R15: a tie does not restart a cluster that the operator has stopped.
    pub(super) fn tie_is_possible(self, missing: &SortedSet<NodeId>) -> bool {
        let (Some(cluster), Some(record)) = (&self.env.config, self.record()) else { return false };
        let silent = |node: &NodeId| {
            self.peers().get(node).is_some_and(|peer| {
                !peer.alive && (peer.heard.is_some() || self.env.startup_wait_is_over())
            })
        };
        !missing.is_empty()
            && self.tie_authority()
            && !self.stays_stopped(record)
            && record.intents.maintenance.is_none()
            && missing
                .iter()
                .all(|node| silent(node) && (cluster.has_device(node) || self.silence_proves(node)))
    }

    /// Whether the other side has the first turn in a tie. The side with the lower total `priority`
    /// goes second; if equal, the one with fewer groups. Only the record counts, never volatile
    /// state.
    pub(in crate::consensus) fn fences_second(self, missing: &SortedSet<NodeId>) -> bool {
        let (Some(cluster), Some(record)) = (&self.env.config, self.record()) else { return false };
        let stake = |node: &NodeId| {
            let owned = record.grants.iter().filter(|(_, grant)| grant.owner == *node);
            let priority =
                |group| cluster.group(group).map_or(0, |group| i64::from(group.priority));
            let important: i64 = owned.map(|(group, _)| priority(group)).sum();
            (important, record.groups_run_by(node))
        };
        let mine = stake(&self.env.id);
        missing.iter().any(|other| {
            let theirs = stake(other);
            theirs > mine || (theirs == mine && self.env.id > *other)
        })
    }

    /// The peers that receive nothing from this node, and so are about to fence it in a tie. If
    /// this node has the first turn, it counts those peers as lost and uses that turn, as after a
    /// cut link (R28).
    pub(crate) fn peers_to_cut_off(self) -> Vec<NodeId> {
        let (Some(record), Some(cluster)) = (self.record(), self.env.config.as_ref()) else {
            return Vec::new();
        };
        let alive = self.peers().iter().filter(|(_, peer)| peer.alive);
        let (deaf, receiving): (Vec<_>, Vec<_>) = alive
            .partition(|(_, peer)| self.members.receives_nothing(self.env, peer, self.env.now));
        let present: SortedSet<NodeId> =
            receiving.into_iter().map(|(name, _)| name).chain([&self.env.id]).cloned().collect();
        let Weight::Tie(missing) = weigh(record, &present, &self.proved(), true) else {
            return Vec::new();
        };
        let can_win = missing.iter().all(|node| cluster.has_device(node))
            && !self.fences_second(&missing)
            && Rule::OneWayIsLost.holds();
        let deaf = deaf.into_iter().map(|(name, _)| name.clone());
        deaf.filter(|name| can_win && missing.contains(name)).collect()
    }
}
