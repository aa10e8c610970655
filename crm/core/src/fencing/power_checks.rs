//! While a node waits to fence, it asks the devices of silent peers for their power state (R6,
//! R40). The most common failure is a machine without power whose BMC still answers. In that case
//! it waits neither for the end of a pause nor for its turn in a tie.

use super::attempt::Attempt;
use super::{Effect, Fences};
use crate::consensus::View;
use crate::consensus::fence_slots::Turn;
use crate::consensus::quorum::{Weight, weigh};
use crate::data::input::FenceResult;
use crate::data::output::{Order, Output};
use crate::data::record::Record;
use crate::env::Env;
use crate::membership::peer::ReportedOff;
use crate::model::{FenceDevice, WITNESS};
use crate::outbox::Outbox;
use crate::rules::Rule;
use crate::types::hashing::hash_by;
use crate::types::id::{FenceId, NodeId};
use crate::types::time::{Span, Time};
use crm_collections::{SortedMap, SortedSet};

/// Time between the end of one power check and the next.
const AGAIN: Span = Span::secs(1);
/// After this, the devices are asked less often.
const LONG_SILENCE: Span = Span::secs(60);

/// The power state of one silent node, as its devices report it.
#[derive(Clone, Debug)]
pub(crate) struct PowerCheck {
    /// Which devices are being asked, by their position, and since when.
    open: SortedMap<FenceId, usize>,
    asked: Time,
    /// The level that reported "off" while no device reported "on". This is no proof yet: a proof
    /// belongs to one candidacy or term (H5).
    off: Option<u32>,
    /// When to ask the devices again, even if the shell never answers.
    pub(super) again: Time,
}

hash_by!(PowerCheck: open off again; without asked);

impl Fences {
    /// Starts as soon as a peer is late, so that the answer is there when the dead time is over.
    pub(crate) fn check_power_while_waiting(&mut self, view: View<'_>, out: &mut Outbox<Effect>) {
        if view.env.is_witness() || view.peers().values().all(|peer| peer.alive && !peer.late) {
            return;
        }
        for node in self.nodes_to_check(view) {
            let Some(cluster) = view.env.config.clone() else { return };
            let devices = cluster.fencing.devices_of(&node);
            let Some(longest) = devices.iter().map(|device| device.timeout).max() else { continue };
            let again = view.env.now + longest + AGAIN;
            let mut check =
                PowerCheck { open: SortedMap::new(), asked: view.env.now, off: None, again };
            for (number, device) in devices.iter().enumerate() {
                self.next += 1;
                let request = FenceId(self.next);
                check.open.insert(request, number);
                let (target, device) = (node.clone(), Box::new(device.clone()));
                out.output(Output::Fence { request, target, device, order: Order::ReadPower });
            }
            self.power_checks.insert(node, check);
        }
    }

    /// The silent nodes that this node will fence, unless the fencing is about to begin.
    fn nodes_to_check(&self, view: View<'_>) -> Vec<NodeId> {
        let Some(record) = view.record().filter(|it| it.intents.maintenance.is_none()) else {
            return Vec::new();
        };
        let heard = view.peers().iter().filter(|(_, peer)| peer.alive && !peer.late);
        let here: SortedSet<NodeId> = heard
            .map(|(name, _)| name.clone())
            .chain([view.env.id.clone()])
            .chain(view.reachable_store())
            .collect();

        let missing = match weigh(record, &here, &view.proved(), true) {
            _ if view.stays_stopped(record) => return Vec::new(),
            _ if !view.tie_authority() => {
                let waits = |it: &NodeId| view.may_be_booting(it) || view.has_found_an_obstacle();
                view.silent_successors().into_iter().filter(waits).collect()
            }
            Weight::Tie(missing) => match view.turn(&missing) {
                Turn::Later { at } if at.since(view.env.now) > view.env.timing.deadtime => missing,
                Turn::Never => missing,
                _ => return Vec::new(),
            },
            Weight::Decisive => awaited_owners(view, record, &here),
            _ => return Vec::new(),
        };

        let due = |node: &NodeId| {
            let check = self.power_checks.get(node);
            let asked = self.open.contains_key(node);
            !asked && check.is_none_or(|check| check.off.is_none() && check.again <= view.env.now)
        };
        missing.into_iter().filter(due).collect()
    }

    /// Handles the answer to a power check. An answer that is no longer awaited is ignored.
    pub(super) fn on_power_checked(
        &mut self,
        view: View<'_>,
        id: FenceId,
        result: &FenceResult,
        out: &mut Outbox<Effect>,
    ) {
        let now = view.env.now;
        let mut power_checks = self.power_checks.iter_mut();
        let Some((node, check)) = power_checks.find(|(_, check)| check.open.contains_key(&id))
        else {
            return;
        };
        let Some(position) = check.open.remove(&id) else { return };
        if check.open.is_empty() {
            let heard = view.peers().get(node).and_then(|peer| peer.heard);
            let is_long = now.since(heard.unwrap_or(view.env.started)) > LONG_SILENCE;
            check.again = now + if is_long { AGAIN * 10 } else { AGAIN };
        }
        let (node, asked) = (node.clone(), check.asked);
        let Some(cluster) = view.env.config.clone() else { return };
        let Some(device) = cluster.fencing.devices_of(&node).get(position) else { return };
        self.note_answer(view, &node, device, result, asked);
        let off = self.level_that_is_off(view, &node);

        let seems_off = *result == FenceResult::SeemsOff
            && device.part_among(cluster.fencing.devices_of(&node)).is_none()
            && !self.is_miswired(view, &node, device)
            && self.readings.get(&node).is_none_or(|readings| !readings.is_any_on());
        let is_silent = view.peers().get(&node).is_some_and(|peer| peer.late || !peer.alive);
        if is_silent && (off.is_some() || seems_off) {
            let report = ReportedOff { since: now, is_provable: off.is_some() };
            out.push(Effect::PowerReported(node.clone(), Some(report)));
        } else if *result == FenceResult::On && view.may_be_booting(&node) {
            out.push(Effect::PowerReported(node.clone(), None));
        }

        if let Some(check) = self.power_checks.get_mut(&node).filter(|check| check.off != off) {
            check.off = off;
            out.push(Effect::Replan);
        }
    }

    /// Keeps a device's answer to a power query.
    pub(super) fn note_answer(
        &mut self,
        view: View<'_>,
        node: &NodeId,
        device: &FenceDevice,
        result: &FenceResult,
        asked: Time,
    ) {
        let readings = self.readings.entry(node.clone()).or_default();
        readings.note(device.id(), result, asked, view.env.now);
        if !matches!(result, FenceResult::SeemsOff | FenceResult::Failed { .. }) {
            self.on_power_read(view, node, device.id(), *result == FenceResult::On, asked);
        }
    }

    /// Devices that have not answered yet are not waited for here. The attempt that follows asks
    /// them again and waits.
    fn level_that_is_off(&self, view: View<'_>, node: &NodeId) -> Option<u32> {
        let (fencing, readings) = (&view.env.config.as_ref()?.fencing, self.readings.get(node)?);
        let is_outweighed = |level| {
            readings.is_any_on() || readings.contradicts(level, fencing.devices_of(node)).is_some()
        };
        let counts = |level| {
            readings.is_off(level)
                && !level.iter().any(|device| self.is_miswired(view, node, device))
                && !(Rule::OnOutweighsOff.holds() && is_outweighed(level))
        };
        Some(fencing.levels(node).find(|level| counts(level))?.first()?.level)
    }

    /// Whether a level of that silent node reports that its power is off, and no device contradicts
    /// it so far.
    pub(super) fn reports_off(&self, node: &NodeId) -> bool {
        self.power_checks.get(node).is_some_and(|check| check.off.is_some())
    }

    /// The order that turns a reported "off" into a proof.
    pub(super) fn confirmation(&self, target: &NodeId) -> Option<(u32, Order)> {
        Some((self.power_checks.get(target)?.off?, Order::Confirm))
    }

    /// The level of `target` to use now in a tie, and the order that it may be given.
    pub(super) fn order_in_tie(&self, view: View<'_>, target: &NodeId) -> Option<(u32, Order)> {
        if let Some(order) = self.confirmation(target) {
            return Some(order);
        }
        let next =
            self.next_level.get(target).copied().unwrap_or_else(|| self.first_level(view, target));
        match view.turn(&view.silent_voters()) {
            Turn::Mine { until } => Some((next, Order::Cut { until })),
            Turn::Later { .. } | Turn::Never => None,
        }
    }

    /// True if no device is being asked about these nodes, and none may be before this node's next
    /// turn.
    pub(crate) fn waits_for_its_turn(&self, view: View<'_>, missing: &SortedSet<NodeId>) -> bool {
        let idle = |node: &NodeId| !self.open.contains_key(node) && !self.reports_off(node);
        missing.iter().all(idle) && !matches!(view.turn(missing), Turn::Mine { .. })
    }

    /// The device no longer reports "off": the machine is starting, or the reading was wrong. A
    /// candidate returns to the pre-vote, so that it repeats the last check before fencing.
    pub(super) fn is_on_after_all(
        &mut self,
        view: View<'_>,
        target: &NodeId,
        out: &mut Outbox<Effect>,
    ) {
        if let Some(check) = self.power_checks.get_mut(target) {
            (check.off, check.again) = (None, view.env.now + AGAIN);
        }
        if view.may_be_booting(target) || view.silent_successors().contains(target) {
            out.push(Effect::PowerReported(target.clone(), None));
        }
        if view.is_candidate() {
            out.push(Effect::RestartElection);
        }
        out.push(Effect::Replan);
    }

    /// Cancels the power queries about that node, and keeps their results.
    pub(super) fn end_power_checks(&mut self, env: &Env, node: &NodeId, out: &mut Outbox<Effect>) {
        let Some(check) = self.power_checks.get_mut(node) else { return };
        let open = std::mem::take(&mut check.open);
        check.again = env.now + AGAIN;
        for request in open.into_keys() {
            out.output(Output::CancelFence { request });
        }
    }

    /// Whether a pending fencing would give this node a quorum. A new election would only repeat
    /// it, unless an operator has confirmed that death: a candidate takes a confirmation at once.
    pub(crate) fn awaits_proof(
        &self,
        view: View<'_>,
        is_confirmed: impl Fn(&NodeId) -> bool,
    ) -> bool {
        let Some(record) = view.record() else { return false };
        let heard = view.peers().iter().filter(|(_, peer)| peer.alive).map(|(name, _)| name);
        let here: SortedSet<NodeId> =
            heard.chain([&view.env.id]).cloned().chain(view.reachable_store()).collect();
        let mut dead = view.proved();
        dead.extend(self.open.keys().cloned());
        !self.open.is_empty()
            && !self.open.keys().any(is_confirmed)
            && weigh(record, &here, &dead, view.tie_authority()) == Weight::Decisive
    }

    /// The nodes for which [`Self::reports_off`] holds.
    pub(crate) fn powered_off(&self) -> SortedSet<NodeId> {
        self.power_checks.keys().filter(|node| self.reports_off(node)).cloned().collect()
    }
}

/// The silent owners that a majority still waits for. A BMC may serve one session at a time, so
/// only the coordinator asks, or the voter that will stand first.
fn awaited_owners(view: View<'_>, record: &Record, here: &SortedSet<NodeId>) -> SortedSet<NodeId> {
    let first = record.voters.keys().find(|it| here.contains(*it) && it.as_str() != WITNESS);
    let coordinator = view.coordinator().filter(|it| here.contains(it));
    if coordinator.as_ref().or(first) != Some(&view.env.id) {
        return SortedSet::new();
    }

    let is_awaited = |node: &&NodeId| {
        let Some(peer) = view.peers().get(*node).filter(|it| !it.is_proved_dead()) else {
            return false;
        };
        let is_paused = peer.heard.is_some()
            && super::targets::pause_ends(view, node).since(view.env.now)
                > view.env.timing.deadtime;
        !here.contains(*node) && (is_paused || view.may_be_booting(node))
    };
    record.grants.values().map(|grant| &grant.owner).filter(is_awaited).cloned().collect()
}

/// Measures a power-off as the time from the order to the target's last heartbeat. If the
/// target was already silent, only the shell's time for the device's answer is known.
pub(super) fn record_fencing_time(
    view: View<'_>,
    target: &NodeId,
    attempt: &Attempt,
    out: &mut Outbox<Effect>,
) {
    let peer = view.peers().get(target).filter(|peer| peer.session.live() == attempt.incarnation);
    let heard = peer.and_then(|peer| peer.heard);
    let Some(heard) = heard.filter(|heard| *heard > attempt.issued) else { return };
    let took = heard.since(attempt.issued) + view.env.timing.keepalive;
    for device in attempt.level().iter().cloned().map(Box::new) {
        out.output(Output::Acted { target: target.clone(), device, took });
    }
}
