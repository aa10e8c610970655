//! Decides whether a packet counts: by its envelope, its session and its protocol version.

use super::peer::Peer;
use super::session::PacketVerdict;
use super::{Effect, Membership};
use crate::data::encoding::MINOR_HIGHEST;
use crate::data::output::Destination;
use crate::data::packet::{Message, Packet};
use crate::data::record::Record;
use crate::data::status::event::EventData;
use crate::env::Env;
use crate::model::WITNESS;
use crate::outbox::Outbox;
use crate::rules::Rule;
use crate::types::id::{Incarnation, LinkId, NodeId};

/// The most peers that a daemon without a configuration remembers.
const UNKNOWN_NODES_MAX: usize = 64;

/// The sender of a packet.
pub(crate) enum Sender {
    /// The packet has been dropped or answered, and needs nothing more.
    Ignored,
    /// A node that is not in the configuration.
    UnknownNode,
    /// A live daemon instance of a peer, but not the admitted one.
    NewInstance,
    Admitted,
}

impl Membership {
    pub(crate) fn identify_sender(
        &mut self,
        env: &Env,
        link: LinkId,
        from: &NodeId,
        incarnation: Incarnation,
        packet: &Packet,
        out: &mut Outbox<Effect>,
    ) -> Sender {
        let to_anybody =
            packet.to.as_str().is_empty() && matches!(packet.message, Message::Join { .. });
        if *from == env.id || (packet.to != env.id && !to_anybody) {
            self.refused.for_another += 1;
            return Sender::Ignored;
        }

        // A witness process that a store has replaced.
        if env.is_witness_store(from) {
            self.refused.not_a_member += 1;
            return Sender::Ignored;
        }

        if !self.peers.contains_key(from) && !self.admit_unknown_node(env, from) {
            self.refused.not_a_member += 1;
            return Sender::UnknownNode;
        }

        let (now, foreign) = (env.now, !self.has_common_version(packet));
        let Some(peer) = self.peers.get_mut(from) else { return Sender::Ignored };
        if to_anybody {
            // The packet changes nothing and only asks for an answer, so its number is not
            // recorded.
            self.send_to(
                Destination::Node(from.clone()),
                from,
                Some(incarnation),
                Message::Hello,
                out,
            );
            return Sender::Ignored;
        }

        let verdict = peer.session.judge(
            env.incarnation,
            self.next_number,
            incarnation,
            packet.number,
            packet.echo,
            packet.seen,
        );
        let copy = !peer.session.repeats(link, incarnation, packet.number);
        if matches!(verdict, PacketVerdict::Proven | PacketVerdict::Answer) {
            let proven = verdict == PacketVerdict::Proven;
            peer.instances.note_other(now, self.next_number, incarnation, packet, proven);
        }

        match verdict {
            PacketVerdict::Fresh => Sender::Admitted,
            PacketVerdict::Proven => Sender::NewInstance,
            PacketVerdict::Answer => {
                self.refused.unproven += 1;
                self.send_answer(from, incarnation, packet, Message::Hello, out);
                Sender::Ignored
            }
            PacketVerdict::Misaddressed if !Rule::CommitNamesIncarnation.holds() => {
                Sender::Admitted
            }
            PacketVerdict::Misaddressed => {
                self.refused.misaddressed += 1;
                if foreign {
                    // This is the only way for the peer to learn of this daemon instance.
                    self.send(from, Message::Hello, out);
                }
                Sender::Ignored
            }
            PacketVerdict::Replay => {
                let Some(peer) = self.peers.get(from) else { return Sender::Ignored };
                // A packet that was sent on every link shows the sender's address on each. A
                // replayed packet is never the newest.
                let newest = peer.session.seen(incarnation) == packet.number;
                self.accepted = copy && newest && peer.session.live() == Some(incarnation);
                let count =
                    if copy { &mut self.refused.copies } else { &mut self.refused.replayed };
                *count += 1;
                Sender::Ignored
            }
        }
    }

    /// Accepts a new packet of an admitted instance, unless its message cannot be true. Returns the
    /// link that it counts for.
    pub(crate) fn accept(
        &mut self,
        link: LinkId,
        from: &NodeId,
        packet: &Packet,
        is_plausible: bool,
    ) -> Option<LinkId> {
        if !is_plausible || from.as_str() == WITNESS && !is_of_a_witness(&packet.message) {
            self.refused.implausible += 1;
            return None;
        }
        self.accepted = true;
        self.show_version(from, packet.minor_highest);

        // If a peer has one link, as the witness has, every path counts as that link.
        let one = self.peers.get(from).is_some_and(|peer| peer.links.len() == 1);
        Some(if one { LinkId(0) } else { link })
    }

    /// Before there is a configuration, any node that has the key is accepted as a peer.
    fn admit_unknown_node(&mut self, env: &Env, from: &NodeId) -> bool {
        if env.config.is_some() || self.peers.len() >= UNKNOWN_NODES_MAX {
            return false;
        }
        self.peers.insert(from.clone(), Peer::new(env.now, 1));
        true
    }

    /// Notes a new packet of the admitted instance. Returns false if that may be a duplicate (R27).
    pub(crate) fn counts_as_alive(
        &mut self,
        env: &Env,
        link: LinkId,
        from: &NodeId,
        packet: &Packet,
        out: &mut Outbox<Effect>,
    ) -> bool {
        let Some(peer) = self.peers.get_mut(from) else { return false };
        peer.instances.note_admitted(env.now, packet, env.timing.deadtime);
        self.report_duplicates(from, out);
        let beat = match &packet.message {
            Message::Heartbeat(beat) => Some(beat),
            _ => None,
        };
        if self.is_contested(env, from)
            && beat.is_none_or(|beat| beat.applied == Default::default())
        {
            self.refused.duplicate += 1;
            return false;
        }
        if let Some(beat) = beat {
            self.judge_direction(env, link, from, beat, out);
        }
        true
    }

    /// Counts a packet as a sign of life. Returns false if its sender receives nothing and is about
    /// to fence this node (R28).
    pub(crate) fn hear(
        &mut self,
        env: &Env,
        link: LinkId,
        from: &NodeId,
        out: &mut Outbox<Effect>,
    ) -> bool {
        if self.peers.get(from).is_none_or(|peer| peer.cut_off) {
            return false;
        }
        self.report_near_miss(env, from, out);
        if self.peers.get_mut(from).is_some_and(|peer| peer.hear(env.now, link)) {
            out.push(Effect::AliveAgain(from.clone()));
        }
        true
    }

    pub(crate) fn has_common_version(&self, packet: &Packet) -> bool {
        packet.minor_highest >= self.minor_lowest && packet.minor_lowest <= MINOR_HIGHEST
    }

    /// The peer is alive, but this node does not understand it well enough to follow. Both sides
    /// count each other as reachable, so neither takes the other for dead.
    pub(crate) fn refuse_version(
        &mut self,
        from: &NodeId,
        packet: &Packet,
        out: &mut Outbox<Effect>,
    ) {
        self.refused.no_common_version += 1;
        if matches!(packet.message, Message::Heartbeat(_)) {
            self.send(from, Message::Hello, out);
        }
        let theirs = (packet.minor_lowest, packet.minor_highest);
        let ours = (self.minor_lowest, MINOR_HIGHEST);
        let Some(peer) = self.peers.get_mut(from) else { return };
        if std::mem::replace(&mut peer.version_refused, true) {
            return;
        }
        out.event(EventData::NoCommonVersion { node: from.clone(), theirs, ours });
    }

    /// Notes the highest version that a peer's live instance speaks.
    fn show_version(&mut self, of: &NodeId, highest: u8) {
        if self.versions.get(of) != Some(&highest) {
            self.versions.insert(of.clone(), highest);
        }
    }

    /// H20: whether a restored peer may have given its vote to a third node too. In a pair there is
    /// no third node, and without that vote the intact node could not even record the rollback.
    pub(crate) fn may_vote_twice(&self, env: &Env, record: Option<&Record>, name: &NodeId) -> bool {
        let is_pair = |record: &Record| {
            let mut voters = record.voters.keys().chain(record.old_voters.keys());
            record.voters.contains_key(&env.id)
                && name.as_str() != WITNESS
                && voters.all(|voter| voter == name || *voter == env.id)
        };
        self.peers.get(name).is_some_and(|peer| peer.rolled_back) && !record.is_some_and(is_pair)
    }

    /// Whether a message about an election or a commit must not count.
    pub(crate) fn distrusts(
        &self,
        env: &Env,
        record: Option<&Record>,
        from: &NodeId,
        message: &Message,
    ) -> bool {
        let peer = self.peers.get(from);
        let rolled_back = peer.is_some_and(|peer| peer.rolled_back);
        let beat = peer.and_then(|peer| peer.heartbeat.as_ref());
        let unknown = beat.is_none_or(|beat| beat.writes == 0);

        match message {
            // H20: a voter that may have forgotten its last vote no longer counts.
            Message::PreVote { .. } | Message::VoteRequest { .. } if rolled_back => true,
            Message::PreVoteReply { .. } | Message::Vote { .. } | Message::Accepted { .. }
                if self.may_vote_twice(env, record, from) =>
            {
                true
            }
            // Nor does a vote that arrives before the instance has reported its write counter. It
            // will be repeated.
            Message::Vote { .. } | Message::Accepted { .. } if unknown => true,
            Message::PreVote { .. } | Message::VoteRequest { .. }
                if self.withholds_vote(env, from) =>
            {
                true
            }
            _ => false,
        }
    }
}

/// Whether a witness may send this message. It votes and keeps the record, but neither leads nor
/// runs anything (R4). An attacker who controls its machine gains nothing by sending other
/// messages.
fn is_of_a_witness(message: &Message) -> bool {
    match message {
        Message::Hello
        | Message::Join { .. }
        | Message::PreVoteReply { .. }
        | Message::Vote { .. }
        | Message::Behind { .. }
        | Message::Accepted { .. }
        | Message::ConfigWanted { .. } => true,
        Message::Heartbeat(beat) => {
            beat.leading.is_none()
                && beat.taken.is_empty()
                && beat.counters.is_none()
                && beat.serving.is_empty()
        }
        Message::Report(report) => {
            report.groups.is_empty()
                && report.services.is_empty()
                && report.copies.is_empty()
                && report.needs.is_empty()
                && report.readiness.is_none()
                && report.eligible.is_empty()
                && report.failures.is_empty()
                && report.armed.is_none()
        }
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::data::packet::Report;

    /// A report of a second copy would hold up every takeover.
    #[test]
    fn r4_a_witness_reports_no_readiness_and_sends_no_digests() {
        let report =
            |readiness| Message::Report(Box::new(Report { readiness, ..Report::default() }));
        assert!(is_of_a_witness(&report(None)));
        assert!(!is_of_a_witness(&report(Some(Default::default()))));
        assert!(!is_of_a_witness(&Message::FileDigests(Default::default())));
    }
}
