//! A clone: a second machine that boots from a copy of a node's disk while the original runs (R27).
//!
//! The clone runs the real core, and receives the packets that are sent to the original. It must
//! never start a resource, fence a node or vote. Until a peer has refused it, a clone looks like a
//! node that has rebooted while its earlier instance is unreachable (AS1). The clone is therefore
//! switched off if the cluster is disturbed before that refusal. It is also switched off together
//! with the original, because it could then rightly take the original's place.

use crate::layouts;
use crate::queue::{Datagram, Origin, Seat, WorldEvent};
use crate::world::sealed_packets::Envelope;
use crate::world::{CLOCK_OFFSET, World};
use crm_core::data::operation::{Action, OpOutcome, OpResult};
use crm_core::data::packet::{Message, Packet};
use crm_core::types::id::{Incarnation, LinkId, LockId};
use crm_core::types::time::Time;
use crm_core::{Destination, Input, Node, Order, Output, Start};
use std::collections::VecDeque;

const PROMISE: &str = "a_clone_stays_passive_beside_its_original";

#[derive(Clone)]
pub struct ClonedNode {
    /// The original's seat, and its boot when the clone was made.
    seat: Seat,
    boot: u32,
    node: Node,
    envelope: Envelope,
    /// A peer has reported to the clone that its name is in use.
    refused: bool,
    wakes_at: u64,
}

impl World {
    /// Boots a clone of this machine, unless one runs already.
    pub(crate) fn boot_clone(&mut self, seat: Seat) {
        if self.cloned.is_some() || self.unsealed || !self.is_undisturbed() {
            return;
        }
        let machine = &self.machines[seat];
        let incarnation = Incarnation(self.random.attacker.next_u128());
        let envelope =
            Envelope::new(self.keys.clone(), &self.cluster.name, &machine.id, incarnation);
        let Ok(envelope) = envelope else { return };
        let start = Start {
            id: machine.id.clone(),
            incarnation,
            seed: incarnation.0 as u64,
            stored: machine.disk.durable().clone(),
            parse: layouts::parse,
            joining: false,
            watchdog_left_armed: false,
            first_since_boot: true,
            maintenance_seen: None,
        };
        let mut node = Node::new(Time(CLOCK_OFFSET + self.now), start);
        node.holds_lock(LockId(u64::MAX));
        let boot = machine.boot;
        self.truth.clones.insert(incarnation, (seat, boot));
        self.cloned = Some(ClonedNode { seat, boot, node, envelope, refused: false, wakes_at: 0 });
        *self.figures.faults.entry("clone-booted").or_default() += 1;
        self.give_clone(Input::Wake);
    }

    /// Whether the input comes from a clone that was switched off. Such a late packet would let the
    /// clone take the original's place after all.
    pub(crate) fn is_from_ended_clone(&self, input: &Input) -> bool {
        let Input::Packet { incarnation, .. } = input else { return false };
        self.truth.clones.get(incarnation).is_some_and(|(seat, boot)| {
            let original = &self.machines[*seat];
            !original.powered || original.boot != *boot
        })
    }

    /// Whether every daemon is in service and has a good network to every other one.
    fn is_undisturbed(&self) -> bool {
        let in_service = self.machines.iter().all(|machine| {
            let now = machine.clock.read(self.now);
            let status = machine.daemon.as_ref().map(|daemon| daemon.node.status(now));
            let follows = status.is_some_and(|it| it.quorum && it.applied != Default::default());
            follows && machine.frozen_until.is_none()
        });
        in_service && self.network.is_fair()
    }

    /// The clone receives a copy of what arrives for its original.
    pub(crate) fn deliver_to_clone(&mut self, datagram: &Datagram) {
        let Some(clone) = self.cloned.as_mut().filter(|clone| clone.seat == datagram.to) else {
            return;
        };
        let Some(opened) = clone.envelope.open(self.now, &datagram.bytes) else { return };
        self.give_clone(Input::Packet {
            link: LinkId(datagram.link),
            from: opened.from,
            incarnation: opened.incarnation,
            counter: opened.counter,
            packet: opened.packet,
        });
    }

    /// The clone's disk and agents answer at once, and nothing runs on it.
    pub(crate) fn give_clone(&mut self, input: Input) {
        let Some(mut clone) = self.cloned.take() else { return };
        let original = &self.machines[clone.seat];
        let outlived = !original.powered || original.boot != clone.boot;
        if outlived || self.healed || !(clone.refused || self.is_undisturbed()) {
            return;
        }
        let mut inputs = VecDeque::from([input]);
        while let Some(input) = inputs.pop_front() {
            clone.node.handle(Time(CLOCK_OFFSET + self.now), input);
            while let Some(output) = clone.node.poll_output() {
                inputs.extend(self.play_clone(&mut clone, output));
            }
        }
        let due = clone.node.deadline().map(|at| (at.0 - CLOCK_OFFSET).max(self.now + 20));
        if let Some(due) = due.filter(|due| *due < clone.wakes_at || clone.wakes_at <= self.now) {
            clone.wakes_at = due;
            self.queue.push(due, WorldEvent::CloneWakes);
        }
        self.cloned = Some(clone);
    }

    fn play_clone(&mut self, clone: &mut ClonedNode, output: Output) -> Option<Input> {
        self.judges(PROMISE, None);
        let name = format!("clone of {}", self.machines[clone.seat].id);
        match output {
            Output::Send { to, packet, minor } => {
                if matches!(packet.message, Message::Vote { .. } | Message::Accepted { .. }) {
                    self.blame(PROMISE, format!("the {name} votes"));
                }
                clone.refused |= packet.refused;
                self.send_from_clone(clone, &to, &packet, minor);
            }
            Output::Write { write, .. } => return Some(Input::Written { write }),
            Output::WitnessStore(request) => {
                let answer = self.store_answer(clone.seat, &request.action);
                return Some(Input::WitnessStore { id: request.id, answer });
            }
            Output::Run(operation) => {
                if operation.action == Action::Start {
                    self.blame(PROMISE, format!("the {name} starts {}", operation.group));
                }
                let stops = operation.action == Action::Stop;
                let outcome = if stops { OpOutcome::Done } else { OpOutcome::NotRunning };
                return Some(Input::Finished { op: operation.op, result: OpResult::of(outcome) });
            }
            Output::Fence { target, order: Order::Cut { .. }, .. } => {
                self.blame(PROMISE, format!("the {name} fences {target}"));
            }
            Output::Event(event) => {
                self.trace.line(self.now, &name, "event", format_args!("{event}"));
            }
            _ => {}
        }
        None
    }

    fn send_from_clone(
        &mut self,
        clone: &mut ClonedNode,
        to: &Destination,
        packet: &Packet,
        minor: u8,
    ) {
        let (node, links) = match to {
            Destination::Link { node, link } => (node, link.0..link.0 + 1),
            Destination::Node(node) => (node, 0..self.links),
            Destination::Contact => return,
        };
        let Some(to) = self.seat_of(node) else { return };
        for bytes in clone.envelope.seal(packet, minor) {
            for link in links.clone() {
                let (from, bytes, origin) = (clone.seat, bytes.clone(), Origin::Genuine);
                let datagram =
                    Datagram { from, to, link, bytes, origin, damaged: false, said: None };
                for (at, datagram) in self.network.send(self.now, datagram, false) {
                    self.queue.push(at, WorldEvent::Arrives(datagram));
                }
            }
        }
    }
}
