//! Delivers or drops packets between two machines.

use super::{Lab, Machine, Sent};
use crm_collections::SortedSet;
use crm_core::data::address_probe::{AddressFinding, GroupAddress};
use crm_core::data::encoding::{read_packet, write_packet};
use crm_core::data::packet::{Message, Packet};
use crm_core::types::id::{LinkId, NodeId};
use crm_core::types::time::Span;
use crm_core::{Destination, Input};

impl Machine {
    /// Whether what this machine sends to `name` comes in there. A machine that is in no
    /// configuration is answered where it spoke from.
    fn reaches(&self, name: &NodeId, there: &Machine) -> bool {
        let (Some(mine), Some(theirs)) = (&self.cluster, &there.cluster) else { return true };
        let (Some(to), Some(at)) = (mine.node(name), theirs.node(name)) else { return true };
        mine.timing.port == theirs.timing.port && to.links.iter().any(|to| at.links.contains(to))
    }
}

impl Lab {
    /// A cut stops only the cluster's own packets. The resource `ip7` has the address 10.0.1.7.
    pub(super) fn probe_addresses(&self, by: &NodeId, all: &[GroupAddress]) -> AddressFinding {
        if self.unplugged.contains(by) {
            return AddressFinding::NoNetwork;
        }
        let is_answered = |address: &String| {
            let holders = self.holders(&address.replace("10.0.1.", "ip"));
            let mut holders = holders.iter().map(|it| NodeId::new(it));
            holders.any(|it| it != *by && !self.unplugged.contains(&it))
        };
        let answered = all.iter().map(|it| it.address.clone()).filter(is_answered);
        match SortedSet::from_iter(answered) {
            answered if answered.is_empty() => AddressFinding::Unanswered,
            answered => AddressFinding::Answered(answered),
        }
    }

    /// What arrives of a packet where versions differ, if anything does.
    fn translate(
        &mut self,
        from: &NodeId,
        to: &NodeId,
        packet: Packet,
        minor: u8,
    ) -> Option<Packet> {
        let mut packet = packet;
        let former = self.former_minor;
        if self.former.contains(from) {
            packet.minor_highest = former;
            packet.minor_lowest = packet.minor_lowest.min(former);
        }
        // Inside it is the present program, which has to know that it plays an older one.
        let receiver = self.machines.get_mut(to).filter(|_| self.former.contains(to));
        if let Some(node) = receiver.and_then(|it| it.node.as_mut()) {
            let mut versions = node.versions().clone();
            versions.insert(to.clone(), former);
            node.recall_versions(versions);
        }
        let (lowest, highest) = (packet.minor_lowest, packet.minor_highest);
        if self.former.contains(to) && lowest > former {
            let text = format!("{to} refuses {from}, which speaks protocol {lowest} to {highest}");
            self.log.push(text);
            return None;
        }
        let minor = if self.former.contains(from) { minor.min(former) } else { minor };
        read_packet(&write_packet(&packet, minor).ok()?).ok()
    }

    pub(super) fn send(&mut self, from: NodeId, to: Destination, packet: Packet, minor: u8) {
        let target = match &to {
            Destination::Link { node, .. } | Destination::Node(node) => node.clone(),
            Destination::Contact => match &self.contact {
                Some(contact) => contact.clone(),
                None => return,
            },
        };
        let packet = match self.former.is_empty() {
            true => Some(packet),
            false => self.translate(&from, &target, packet, minor),
        };
        let Some(packet) = packet else { return };
        let Some(machine) = self.machines.get_mut(&from) else { return };
        machine.counter += 1;
        if self.watching && matches!(packet.message, Message::Heartbeat(_)) {
            self.beats.push((from.clone(), target.clone(), self.now));
        } else if self.watching {
            let (from, to, message) = (from.clone(), target.clone(), packet.message.clone());
            let disks = self.disks();
            self.sent.push(Sent { from, to, message, disks });
        }
        if self.loses.is_some_and(|loses| loses(&from, &packet)) {
            return;
        }
        let (here, there) = (self.machines.get(&from), self.machines.get(&target));
        if here.zip(there).is_some_and(|(here, there)| !here.reaches(&target, there)) {
            return;
        }
        let Some(machine) = self.machines.get_mut(&from) else { return };
        let input = Input::Packet {
            link: LinkId(0),
            from: from.clone(),
            incarnation: machine.incarnation,
            counter: machine.counter,
            packet,
        };
        if !self.cut.contains(&(from.clone(), target.clone())) {
            self.flight.push_back((self.now + Span::millis(1), from, target, input));
        }
    }
}
