//! Sends and receives packets: the envelope, the session, and the dispatch of each message to its
//! handler.

pub(crate) use crate::membership::duplicate_nodes::OwnInstance;

use crate::membership::peer::Peer;
use crate::membership::session::PacketVerdict;
use crate::model::WITNESS;
use crate::node::Node;
use crate::protocol::packet::{MINOR_HIGHEST, MINOR_LOWEST, Message, Packet};
use crate::protocol::sanity_limits::is_of_a_witness;
use crate::rules::{Rule, Rules};
use crate::status::event::EventData;
use crate::types::id::{Incarnation, LinkId, NodeId};
use crate::{Destination, Output};

/// The most peers that a daemon without a configuration remembers.
const UNKNOWN_NODES_MAX: usize = 64;

impl<R: Rules> Node<R> {
    /// Sends to a peer on every link, addressed to its live incarnation.
    pub(crate) fn send(&mut self, to: &NodeId, message: Message) {
        let Some(echo) = self.peers.get(to).and_then(|peer| peer.session.live()) else { return };
        self.send_to(Destination::Node(to.clone()), to, Some(echo), message);
    }

    pub(crate) fn send_to(
        &mut self,
        destination: Destination,
        to: &NodeId,
        echo: Option<Incarnation>,
        message: Message,
    ) {
        let minor = self.minor_to(to, echo);
        self.send_in_version(destination, to, echo, minor, message);
    }

    /// Answers a packet of an instance that is not admitted, in the version that it has shown.
    pub(crate) fn send_answer(
        &mut self,
        to: &NodeId,
        incarnation: Incarnation,
        asked: &Packet,
        message: Message,
    ) {
        let minor = crate::protocol::versions::common(asked.minor_highest);
        self.send_in_version(Destination::Node(to.clone()), to, Some(incarnation), minor, message);
    }

    fn send_in_version(
        &mut self,
        destination: Destination,
        to: &NodeId,
        echo: Option<Incarnation>,
        minor: u8,
        message: Message,
    ) {
        // Every version knows a Hello, also where the record in force takes a newer one.
        let minor_lowest =
            if message == Message::Hello { MINOR_LOWEST } else { self.minor_lowest() };
        let Some(peer) = self.peers.get(to) else { return };
        let number = self.next_number;
        self.next_number += 1;
        let seen = echo.map_or(0, |incarnation| peer.session.seen(incarnation));
        self.outputs.push_back(Output::Send {
            to: destination,
            packet: Box::new(Packet {
                to: to.clone(),
                number,
                echo,
                seen,
                minor_lowest,
                minor_highest: MINOR_HIGHEST,
                message,
                lock: self.own_instance.lock,
                refused: self.is_refused(),
            }),
            minor,
        });
    }

    /// A daemon without a record announces itself to its contact, and members answer it.
    pub(crate) fn send_to_contact(&mut self) {
        let store = self.store.newest.store;
        self.outputs.push_back(Output::Send {
            to: Destination::Contact,
            packet: Box::new(Packet {
                to: NodeId::new(""),
                number: 0,
                echo: None,
                seen: 0,
                minor_lowest: MINOR_LOWEST,
                minor_highest: MINOR_HIGHEST,
                message: Message::Join { store },
                lock: None,
                refused: false,
            }),
            minor: MINOR_LOWEST,
        });
    }

    pub(crate) fn on_packet(
        &mut self,
        link: LinkId,
        from: &NodeId,
        incarnation: Incarnation,
        packet: Packet,
    ) {
        let to_anybody =
            packet.to.as_str().is_empty() && matches!(packet.message, Message::Join { .. });
        if *from == self.id || (packet.to != self.id && !to_anybody) {
            self.refused.for_another += 1;
            return;
        }
        // A witness process that a store has replaced.
        if self.is_witness_store(from) {
            self.refused.not_a_member += 1;
            return;
        }
        if !self.peers.contains_key(from) && !self.admit_unknown_node(from) {
            self.refused.not_a_member += 1;
            self.on_unknown_node(from, incarnation, &packet);
            return;
        }
        let (now, minor_lowest) = (self.now, self.minor_lowest());
        let Some(peer) = self.peers.get_mut(from) else { return };
        if to_anybody {
            // The packet changes nothing and only asks for an answer, so its number is not
            // recorded.
            self.send_to(Destination::Node(from.clone()), from, Some(incarnation), Message::Hello);
            return;
        }
        let foreign = packet.minor_highest < minor_lowest || packet.minor_lowest > MINOR_HIGHEST;
        let verdict = peer.session.judge(
            self.incarnation,
            self.next_number,
            incarnation,
            packet.number,
            packet.echo,
            packet.seen,
        );
        let copy = !peer.session.repeats(link, incarnation, packet.number);
        if matches!(verdict, PacketVerdict::Proven | PacketVerdict::Answer) {
            let proven = verdict == PacketVerdict::Proven;
            peer.instances.note_other(now, self.next_number, incarnation, &packet, proven);
        }
        match verdict {
            PacketVerdict::Fresh => {}
            PacketVerdict::Proven => {
                if !self.may_admit(from, incarnation) {
                    return self.refuse(from, incarnation, &packet);
                }
                self.admit(from, incarnation);
            }
            PacketVerdict::Answer => {
                self.refused.unproven += 1;
                return self.send_answer(from, incarnation, &packet, Message::Hello);
            }
            PacketVerdict::Misaddressed if !R::holds(Rule::CommitNamesIncarnation) => {}
            PacketVerdict::Misaddressed => {
                self.refused.misaddressed += 1;
                if foreign {
                    // This is the only way for the peer to learn of this daemon instance.
                    self.send(from, Message::Hello);
                }
                return;
            }
            PacketVerdict::Replay => {
                let Some(peer) = self.peers.get(from) else { return };
                // A packet sent on every link shows where its sender is on each; a recorded packet
                // is never the newest.
                let newest = peer.session.seen(incarnation) == packet.number;
                self.accepted = copy && newest && peer.session.live() == Some(incarnation);
                let count =
                    if copy { &mut self.refused.copies } else { &mut self.refused.replayed };
                *count += 1;
                return;
            }
        }
        let is_witness = from.as_str() == WITNESS;
        if !self.is_plausible(&packet.message) || is_witness && !is_of_a_witness(&packet.message) {
            self.refused.implausible += 1;
            return;
        }
        // All paths to a peer of one link, such as the witness, are that link.
        let one = self.peers.get(from).is_some_and(|peer| peer.links.len() == 1);
        let link = if one { LinkId(0) } else { link };
        self.accepted = true;
        self.show_version(from, packet.minor_highest);
        self.doubt_proof(from, incarnation, packet.seen);
        if !self.counts_as_alive(link, from, &packet) {
            return;
        }
        self.report_near_miss(from);
        if self.peers.get_mut(from).is_some_and(|peer| peer.hear(now, link)) {
            self.on_alive_again(from);
        }
        if foreign {
            self.refuse_version(from, &packet);
            return;
        }
        self.on_message(link, from, packet.message);
    }

    /// Notes a new packet of the admitted instance. It is ignored if that may be a duplicate (R27),
    /// or receives nothing and is about to fence this node (R28).
    fn counts_as_alive(&mut self, link: LinkId, from: &NodeId, packet: &Packet) -> bool {
        let Some(peer) = self.peers.get_mut(from) else { return false };
        peer.instances.note_admitted(self.now, packet, self.timing.deadtime);
        self.report_duplicates(from);
        let beat = match &packet.message {
            Message::Heartbeat(beat) => Some(beat),
            _ => None,
        };
        if self.is_contested(from) && beat.is_none_or(|beat| beat.obeyed == Default::default()) {
            self.refused.duplicate += 1;
            return false;
        }
        if let Some(beat) = beat {
            self.judge_direction(link, from, beat);
        }
        self.peers.get(from).is_some_and(|peer| !peer.cut_off)
    }

    /// Before there is a configuration, any node that has the key is accepted as a peer.
    fn admit_unknown_node(&mut self, from: &NodeId) -> bool {
        if self.config.is_some() || self.peers.len() >= UNKNOWN_NODES_MAX {
            return false;
        }
        self.peers.insert(from.clone(), Peer::new(self.now, 1));
        true
    }

    /// The peer is alive, but this node does not understand it well enough to follow. Both sides
    /// count each other as reachable, so neither takes the other for dead.
    fn refuse_version(&mut self, from: &NodeId, packet: &Packet) {
        self.refused.no_common_version += 1;
        if matches!(packet.message, Message::Heartbeat(_)) {
            self.send(from, Message::Hello);
        }
        let theirs = (packet.minor_lowest, packet.minor_highest);
        let ours = (self.minor_lowest(), MINOR_HIGHEST);
        let Some(peer) = self.peers.get_mut(from) else { return };
        if std::mem::replace(&mut peer.version_refused, true) {
            return;
        }
        self.event(EventData::NoCommonVersion { node: from.clone(), theirs, ours });
    }

    fn on_message(&mut self, link: LinkId, from: &NodeId, message: Message) {
        let peer = self.peers.get(from);
        let rolled_back = peer.is_some_and(|peer| peer.rolled_back);
        let beat = peer.and_then(|peer| peer.heartbeat.as_ref());
        let unknown = beat.is_none_or(|beat| beat.writes == 0);
        match message {
            // H20: a voter that may have forgotten its last vote no longer counts.
            Message::PreVote { .. }
            | Message::PreVoteReply { .. }
            | Message::VoteRequest { .. }
            | Message::Vote { .. }
            | Message::Accepted { .. }
                if rolled_back => {}
            // Nor does a vote that arrives before the instance has reported its write counter. It
            // will be repeated.
            Message::Vote { .. } | Message::Accepted { .. } if unknown => {}
            Message::PreVote { .. } | Message::VoteRequest { .. } if self.withholds_vote(from) => {}
            Message::Hello | Message::Join { .. } => {}
            Message::NameInUse { by } => self.on_name_in_use(from, by),
            Message::Heartbeat(heartbeat) => self.on_heartbeat(link, from, heartbeat),
            Message::PreVote { epoch } => self.on_pre_vote(from, epoch),
            Message::PreVoteReply { epoch, granted, stamp: _ } => {
                self.on_pre_vote_reply(from, epoch, granted);
            }
            Message::VoteRequest { epoch } => self.on_vote_request(from, epoch),
            Message::Vote { epoch, store, record } => self.on_vote(from, epoch, store, record),
            Message::Behind { epoch } => self.on_behind(epoch),
            Message::Propose { epoch, record } => self.on_propose(from, epoch, *record),
            Message::Accepted { epoch, stamp, store } => {
                self.on_accepted(from, epoch, stamp, store);
            }
            Message::ConfigWanted { stamp } => self.on_config_wanted(from, stamp),
            Message::Committed { epoch, stamp } => self.on_committed(from, epoch, stamp),
            Message::FileDigests(digests) => self.on_digests(from, digests),
            Message::CopyStopped(group) => self.on_copy_stopped(&group),
            Message::Report(report) => self.on_report(from, *report),
            Message::Forward { request, command } => self.on_forward(from, request, *command),
            Message::ForwardReply { request, outcome } => {
                self.on_forward_reply(from, request, outcome);
            }
            Message::StatusWanted { request } => self.on_remote_status_wanted(from, request),
            Message::StatusReply { request, status } => self.on_status_reply(request, status),
            Message::Removed { record } => self.on_removed(from, *record),
            Message::Keys(change) => self.push(Output::ChangeKeys { from: from.clone(), change }),
        }
    }
}
