//! Health checks, everywhere services and readiness: what is true on each machine, and the probes
//! by which its daemon finds out.

mod liveness;
mod readiness;

pub(crate) use liveness::NeedTrial;

use crate::clock::{MILLI, Micros};
use crate::models::agents::{Key, Mood, State};
use crate::queue::{Seat, WorldEvent};
use crate::world::World;
use crm_collections::{SortedMap, SortedSet};
use crm_core::Input;
use crm_core::data::checks::{
    CheckFailure, CheckOrder, CheckRun, CheckSubject, Health, RiseAndFall,
};
use crm_core::data::operation::{Action, Operation};
use crm_core::model::Group;
use crm_core::types::id::GroupId;
use crm_core::types::time::Time;

/// The checks that one daemon runs.
pub(crate) type Probes = SortedMap<CheckRun, (CheckOrder, RiseAndFall)>;

#[derive(Clone, Debug, Default)]
pub struct NodeHealth {
    /// The named checks that fail, by machine and position in the configuration.
    failing: SortedSet<(Seat, usize)>,
    /// Resources that run and fail their checks until they are started again.
    hung: SortedSet<(Seat, Key)>,
    /// Machines that fail their readiness checks, and every start of a group.
    unready: SortedSet<Seat>,
    /// The daemons make readiness checks. Elsewhere they are off, because their reports would
    /// change the runs of known seeds.
    checks_readiness: bool,
    /// How many prechecks of moves the daemons have made.
    pub prechecks: u64,
    starts: SortedMap<GroupId, u64>,
    pub(crate) changes: u64,
    pub(crate) trial: Option<NeedTrial>,
}

impl World {
    pub(crate) fn start_check(&mut self, seat: Seat, order: CheckOrder) {
        let (run, check) = (self.machines[seat].run, order.run);
        let Some(daemon) = &mut self.machines[seat].daemon else { return };
        let count = RiseAndFall::new(&order);
        daemon.probes.insert(check, (order, count));
        self.queue.push(self.now, WorldEvent::Probe { seat, run, check, ends: None });
    }

    /// A probe begins, or `ends` with its result and the time at which it began. One that fails
    /// takes its whole timeout.
    pub(crate) fn probe(
        &mut self,
        seat: Seat,
        run: u32,
        check: CheckRun,
        ends: Option<(bool, Micros)>,
    ) {
        let daemon = self.machines[seat].daemon.as_ref().filter(|_| self.machines[seat].run == run);
        let Some((order, _)) = daemon.and_then(|daemon| daemon.probes.get(&check)) else { return };
        let (interval, timeout) = (order.check.interval.as_micros(), order.check.timeout);
        let Some((passed, began)) = ends else {
            let passes = self.passes(seat, &order.subject);
            let is_refused = matches!(&order.subject, CheckSubject::Resource { group, resource }
                if self.machines[seat].agents.state(&(group.clone(), resource.clone())) != State::Running);
            let takes = if passes || is_refused { MILLI } else { timeout.as_micros() };
            let ends = Some((passes, self.now));
            self.queue.push(self.now + takes, WorldEvent::Probe { seat, run, check, ends });
            return;
        };
        let daemon = self.machines[seat].daemon.as_mut();
        let Some((_, count)) = daemon.and_then(|daemon| daemon.probes.get_mut(&check)) else {
            return;
        };
        let failure = Health::Failing(CheckFailure::TimedOut { after: timeout });
        let news = count.count(if passed { Health::Passing } else { failure });
        let next = began + if count.is_starting() { interval.min(100 * MILLI) } else { interval };
        self.queue.push(next.max(self.now), WorldEvent::Probe { seat, run, check, ends: None });
        if let Some(input) = news {
            self.give(seat, input);
        }
    }

    pub(crate) fn order_reprobe(&mut self, seat: Seat, check: CheckRun, request: Time) {
        let run = self.machines[seat].run;
        self.queue.push(self.now + MILLI, WorldEvent::Reprobe { seat, run, check, request });
    }

    /// A requested probe passes at once. One that would fail stays unanswered, and the regular
    /// probes find the failure.
    pub(crate) fn reprobe(&mut self, seat: Seat, run: u32, check: CheckRun, request: Time) {
        let daemon = self.machines[seat].daemon.as_ref().filter(|_| self.machines[seat].run == run);
        let probe = daemon.and_then(|daemon| daemon.probes.get(&check));
        if probe.is_some_and(|(order, _)| self.passes(seat, &order.subject)) {
            self.give(seat, Input::Reprobed { run: check, request });
        }
    }

    fn passes(&self, seat: Seat, subject: &CheckSubject) -> bool {
        match subject {
            CheckSubject::Named(id) => self.need_holds(seat, id.as_str()),
            CheckSubject::Service(_) => true,
            CheckSubject::Resource { group, resource } => {
                self.works(seat, &self.present_name(seat, (group.clone(), resource.clone())))
            }
        }
    }

    /// Whether a resource runs and answers.
    pub(crate) fn works(&self, seat: Seat, key: &Key) -> bool {
        self.machines[seat].agents.state(key) == State::Running
            && !self.health.hung.contains(&(seat, key.clone()))
    }

    /// Whether a named check or an everywhere service is healthy on a machine, in truth.
    pub(crate) fn need_holds(&self, seat: Seat, need: &str) -> bool {
        match self.cluster.everywhere_service(need) {
            Some(service) => keys(service).all(|key| self.works(seat, &key)),
            None => {
                let check = self.cluster.checks.iter().position(|it| it.id.as_str() == need);
                check.is_none_or(|check| !self.health.failing.contains(&(seat, check)))
            }
        }
    }

    /// Whether a group would serve on a machine. A check that fails on all machines does not count
    /// against this one.
    pub(crate) fn needs_hold(&self, seat: Seat, group: &Group) -> bool {
        group.needs.iter().all(|need| {
            let is_check = self.cluster.everywhere_service(need).is_none();
            let nowhere = || (0..self.cluster.nodes.len()).all(|it| !self.need_holds(it, need));
            self.need_holds(seat, need) || (is_check && nowhere())
        })
    }

    /// The first everywhere service that does not work on one of its machines.
    pub(crate) fn lacking_service(&self) -> Option<String> {
        let machines = self.machines.iter().enumerate().take(self.cluster.nodes.len());
        machines.filter(|(_, machine)| !machine.lost).find_map(|(seat, machine)| {
            let services = self.cluster.everywhere.iter();
            let mut here = services.filter(|service| service.may_run_on(&machine.id));
            let down = here.find(|service| !self.need_holds(seat, service.id.as_str()))?;
            Some(format!("service {} does not work on {}", down.id, machine.id))
        })
    }

    /// A named check begins or ceases to fail on one machine, or on all.
    pub fn set_check(&mut self, seat: Option<Seat>, check: usize, fails: bool) {
        for seat in (0..self.machines.len()).filter(|other| seat.is_none_or(|it| it == *other)) {
            match fails {
                true => self.health.failing.insert((seat, check)),
                false => self.health.failing.remove(&(seat, check)),
            };
        }
        self.health.changes += 1;
    }

    /// A running resource stops answering. Only its check can tell, so one without a check is left
    /// alone.
    pub(crate) fn resource_hangs(&mut self, seat: Seat, key: &Key) {
        let group = self.cluster.all_groups().find(|group| group.id == key.0);
        let mut resources = group.into_iter().flat_map(|group| &group.resources);
        if resources.any(|it| it.id == key.1 && it.check.is_some()) && self.works(seat, key) {
            self.health.hung.insert((seat, key.clone()));
            self.health.changes += 1;
        }
    }

    /// The copy of a service on one machine dies. If it `stays_down`, every start there fails.
    pub(crate) fn service_dies(&mut self, seat: Seat, service: usize, stays_down: bool) {
        let cluster = self.cluster.clone();
        for key in cluster.everywhere.get(service).into_iter().flat_map(keys) {
            let machine = &mut self.machines[seat];
            machine.agents.troubles.extend(stays_down.then(|| (key.clone(), failing_starts())));
            // During a call it cannot die, but it can stop answering.
            if machine.agents.dies(&key) {
                let mut resources = cluster.everywhere[service].resources.iter();
                if !resources.all(crate::rehearse::is_event_driven) {
                    continue;
                }
                let (boot, (group, resource)) = (machine.boot, key);
                self.queue
                    .push(self.now + MILLI, WorldEvent::Changed { seat, boot, group, resource });
            } else {
                self.resource_hangs(seat, &key);
            }
        }
    }

    pub(crate) fn repair_service(&mut self, seat: Seat, service: usize) {
        let id = self.cluster.everywhere.get(service).map(|service| &service.id);
        self.machines[seat].agents.troubles.retain(|(key, _)| Some(&key.0) != id);
    }

    /// Ends all of these faults. The cluster must still restart the resources that hang.
    pub(crate) fn repair_needs(&mut self) {
        self.health.failing.clear();
        self.health.changes += 1;
        for seat in 0..self.machines.len() {
            (0..self.cluster.everywhere.len()).for_each(|it| self.repair_service(seat, it));
            self.set_unready(seat, false);
        }
    }

    pub(crate) fn note_call(&mut self, seat: Seat, operation: &Operation) {
        if operation.action == Action::Start {
            *self.health.starts.entry(operation.group.clone()).or_default() += 1;
            self.health.hung.remove(&(seat, (operation.group.clone(), operation.resource.clone())));
        }
    }
}

pub(crate) fn keys(group: &Group) -> impl Iterator<Item = Key> {
    group.resources.iter().map(|resource| (group.id.clone(), resource.id.clone()))
}

fn failing_starts() -> Mood {
    Mood { fail_per_mille: 1000, only: Some(Action::Start), ..Mood::default() }
}
