//! Sends datagrams. Loss is expected, so nothing blocks and nothing is retransmitted here.

use super::{Link, Links, Origin};
use crate::system::clock;
use crm_core::Destination;
use crm_core::data::encoding;
use crm_core::data::packet::{Message, Packet};
use crm_core::data::status::event::EventData;
use crm_core::types::id::{LinkId, NodeId};
use std::io;
use std::net::SocketAddr;

impl Links {
    /// Encodes a packet in protocol version `minor`, seals it and sends it.
    pub(crate) fn send(&mut self, to: &Destination, packet: &mut Packet, minor: u8) {
        let now = clock::now();
        let mut targets: Vec<(LinkId, SocketAddr)> = match to {
            Destination::Link { node, .. } | Destination::Node(node)
                if self.addresses.is_witness(node) =>
            {
                self.paths_to_witness()
            }
            Destination::Link { node, link } => {
                self.addresses.on_link(node, *link).into_iter().collect()
            }
            Destination::Node(node) => {
                let mut all = self.addresses.everywhere(node);
                // A node with a wrong address in the configuration gets no replies, so a hello also
                // goes to the address that it really sends from.
                let hello = matches!(packet.message, Message::Hello);
                let elsewhere = self.diagnostics.actual_address(now, node).filter(|_| hello);
                all.extend(elsewhere.map(|to| (LinkId(0), to)));
                all
            }
            Destination::Contact => self.contacts.iter().map(|to| (LinkId(0), *to)).collect(),
        };
        let answers = self.answers.as_ref();
        let key = Origin::prepare(packet, &self.keyring, answers, &mut targets);
        if targets.is_empty() {
            self.no_address += 1;
            return;
        }
        self.seal_record(packet);
        let payload = match encoding::write_packet(packet, minor) {
            Ok(payload) => payload,
            Err(error) => return self.not_sent(error.to_string()),
        };
        let mut datagrams = std::mem::take(&mut self.datagrams);
        datagrams.clear();
        match self.endpoint.seal_with(key, &payload, &mut datagrams) {
            // All links get the same datagrams with one counter, so the receiver drops duplicates.
            Ok(()) => {
                for (link, target) in targets {
                    let sent = self.emit(link, target, &datagrams);
                    if matches!(to, Destination::Contact) {
                        self.diagnostics.asked(now, target, sent);
                    }
                }
            }
            Err(error) => self.not_sent(error.to_string()),
        }
        datagrams.truncate(1);
        self.datagrams = datagrams;
    }

    /// Sends a history message. The receiver asks again for anything that is lost.
    pub(crate) fn send_payload(&mut self, to: &NodeId, payload: &[u8]) {
        if self.addresses.is_witness(to) {
            return;
        }
        let targets = self.addresses.everywhere(to);
        let mut datagrams = Vec::new();
        let key = self.keyring.for_node(to);
        if targets.is_empty() || self.endpoint.seal_with(key, payload, &mut datagrams).is_err() {
            return;
        }
        for (link, target) in targets {
            // An unreachable node catches up later.
            let _ = self.emit(link, target, &datagrams);
        }
    }

    /// The paths to the witness over every link with the same IP version.
    pub(super) fn paths_to_witness(&self) -> Vec<(LinkId, SocketAddr)> {
        let mut paths = Vec::new();
        for (link, number) in self.links.iter().zip(0u8..) {
            let own = link.wanted().as_ref().map(SocketAddr::is_ipv4);
            let fits = |to: &SocketAddr| own == Ok(to.is_ipv4());
            let to = self.addresses.witness_on(LinkId(number)).filter(fits);
            paths.extend(to.map(|to| (LinkId(number), to)));
        }
        paths
    }

    /// # Errors
    /// The send failed. The core repeats whatever matters.
    pub(super) fn emit(
        &mut self,
        link: LinkId,
        to: SocketAddr,
        datagrams: &[Vec<u8>],
    ) -> io::Result<()> {
        let unbound = || io::Error::other("no suitable link of this node is bound");
        let link = self.link_to(link, to).ok_or_else(unbound)?;
        let mut sent = Ok(());
        for datagram in datagrams {
            let socket = link.socket().ok_or_else(unbound)?;
            match socket.get_ref().send_to(datagram, to) {
                Ok(_) => link.datagrams_out += 1,
                Err(error) => {
                    link.errors += 1;
                    sent = Err(error);
                }
            }
        }
        sent
    }

    /// The socket for a link. An unconfigured daemon has one wildcard socket per IP version.
    fn link_to(&mut self, link: LinkId, to: SocketAddr) -> Option<&mut Link> {
        let fits =
            |link: &Link| link.wanted().as_ref().is_ok_and(|own| own.is_ipv4() == to.is_ipv4());
        let meant = usize::from(link.0);
        let is_any =
            |link: &Link| link.wanted().as_ref().is_ok_and(|own| own.ip().is_unspecified());
        if self.links.iter().all(is_any) {
            return self.links.iter_mut().find(|link| fits(link));
        }
        self.links.get_mut(meant)
    }

    fn not_sent(&mut self, problem: String) {
        if self.send_problem.as_ref() != Some(&problem) {
            self.to_loop.event(EventData::PacketNotSent { error: problem.clone() });
            self.send_problem = Some(problem);
        }
    }
}
