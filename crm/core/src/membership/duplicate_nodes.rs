//! Decides which daemon instance counts as a node when several send under its name (R27).
//!
//! A cloned machine, a restored backup or an early replacement has the node's name and keys. While
//! the admitted instance is sending, no other one is admitted: it gets no vote and no grant, and
//! is told that the name is in use.

use super::peer::{Instance, Peer, Proof};
use super::{Effect, Membership};
use crate::data::packet::{Heartbeat, Message, Packet};
use crate::data::status::event::EventData;
use crate::data::status::{DaemonInstance, Duplicate};
use crate::env::Env;
use crate::outbox::Outbox;
use crate::rules::Rule;
use crate::types::id::{Incarnation, LockId, NodeId, Stamp};
use crate::types::time::{Span, Time};

/// What this daemon instance knows about its own right to the node's name.
#[derive(Clone, Debug, Default)]
pub(super) struct OwnInstance {
    pub(super) lock: Option<LockId>,
    /// A peer has admitted that other instance in place of this one. This one stops its groups
    /// and takes no part in elections until a coordinator admits it. A restart does not end that.
    pub(super) refused_for: Option<Incarnation>,
}

impl Membership {
    /// Whether this daemon instance has lost the right to act as its node.
    pub(crate) fn is_refused(&self) -> bool {
        self.own_instance.refused_for.is_some() || self.is_memory_reverted()
    }

    pub(crate) fn refused_for(&self) -> Option<Incarnation> {
        self.own_instance.refused_for
    }

    /// Takes over the refusal of an earlier daemon instance, or ends it for an operator.
    pub(crate) fn set_refused_for(&mut self, admitted: Option<Incarnation>) {
        self.own_instance.refused_for = admitted;
    }

    /// Whether an instance that has just answered this node may replace the admitted one.
    /// `is_dispensable` means that this node coordinates, the admitted instance owns nothing, and
    /// the other voters are a quorum.
    pub(crate) fn may_admit(
        &self,
        env: &Env,
        name: &NodeId,
        incarnation: Incarnation,
        is_dispensable: bool,
    ) -> bool {
        let Some(peer) = self.peers.get(name) else { return false };
        let Some(new) = peer.instances.other(incarnation) else { return false };
        if !Rule::OneInstanceAtATime.holds() || new.shares(peer.instances.lock) {
            return true;
        }

        // This node met the duplicate first, and the original only now.
        if new.in_service() && !is_in_service(peer) {
            return true;
        }

        let last_packet = peer.instances.last_packet;
        let silent_for = |span: Span| last_packet.is_none_or(|at| env.now.since(at) >= span);
        if !new.duplicate {
            // A reboot takes longer. The wait ends in time for the node not to count as lost.
            let timing = &env.timing;
            return silent_for(Span(timing.deadtime.0 / 2).min(timing.keepalive * 5));
        }

        // The original may only be cut off, and may come back: its silence is not enough.
        let ends_it = |proof: &Proof| proof.incarnation == peer.session.live();
        let proved_dead = peer.proof.iter().chain(&peer.past_proof).any(ends_it);
        // A machine with another disk cannot repeat the original's vote (R18).
        let needs_no_proof = is_dispensable && !has_same_disk(peer, new) && !peer.alive;
        silent_for(env.timing.deadtime) && (proved_dead || new.in_service() || needs_no_proof)
    }

    /// Makes this instance the peer.
    pub(crate) fn admit(
        &mut self,
        env: &Env,
        name: &NodeId,
        incarnation: Incarnation,
        out: &mut Outbox<Effect>,
    ) {
        let Some(peer) = self.peers.get_mut(name) else { return };
        let is_original = peer.instances.other(incarnation).is_some_and(Instance::in_service);
        if is_original && !is_in_service(peer) {
            // The write counter was the duplicate's, and shows nothing about this disk (H20).
            (peer.writes, peer.rolled_back) = (None, false);
        }
        peer.session.admit(incarnation, self.next_number);
        peer.instances.admit(incarnation);
        peer.forget_instance(env.now);
        peer.version_refused = false;
        out.push(Effect::NewInstance(name.clone()));
        out.push(Effect::ReviewGroups);
        out.event(EventData::PeerJoined { node: name.clone() });
    }

    /// Answers an instance that was not admitted. Only heartbeats are answered, or two duplicates
    /// would answer each other without end.
    pub(crate) fn refuse(
        &mut self,
        env: &Env,
        name: &NodeId,
        incarnation: Incarnation,
        packet: &Packet,
        out: &mut Outbox<Effect>,
    ) {
        self.refused.duplicate += 1;
        self.report_duplicates(name, out);
        let Some(peer) = self.peers.get(name) else { return };
        if !matches!(packet.message, Message::Heartbeat(_)) {
            return;
        }
        let is_duplicate = peer.instances.other(incarnation).is_some_and(|other| other.duplicate);
        let message = match peer.session.live() {
            Some(by) if is_duplicate && !env.is_witness() => Message::NameInUse { by },
            _ => Message::Hello,
        };
        self.send_answer(name, incarnation, packet, message, out);
    }

    /// Whether the admitted instance is ignored, because it is not in service while another
    /// instance that is in service keeps sending.
    ///
    /// A daemon that has just started admits the first instance that answers. That may be the
    /// duplicate, if the original has the same address and so receives nothing.
    pub(crate) fn is_contested(&self, env: &Env, name: &NodeId) -> bool {
        let Some(peer) = self.peers.get(name) else { return false };
        let stamp = peer.heartbeat.as_ref().map(|beat| beat.stamp).unwrap_or_default();
        let outranks = |other: &Instance| {
            let current = other.heartbeat.is_some_and(|it| it.in_service && it.stamp >= stamp);
            current && !other.shares(peer.instances.lock)
        };
        Rule::OneInstanceAtATime.holds()
            && !peer.instances.replaced
            && !is_in_service(peer)
            && peer.instances.sending(env.now, env.timing.deadtime).any(outranks)
    }

    /// Whether this node ignores a request for its vote. During the first keepalive after this
    /// daemon's start, and a little longer, the original's heartbeat may not have arrived yet.
    pub(super) fn withholds_vote(&self, env: &Env, candidate: &NodeId) -> bool {
        let just_started = env.now.since(env.started) * 2 < env.timing.keepalive * 3;
        self.is_refused() || (just_started && !self.peers.get(candidate).is_some_and(is_in_service))
    }

    /// A peer has admitted another instance under this node's name.
    pub(crate) fn on_name_in_use(
        &mut self,
        env: &Env,
        from: &NodeId,
        by: Incarnation,
        out: &mut Outbox<Effect>,
    ) {
        if self.own_instance.refused_for.replace(by).is_some() {
            return;
        }
        out.push(Effect::NameInUse);
        let (node, reported_by) = (env.id.clone(), from.clone());
        let (instance, other_instance) = (env.incarnation.to_string(), by.to_string());
        out.event(EventData::NameInUse { node, reported_by, instance, other_instance });
    }

    /// A coordinator sends heartbeats only to the instance that it has admitted.
    pub(super) fn note_own_admission(&mut self, beat: &Heartbeat, out: &mut Outbox<Effect>) {
        let leads = beat.leading.as_ref().is_some_and(|leading| leading.lease_holds);
        if leads && self.own_instance.refused_for.take().is_some() {
            out.push(Effect::ReviewGroups);
        }
    }

    /// Logs each duplicate once.
    pub(super) fn report_duplicates(&mut self, name: &NodeId, out: &mut Outbox<Effect>) {
        let Some(peer) = self.peers.get_mut(name) else { return };
        let Some(second) = peer.instances.take_unreported() else { return };
        let (node, instance) = (name.clone(), second.to_string());
        let other_instance = peer.session.live().map(|first| first.to_string());
        out.event(EventData::DuplicateNode { node, instance, other_instance });
    }

    /// A duplicate of this peer that is still sending.
    pub(crate) fn duplicate_of(&self, env: &Env, name: &NodeId, now: Time) -> Option<Duplicate> {
        let peer = self.peers.get(name)?;
        let second = peer.instances.sending(now, env.timing.deadtime).find(|it| it.duplicate)?;
        let last_packet = peer.instances.last_packet;
        let sends = last_packet.is_some_and(|at| now.since(at) < env.timing.deadtime);
        let describe = |incarnation, sent: Option<Time>| DaemonInstance {
            incarnation,
            uptime: sent.map(|sent| sent.since(Time(0))),
        };
        let first = peer.session.live().filter(|_| sends);
        Some(Duplicate {
            node: name.clone(),
            first: first.map(|it| describe(it, peer.heartbeat.as_ref().map(|beat| beat.sent))),
            second: describe(second.incarnation, second.heartbeat.map(|it| it.sent)),
        })
    }

    /// Lists the node names that two daemons use. This node's own name is included if it was
    /// refused, or if a peer reports a clone of it.
    pub(crate) fn duplicates(&self, env: &Env, now: Time) -> Vec<Duplicate> {
        let own = self.own_instance.refused_for.map(|first| Duplicate {
            node: env.id.clone(),
            first: Some(DaemonInstance { incarnation: first, uptime: None }),
            second: DaemonInstance { incarnation: env.incarnation, uptime: None },
        });
        let alive = self.peers.values().filter(|peer| peer.alive);
        let mut of_this_node = alive.filter_map(|peer| peer.heartbeat.as_ref()?.duplicate.clone());
        let of_peers = self.peers.keys().filter_map(|name| self.duplicate_of(env, name, now));
        own.or_else(|| of_this_node.next()).into_iter().chain(of_peers).collect()
    }

    pub(crate) fn note_lock(&mut self, lock: LockId) {
        self.own_instance.lock = Some(lock);
    }

    /// See [`crate::Node::link_announcement`].
    pub(crate) fn announcement_round(&self, env: &Env, has_applied: bool) -> Option<u64> {
        if self.is_refused() {
            return None;
        }
        let round = |peer: &Peer| {
            if peer.alive {
                return peer.late.then_some(0);
            }
            let silence = env.now.since(peer.heard.unwrap_or(env.started));
            let round = silence.0 / env.timing.deadtime.0.max(1);
            let repeats = (1..=ANNOUNCEMENT_REPEATS).contains(&round);
            (repeats && !has_applied).then_some(round)
        };
        self.peers.values().filter_map(round).min()
    }
}

/// The repeats end, because each one interrupts the original's heartbeats for a moment.
const ANNOUNCEMENT_REPEATS: u64 = 5;

/// Whether this node or another has sent a committed record to the admitted instance.
fn is_in_service(peer: &Peer) -> bool {
    let applied = peer.heartbeat.as_ref().is_some_and(|beat| beat.applied != Stamp::default());
    applied || (peer.authority_to.is_some() && peer.authority_to == peer.session.live())
}

/// A disk that is not known counts as the same one.
fn has_same_disk(peer: &Peer, other: &Instance) -> bool {
    let stores = peer.heartbeat.as_ref().zip(other.heartbeat);
    stores.is_none_or(|(admitted, other)| admitted.store == other.store)
}
