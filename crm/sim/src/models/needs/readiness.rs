//! Readiness checks. A machine that is not ready fails them, and fails every start of a group too.

use super::{failing_starts, keys};
use crate::clock::{Micros, SECOND};
use crate::queue::{Seat, WorldEvent};
use crate::world::World;
use crm_core::Input;
use crm_core::data::operation::{OpOutcome, OpResult, Operation};
use crm_core::data::readiness::{Findings, ReadinessFault, ReadinessInput, Subject};

/// How often a daemon asks its core for the checks that are due.
const TURN: Micros = SECOND / 2;

impl World {
    pub(crate) fn set_unready(&mut self, seat: Seat, unready: bool) {
        let troubles = &mut self.machines[seat].agents.troubles;
        if unready && self.health.unready.insert(seat) {
            let resources = self.cluster.groups.iter().flat_map(keys);
            troubles.extend(resources.map(|key| (key, failing_starts())));
            self.enable_readiness();
        } else if !unready && self.health.unready.remove(&seat) {
            troubles.retain(|(key, _)| self.cluster.group(&key.0).is_none());
        }
    }

    pub fn enable_readiness(&mut self) {
        if !std::mem::replace(&mut self.health.checks_readiness, true) {
            (0..self.machines.len()).for_each(|seat| self.begin_readiness(seat));
            self.queue.push(self.now + TURN, WorldEvent::ReadinessTurn);
        }
    }

    /// Tells a daemon that has just started whether its shell makes the checks.
    pub(crate) fn begin_readiness(&mut self, seat: Seat) {
        if self.health.checks_readiness && seat < self.cluster.nodes.len() {
            self.give(seat, Input::Readiness(ReadinessInput::Enabled));
        }
    }

    /// Each daemon carries out one check that is due. The random operator's edits make many due.
    pub(crate) fn readiness_turn(&mut self) {
        self.queue.push(self.now + TURN, WorldEvent::ReadinessTurn);
        let checks = if self.agent_log.is_some() { 3 } else { 1 };
        for seat in 0..self.cluster.nodes.len() {
            for _ in 0..checks {
                self.check_readiness(seat);
            }
        }
    }

    /// The checks before a restart. They see a start that fails only in an even version.
    pub(crate) fn validate(&self, seat: Seat, operation: &Operation) -> OpResult {
        let fails = operation.validates.iter().any(|it| {
            let value = |name: &str| it.spec.params.get(name).map_or("", String::as_str);
            ["all", self.machines[seat].id.as_str()].contains(&value("fails"))
                && value("version").ends_with(['0', '2', '4', '6', '8'])
        });
        OpResult::of(if fails { OpOutcome::Failed { code: 1 } } else { OpOutcome::Done })
    }

    fn check_readiness(&mut self, seat: Seat) {
        let machine = &self.machines[seat];
        let daemon = machine.daemon.as_ref().filter(|_| machine.frozen_until.is_none());
        let now = machine.clock.read(self.now);
        let Some(order) = daemon.and_then(|it| it.node.readiness_due(now, |_| true)) else {
            return;
        };
        if matches!(order.subject, Subject::Start(_) | Subject::Stop(_)) {
            self.health.prechecks += 1;
        }
        let broken = order.resources.first().filter(|_| self.health.unready.contains(&seat));
        let faults = broken.map(|it| ReadinessFault::Invalid {
            resource: it.spec.id.clone(),
            reason: "its program is missing".to_owned(),
        });
        let findings = Findings { faults: Vec::from_iter(faults), ..Findings::default() };
        let order = Box::new(order);
        self.give(seat, Input::Readiness(ReadinessInput::Checked { order, findings }));
    }
}
