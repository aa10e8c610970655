//! Puts messages into numbered packets, in the protocol version that each peer understands.

use super::{Effect, Membership};
use crate::data::encoding::{MINOR_HIGHEST, MINOR_UNTAGGED, common_minor};
use crate::data::output::{Destination, Output};
use crate::data::packet::{Message, Packet};
use crate::outbox::Outbox;
use crate::types::id::{Incarnation, NodeId, StoreId};

impl Membership {
    /// Sends to a peer on every link, addressed to its live incarnation.
    pub(crate) fn send(&mut self, to: &NodeId, message: Message, out: &mut Outbox<Effect>) {
        let Some(echo) = self.peers.get(to).and_then(|peer| peer.session.live()) else { return };
        self.send_to(Destination::Node(to.clone()), to, Some(echo), message, out);
    }

    pub(super) fn send_to(
        &mut self,
        destination: Destination,
        to: &NodeId,
        echo: Option<Incarnation>,
        message: Message,
        out: &mut Outbox<Effect>,
    ) {
        let minor = self.minor_to(to, echo);
        self.send_in_version(destination, to, echo, minor, message, out);
    }

    /// Answers a packet of an instance that is not admitted, in the version that it has shown.
    pub(super) fn send_answer(
        &mut self,
        to: &NodeId,
        incarnation: Incarnation,
        asked: &Packet,
        message: Message,
        out: &mut Outbox<Effect>,
    ) {
        let minor = common_minor(asked.minor_highest);
        self.send_in_version(
            Destination::Node(to.clone()),
            to,
            Some(incarnation),
            minor,
            message,
            out,
        );
    }

    fn send_in_version(
        &mut self,
        destination: Destination,
        to: &NodeId,
        echo: Option<Incarnation>,
        minor: u8,
        message: Message,
        out: &mut Outbox<Effect>,
    ) {
        // Every version understands a Hello, even if the record in force needs a newer version.
        let minor_lowest =
            if message == Message::Hello { MINOR_UNTAGGED } else { self.minor_lowest };
        let Some(peer) = self.peers.get(to).filter(|_| !self.is_memory_reverted()) else { return };

        let number = self.next_number;
        self.next_number += 1;
        let seen = echo.map_or(0, |incarnation| peer.session.seen(incarnation));

        out.output(Output::Send {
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
    pub(super) fn send_to_contact(&self, store: StoreId, out: &mut Outbox<Effect>) {
        out.output(Output::Send {
            to: Destination::Contact,
            packet: Box::new(Packet {
                to: NodeId::new(""),
                number: 0,
                echo: None,
                seen: 0,
                minor_lowest: MINOR_UNTAGGED,
                minor_highest: MINOR_HIGHEST,
                message: Message::Join { store },
                lock: None,
                refused: false,
            }),
            minor: MINOR_UNTAGGED,
        });
    }

    /// The version for a packet to that instance of a peer: untagged, if it is not live yet.
    fn minor_to(&self, to: &NodeId, run: Option<Incarnation>) -> u8 {
        let live = self.peers.get(to).and_then(|peer| peer.session.live());
        let shown = self.versions.get(to).filter(|_| run.is_some() && live == run);
        shown.map_or(MINOR_UNTAGGED, |shown| common_minor(*shown))
    }
}
