//! During the other side's turn in a tie, a node asks the devices of silent peers for their power
//! state (R6). The most common failure is a machine without power whose BMC still answers. In that
//! case the node need not wait for its turn.

use super::attempt::Attempt;
use crate::consensus::election::Role;
use crate::consensus::quorum::{Weight, weigh};
use crate::fencing::fence_slots::Turn;
use crate::model::FenceDevice;
use crate::node::Node;
use crate::rules::{Rule, Rules};
use crate::types::hashing::hash_by;
use crate::types::id::{FenceId, NodeId};
use crate::types::time::{Span, Time};
use crate::{FenceResult, Order, Output};
use std::collections::{BTreeMap, BTreeSet};

/// Time between the end of one power check and the next.
const AGAIN: Span = Span::secs(1);

/// The power state of one silent node, as its devices report it.
#[derive(Clone, Debug)]
pub(crate) struct PowerCheck {
    /// Which devices are being asked, by their position, and since when.
    open: BTreeMap<FenceId, usize>,
    asked: Time,
    /// The level that reported "off" while no device reported "on". This is no proof yet: a proof
    /// belongs to one candidacy or term (H5).
    off: Option<u32>,
    /// They are asked again after this, also if the shell never answers.
    pub(super) again: Time,
}

hash_by!(PowerCheck: open off again);

impl<R: Rules> Node<R> {
    /// Starts as soon as a peer is late, so that the answer is there when the dead time is over.
    pub(crate) fn check_power_while_waiting(&mut self) {
        if self.is_witness() || self.peers.values().all(|peer| peer.alive && !peer.late) {
            return;
        }
        for node in self.nodes_to_check() {
            let Some(cluster) = self.config.clone() else { return };
            let devices = cluster.fencing.devices_of(&node);
            let Some(longest) = devices.iter().map(|device| device.timeout).max() else { continue };
            let again = self.now + longest + AGAIN;
            let mut look = PowerCheck { open: BTreeMap::new(), asked: self.now, off: None, again };
            for (number, device) in devices.iter().enumerate() {
                self.fences.next += 1;
                let request = FenceId(self.fences.next);
                look.open.insert(request, number);
                let (target, device) = (node.clone(), Box::new(device.clone()));
                self.push(Output::Fence { request, target, device, order: Order::ReadPower });
            }
            self.fences.looks.insert(node, look);
        }
    }

    /// The silent half of a tie, as long as this node's own turn is not near.
    fn nodes_to_check(&self) -> Vec<NodeId> {
        let Some(record) = self.record() else { return Vec::new() };
        let heard = self.peers.iter().filter(|(_, peer)| peer.alive && !peer.late);
        let here: BTreeSet<NodeId> = heard
            .map(|(name, _)| name.clone())
            .chain([self.id.clone()])
            .chain(self.reachable_store())
            .collect();
        let intents = &record.intents;
        if intents.cluster_stopped || intents.maintenance.is_some() || !self.tie_authority() {
            return Vec::new();
        }
        let Weight::Tie(missing) = weigh::<R>(record, &here, &self.proved(), true) else {
            return Vec::new();
        };
        let Turn::Later { at } = self.turn(&missing) else { return Vec::new() };
        if at.since(self.now) <= self.timing.deadtime {
            return Vec::new();
        }
        let due = |node: &NodeId| {
            let look = self.fences.looks.get(node);
            let asked = self.fences.open.contains_key(node);
            !asked && look.is_none_or(|look| look.off.is_none() && look.again <= self.now)
        };
        missing.into_iter().filter(due).collect()
    }

    /// Handles the answer to a power check. An answer that is no longer awaited is ignored.
    pub(super) fn on_power_checked(&mut self, id: FenceId, result: &FenceResult) {
        let now = self.now;
        let mut looks = self.fences.looks.iter_mut();
        let Some((node, look)) = looks.find(|(_, look)| look.open.contains_key(&id)) else {
            return;
        };
        let Some(position) = look.open.remove(&id) else { return };
        if look.open.is_empty() {
            look.again = now + AGAIN;
        }
        let (node, asked) = (node.clone(), look.asked);
        let Some(cluster) = self.config.clone() else { return };
        let Some(device) = cluster.fencing.devices_of(&node).get(position) else { return };
        self.note_answer(&node, device, result, asked);
        let off = self.level_that_is_off(&node);
        if let Some(look) = self.fences.looks.get_mut(&node).filter(|look| look.off != off) {
            look.off = off;
            self.coordinator_dirty();
        }
    }

    /// Keeps a device's answer to a power query.
    pub(super) fn note_answer(
        &mut self,
        node: &NodeId,
        device: &FenceDevice,
        result: &FenceResult,
        asked: Time,
    ) {
        let readings = self.fences.readings.entry(node.clone()).or_default();
        readings.note(device.id(), result, asked, self.now);
        if !matches!(result, FenceResult::Failed { .. }) {
            self.on_power_read(node, device.id(), *result == FenceResult::On, asked);
        }
    }

    /// Devices that have not answered yet are not waited for here. The attempt that follows asks them again and waits.
    fn level_that_is_off(&self, node: &NodeId) -> Option<u32> {
        let (fencing, readings) = (&self.config.as_ref()?.fencing, self.fences.readings.get(node)?);
        let is_outweighed = |level| {
            readings.is_any_on() || readings.contradicts(level, fencing.devices_of(node)).is_some()
        };
        let counts = |level| {
            readings.is_off(level)
                && !level.iter().any(|device| self.is_miswired(node, device))
                && !(R::holds(Rule::OnOutweighsOff) && is_outweighed(level))
        };
        Some(fencing.levels(node).find(|level| counts(level))?.first()?.level)
    }

    /// Whether a level of that silent node reports that its power is off, and no device contradicts it so far.
    pub(crate) fn reports_off(&self, node: &NodeId) -> bool {
        self.fences.looks.get(node).is_some_and(|look| look.off.is_some())
    }

    /// The level of `target` to use now in a tie, and the order that it may be given.
    pub(super) fn order_in_tie(&self, target: &NodeId) -> Option<(u32, Order)> {
        if let Some(level) = self.fences.looks.get(target).and_then(|look| look.off) {
            return Some((level, Order::Confirm));
        }
        let next =
            self.fences.next_level.get(target).copied().unwrap_or_else(|| self.first_level(target));
        match self.turn(&self.silent_voters()) {
            Turn::Mine { until } => Some((next, Order::Cut { until })),
            Turn::Later { .. } => None,
        }
    }

    /// True if no device is being asked about these nodes, and none may be before this node's next
    /// turn.
    pub(crate) fn waits_for_its_turn(&self, missing: &BTreeSet<NodeId>) -> bool {
        let idle = |node: &NodeId| !self.fences.open.contains_key(node) && !self.reports_off(node);
        missing.iter().all(idle) && matches!(self.turn(missing), Turn::Later { .. })
    }

    /// The silent voters.
    pub(crate) fn silent_voters(&self) -> BTreeSet<NodeId> {
        let Some(record) = self.record() else { return BTreeSet::new() };
        let voters = record.voters.keys().chain(record.old_voters.keys());
        let silent = |node: &&NodeId| self.peers.get(*node).is_some_and(|peer| !peer.alive);
        voters.filter(silent).cloned().collect()
    }

    /// The device no longer reports "off": the machine is starting, or the reading was wrong. A
    /// candidate returns to the pre-vote, so that it repeats the last check before fencing.
    pub(super) fn is_on_after_all(&mut self, target: &NodeId) {
        if let Some(look) = self.fences.looks.get_mut(target) {
            (look.off, look.again) = (None, self.now + AGAIN);
        }
        if matches!(self.standing.role, Role::Candidate(_)) {
            self.ask_anew();
        }
        self.coordinator_dirty();
    }

    /// Cancels the power queries about that node, and keeps their results.
    pub(super) fn end_power_checks(&mut self, node: &NodeId) {
        let Some(look) = self.fences.looks.get_mut(node) else { return };
        let open = std::mem::take(&mut look.open);
        look.again = self.now + AGAIN;
        for request in open.into_keys() {
            self.push(Output::CancelFence { request });
        }
    }

    /// Whether a pending fencing would give this node a quorum. A new election would only repeat
    /// it.
    pub(crate) fn awaits_proof(&self) -> bool {
        let Some(record) = self.record() else { return false };
        let heard = self.peers.iter().filter(|(_, peer)| peer.alive).map(|(name, _)| name);
        let here: BTreeSet<NodeId> =
            heard.chain([&self.id]).cloned().chain(self.reachable_store()).collect();
        let mut dead = self.proved();
        dead.extend(self.fences.open.keys().cloned());
        !self.fences.open.is_empty()
            && !self.lease_protects()
            && weigh::<R>(record, &here, &dead, self.tie_authority()) == Weight::Decisive
    }

    /// Measures a power-off as the time from the order to the target's last heartbeat. If the
    /// target was already silent, only the shell's time for the device's answer is known.
    pub(super) fn record_fencing_time(&mut self, target: &NodeId, attempt: &Attempt) {
        let peer = self.peers.get(target).filter(|peer| peer.session.live() == attempt.incarnation);
        let heard = peer.and_then(|peer| peer.heard);
        let Some(heard) = heard.filter(|heard| *heard > attempt.issued) else { return };
        let took = heard.since(attempt.issued) + self.timing.keepalive;
        for device in attempt.level().iter().cloned().map(Box::new) {
            self.push(Output::Acted { target: target.clone(), device, took });
        }
    }
}
