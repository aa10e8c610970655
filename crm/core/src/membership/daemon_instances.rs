//! The daemon instances that send under one peer's name, as this node has seen them (R27).
//!
//! One of them is *admitted*: it is the peer. Any other one is a successor after a restart, or a
//! duplicate on a cloned or replacement machine. `membership/duplicate_nodes.rs` decides which.

use crate::data::packet::{Heartbeat, Message, Packet};
use crate::types::id::{Incarnation, LockId, Stamp, StoreId};
use crate::types::time::{Span, Time};

/// How many instances besides the admitted one are remembered for each peer.
const OTHERS_MAX: usize = 4;

#[derive(Clone, Debug, Default)]
pub(crate) struct Instances {
    /// The lock that the admitted instance holds.
    pub(crate) lock: Option<LockId>,
    /// When the admitted instance last sent a packet, whether or not it receives this node's.
    pub(crate) last_packet: Option<Time>,
    /// When the admitted instance sent its newest heartbeat: by its own clock, and by this node's.
    newest_sent: Option<(Time, Time)>,
    /// The admitted instance has replaced another one while this daemon ran.
    pub(crate) replaced: bool,
    others: Vec<Instance>,
}

/// An instance that is not admitted.
#[derive(Clone, Debug)]
pub(crate) struct Instance {
    pub(crate) incarnation: Incarnation,
    pub(crate) lock: Option<LockId>,
    pub(crate) first_packet: Time,
    pub(crate) last_packet: Time,
    /// The number of this node's first packet after it met the instance.
    mark: u64,
    /// The instance has answered this node, so its packets are not replayed ones (H29).
    pub(crate) proven: bool,
    /// The instance ran at the same time as the admitted one, so it cannot be a restart.
    pub(crate) duplicate: bool,
    /// The event about this duplicate has been logged.
    pub(crate) reported: bool,
    pub(crate) heartbeat: Option<Description>,
}

/// What an instance's newest heartbeat says about it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Description {
    /// The instance has applied a committed record, so a coordinator has admitted it.
    pub(crate) in_service: bool,
    pub(crate) stamp: Stamp,
    pub(crate) store: StoreId,
    /// The send time, by the boot clock of the instance's machine.
    pub(crate) sent: Time,
}

impl Instance {
    pub(crate) fn in_service(&self) -> bool {
        self.heartbeat.is_some_and(|heartbeat| heartbeat.in_service)
    }

    /// Two instances cannot hold one lock at once, so one of them has ended.
    pub(crate) fn shares(&self, lock: Option<LockId>) -> bool {
        self.lock.is_some() && self.lock == lock
    }
}

impl Instances {
    pub(crate) fn other(&self, incarnation: Incarnation) -> Option<&Instance> {
        self.others.iter().find(|other| other.incarnation == incarnation)
    }

    /// The other instances that have sent something within `span`.
    pub(crate) fn sending(&self, now: Time, span: Span) -> impl Iterator<Item = &Instance> {
        self.others.iter().filter(move |other| now.since(other.last_packet) < span)
    }

    /// Whether an instance waits to be admitted that may be a restart of the admitted one.
    pub(crate) fn has_successor(&self, now: Time, deadtime: Span) -> bool {
        self.sending(now, deadtime).any(|other| other.proven && !other.duplicate)
    }

    /// Notes a new packet of an instance that is not admitted.
    pub(crate) fn note_other(
        &mut self,
        now: Time,
        next_number: u64,
        incarnation: Incarnation,
        packet: &Packet,
        proven: bool,
    ) {
        if self.other(incarnation).is_none() {
            if self.others.len() == OTHERS_MAX {
                // Recorded packets must not displace what is known of a real duplicate.
                let least = self.others.iter().min_by_key(|o| (o.proven, o.last_packet));
                let least = least.map(|other| other.incarnation);
                self.others.retain(|other| Some(other.incarnation) != least);
            }
            self.others.push(Instance {
                incarnation,
                lock: None,
                first_packet: now,
                last_packet: now,
                mark: next_number,
                proven: false,
                duplicate: false,
                reported: false,
                heartbeat: None,
            });
        }

        let Some(other) = self.others.iter_mut().find(|o| o.incarnation == incarnation) else {
            return;
        };
        other.last_packet = now;
        other.lock = packet.lock.or(other.lock);
        other.proven |= proven;
        other.duplicate |= proven && packet.refused;

        if let Message::Heartbeat(beat) = &packet.message {
            let in_service = beat.applied != Stamp::default();
            let (stamp, store, sent) = (beat.stamp, beat.store, beat.sent);
            other.heartbeat = Some(Description { in_service, stamp, store, sent });
        }
    }

    /// Notes a new packet of the admitted instance, and which other instances it has outlived.
    pub(crate) fn note_admitted(&mut self, now: Time, packet: &Packet, deadtime: Span) {
        self.last_packet = Some(now);
        self.lock = packet.lock.or(self.lock);
        if let Message::Heartbeat(beat) = &packet.message {
            self.date_heartbeat(now, beat, deadtime);
        }
        let (lock, sent) = (self.lock, self.newest_sent.map_or(now, |(_, here)| here));
        for other in self.others.iter_mut().filter(|other| !other.shares(lock)) {
            // The admitted instance has received a packet that this node sent after meeting the
            // other instance.
            let certain = other.proven && packet.seen >= other.mark;
            // If both instances have the same address, one may receive nothing. Then only a long
            // overlap shows that both run.
            let lasting = other.last_packet.since(other.first_packet) >= deadtime * 2
                && now.since(other.last_packet) < deadtime;
            // Packets from before a reboot may arrive long after it.
            other.duplicate |= certain || (lasting && sent >= other.first_packet);
        }
    }

    /// Estimates when a heartbeat was sent. A prompt answer to this node has only just been sent.
    /// Any other heartbeat is dated by how far the sender's clock has advanced since the last one.
    fn date_heartbeat(&mut self, now: Time, beat: &Heartbeat, deadtime: Span) {
        let is_prompt = beat.heard.is_some_and(|(at, _)| at <= now && now.since(at) < deadtime);
        let here = match self.newest_sent {
            Some((there, _)) if beat.sent < there => return,
            Some((there, here)) if !is_prompt => now.min(here + beat.sent.since(there)),
            _ => now,
        };
        self.newest_sent = Some((beat.sent, here));
    }

    /// This instance is the peer from now on.
    pub(crate) fn admit(&mut self, incarnation: Incarnation) {
        self.replaced = self.last_packet.is_some();
        self.newest_sent = None;
        self.lock = self.other(incarnation).and_then(|other| other.lock);
        self.others.retain(|other| other.incarnation != incarnation && other.duplicate);
    }

    /// A duplicate that has not been reported yet. It counts as reported from now on.
    pub(crate) fn take_unreported(&mut self) -> Option<Incarnation> {
        let other = self.others.iter_mut().find(|other| other.duplicate && !other.reported)?;
        other.reported = true;
        Some(other.incarnation)
    }
}

impl std::hash::Hash for Instances {
    fn hash<H: std::hash::Hasher>(&self, state: &mut H) {
        let duplicates = self.others.iter().filter(|other| other.duplicate);
        duplicates.for_each(|other| other.incarnation.hash(state));
    }
}
