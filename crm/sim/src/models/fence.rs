//! Fencing devices, one for each machine. A request may be lost, be carried out late, or succeed
//! without a report. A machine that is reported as off was off at some time after the request
//! (AS3).

use crate::clock::{MILLI, Micros, SECOND};
use crate::models::wiring::Wiring;
use crate::queue::Seat;
use crate::random::Random;
use crm_collections::SortedMap;
use crm_core::Order;
use crm_core::model::FenceDevice;
use crm_core::types::id::FenceId;

/// How the device of one machine behaves (faults).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Device {
    #[default]
    Good,
    /// Answers late, but in time.
    Slow,
    /// The request never arrives; the requester gives up.
    Loses,
    /// Carried out long after the requester gave up, perhaps after the target rebooted.
    Late,
    /// Carried out, and reported as failed.
    Unreported,
    /// Refuses at once.
    Fails,
    /// Reports success and does nothing, which AS3 excludes.
    Lies,
}

/// One request, as the device and the requester's shell know it.
#[derive(Clone, Debug)]
pub struct Request {
    pub by: Seat,
    pub run: u32,
    pub id: FenceId,
    pub target: Seat,
    pub device: FenceDevice,
    pub issued: Micros,
    /// When the device will carry it out, if ever.
    pub executes: Option<Micros>,
    pub executed: Option<Micros>,
    pub reported: bool,
    pub cancelled: bool,
    /// The device's report is false (AS3 excludes this).
    pub lie: bool,
    pub order: Order,
    /// The request switched off a machine that was on.
    pub ended: bool,
    /// The request found the device's own switch on.
    pub switched: bool,
}

/// The devices' power-off time as the nodes have measured it, and the true time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Measured {
    pub acts: Micros,
    /// The true time is between `least` and `most` thousandths of `acts`.
    pub least: u64,
    pub most: u64,
}

/// When a request is carried out, and when and how it is answered.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Course {
    pub executes: Option<Micros>,
    pub reports: Micros,
    pub off: bool,
}

/// Every request of a world.
#[derive(Clone, Debug, Default)]
pub struct Devices {
    pub moods: SortedMap<Seat, Device>,
    pub requests: SortedMap<u64, Request>,
    pub measured: Option<Measured>,
    /// If set, a `command` device without `check` cannot report the power state, as in the daemon.
    /// Otherwise every device can.
    pub need_checks: bool,
    pub wiring: Wiring,
    next: u64,
}

impl Devices {
    /// Accepts a request. Returns its number, and when and how it is carried out and answered.
    #[allow(clippy::too_many_arguments)]
    pub fn take(
        &mut self,
        now: Micros,
        random: &mut Random,
        by: Seat,
        run: u32,
        id: FenceId,
        target: Seat,
        spec: &FenceDevice,
        order: Order,
    ) -> (u64, Course) {
        let timeout = spec.timeout;
        let gives_up = now + timeout.as_micros();
        if !matches!(order, Order::Cut { .. }) {
            return self.query_power(now, by, run, id, target, spec, order);
        }
        let acts = match self.measured {
            None => random.spread(200 * MILLI, 2 * SECOND),
            Some(known) => (known.acts * random.between(known.least, known.most) / 1000).max(1),
        };
        let executes = now + acts;
        let device = self.moods.get(&target).copied().unwrap_or_default();
        let answer = |random: &mut Random, at| at + random.spread(10 * MILLI, 500 * MILLI);
        let course = match device {
            Device::Good => {
                Course { executes: Some(executes), reports: answer(random, executes), off: true }
            }
            Device::Slow => {
                let executes =
                    now + random.between(timeout.as_micros() / 4, timeout.as_micros() / 2);
                let reports = executes + random.below(timeout.as_micros() / 3);
                Course { executes: Some(executes), reports, off: true }
            }
            Device::Loses => Course { executes: None, reports: gives_up, off: false },
            Device::Late => {
                let executes = gives_up + random.spread(100 * MILLI, 40 * SECOND);
                Course { executes: Some(executes), reports: gives_up, off: false }
            }
            Device::Unreported => {
                Course { executes: Some(executes), reports: gives_up.max(executes), off: false }
            }
            Device::Fails => Course { executes: None, reports: answer(random, now), off: false },
            Device::Lies => Course { executes: None, reports: answer(random, executes), off: true },
        };
        self.next += 1;
        let request = Request {
            by,
            run,
            id,
            target,
            device: spec.clone(),
            switched: false,
            issued: now,
            executes: course.executes,
            executed: None,
            reported: false,
            cancelled: false,
            lie: device == Device::Lies,
            order,
            ended: false,
        };
        self.requests.insert(self.next, request);
        (self.next, course)
    }

    /// Accepts a query of the power state, without drawing a random number. The state is read when
    /// the device answers.
    #[allow(clippy::too_many_arguments)]
    fn query_power(
        &mut self,
        now: Micros,
        by: Seat,
        run: u32,
        id: FenceId,
        target: Seat,
        spec: &FenceDevice,
        order: Order,
    ) -> (u64, Course) {
        let gives_up = now + spec.timeout.as_micros();
        self.next += 1;
        let device = self.moods.get(&target).copied().unwrap_or_default();
        let lie = device == Device::Lies;
        let answers = matches!(device, Device::Good | Device::Slow | Device::Lies);
        let takes = (100 + self.next % 4 * 100) * MILLI;
        let reports = if answers { (now + takes).min(gives_up) } else { gives_up };
        let request = Request {
            by,
            run,
            id,
            target,
            device: spec.clone(),
            switched: false,
            issued: now,
            executes: None,
            executed: None,
            reported: false,
            cancelled: false,
            lie,
            order,
            ended: false,
        };
        self.requests.insert(self.next, request);
        (self.next, Course { executes: None, reports, off: answers })
    }

    /// Cancels a request. The device often carries it out all the same.
    pub fn cancel(&mut self, random: &mut Random, by: Seat, run: u32, id: FenceId) {
        for request in self.requests.values_mut() {
            if request.by == by && request.run == run && request.id == id {
                request.cancelled = request.cancelled || random.chance(500);
            }
        }
    }

    /// Whether a device still has a request to carry out or to answer.
    #[must_use]
    pub fn are_busy(&self) -> bool {
        self.requests.values().any(|request| {
            let waits = request.executes.is_some() && request.executed.is_none();
            (waits && !request.cancelled) || !request.reported
        })
    }

    /// Forgets the requests that can have no further effect.
    pub fn forget_old(&mut self, now: Micros) {
        self.requests.retain(|_, request| now.saturating_sub(request.issued) < 300 * SECOND);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn success_is_reported_only_after_execution() {
        let mut random = Random::new(5);
        let pair = crate::layouts::parse(&crate::layouts::samples::PAIR.text()).unwrap();
        let spec = pair.fencing.all_devices().next().unwrap().clone();
        let moods = [
            Device::Good,
            Device::Slow,
            Device::Loses,
            Device::Late,
            Device::Unreported,
            Device::Fails,
        ];
        for device in moods {
            for _ in 0..50 {
                let mut devices = Devices::default();
                devices.moods.insert(1, device);
                let (_, course) = devices.take(
                    7,
                    &mut random,
                    0,
                    1,
                    FenceId(1),
                    1,
                    &spec,
                    Order::Cut { until: None },
                );
                if course.off {
                    assert!(course.executes.is_some_and(|at| at > 7 && at <= course.reports));
                }
                assert!(course.reports <= 7 + 10 * SECOND, "{device:?} {course:?}");
                assert_eq!(course.off, matches!(device, Device::Good | Device::Slow));
            }
        }
    }
}
