//! The faults of DRBD's links and disks, and of the watchdogs and clocks that R46 does not trust.

use crate::faults::Kind;
use crate::queue::Seat;
use crate::world::World;

/// `volume` is a position among all groups' DRBD resources.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DrbdFault {
    LinkCut {
        volume: usize,
    },
    /// The link breaks when the target of the next resync is up to date, before the source knows.
    CutAtResyncEnd {
        volume: usize,
    },
    /// The disk is attached again, with its data, when the fault ends.
    DiskFails {
        seat: Seat,
        volume: usize,
    },
    /// An operator starts a full resync to this machine while the group is stopped.
    Invalidated {
        seat: Seat,
        volume: usize,
    },
    /// DRBD on this machine does not suspend writes when it loses its peer.
    UnsafePolicy {
        seat: Seat,
    },
    /// The watchdog resets its machine only when the fault is over.
    StuckWatchdog {
        seat: Seat,
    },
}

impl World {
    /// Begins or ends a fault.
    pub(crate) fn set_drbd_fault(&mut self, fault: DrbdFault, is_on: bool) {
        match fault {
            DrbdFault::LinkCut { volume } => {
                let cuts = &mut self.drbd.resources[volume].cuts;
                *cuts = if is_on { *cuts + 1 } else { cuts.saturating_sub(1) };
            }
            DrbdFault::CutAtResyncEnd { volume } => {
                let volume = &mut self.drbd.resources[volume].volume;
                (volume.breaks_at_resync_end, volume.is_link_broken) = (is_on, false);
            }
            DrbdFault::DiskFails { seat, volume } => {
                let is_open = self.is_link_open(volume);
                let resource = &mut self.drbd.resources[volume];
                let Some(own) = resource.side_of(seat) else { return };
                let side = &mut resource.volume.sides[own];
                if is_on {
                    resource.volume.lose_disk(own, is_open);
                } else if side.is_up && !side.is_attached {
                    side.attach();
                }
            }
            DrbdFault::Invalidated { seat, volume } => {
                let resource = &mut self.drbd.resources[volume];
                if is_on && let Some(own) = resource.side_of(seat) {
                    resource.volume.invalidate(own);
                }
            }
            DrbdFault::UnsafePolicy { seat } => {
                for resource in &mut self.drbd.resources {
                    let Some(own) = resource.side_of(seat) else { continue };
                    resource.volume.sides[own].is_unsafe = is_on;
                }
            }
            DrbdFault::StuckWatchdog { seat } => {
                self.drbd.stuck_watchdogs.retain(|it| *it != seat);
                self.drbd.stuck_watchdogs.extend(is_on.then_some(seat));
            }
        }
    }

    /// Ends the faults that a directed plan has left open.
    pub(crate) fn repair_drbd(&mut self) {
        for fault in self.plan.faults.clone() {
            if let Kind::Drbd(fault) = fault.kind {
                self.set_drbd_fault(fault, false);
            }
        }
    }
}
