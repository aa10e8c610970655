//! Periodically reads the power state from every fencing device, so that a broken device raises an
//! alarm before it is needed. Nothing is powered off. The core receives every reading, which lets
//! it detect miswired devices.

use super::device;
use super::device_history::{self, DeviceHistory, DeviceKey};
use crate::executor::CallContext;
use crate::system::clock;
use crm_api::{DeviceCheck, DevicesReport};
use crm_collections::SortedMap;
use crm_core::Input;
use crm_core::data::status::event::EventData;
use crm_core::model::{Cluster, FenceDevice, Fencing, SBD_AGENT};
use crm_core::types::id::{Digest, Incarnation, NodeId};
use crm_core::types::time::{Span, Time};
use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;
use tokio::sync::{Notify, oneshot};
use tokio::time::Instant;

/// How often devices are checked. Checks are rare, because a BMC may allow only one session.
#[derive(Clone, Copy, Debug)]
pub(crate) struct CheckIntervals {
    /// Delay after a device was configured or its node became reachable again.
    pub(crate) first: Duration,
    pub(crate) between: Duration,
    /// Delay after "off" or after a failure. The second failure in a row raises the alarm.
    /// SBD is always checked this often, because its proof relies on the last check.
    pub(crate) again: Duration,
}

impl CheckIntervals {
    pub(crate) const DEFAULT: CheckIntervals = CheckIntervals {
        first: Duration::from_millis(500),
        between: Duration::from_secs(300),
        again: Duration::from_secs(30),
    };
}

/// The longest that `crm fence-drill` waits for one device.
const DRILL_MAX: Duration = Duration::from_secs(30);
/// How long `crm confirm-dead` waits for a device: twice its measured time, within these limits.
const CONFIRM_LEAST: Duration = Duration::from_secs(8);
const CONFIRM_MOST: Duration = Duration::from_secs(25);
/// `crm confirm-dead` reads before and after its prompt. It waits for a silent device only once.
const SILENCE_COUNTS: Duration = Duration::from_secs(2);

/// Schedules the checks of the other nodes' devices and keeps their results.
#[derive(Debug)]
pub(super) struct RoutineChecks {
    context: Rc<CallContext>,
    intervals: CheckIntervals,
    known: Rc<RefCell<Vec<DeviceState>>>,
    /// Dropping this ends the task, after any check in progress has finished.
    task: Option<oneshot::Sender<()>>,
    /// Wakes the task when a device may be due sooner.
    rescheduled: Rc<Notify>,
    /// Cancels the check in progress.
    interrupt: Rc<RefCell<Option<oneshot::Sender<()>>>>,
    /// The number of real requests in progress. Checks are postponed meanwhile.
    pub(super) busy: Rc<std::cell::Cell<usize>>,
    times: DeviceTimings,
}

/// The measured device times, and the value last reported to the core.
#[derive(Clone, Debug)]
pub(super) struct DeviceTimings {
    context: Rc<CallContext>,
    known: Rc<RefCell<Vec<DeviceState>>>,
    times: Rc<RefCell<SortedMap<DeviceKey, DeviceHistory>>>,
    reported: Rc<std::cell::Cell<Duration>>,
}

#[derive(Clone, Debug)]
struct DeviceState {
    node: NodeId,
    /// The device's position, counted from 1, in a level with several devices.
    part: Option<u32>,
    device: FenceDevice,
    checked_at: Option<Instant>,
    proved: Option<Instant>,
    on: Option<bool>,
    problem: Option<String>,
    failures: u32,
    due: Instant,
    /// The core wants a reading that starts after this time.
    wanted_after: Option<Time>,
}

impl RoutineChecks {
    pub(super) fn new(context: Rc<CallContext>, intervals: CheckIntervals) -> RoutineChecks {
        let known: Rc<RefCell<Vec<DeviceState>>> = Rc::default();
        let times = Rc::new(RefCell::new(device_history::load(&context.paths.device_times)));
        let times = DeviceTimings {
            context: context.clone(),
            known: known.clone(),
            times,
            reported: Rc::default(),
        };
        RoutineChecks {
            times,
            context,
            intervals,
            known,
            task: None,
            rescheduled: Rc::default(),
            interrupt: Rc::default(),
            busy: Rc::default(),
        }
    }

    /// Replaces the list of devices, keeping the state of those that are unchanged.
    pub(super) fn configure(&mut self, own: &NodeId, cluster: &Cluster) {
        let due = Instant::now() + self.intervals.first;
        let mut known = Vec::new();
        if let Fencing::Devices { devices, .. } = &cluster.fencing {
            for (node, devices) in devices.iter().filter(|(node, _)| *node != own) {
                for device in devices {
                    let (before, part) = (self.known.borrow(), device.part_among(devices));
                    let same = before.iter().find(|k| (&k.node, &k.device) == (node, device));
                    known.push(match same.cloned() {
                        Some(same) => DeviceState { part, ..same },
                        None => DeviceState {
                            node: node.clone(),
                            part,
                            device: device.clone(),
                            checked_at: None,
                            proved: None,
                            on: None,
                            problem: None,
                            failures: 0,
                            due,
                            wanted_after: None,
                        },
                    });
                }
            }
        }
        for old in self.known.borrow().iter().filter(|old| old.problem.is_some()) {
            let is_same = |new: &DeviceState| {
                (&new.node, &new.device, new.part) == (&old.node, &old.device, old.part)
            };
            if !known.iter().any(is_same) {
                let device = crm_core::model::device_number(old.device.level, old.part);
                let node = old.node.clone();
                self.context.to_loop.event(EventData::DeviceReplaced { node, device });
            }
        }
        *self.known.borrow_mut() = known;
        self.times.load();
        self.times.report_slowest();
        self.rescheduled.notify_one();
        if self.task.is_none() {
            self.start();
        }
    }

    fn start(&mut self) {
        let (context, known, intervals) =
            (self.context.clone(), self.known.clone(), self.intervals);
        let (interrupt, busy) = (self.interrupt.clone(), self.busy.clone());
        let (times, rescheduled) = (self.times.clone(), self.rescheduled.clone());
        let (task, mut ended) = oneshot::channel();
        self.task = Some(task);
        tokio::task::spawn_local(async move {
            loop {
                let next = next_due(&known);
                let due = next.as_ref().map_or_else(Instant::now, |one| one.due);
                tokio::select! {
                    biased;
                    _ = &mut ended => return,
                    () = rescheduled.notified() => continue,
                    () = tokio::time::sleep_until(due), if next.is_some() => {}
                }
                if let Some(one) = next {
                    check_device(&context, &known, intervals, &one, &interrupt, &busy, &times)
                        .await;
                }
            }
        });
    }

    pub(super) fn times(&self) -> DeviceTimings {
        self.times.clone()
    }

    pub(super) fn has_reported_on(&self, node: &NodeId, device: &FenceDevice) -> bool {
        self.times.of(node, device).is_some_and(|times| times.reported_on)
    }

    /// Whether the status reports that the device cannot be used.
    pub(super) fn is_broken(&self, node: &NodeId, device: &FenceDevice) -> bool {
        let is_it = |one: &&DeviceState| one.node == *node && one.device.id() == device.id();
        self.known.borrow().iter().filter(is_it).any(|one| one.problem.is_some())
    }

    pub(super) fn note_instance(&self, node: &NodeId, instance: Incarnation) {
        let known = self.known.borrow().clone();
        for one in known.iter().filter(|one| one.node == *node && one.device.agent == SBD_AGENT) {
            self.times.learn(node, &one.device, |times| times.note_instance(instance));
        }
    }

    /// Schedules an early check of the devices of `node`.
    pub(super) fn check(&self, node: &NodeId) {
        let due = Instant::now() + self.intervals.first;
        for known in self.known.borrow_mut().iter_mut().filter(|known| known.node == *node) {
            (known.due, known.wanted_after) = (known.due.min(due), Some(clock::now()));
        }
        self.rescheduled.notify_one();
    }

    /// A node that is being fenced is checked as often as one that is off.
    pub(super) fn expect_power_off(&self, node: &NodeId) {
        let due = Instant::now() + self.intervals.again;
        for known in self.known.borrow_mut().iter_mut().filter(|known| known.node == *node) {
            known.due = known.due.min(due);
        }
        self.rescheduled.notify_one();
    }

    pub(super) fn set_miswired(&self, node: &NodeId, device: Digest, miswired: bool) {
        let known = self.known.borrow().clone();
        for one in known.iter().filter(|one| one.node == *node && one.device.id() == device) {
            self.times.learn(node, &one.device, |times| times.miswired = miswired);
        }
    }

    /// Cancels the check in progress, so that it cannot delay a real request.
    pub(super) fn interrupted(&self) {
        if let Some(interrupt) = self.interrupt.borrow_mut().take() {
            let _ = interrupt.send(());
        }
    }

    pub(super) fn report(&self) -> DevicesReport {
        let age = |at: Option<Instant>| at.map(|at| at.elapsed().as_secs());
        let check = |known: &DeviceState| DeviceCheck {
            node: known.node.clone(),
            level: known.device.level,
            part: known.part,
            agent: known.device.agent.clone(),
            checkable: known.device.can_be_asked(),
            checked_secs: age(known.checked_at),
            proved_secs: age(known.proved),
            on: known.on,
            problem: known.problem.clone(),
            acts_ms: self.times.power_off_time(known).map(|acts| acts.as_millis() as u64),
            tried: self.times.of(&known.node, &known.device).is_some_and(|times| times.is_tried()),
        };
        DevicesReport { devices: self.known.borrow().iter().map(check).collect() }
    }

    /// Reads all devices of one node at the same time, for an operator who waits to confirm its
    /// death. They may have lost their power together with the machine.
    pub(super) fn read_power(&self, node: &NodeId, done: impl FnOnce() + 'static) {
        let has_just_failed = |one: &DeviceState| {
            one.problem.is_some() && one.checked_at.is_some_and(|at| at.elapsed() < SILENCE_COUNTS)
        };
        let mut devices = self.known.borrow().clone();
        devices.retain(|it| it.node == *node && it.device.can_be_asked() && !has_just_failed(it));

        self.interrupted();
        self.busy.set(self.busy.get() + 1);
        let readings = Vec::from_iter(devices.into_iter().map(|one| {
            let (context, known) = (self.context.clone(), self.known.clone());
            let (times, intervals) = (self.times.clone(), self.intervals);
            let usual = times.of(node, &one.device).and_then(|it| it.status).unwrap_or_default();
            let limit = (usual * 2).clamp(CONFIRM_LEAST, CONFIRM_MOST).min(duration(&one.device));
            tokio::task::spawn_local(async move {
                let ((_keep, cancelled), asked) = (oneshot::channel(), clock::now());
                let power = device::read_power(&context, &one.node, &one.device, limit, cancelled);
                let answer = times.note_reading(&one, power.await, asked);
                record_check(&context, &known, intervals, &one, answer, asked, true);
            })
        }));

        let (busy, rescheduled) = (self.busy.clone(), self.rescheduled.clone());
        tokio::task::spawn_local(async move {
            for reading in readings {
                let _ = reading.await;
            }
            busy.set(busy.get().saturating_sub(1));
            rescheduled.notify_one();
            done();
        });
    }

    /// Checks one node's devices now, or switches all of them on, since a fencing may have used
    /// several levels. Outlets come first, because a BMC answers only while its machine has power.
    pub(super) fn drill(&self, node: NodeId, on: bool, done: impl FnOnce() + 'static) {
        let (context, known, intervals) =
            (self.context.clone(), self.known.clone(), self.intervals);
        self.interrupted();
        let (times, rescheduled) = (self.times.clone(), self.rescheduled.clone());
        let busy = self.busy.clone();
        busy.set(busy.get() + 1);
        tokio::task::spawn_local(async move {
            let mut all: Vec<DeviceState> =
                known.borrow().iter().filter(|known| known.node == node).cloned().collect();
            all.reverse();
            all.sort_by_key(|one| one.device.switches_machine);
            for one in all.into_iter().filter(|one| one.device.can_be_asked()) {
                let (_keep, cancelled) = oneshot::channel();
                let (limit, asked) = (duration(&one.device).min(DRILL_MAX), clock::now());
                let (target, device) = (&one.node, &one.device);
                let answer = if on {
                    device::power_on(&context, target, device, limit, cancelled).await
                } else {
                    let power =
                        device::read_power(&context, target, device, limit, cancelled).await;
                    times.note_reading(&one, power, asked)
                };
                record_check(&context, &known, intervals, &one, answer, asked, true);
            }
            busy.set(busy.get().saturating_sub(1));
            rescheduled.notify_one();
            done();
        });
    }
}

impl DeviceTimings {
    fn key(&self, node: &NodeId, device: &FenceDevice) -> Option<DeviceKey> {
        let key = device_history::key(node, device);
        let is_it = |one: &DeviceState| device_history::key(&one.node, &one.device) == key;
        self.known.borrow().iter().any(is_it).then_some(key)
    }

    fn of(&self, node: &NodeId, device: &FenceDevice) -> Option<DeviceHistory> {
        self.times.borrow().get(&self.key(node, device)?).copied()
    }

    /// Stores a measurement, and updates the core if that changes the slowest time.
    pub(super) fn learn(
        &self,
        node: &NodeId,
        device: &FenceDevice,
        change: impl FnOnce(&mut DeviceHistory),
    ) {
        let Some(key) = self.key(node, device) else { return };
        let mut all = self.times.borrow_mut();
        change(all.entry(key).or_default());
        // Drop the devices that are no longer configured.
        let known = self.known.borrow();
        let named = |key: &DeviceKey| {
            known.iter().any(|one| device_history::key(&one.node, &one.device) == *key)
        };
        all.retain(|key, _| named(key));
        device_history::save(&self.context.paths.device_times, &all);
        drop((all, known));
        self.report_slowest();
    }

    /// Records the duration of a reading and passes it to the core. Returns whether power is on.
    fn note_reading(
        &self,
        one: &DeviceState,
        reading: Result<device::PowerReading, device::CheckError>,
        asked: Time,
    ) -> Result<bool, String> {
        let (target, device) = (one.node.clone(), one.device.id());
        let power = match reading {
            Ok(power) => power,
            Err(device::CheckError { reason, overdue_at }) => {
                if overdue_at.is_some() {
                    self.context.to_loop.input(Input::SbdPinged { target, device, overdue_at });
                }
                return Err(reason);
            }
        };

        self.learn(&one.node, &one.device, |times| times.answered(power.took, power.on));
        self.context.to_loop.input(match power.on && one.device.agent == SBD_AGENT {
            true => Input::SbdPinged { target, device, overdue_at: None },
            false => Input::PowerRead { target, device, on: power.on, asked },
        });
        Ok(power.on)
    }

    /// Applies the stored history to a new configuration, also to a device that changed its level.
    fn load(&self) {
        let mut all = self.times.borrow_mut();
        for DeviceState { node, device, .. } in self.known.borrow().iter() {
            let key = device_history::key(node, device);
            let stored = all.iter().find(|((of, _, id), _)| (of, id) == (&key.0, &key.2));
            let Some(times) = stored.map(|(_, times)| *times) else { continue };
            if all.entry(key).or_insert(times).miswired {
                let (target, device) = (node.clone(), device.id());
                self.context.to_loop.input(Input::MiswiredRecalled { target, device });
            }
        }
    }

    /// The expected power-off time of a device; `None` if it never answered.
    fn power_off_time(&self, one: &DeviceState) -> Option<Duration> {
        let times = self.of(&one.node, &one.device)?;
        let untried = crm_config::untried_acting(&one.device).filter(|_| !times.is_tried());
        let untried = untried.map(|span| Duration::from_micros(span.as_micros()));
        Some(times.power_off_time()?.max(untried.unwrap_or_default()))
    }

    /// Reports the slowest power-off time to the core if it has changed significantly.
    fn report_slowest(&self) {
        let known = self.known.borrow().clone();
        let acts =
            |one: &DeviceState| self.power_off_time(one).unwrap_or_else(|| duration(&one.device));
        let Some(slowest) = known.iter().map(acts).max() else { return };
        let reported = self.reported.get();
        if slowest > reported + reported / 10 || slowest * 4 < reported * 3 {
            self.reported.set(slowest);
            let within = Span::micros(slowest.as_micros() as u64);
            self.context.to_loop.input(Input::DevicesAct { within });
        }
    }
}

impl Drop for RoutineChecks {
    fn drop(&mut self) {
        self.interrupted();
    }
}

fn duration(device: &FenceDevice) -> Duration {
    Duration::from_micros(device.timeout.as_micros())
}

/// The device whose check is due first, among those that can report a status.
fn next_due(known: &RefCell<Vec<DeviceState>>) -> Option<DeviceState> {
    let known = known.borrow();
    let asked = known.iter().filter(|known| known.device.can_be_asked());
    asked.min_by_key(|known| known.due).cloned()
}

async fn check_device(
    context: &CallContext,
    known: &RefCell<Vec<DeviceState>>,
    intervals: CheckIntervals,
    one: &DeviceState,
    interrupt: &RefCell<Option<oneshot::Sender<()>>>,
    busy: &std::cell::Cell<usize>,
    times: &DeviceTimings,
) {
    if busy.get() > 0 {
        postpone(known, one, intervals);
        return;
    }
    let (stop, cancelled) = oneshot::channel();
    *interrupt.borrow_mut() = Some(stop);
    let (limit, asked) = (duration(&one.device), clock::now());
    let answer = device::read_power(context, &one.node, &one.device, limit, cancelled).await;
    if interrupt.borrow_mut().take().is_none() {
        // An interrupted check proves nothing about the device.
        postpone(known, one, intervals);
        return;
    }
    let answer = times.note_reading(one, answer, asked);
    record_check(context, known, intervals, one, answer, asked, false);
}

fn update_state(
    known: &RefCell<Vec<DeviceState>>,
    one: &DeviceState,
    change: impl FnMut(&mut DeviceState),
) {
    let mut known = known.borrow_mut();
    known.iter_mut().filter(|k| (&k.node, &k.device) == (&one.node, &one.device)).for_each(change);
}

fn postpone(known: &RefCell<Vec<DeviceState>>, one: &DeviceState, intervals: CheckIntervals) {
    update_state(known, one, |known| {
        let is_urgent = known.wanted_after.is_some() || known.checked_at.is_none();
        known.due = Instant::now() + if is_urgent { intervals.first } else { intervals.again };
    });
}

/// Stores the result of a check. Raises an event at the second failure in a row, and on recovery.
fn record_check(
    context: &CallContext,
    known: &RefCell<Vec<DeviceState>>,
    intervals: CheckIntervals,
    one: &DeviceState,
    answer: Result<bool, String>,
    asked: Time,
    at_once: bool,
) {
    let now = Instant::now();

    let mut event = None;
    update_state(known, one, |known| {
        known.checked_at = Some(now);
        let device = crm_core::model::device_number(one.device.level, one.part);
        let (node, agent) = (one.node.clone(), one.device.agent.clone());
        match answer.clone() {
            Ok(on) => {
                if known.problem.take().is_some() {
                    event = Some(EventData::DeviceAnswers { node, device, agent });
                }
                (known.proved, known.on, known.failures) = (Some(now), Some(on), 0);
                let may_rest = on && one.device.agent != SBD_AGENT;
                known.due = now + if may_rest { intervals.between } else { intervals.again };
            }
            Err(problem) => {
                known.failures += 1;
                known.due = now + intervals.again;
                if (known.failures > 1 || at_once) && known.problem.is_none() {
                    let error = problem.clone();
                    event = Some(EventData::DeviceUnreachable { node, device, agent, error });
                }
                if known.failures > 1 || at_once {
                    known.problem = Some(problem);
                }
            }
        }
        if known.wanted_after.take().is_some_and(|wanted| wanted > asked) {
            known.due = now + intervals.first;
        }
    });
    if let Some(event) = event {
        context.to_loop.event(event);
    }
}
