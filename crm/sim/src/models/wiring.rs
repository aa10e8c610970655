//! What the fencing devices are connected to, and the routine checks that each daemon makes of them
//! (R25, R26).
//!
//! A device with the parameter `supply` is the outlet of one of its machine's two power supplies.
//! Every other device switches the machine itself. Two limits of the product are assumed here: a
//! miswired device is so from the start, which gives every node the time to check it, and the BMC
//! of a machine with two supplies answers queries while it has power.

use crate::clock::{MILLI, Micros, SECOND};
use crate::models::fence::{Course, Device};
use crate::queue::{Seat, WorldEvent};
use crate::world::World;
use crm_collections::{SortedMap, SortedSet};
use crm_core::model::FenceDevice;
use crm_core::types::id::{Digest, NodeId};
use crm_core::{Input, Order};

pub const SUPPLIES: [&str; 2] = ["a", "b"];
/// As in the daemon.
const FIRST_CHECK: Micros = 500 * MILLI;
/// More often than in the daemon, so that checks meet more faults.
const BETWEEN_CHECKS: Micros = 7 * SECOND;

#[derive(Clone, Debug, Default)]
pub struct Wiring {
    /// Machines whose first device is connected to an unused outlet, which is off.
    pub miswired: SortedSet<Seat>,
    /// The outlets that are off, each with the machine's boot number at that time. Booting a
    /// machine switches its outlets on.
    outlets_off: SortedMap<(Seat, String), u32>,
    /// Devices that have reported "off" while their machine was running.
    misleading: SortedSet<(Seat, Digest)>,
    /// The verdicts that each node has stored.
    stored: SortedSet<(NodeId, NodeId, Digest)>,
    /// When a daemon next checks the devices of a machine.
    due: SortedMap<(Seat, Seat), Micros>,
}

fn is_outlet(device: &FenceDevice) -> bool {
    device.params.contains_key("supply")
}

impl World {
    fn devices_of(&self, target: Seat) -> &[FenceDevice] {
        self.cluster.fencing.devices_of(&self.machines[target].id)
    }

    fn is_miswired(&self, target: Seat, device: &FenceDevice) -> bool {
        self.devices.wiring.miswired.contains(&target)
            && self.devices_of(target).first().is_some_and(|first| first.id() == device.id())
    }

    fn is_outlet_off(&self, target: Seat, supply: &str) -> bool {
        let since = self.devices.wiring.outlets_off.get(&(target, supply.to_owned()));
        since == Some(&self.machines[target].boot)
    }

    fn has_no_supply(&self, target: Seat) -> bool {
        SUPPLIES.iter().all(|supply| self.is_outlet_off(target, supply))
    }

    /// Whether the device reports "on"; `None` for a BMC whose machine has no supply left.
    pub(crate) fn reports_on(&mut self, target: Seat, device: &FenceDevice) -> Option<bool> {
        let powered = self.machines[target].powered;
        let on = match device.params.get("supply") {
            _ if self.is_miswired(target, device) => false,
            Some(supply) => !self.is_outlet_off(target, supply),
            None if self.has_no_supply(target) => return None,
            None => powered,
        };
        if powered && !on {
            self.misleads(target, device);
        }
        Some(on)
    }

    pub(crate) fn misleads(&mut self, target: Seat, device: &FenceDevice) {
        self.devices.wiring.misleading.insert((target, device.id()));
    }

    /// The device cuts what it is connected to. Returns whether the machine loses its power by
    /// that.
    pub(crate) fn cuts(&mut self, target: Seat, device: &FenceDevice) -> bool {
        let ends = match device.params.get("supply") {
            _ if self.is_miswired(target, device) => false,
            Some(supply) => self.switches_outlet_off(target, supply),
            None => true,
        };
        if !ends {
            self.misleads(target, device);
        }
        ends
    }

    /// Returns whether that was the machine's last supply.
    pub(crate) fn switches_outlet_off(&mut self, target: Seat, supply: &str) -> bool {
        let boot = self.machines[target].boot;
        self.devices.wiring.outlets_off.insert((target, supply.to_owned()), boot);
        let was_last = self.has_no_supply(target);
        // The BMC loses power, and drops the requests that it has not carried out.
        for request in
            self.devices.requests.values_mut().filter(|it| was_last && it.target == target)
        {
            request.cancelled |= !is_outlet(&request.device);
        }
        was_last
    }

    /// A machine that has lost both supplies stays off until it is booted.
    pub(crate) fn switches_outlets_on(&mut self, target: Seat) {
        if self.machines[target].powered {
            self.devices.wiring.outlets_off.retain(|(seat, _), _| *seat != target);
        }
    }

    /// The BMC of a machine with two supplies answers a query as long as it has power, whatever
    /// else is wrong with its devices.
    pub(crate) fn by_its_wiring(
        &self,
        target: Seat,
        device: &FenceDevice,
        order: Order,
        course: Course,
    ) -> Course {
        if !is_outlet(device) && self.has_no_supply(target) {
            return Course { executes: None, off: false, ..course };
        }
        if order != Order::ReadPower
            || is_outlet(device)
            || !self.devices_of(target).iter().any(is_outlet)
        {
            return course;
        }
        Course { reports: course.reports.min(self.now + 2 * SECOND), off: true, ..course }
    }

    /// A daemon has a configuration: it recalls its verdicts and begins its checks.
    pub(crate) fn devices_configured(&mut self, seat: Seat) {
        let machine = &mut self.machines[seat];
        let Some(daemon) = &mut machine.daemon else { return };
        for (_, target, device) in self.devices.wiring.stored.iter().filter(|it| it.0 == machine.id)
        {
            daemon
                .later
                .push_back(Input::MiswiredRecalled { target: target.clone(), device: *device });
        }
        for target in (0..self.plan.layout.nodes.len()).filter(|target| *target != seat) {
            self.checks_soon(seat, target);
        }
    }

    /// A search has no routine checks: they would only multiply its states.
    pub(crate) fn checks_soon(&mut self, seat: Seat, target: Seat) {
        if !self.unsealed && !self.devices_of(target).is_empty() {
            self.checks_at(seat, target, self.now + FIRST_CHECK);
        }
    }

    fn checks_at(&mut self, seat: Seat, target: Seat, at: Micros) {
        self.devices.wiring.due.insert((seat, target), at);
        self.queue.push(at, WorldEvent::PowerAsked { seat, target });
    }

    pub(crate) fn power_asked(&mut self, seat: Seat, target: Seat) {
        let is_due = self.devices.wiring.due.get(&(seat, target)).is_some_and(|at| *at <= self.now);
        if !is_due || self.machines[seat].daemon.is_none() || self.unsealed {
            return;
        }
        self.checks_at(seat, target, self.now + BETWEEN_CHECKS);
        if self.healed {
            self.switches_outlets_on(target);
        }
        let takes = match self.devices.moods.get(&target).copied().unwrap_or_default() {
            Device::Good => 100 * MILLI,
            Device::Slow => 5 * SECOND,
            _ => return,
        };
        let (run, asked) = (self.machines[seat].run, self.machines[seat].clock.read(self.now));
        for device in self.devices_of(target).to_vec() {
            let tells = !self.devices.need_checks || device.can_be_asked();
            let Some(on) = self.reports_on(target, &device).filter(|_| tells) else { continue };
            let device = device.id();
            let answer = WorldEvent::PowerRead { seat, run, target, device, on, asked };
            self.queue.push(self.now + takes, answer);
        }
    }

    pub(crate) fn stores_verdict(
        &mut self,
        seat: Seat,
        target: NodeId,
        device: Digest,
        miswired: bool,
    ) {
        let verdict = (self.machines[seat].id.clone(), target.clone(), device);
        if !miswired {
            self.devices.wiring.stored.remove(&verdict);
            return;
        }
        self.devices.wiring.stored.insert(verdict);
        self.judges("no_sound_device_is_called_miswired", None);
        let misleading = &self.devices.wiring.misleading;
        if self.seat_of(&target).is_none_or(|target| !misleading.contains(&(target, device))) {
            let detail = format!("{} blames a device of {target}", self.machines[seat].id);
            self.blame("no_sound_device_is_called_miswired", detail);
        }
    }
}
