//! Heartbeats and failure detection.

use super::peer::ReportedOff;
use super::{Effect, Membership};
use crate::data::output::Destination;
use crate::data::packet::{Heartbeat, Message};
use crate::data::record::{GrantState, Record};
use crate::data::status::Warning;
use crate::data::status::event::EventData;
use crate::env::Env;
use crate::outbox::Outbox;
use crate::types::id::{Incarnation, LinkId, NodeId, StoreId};
use crate::types::time::{Span, Time, whole};

/// What a heartbeat has shown about its sender.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct HeartbeatNews {
    /// No later heartbeat of the sender has arrived before this one.
    pub(crate) newer: bool,
    /// The heartbeat differs from the last one in something that planning reads.
    pub(crate) changed: bool,
}

impl Membership {
    /// Whether a round of heartbeats is due. If so, the next one is scheduled.
    pub(crate) fn begin_heartbeats(
        &mut self,
        env: &Env,
        store: StoreId,
        out: &mut Outbox<Effect>,
    ) -> bool {
        if env.now < self.next_heartbeat {
            return false;
        }
        // Count from now, not from the last due time, so that a late node does not send a burst.
        self.next_heartbeat = env.now + env.timing.keepalive;
        if self.joining {
            self.send_to_contact(store, out);
        }
        true
    }

    /// Makes a round of heartbeats due now, as the answer to a peer's.
    pub(crate) fn advance_heartbeats(&mut self, env: &Env) {
        self.next_heartbeat = env.now;
    }

    /// Delays this node's timer after such an answer, so that the peer's next heartbeat comes
    /// first.
    pub(crate) fn delay_heartbeats(&mut self, env: &Env) {
        self.next_heartbeat += Span(env.timing.keepalive.0 / 16);
    }

    /// Whether a heartbeat may be sent now. The peer orders heartbeats by their send time. Two with
    /// the same time could arrive swapped, which would look like a restored disk (H20).
    pub(crate) fn may_send_heartbeat(&self, env: &Env, to: &NodeId) -> bool {
        !env.is_witness_store(to)
            && self.peers.get(to).is_some_and(|peer| peer.beat_sent != Some(env.now))
    }

    /// Sends the heartbeat on every link, with the count and the times of that link.
    pub(crate) fn send_on_links(
        &mut self,
        env: &Env,
        to: &NodeId,
        heartbeat: Heartbeat,
        out: &mut Outbox<Effect>,
    ) {
        let (now, leading) = (env.now, heartbeat.leading.as_ref());
        if leading.is_some_and(|leading| leading.committed.is_some()) {
            self.spend_proof(to);
        }
        let Some(peer) = self.peers.get_mut(to) else { return };
        peer.beat_sent = Some(now);
        if leading.is_some_and(|leading| leading.renews.is_some()) {
            // The peer's report may have advanced `renewed` beyond the time of this heartbeat.
            peer.renewed = peer.renewed.max(peer.heartbeat_at);
        }

        let echo = peer.session.live();
        let mut beats = Vec::with_capacity(peer.links.len());
        for link in &mut peer.links {
            link.next_beat += 1;
            let heard = link.last_sent.map(|(sent, came)| (sent, now.since(came)));
            beats.push((link.next_beat, heard));
        }

        let copies = std::iter::repeat_n(heartbeat, beats.len());
        for (number, ((beat, heard), copy)) in beats.into_iter().zip(copies).enumerate() {
            let link = LinkId(u8::try_from(number).unwrap_or(u8::MAX));
            let destination = Destination::Link { node: to.clone(), link };
            self.send_to(
                destination,
                to,
                echo,
                Message::Heartbeat(Heartbeat { beat, heard, ..copy }),
                out,
            );
        }
    }

    /// `has_applied`: this node has applied a record.
    pub(crate) fn note_heartbeat(
        &mut self,
        env: &Env,
        link: LinkId,
        from: &NodeId,
        heartbeat: &Heartbeat,
        has_applied: bool,
        out: &mut Outbox<Effect>,
    ) -> HeartbeatNews {
        let (now, deadtime) = (env.now, env.timing.deadtime);
        let settled = has_applied && heartbeat.applied != Default::default();
        let went_back = self.went_back(env, from);
        let Some(peer) = self.peers.get_mut(from) else { return HeartbeatNews::default() };

        let silence = now.since(peer.heartbeat_at);
        if settled && peer.heartbeat.is_some() && silence >= deadtime {
            peer.links.iter_mut().for_each(|link| link.note_silence(silence));
        }
        if let Some(seen_on) = peer.links.get_mut(usize::from(link.0)) {
            seen_on.beat(now, (heartbeat.beat, heartbeat.sent), deadtime, settled);
            if let Some((sent, held)) = heartbeat.heard {
                seen_on.round_trip(now.since(sent).saturating_sub(held));
            }
        }

        let newer = peer.heartbeat.as_ref().is_none_or(|last| last.sent <= heartbeat.sent);
        let changed = peer.heartbeat.as_ref().is_none_or(|last| {
            last.stamp != heartbeat.stamp
                || last.applied != heartbeat.applied
                || last.epoch != heartbeat.epoch
                || last.taken != heartbeat.taken
                || last.receiving_you != heartbeat.receiving_you
        });

        // An earlier daemon instance used the same clock, but its heartbeats do not count.
        if let Some((sent, _)) = heartbeat.heard
            && sent >= env.started
            && sent <= now
        {
            peer.acknowledged = peer.acknowledged.max(Some(sent));
        }

        let mut restored = false;
        if newer {
            restored = peer.note_writes(heartbeat.store, heartbeat.writes);
            peer.heartbeat = Some(heartbeat.clone());
            peer.heartbeat_at = now;
        }

        self.remember_counter(from, heartbeat, restored);
        if restored {
            let message = Warning::StateRolledBack { node: from.clone() }.to_string();
            out.event(EventData::RolledBack { node: from.clone(), message });
            out.push(Effect::Replan);
        }
        if changed || went_back != self.went_back(env, from) {
            out.push(Effect::Replan);
        }

        self.note_own_admission(heartbeat, out);
        HeartbeatNews { newer, changed }
    }

    /// R13: a gap in the own timer of more than three keepalives means that this node did not run.
    /// It then listens again before it judges its peers. Returns the gap.
    pub(crate) fn detect_stall(&mut self, env: &Env, now: Time) -> Option<Span> {
        if now <= self.next_heartbeat + env.timing.keepalive * 3 {
            return None;
        }
        for peer in self.peers.values_mut().filter(|peer| peer.alive) {
            peer.heard = Some(now);
        }
        Some(now.since(self.next_heartbeat))
    }

    /// Notes what the peer's fencing device reports. A series of "off" reports keeps the time of
    /// the first.
    pub(crate) fn note_power(&mut self, name: &NodeId, off: Option<ReportedOff>) {
        if let Some(peer) = self.peers.get_mut(name) {
            let first = peer.reported_off;
            peer.reported_off =
                off.map(|it| ReportedOff { since: first.unwrap_or(it).since, ..it });
        }
    }

    /// When the next heartbeat is due, or a silent peer becomes late or lost.
    pub(crate) fn deadline(&self, env: &Env) -> Time {
        let peers = self.peers.values().filter_map(|peer| {
            let dead = peer.dead_at(env.timing.deadtime);
            let late = peer.late_at(env.timing.warntime);
            [dead, late].into_iter().flatten().min()
        });
        peers.fold(self.next_heartbeat, Time::min)
    }

    /// Marks silent peers as late or lost.
    pub(crate) fn detect(&mut self, env: &Env, record: Option<&Record>, out: &mut Outbox<Effect>) {
        let now = env.now;
        let timing = env.timing;
        let mut late = Vec::new();
        let mut dead = Vec::new();
        let mut links = Vec::new();

        for (name, peer) in &mut self.peers {
            if peer.dead_at(timing.deadtime).is_some_and(|at| at <= now) {
                peer.alive = false;
                dead.push((name.clone(), peer.silent_for(now).unwrap_or_default()));
            } else if peer.late_at(timing.warntime).is_some_and(|at| at <= now) {
                peer.late = true;
                late.push((name.clone(), peer.silent_for(now).unwrap_or_default()));
            }
            // While the peer is late on all links, no link is known to be better than another.
            if peer.alive && !peer.late && peer.links.len() > 1 {
                for (number, link) in peer.links.iter_mut().enumerate() {
                    let up = link.is_up(now, timing.deadtime);
                    let settled = now.since(peer.alive_since) > timing.deadtime;
                    if !up && !link.down_reported && settled {
                        link.down_reported = true;
                        links.push(EventData::LinkDown { node: name.clone(), link: number });
                    } else if up && link.down_reported {
                        link.down_reported = false;
                        links.push(EventData::LinkUp { node: name.clone(), link: number });
                    }
                }
            }
        }

        for (node, silent) in late {
            out.event(EventData::PeerLate { node, silent });
        }
        for event in links {
            out.event(event);
        }

        for (name, lasted) in dead {
            let owns_groups = record.is_some_and(|record| {
                record.grants.values().any(|g| g.owner == name && g.state == GrantState::Held)
            });
            let (node, deadtime) = (name.clone(), timing.deadtime);
            out.event(EventData::PeerLost { node, lasted, deadtime, owns_groups });
            out.push(Effect::Lost(name));
        }
    }

    /// The peer counts as lost without the dead time. That proves nothing about its groups.
    pub(crate) fn on_farewell(&mut self, from: &NodeId, out: &mut Outbox<Effect>) {
        if let Some(peer) = self.peers.get_mut(from) {
            (peer.alive, peer.ended) = (false, peer.session.live());
            out.push(Effect::Lost(from.clone()));
        }
    }

    /// Whether this instance has sent its farewell. A delayed packet of such an instance is no sign
    /// of life.
    pub(crate) fn has_ended(&self, name: &NodeId, instance: Incarnation) -> bool {
        self.peers.get(name).is_some_and(|it| it.ended == Some(instance))
    }

    /// A peer that was late, but not yet lost, is sending again. Reports how close it came to the
    /// `deadtime`, and which value would leave enough room.
    pub(super) fn report_near_miss(&self, env: &Env, name: &NodeId, out: &mut Outbox<Effect>) {
        let (now, timing) = (env.now, env.timing);
        let Some(peer) = self.peers.get(name).filter(|peer| peer.late && peer.alive) else {
            return;
        };
        let lasted = whole(peer.silent_for(now).unwrap_or_default());
        let (node, deadtime, links) = (name.clone(), timing.deadtime, peer.links.len());
        let suggested = whole(lasted * 2 + timing.keepalive);
        out.event(EventData::NearMiss { node, lasted, deadtime, links, suggested });
    }
}
