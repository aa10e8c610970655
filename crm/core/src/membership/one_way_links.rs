//! One-way links: a peer's heartbeats arrive, but it does not receive this node's (R28). The usual
//! cause is a firewall on the peer.
//!
//! Such a peer counts this node as lost, and may fence it although it is healthy and serving.

use super::link_quality::Link;
use super::peer::Peer;
use super::{Effect, Membership};
use crate::data::packet::Heartbeat;
use crate::data::status::OneWayLink;
use crate::data::status::event::EventData;
use crate::env::Env;
use crate::outbox::Outbox;
use crate::rules::Rule;
use crate::types::id::{LinkId, NodeId};
use crate::types::time::Time;

impl Membership {
    /// Notes from a heartbeat whether its sender receives this node's heartbeats on that link.
    pub(super) fn judge_direction(
        &mut self,
        env: &Env,
        link: LinkId,
        from: &NodeId,
        beat: &Heartbeat,
        out: &mut Outbox<Effect>,
    ) {
        let (now, deadtime) = (env.now, env.timing.deadtime);
        let Some(peer) = self.peers.get_mut(from) else { return };
        let Some(state) = peer.links.get_mut(usize::from(link.0)) else { return };
        let became_one_way = state.note_answer(now, beat.heard.map(|(_, ago)| ago), deadtime);
        let one_way = state.is_one_way(now, deadtime);
        peer.cut_off &= one_way;
        if peer.cut_off {
            // The peer is ignored, but this node's heartbeats must still show that its packets
            // arrive.
            state.beat(now, (beat.beat, beat.sent), deadtime, false);
        }
        let is_lost_there = !peer.cut_off && !beat.hears.contains(&env.id);
        if became_one_way {
            let (sender, port) = (env.id.clone(), env.timing.port);
            out.event(EventData::LinkOneWay { node: from.clone(), link: link.0, sender, port });
        }
        if one_way && is_lost_there {
            out.push(Effect::LostByPeer);
        }
    }

    /// Whether the peer counts this node as lost, and every link that delivers anything is one-way.
    pub(crate) fn receives_nothing(&self, env: &Env, peer: &Peer, now: Time) -> bool {
        let deadtime = env.timing.deadtime;
        let mut up = peer.links.iter().filter(|link| link.delivers(now, deadtime)).peekable();
        up.peek().is_some() && up.all(|link| link.is_one_way(now, deadtime))
    }

    /// For a heartbeat to the coordinator: the nodes that are reachable from here and that receive
    /// the coordinator's heartbeats.
    pub(crate) fn nodes_that_receive(&self, coordinator: &NodeId) -> Vec<NodeId> {
        let receives = |peer: &Peer| {
            let beat = peer.heartbeat.as_ref().filter(|_| peer.alive && !peer.late);
            beat.is_some_and(|beat| beat.hears.contains(coordinator))
        };
        let peers = self.peers.iter().filter(|(_, peer)| receives(peer));
        peers.map(|(name, _)| name.clone()).collect()
    }

    /// Whether a third node reports that this lost node is alive and receives this node's
    /// heartbeats. The fault is then on the way to this node, and fencing the other would not help.
    pub(crate) fn is_only_lost_to_me(&self, name: &NodeId) -> bool {
        let reports = |peer: &Peer| {
            let beat = peer.heartbeat.as_ref().filter(|_| peer.alive && !peer.late);
            beat.is_some_and(|beat| beat.receiving_you.contains(name))
        };
        let lost = self.peers.get(name).is_some_and(|peer| !peer.alive);
        lost && Rule::OneWayIsLost.holds() && self.peers.values().any(reports)
    }

    /// The one-way links that this node knows of.
    pub(crate) fn one_way_links(&self, env: &Env, now: Time) -> Vec<OneWayLink> {
        let (deadtime, port) = (env.timing.deadtime, env.timing.port);
        let mut all = Vec::new();

        for (name, peer) in &self.peers {
            let from_here =
                |link| OneWayLink { from: env.id.clone(), to: name.clone(), link, port };
            // An instance that starts behind a firewall sends, but never answers.
            let never_answers = peer.instances.sending(now, deadtime).any(|other| {
                !other.proven && other.last_packet.since(other.first_packet) >= deadtime * 2
            });
            let no_other_sends =
                peer.instances.last_packet.is_none_or(|at| now.since(at) >= deadtime);
            if peer.cut_off
                || self.receives_nothing(env, peer, now)
                || (never_answers && no_other_sends)
            {
                all.push(from_here(None));
            } else if self.is_only_lost_to_me(name) {
                all.push(OneWayLink { from: name.clone(), to: env.id.clone(), link: None, port });
            } else {
                let links = peer.links.iter().zip(0u8..);
                let one_way = links.filter(|(link, _)| link.is_one_way(now, deadtime));
                all.extend(one_way.map(|(_, number)| from_here(Some(number))));
            }
        }
        all
    }

    /// Counts a peer that receives nothing as lost.
    pub(crate) fn cut_off_peer(&mut self, env: &Env, name: NodeId, out: &mut Outbox<Effect>) {
        let Some(peer) = self.peers.get_mut(&name) else { return };
        // Both directions last worked when the peer last received something.
        peer.heard = peer.links.iter().filter_map(Link::answered).max().or(peer.heard);
        (peer.alive, peer.cut_off) = (false, true);
        let lasted = peer.silent_for(env.now).unwrap_or_default();
        out.event(EventData::PeerCutOff { node: name.clone(), lasted });
        out.push(Effect::Lost(name));
    }
}
