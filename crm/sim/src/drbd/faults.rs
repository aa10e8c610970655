//! The faults of DRBD's links and disks, and of the watchdogs and clocks that R46 does not trust.

use crate::clock::{MILLI, SECOND};
use crate::fault_plan::{Plan, Profile, START};
use crate::faults::{Fault, Kind};
use crate::queue::Seat;
use crate::random::Random;
use crate::world::World;

pub(crate) const LAYOUT: &str = include_str!("pair.yaml");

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

/// Adds bursts of faults, so that they meet each other within one takeover.
pub(crate) fn draw(random: &mut Random, plan: &mut Plan) {
    if plan.layout.file != Some(LAYOUT) || plan.profile == Profile::Calm {
        return;
    }
    for _ in 0..random.between(1, 5) {
        let (mut at, owner) = (random.between(START, plan.heals), random.index(2));
        let volume = random.index(3);
        let silence = match random.below(3) {
            0 => Kind::Crash { seat: owner },
            1 => Kind::Freeze { seat: owner },
            _ => Kind::Pause { seat: owner, ticks: 0 },
        };
        plan.faults.push(Fault { at, lasts: random.spread(SECOND, 40 * SECOND), kind: silence });

        for _ in 0..random.below(5) {
            let seat = if random.chance(700) { 1 - owner } else { owner };
            let kind = match random.below(8) {
                0 => Kind::Crash { seat },
                1 => Kind::DaemonCrash { seat },
                2 => Kind::Drbd(DrbdFault::LinkCut { volume }),
                3 => Kind::Drbd(DrbdFault::CutAtResyncEnd { volume }),
                4 | 5 => Kind::Drbd(DrbdFault::DiskFails { seat, volume }),
                _ => Kind::Drbd(DrbdFault::StuckWatchdog { seat: owner }),
            };
            let is_brief =
                matches!(kind, Kind::Crash { .. } | Kind::Drbd(DrbdFault::DiskFails { .. }));
            let least = if is_brief { 50 * MILLI } else { 2 * SECOND };
            plan.faults.push(Fault { at, lasts: random.spread(least, 30 * SECOND), kind });
            at += random.spread(10 * MILLI, 4 * SECOND);
        }
    }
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
