//! DRBD 9's own quorum: whether a standby keeps it when the Primary dies.

use crate::state::{Connection, Disk, Resource};

/// The option `quorum`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Quorum {
    Off,
    Majority,
    All,
    AtLeast(usize),
}

/// A number of hosts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Hosts {
    pub with_disk: usize,
    pub diskless: usize,
}

impl Quorum {
    /// Reads the option's value.
    #[must_use]
    pub fn read(value: &str) -> Quorum {
        match value {
            "majority" => Quorum::Majority,
            "all" => Quorum::All,
            number => number.parse().map_or(Quorum::Off, Quorum::AtLeast),
        }
    }

    /// How many of so many disks it asks for.
    #[must_use]
    pub fn of(self, disks: usize) -> usize {
        match self {
            Quorum::Off => 0,
            Quorum::Majority => disks / 2 + 1,
            Quorum::All => disks,
            Quorum::AtLeast(number) => number,
        }
    }

    /// Whether the `present` hosts keep the quorum when one with a disk dies. Diskless hosts only
    /// break a tie among an even number of disks.
    #[must_use]
    pub fn survives_a_loss(self, all: Hosts, present: Hosts) -> bool {
        let needed = self.of(all.with_disk);
        let left = present.with_disk.saturating_sub(1);
        let is_tie = all.with_disk.is_multiple_of(2) && left + 1 == needed;
        left >= needed || (is_tie && present.diskless > all.diskless / 2)
    }

    /// The same for the hosts that a node with a disk is connected to now.
    #[must_use]
    pub fn allows_takeover(self, resource: &Resource) -> bool {
        let mut all = Hosts { with_disk: 1, diskless: 0 };
        let mut present = all;
        for peer in resource.peers.values() {
            let is_connected = peer.connection == Connection::Connected;
            if peer.is_diskless_by_design() {
                all.diskless += 1;
                present.diskless += usize::from(is_connected);
            } else {
                let has_disk = peer.volumes.values().all(|volume| volume.disk != Disk::Diskless);
                all.with_disk += 1;
                present.with_disk += usize::from(is_connected && has_disk);
            }
        }
        self.survives_a_loss(all, present)
    }
}
