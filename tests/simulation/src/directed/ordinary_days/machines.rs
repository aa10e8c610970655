//! What systemd, the firmware and the power supply do to the machines.

use crate::directed::driver::Driver;
use crm_core::data::operation::{OpOutcome, OpResult};
use crm_core::data::reboot::RebootStep;
use crm_core::{Input, Shutdown};
use crm_sim::clock::{MILLI, Micros, SECOND};
use crm_sim::models::fence::Device;
use crm_sim::queue::{Seat, WorldEvent};
use crm_sim::world::planned_work::Work;

/// `TimeoutStopSec` of the unit.
const STOP_TIMEOUT: Micros = 16 * 60 * SECOND;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum State {
    Up,
    /// The daemon of this run is being replaced.
    Reloading {
        run: u32,
    },
    /// The update of `crm reboot` runs.
    Updating {
        until: Micros,
    },
    /// `crmd` is stopping. The machine then stays off for the given time.
    ShuttingDown {
        since: Micros,
        off_for: Micros,
        is_ordered_by_crm: bool,
    },
    /// `crmd` has ended, and the rest of the system is stopping.
    Halting {
        until: Micros,
        off_for: Micros,
    },
    Off {
        until: Micros,
    },
    /// The machine has power, and `crmd` has not started yet.
    Booting {
        until: Micros,
    },
}

#[derive(Clone, Debug)]
pub(super) struct Machines {
    pub(super) states: Vec<State>,
    /// The results of updates, which each boot keeps for whichever daemon runs then.
    updates: Vec<Option<Input>>,
}

impl Machines {
    pub(super) fn new(count: usize) -> Machines {
        Machines { states: vec![State::Up; count], updates: vec![None; count] }
    }

    pub(super) fn reload(&mut self, driver: &mut Driver, seat: Seat) {
        self.states[seat] = State::Reloading { run: driver.world.machines[seat].run };
        driver.world.shuts_down(seat, Shutdown::Keep, STOP_TIMEOUT);
    }

    pub(super) fn shut_down(&mut self, driver: &mut Driver, seat: Seat, off_for: Micros) {
        self.stop_daemon(driver, seat, off_for, false);
    }

    fn stop_daemon(&mut self, driver: &mut Driver, seat: Seat, off_for: Micros, by_crm: bool) {
        let since = driver.world.now;
        self.states[seat] = State::ShuttingDown { since, off_for, is_ordered_by_crm: by_crm };
        driver.world.shuts_down(seat, Shutdown::Leave, STOP_TIMEOUT);
    }

    pub(super) fn cut_power(&mut self, driver: &mut Driver, seat: Seat, off_for: Micros) {
        driver.world.power_off(seat, "power cut");
        self.switch_off(driver, seat, off_for);
    }

    /// The model of a fencing device or watchdog would boot the machine too soon, unless it is
    /// `lost`.
    pub(super) fn switch_off(&mut self, driver: &mut Driver, seat: Seat, off_for: Micros) {
        driver.world.machines[seat].lost = true;
        self.states[seat] = State::Off { until: driver.world.now + off_for };
        self.updates[seat] = None;
    }

    /// Takes the steps that are due. A machine that crm has switched off is switched on again.
    pub(super) fn advance(&mut self, driver: &mut Driver) {
        for seat in 0..self.states.len() {
            let is_meant_to_be_off = matches!(self.states[seat], State::Off { .. });
            if !is_meant_to_be_off && !driver.world.machines[seat].powered {
                let off_for = driver.rng.spread(5 * SECOND, 60 * SECOND);
                self.switch_off(driver, seat, off_for);
            }
            self.advance_machine(driver, seat);
        }

        for (seat, work) in driver.world.planned_work.replace(Vec::new()).unwrap_or_default() {
            self.carry_out(driver, seat, work);
        }
    }

    fn advance_machine(&mut self, driver: &mut Driver, seat: Seat) {
        let Driver { world, rng } = driver;
        let (now, machine) = (world.now, &mut world.machines[seat]);
        self.states[seat] = match self.states[seat] {
            State::Reloading { run } if machine.run != run => State::Up,
            State::Reloading { .. } if machine.daemon.is_none() => {
                let start = WorldEvent::DaemonStarts { seat, boot: machine.boot };
                return world.queue.push(now + machine.disk.slowness, start);
            }
            State::Updating { until } if now >= until => State::Up,
            State::Up if machine.daemon.is_some() => {
                return self.updates[seat].take().into_iter().for_each(|it| world.give(seat, it));
            }
            State::ShuttingDown { off_for, .. } if machine.daemon.is_none() => {
                State::Halting { until: now + rng.spread(500 * MILLI, 5 * SECOND), off_for }
            }
            State::Halting { until, off_for } if now >= until => {
                world.power_off(seat, "shut down");
                return self.switch_off(driver, seat, off_for);
            }
            // A daemon does not start before its disk answers.
            State::Off { until } if now >= until => {
                (machine.lost, machine.disk.hangs) = (false, true);
                world.devices.moods.insert(seat, Device::Good);
                world.boot(seat);
                State::Booting { until: now + rng.spread(3 * SECOND, 30 * SECOND) }
            }
            State::Booting { .. } if machine.daemon.is_some() => State::Up,
            State::Booting { until } if now >= until => return world.disk_answers(seat),
            unchanged => unchanged,
        };
    }

    fn carry_out(&mut self, driver: &mut Driver, seat: Seat, work: Work) {
        let is_up = matches!(self.states[seat], State::Up | State::Reloading { .. });
        match work {
            Work::MoveStep(op) => {
                let result = OpResult::of(OpOutcome::Done);
                driver.world.give(seat, Input::Finished { op, result });
            }
            Work::Reboot(_) if !is_up => {}
            Work::Reboot(order) if order.step == RebootStep::Updating => {
                let until = driver.world.now + driver.rng.spread(SECOND, 20 * SECOND);
                self.states[seat] = State::Updating { until };
                let ended = Input::RebootCommandEnded { since: order.since, error: None };
                self.updates[seat] = Some(ended);
            }
            Work::Reboot(_) => self.stop_daemon(driver, seat, 0, true),
        }
    }
}
