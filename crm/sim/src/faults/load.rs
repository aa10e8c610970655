//! Backups and bulk loads, which are modelled by their effects: slow disks, and copies that fall
//! behind.

use crate::clock::{MILLI, SECOND};
use crate::queue::Seat;
use crate::world::World;
use crm_collections::SortedSet;

#[derive(Clone, Debug, Default)]
pub struct Load {
    pub is_bulk: bool,
    /// The machines on which a backup runs.
    pub backups: SortedSet<Seat>,
}

impl Load {
    /// The factor by which the machine's copy receives data more slowly than usual.
    pub(crate) fn slowdown(&self, seat: Seat) -> u64 {
        if self.backups.contains(&seat) { 3 } else { 1 }
    }
}

impl World {
    pub(crate) fn set_backup(&mut self, seat: Seat, is_on: bool) {
        let machine = &mut self.machines[seat];
        if is_on {
            self.load.backups.insert(seat);
            machine.disk.slowness = self.random.disk.spread(20 * MILLI, 300 * MILLI);
            machine.agents.mood.slowness = SECOND;
        } else {
            self.load.backups.remove(&seat);
            (machine.disk.slowness, machine.agents.mood.slowness) = (0, 0);
        }
    }
}
