//! A paused machine: its processors stop, then continue without noticing the pause.

use crate::clock::Micros;
use crate::queue::{Seat, WorldEvent};
use crate::world::World;

/// Why and since when a machine stands still.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Pause {
    pub since: Micros,
    pub until: Micros,
    /// Its clock and its watchdog stand still too, as in a paused virtual machine (AS2 excludes
    /// it).
    pub clock_too: bool,
    /// The time by which the clock advances all the same.
    pub ticks: Micros,
}

impl World {
    /// A machine stands still until `until`.
    pub fn pauses(&mut self, seat: Seat, until: Micros, clock_too: bool) {
        let machine = &mut self.machines[seat];
        if !machine.powered || machine.pause.is_some() {
            return;
        }
        machine.pause = Some(Pause { since: self.now, until, clock_too, ticks: 0 });
        self.trace.note(&[20, seat as u64, self.now, until]);
        self.trace.line(self.now, machine.id.as_str(), "stands still", format_args!(""));
        self.queue.push(until, WorldEvent::Resumes { seat });
        self.freezes(seat, until);
    }

    /// The same, but the machine's clock advances only by `ticks`.
    pub(crate) fn mostly_pauses(&mut self, seat: Seat, until: Micros, ticks: Micros) {
        self.pauses(seat, until, true);
        if let Some(pause) = &mut self.machines[seat].pause {
            pause.ticks = ticks;
        }
    }

    pub(crate) fn resumes(&mut self, seat: Seat) {
        let machine = &mut self.machines[seat];
        let Some(pause) = machine.pause.filter(|pause| pause.until <= self.now) else { return };
        machine.pause = None;
        if pause.clock_too {
            let stood = (self.now - pause.since).saturating_sub(pause.ticks);
            machine.clock.stood_still(stood);
            machine.watchdog = machine.watchdog.map(|at| at + stood);
        }
        self.trace.line(self.now, machine.id.as_str(), "goes on", format_args!(""));
        self.truth.resources_moved = true;
    }

    /// The time to which an event is postponed, if its machine is paused.
    pub(crate) fn postponed_until(&self, what: &WorldEvent) -> Option<Micros> {
        let (seat, by_clock) = match what {
            WorldEvent::Synced { seat, .. }
            | WorldEvent::ChildEnds { seat, .. }
            | WorldEvent::ChildTimesOut { seat, .. }
            | WorldEvent::Changed { seat, .. }
            | WorldEvent::Probe { seat, .. }
            | WorldEvent::Reprobe { seat, .. }
            | WorldEvent::DaemonStarts { seat, .. }
            | WorldEvent::DaemonDies { seat, .. } => (*seat, false),
            WorldEvent::WatchdogBites { seat, .. } => (*seat, true),
            _ => return None,
        };
        let pause = self.machines.get(seat)?.pause?;
        // A hardware watchdog keeps running while the processors are paused.
        if by_clock && !pause.clock_too {
            return None;
        }
        Some(self.now + (pause.until - pause.since)).filter(|later| *later > self.now)
    }
}
