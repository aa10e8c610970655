//! The assumptions AS1 to AS6. Each can be broken alone, and the first promise to fail shows what
//! depends on it. No plan breaks one by default.

use crate::clock::{Clock, SECOND};
use crate::queue::Seat;
use crate::world::World;

/// What the product takes for granted about its surroundings.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Assumption {
    /// AS1: synced data survives a loss of power.
    Disk,
    /// AS2: clocks of any two nodes differ by at most 1 % and never stop.
    Clock,
    /// AS3: a device that reports success has switched the target off after the request.
    Fencing,
    /// AS4: the watchdog resets a machine that is not fed.
    Watchdog,
    /// AS5: an attacker on the network does not have the key.
    Network,
    /// AS6: only crm starts the resources that it manages.
    Starter,
}

/// Each assumption with its name in the manual, and how the simulator breaks it.
pub const ASSUMPTIONS: &[(&str, Assumption, &str)] = &[
    ("as1", Assumption::Disk, "a disk forgets synced writes when the power goes"),
    ("as2", Assumption::Clock, "clocks run up to 88 % too slow or too fast"),
    ("as3", Assumption::Fencing, "devices report success and do nothing"),
    ("as4", Assumption::Watchdog, "no watchdog ever resets a machine"),
    ("as5", Assumption::Network, "an attacker holds the key of the cluster"),
    ("as6", Assumption::Starter, "somebody else starts resources"),
];

impl Assumption {
    #[must_use]
    pub fn find(name: &str) -> Option<Assumption> {
        ASSUMPTIONS.iter().find(|(known, _, _)| *known == name).map(|(_, found, _)| *found)
    }

    #[must_use]
    pub fn name(self) -> &'static str {
        ASSUMPTIONS.iter().find(|(_, known, _)| *known == self).map_or("", |(name, _, _)| name)
    }
}

impl World {
    pub(crate) fn lacks(&self, assumption: Assumption) -> bool {
        self.plan.breaks == Some(assumption)
    }

    /// The clock of a machine that boots now.
    pub(crate) fn new_clock(&mut self) -> Clock {
        let offset = self.random.power.spread(SECOND, 30 * SECOND);
        let drift = self.random.power.between(0, 9_800) as i64 - 4_900;
        if self.lacks(Assumption::Clock) {
            return Clock::wild(self.now, offset, drift * 180);
        }
        if self.unsealed {
            return Clock::new(0, crate::world::CLOCK_OFFSET, 0);
        }
        Clock::new(self.now, offset, drift)
    }

    /// Starts a resource behind crm's back, as an init script or a person might (AS6).
    pub(crate) fn start_manually(&mut self, seat: Seat, which: usize) {
        let Some(key) = self.key(which) else { return };
        let machine = &mut self.machines[seat];
        if machine.powered {
            machine.agents.start_without_call(&key);
            self.truth.resources_moved = true;
            let (group, resource) = &key;
            let id = machine.id.clone();
            self.trace.line(
                self.now,
                id.as_str(),
                "manual-start",
                format_args!("{group}/{resource}"),
            );
        }
    }
}
