//! Receives datagrams in bounded batches, so that a flood cannot delay the loop's timers.

use super::size_probe::Probe;
use super::{Keyring, Link, Links, SideProtocol};
use crm_core::Input;
use crm_core::data::encoding;
use crm_core::data::packet::{KeysHeld, Message, Packet};
use crm_core::model::WITNESS;
use crm_core::types::id::{Incarnation, LinkId, NodeId};
use crm_core::types::time::Time;
use crm_wire::{ClusterId, KeyId, Opened};
use std::net::SocketAddr;

/// Where a packet came from, and what it proves about its sender if the core accepts it.
#[derive(Clone, Debug)]
pub(crate) struct Origin {
    pub(crate) node: NodeId,
    pub(crate) incarnation: u128,
    pub(crate) link: LinkId,
    pub(crate) from: SocketAddr,
    /// The key that sealed it.
    pub(crate) key: KeyId,
    /// The sender's keys, if the packet is a heartbeat that lists them.
    pub(crate) keys: Option<KeysHeld>,
}

impl Origin {
    /// Converts an opened packet into an input for the core, and returns its origin too.
    pub(crate) fn with_input(
        opened: &Opened,
        packet: Packet,
        link: LinkId,
        from: SocketAddr,
    ) -> (Input, Origin) {
        let keys = match &packet.message {
            // An untagged heartbeat has no list.
            Message::Heartbeat(beat) if !beat.keys.accepts.is_empty() => Some(beat.keys.clone()),
            _ => None,
        };
        let origin = Origin {
            node: NodeId::new(&opened.sender),
            incarnation: opened.incarnation,
            link,
            from,
            key: opened.key_id,
            keys,
        };
        let (incarnation, counter) = (Incarnation(opened.incarnation), opened.counter);
        (Input::Packet { link, from: origin.node.clone(), incarnation, counter, packet }, origin)
    }

    /// Adds this node's keys to a heartbeat, and returns the key to seal the packet with. The reply
    /// to a rejected packet also goes to that packet's source address, with that packet's key.
    pub(crate) fn prepare(
        packet: &mut Packet,
        keyring: &Keyring,
        answers: Option<&Origin>,
        targets: &mut Vec<(LinkId, SocketAddr)>,
    ) -> Option<KeyId> {
        if let Message::Heartbeat(beat) = &mut packet.message {
            beat.keys.clone_from(keyring.own());
        }
        let is_answer = matches!(
            packet.message,
            Message::Hello | Message::Removed { .. } | Message::NameInUse { .. }
        );
        let Some(asked) = answers.filter(|asked| is_answer && asked.node == packet.to) else {
            return keyring.for_node(&packet.to);
        };
        if !targets.iter().any(|(_, to)| *to == asked.from) {
            targets.push((asked.link, asked.from));
        }
        Some(asked.key)
    }
}

impl Links {
    /// Waits until a socket is readable.
    pub(crate) async fn readable(&self) {
        Link::any_readable(&self.links).await;
    }

    /// Reads one batch from each link and returns the authentic packets as inputs. Call
    /// [`Links::note_accepted`] after the core has handled each.
    pub(crate) fn receive(&mut self, now: Time) -> Vec<(Input, Origin)> {
        let mut inputs = Vec::new();
        // Opening a datagram borrows all of `self`, so move the sockets out meanwhile.
        let mut links = std::mem::take(&mut self.links);
        for (link, number) in links.iter_mut().zip(0..=u8::MAX) {
            link.receive(|from, bytes| inputs.extend(self.open(now, LinkId(number), from, bytes)));
        }
        self.links = links;
        self.answer_probes(now);
        inputs
    }

    /// The messages of side protocols received since the last call.
    pub(crate) fn take_payloads(&mut self) -> Vec<(NodeId, Incarnation, Vec<u8>)> {
        std::mem::take(&mut self.payloads)
    }

    fn is_member(&self, node: &NodeId) -> bool {
        !self.addresses.is_witness(node) && !self.addresses.everywhere(node).is_empty()
    }

    fn open(
        &mut self,
        now: Time,
        link: LinkId,
        from: SocketAddr,
        bytes: &[u8],
    ) -> Option<(Input, Origin)> {
        let opened = match self.endpoint.open(now.0, bytes) {
            Ok(opened) => opened?,
            // The endpoint counts the rejection.
            Err(reject) => {
                self.diagnostics.refused(now, from, reject);
                return None;
            }
        };
        if SideProtocol::of(&opened.payload).is_some() {
            let from = NodeId::new(&opened.sender);
            if self.entered && opened.cluster != ClusterId::ANY {
                match Probe::read(&opened.payload) {
                    Some(probe) if self.addresses.is_witness(&from) => {
                        self.probes_received.push((from, LinkId(0), probe));
                    }
                    _ if !self.is_member(&from) => {}
                    Some(probe) => self.probes_received.push((from, link, probe)),
                    None => {
                        self.payloads.push((from, Incarnation(opened.incarnation), opened.payload))
                    }
                }
            }
            return None;
        }
        let Ok(mut packet) = encoding::read_packet(&opened.payload) else {
            self.not_understood += 1;
            return None;
        };
        let node = NodeId::new(&opened.sender);
        if !self.admits(&opened, &packet) {
            self.not_understood += 1;
            if !self.entered && matches!(packet.message, Message::Join { .. }) {
                self.diagnostics.joins_too(now, from, node);
            }
            return None;
        }
        if node.as_str() == WITNESS && !self.verify_record(opened.key_id, &mut packet) {
            self.not_understood += 1;
            return None;
        }
        if self.addresses.is_elsewhere(&node, from.ip()) {
            self.diagnostics.elsewhere(now, from, node.clone());
        } else {
            self.diagnostics.understood(from.ip());
        }
        Some(Origin::with_input(&opened, packet, link, from))
    }

    /// A sender that does not know the cluster id may only ask to join. A joining node learns the
    /// id from the first member that answers it.
    fn admits(&mut self, opened: &Opened, packet: &Packet) -> bool {
        if opened.cluster == ClusterId::ANY {
            return self.entered && matches!(packet.message, Message::Join { .. });
        }
        if !self.entered {
            return packet.to == self.me && self.enter(opened.cluster).is_ok();
        }
        true
    }
}
