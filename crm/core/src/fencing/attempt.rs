//! One attempt to prove a node dead with one level of its devices (R25, R26).
//!
//! 1. Every device of the level gets the order, at the same time. All of them must report "off".
//! 2. The node's other devices are asked for the power state. One "on" fails the attempt; a device
//!    that stays silent does not.
//! 3. A node that was sending heartbeats must have stopped.

use super::{Effect, Fences, LAG, Why};
use crate::consensus::View;
use crate::data::input::FenceResult;
use crate::data::output::{Order, Output};
use crate::env::Env;
use crate::model::{FenceDevice, SBD_AGENT};
use crate::outbox::Outbox;
use crate::rules::{Rule, invariant};
use crate::types::hashing::hash_by;
use crate::types::id::{Epoch, FenceId, Incarnation, NodeId};
use crate::types::time::{Span, Time};
use crm_collections::SortedMap;
use std::hash::Hash;

/// How long after a device's timeout the shell must have answered.
const SHELL_MARGIN: Span = Span::secs(5);
/// Time between two queries to a device that may be lagging.
const ASK_AGAIN: Span = Span::millis(500);

#[derive(Clone, Debug)]
pub(super) struct Attempt {
    pub(super) why: Why,
    pub(super) epoch: Epoch,
    /// The target's live daemon instance when the order was issued. The proof is about that
    /// instance.
    pub(super) incarnation: Option<Incarnation>,
    /// The instance that had authority at that time. Authority for a later one voids the answer.
    pub(super) authority: Option<Incarnation>,
    pub(super) level: u32,
    pub(super) order: Order,
    pub(super) issued: Time,
    /// All devices of the target, as configured when the order was issued.
    pub(super) devices: Vec<FenceDevice>,
    /// The unanswered requests to the shell: to which device, and since when.
    calls: SortedMap<FenceId, (FenceDevice, Time)>,
    /// A device of the level has cut the power, and did not merely find it off.
    pub(super) switched: bool,
    stage: Stage,
    /// The end of this stage, at the latest.
    until: Time,
}

hash_by!(Attempt: why epoch incarnation authority level order issued switched stage until;
    without devices calls);

#[derive(Clone, Debug, Hash)]
enum Stage {
    Ordered,
    /// The level has been off `since`. Devices that still reported "on" are asked again at these
    /// times, by position.
    CrossCheck {
        since: Time,
        lagging: SortedMap<usize, Time>,
    },
    AwaitingSilence,
}

impl Attempt {
    pub(super) fn level(&self) -> &[FenceDevice] {
        let mut levels = self.devices.chunk_by(|one, next| one.level == next.level);
        levels.find(|level| level.iter().any(|it| it.level == self.level)).unwrap_or_default()
    }

    pub(super) fn next_level(&self) -> Option<u32> {
        self.devices.iter().map(|device| device.level).find(|level| *level > self.level)
    }

    pub(super) fn deadline(&self) -> Time {
        match &self.stage {
            Stage::CrossCheck { lagging, .. } => {
                lagging.values().fold(self.until, |a, b| a.min(*b))
            }
            Stage::Ordered | Stage::AwaitingSilence => self.until,
        }
    }

    /// The devices whose "on" would contradict the level. An outlet stays on when a BMC switches
    /// its machine off, so only another device of the machine itself contradicts a power-off
    /// that a BMC has carried out.
    fn witnesses(&self) -> Vec<FenceDevice> {
        let at_the_machine = self.switched && self.level().iter().all(|it| it.switches_machine);
        let others = self.devices.iter().filter(|it| it.level != self.level && it.can_be_asked());
        others.filter(|it| it.switches_machine || !at_the_machine).cloned().collect()
    }

    fn name(&self, device: &FenceDevice) -> String {
        device.name_among(&self.devices)
    }
}

impl Fences {
    pub(super) fn begin_attempt(
        &mut self,
        view: View<'_>,
        target: &NodeId,
        why: Why,
        level: u32,
        order: Order,
        out: &mut Outbox<Effect>,
    ) {
        invariant!(*target != view.env.id, "a node fences itself");
        invariant!(!self.open.contains_key(target), "a second attempt begins");

        let Some(cluster) = view.env.config.clone() else { return };
        let peer = view.peers().get(target);
        let mut attempt = Attempt {
            why,
            epoch: view.stored().epoch,
            incarnation: peer.and_then(|peer| peer.session.live()),
            authority: peer.and_then(|peer| peer.authority_to),
            level,
            order,
            issued: view.env.now,
            devices: cluster.fencing.devices_of(target).to_vec(),
            calls: SortedMap::new(),
            switched: false,
            stage: Stage::Ordered,
            until: view.env.now,
        };

        let devices = attempt.level().to_vec();
        if devices.is_empty() {
            return self.attempt_failed(
                view,
                target,
                attempt,
                "its configuration has changed",
                out,
            );
        }
        // A miswired device gets no order either, because it may belong to another machine.
        if let Some(device) = devices.iter().find(|device| self.is_miswired(view, target, device)) {
            let reason = miswired(&attempt, device);
            return self.attempt_failed(view, target, attempt, &reason, out);
        }

        // A BMC may serve one session at a time.
        self.end_power_checks(view.env, target, out);
        self.announce(view, target, &attempt, out);
        for device in devices {
            self.call(view.env, target, &mut attempt, device, order, out);
        }

        let incarnation = attempt.incarnation;
        self.open.insert(target.clone(), attempt);
        if !Rule::FenceIsAwaited.holds() {
            out.push(Effect::Proved(target.clone(), incarnation));
        }
    }

    fn call(
        &mut self,
        env: &Env,
        target: &NodeId,
        attempt: &mut Attempt,
        device: FenceDevice,
        order: Order,
        out: &mut Outbox<Effect>,
    ) {
        self.next += 1;
        let request = FenceId(self.next);
        attempt.until = attempt.until.max(env.now + device.timeout + SHELL_MARGIN);
        attempt.calls.insert(request, (device.clone(), env.now));
        out.output(Output::Fence {
            request,
            target: target.clone(),
            device: Box::new(device),
            order,
        });
    }

    /// A reply counts for its own request only (AS3).
    pub(crate) fn on_fenced(
        &mut self,
        view: View<'_>,
        id: FenceId,
        result: FenceResult,
        out: &mut Outbox<Effect>,
    ) {
        let found = self.open.iter().find(|(_, attempt)| attempt.calls.contains_key(&id));
        let Some(target) = found.map(|(target, _)| target.clone()) else {
            return self.on_power_checked(view, id, &result, out);
        };
        let Some(mut attempt) = self.open.remove(&target) else { return };
        let Some((device, asked)) = attempt.calls.remove(&id) else { return };
        let outcome = match attempt.stage {
            Stage::Ordered => self.on_order_ended(view.env, &target, &mut attempt, &device, result),
            _ => self.on_cross_check(view, &target, &mut attempt, &device, &result, asked),
        };
        match outcome {
            Ok(()) => self.advance(view, &target, attempt, out),
            Err(reason) => self.attempt_failed(view, &target, attempt, &reason, out),
        }
    }

    fn on_order_ended(
        &mut self,
        env: &Env,
        target: &NodeId,
        attempt: &mut Attempt,
        device: &FenceDevice,
        result: FenceResult,
    ) -> Result<(), String> {
        let readings = self.readings.entry(target.clone()).or_default();
        readings.note(device.id(), &result, attempt.issued, env.now);
        let reason = match result {
            FenceResult::Off | FenceResult::AlreadyOff => {
                attempt.switched |= result == FenceResult::Off && attempt.order != Order::Confirm;
                return Ok(());
            }
            FenceResult::On => "the power is on".to_owned(),
            FenceResult::SeemsOff => "its status proves nothing".to_owned(),
            FenceResult::Failed { reason } => reason,
        };
        readings.note_failed_order(device.id(), env.now.since(attempt.issued));
        match attempt.level() {
            [_] => Err(reason),
            _ => Err(format!("{}: {reason}", attempt.name(device))),
        }
    }

    fn on_cross_check(
        &mut self,
        view: View<'_>,
        target: &NodeId,
        attempt: &mut Attempt,
        device: &FenceDevice,
        result: &FenceResult,
        asked: Time,
    ) -> Result<(), String> {
        self.note_answer(view, target, device, result, asked);
        if *result != FenceResult::On {
            return Ok(());
        }
        let position = attempt.devices.iter().position(|known| known.id() == device.id());
        if let (Stage::CrossCheck { since, lagging }, Some(position)) =
            (&mut attempt.stage, position)
            && attempt.switched
            && asked < *since + LAG
        {
            lagging.insert(position, view.env.now + ASK_AGAIN);
            return Ok(());
        }
        Err(format!(
            "level {} reports \"off\", but {} reports \"on\"",
            attempt.level,
            attempt.name(device)
        ))
    }

    /// Advances the attempt on that node, if there still is one.
    pub(crate) fn advance_attempt(
        &mut self,
        view: View<'_>,
        target: &NodeId,
        out: &mut Outbox<Effect>,
    ) {
        if let Some(attempt) = self.open.remove(target) {
            self.advance(view, target, attempt, out);
        }
    }

    fn advance(
        &mut self,
        view: View<'_>,
        target: &NodeId,
        mut attempt: Attempt,
        out: &mut Outbox<Effect>,
    ) {
        match self.run_stages(view, target, &mut attempt, out) {
            Ok(true) => self.attempt_succeeded(view, target, attempt, out),
            Ok(false) => drop(self.open.insert(target.clone(), attempt)),
            Err(reason) => self.attempt_failed(view, target, attempt, &reason, out),
        }
    }

    /// Returns whether the target is proved off.
    fn run_stages(
        &mut self,
        view: View<'_>,
        target: &NodeId,
        attempt: &mut Attempt,
        out: &mut Outbox<Effect>,
    ) -> Result<bool, String> {
        if let Stage::Ordered = attempt.stage {
            if !attempt.calls.is_empty() {
                return wait_until(view.env, attempt.until, "no answer in time");
            }
            self.begin_cross_check(view, target, attempt, out);
        }

        if let Stage::CrossCheck { lagging, .. } = &mut attempt.stage {
            let due: Vec<_> = lagging.extract_if(.., |_, at| *at <= view.env.now).collect();
            let is_lagging = !lagging.is_empty();
            for (position, _) in due {
                let Some(device) = attempt.devices.get(position).cloned() else { continue };
                self.ask_witness(view.env, target, attempt, device, out);
            }
            // Only the shell can tell that a device is silent: after a stall, its answer may be
            // waiting in the queue.
            if !attempt.calls.is_empty() {
                return wait_until(view.env, attempt.until, "no answer in time");
            }
            if is_lagging {
                return Ok(false);
            }
            attempt.stage = Stage::AwaitingSilence;
            attempt.until = view.env.now + LAG + view.env.timing.deadtime;
        }

        self.check_evidence(target, attempt)?;
        let is_sending = view.peers().get(target).is_some_and(|peer| {
            // A node that is cut off counts as lost although its packets arrive (R28).
            let is_recent = |at: Time| view.env.now.since(at) < view.env.timing.warntime;
            let unanswered = peer.cut_off && peer.instances.last_packet.is_some_and(is_recent);
            (unanswered || (peer.alive && !peer.late)) && peer.session.live() == attempt.incarnation
        });
        if is_sending && Rule::MiswiredProvesNothing.holds() {
            return wait_until(
                view.env,
                attempt.until,
                "it still sends heartbeats after the power-off",
            );
        }
        Ok(true)
    }

    fn begin_cross_check(
        &mut self,
        view: View<'_>,
        target: &NodeId,
        attempt: &mut Attempt,
        out: &mut Outbox<Effect>,
    ) {
        for device in attempt.level() {
            match attempt.switched {
                true => self.on_switched_off(view, target, device.id(), attempt.issued),
                false => self.on_power_read(view, target, device.id(), false, attempt.issued),
            }
        }
        attempt.stage = Stage::CrossCheck { since: view.env.now, lagging: SortedMap::new() };
        if Rule::OnOutweighsOff.holds() {
            for device in attempt.witnesses() {
                self.ask_witness(view.env, target, attempt, device, out);
            }
        }
    }

    fn ask_witness(
        &mut self,
        env: &Env,
        target: &NodeId,
        attempt: &mut Attempt,
        device: FenceDevice,
        out: &mut Outbox<Effect>,
    ) {
        let timeout = self.readings.entry(target.clone()).or_default().patience(&device);
        self.call(env, target, attempt, FenceDevice { timeout, ..device }, Order::ReadPower, out);
    }

    /// Fails if earlier or newer evidence contradicts the level.
    fn check_evidence(&self, target: &NodeId, attempt: &Attempt) -> Result<(), String> {
        // Another node's verdict does not count here: it may have checked one outlet while the
        // level was half switched off.
        let level = attempt.level();
        if let Some(device) = level.iter().find(|device| self.found_miswired(target, device)) {
            return Err(miswired(attempt, device));
        }
        let readings = self.readings.get(target).filter(|_| Rule::OnOutweighsOff.holds());
        let witnesses = attempt.witnesses();
        match readings.and_then(|readings| readings.contradicts(level, &witnesses)) {
            Some(device) => Err(format!(
                "level {} reports \"off\", but {} reported \"on\" at the same time and does not \
                 answer now",
                attempt.level,
                attempt.name(device)
            )),
            None => Ok(()),
        }
    }
}

pub(super) fn cancel_calls(attempt: &mut Attempt, out: &mut Outbox<Effect>) {
    for request in std::mem::take(&mut attempt.calls).into_keys() {
        out.output(Output::CancelFence { request });
    }
}

fn wait_until(env: &Env, until: Time, reason: &str) -> Result<bool, String> {
    if env.now < until { Ok(false) } else { Err(reason.to_owned()) }
}

fn miswired(attempt: &Attempt, device: &FenceDevice) -> String {
    let name = attempt.name(device);
    if device.agent == SBD_AGENT {
        return format!("{name} proves nothing: the node's sbd did not react while it was running");
    }
    format!("{name} is miswired: it reported \"off\" while the node was running")
}
