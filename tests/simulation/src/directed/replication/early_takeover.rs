//! R46: the faults after which the standby must take over early, and those that each step of the
//! rule guards against. The model of DRBD judges the writes in all of them.

use crate::directed::driver::{Driver, FOR_LONG, holds, owner, runs};
use crm_core::data::guard::GuardState;
use crm_sim::clock::{MILLI, Micros, SECOND};
use crm_sim::faults::{Kind, Wish};
use crm_sim::models::drbd::DrbdFault;
use crm_sim::queue::Seat;
use crm_sim::world::World;

const IN_TIME: &str = "the_takeover_is_early_exactly_when_it_may_be";
/// The dead time, the tolerated pause and an election. The watchdog wait is 13 s.
const EARLY: Micros = 5 * SECOND;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Case {
    /// The owner loses power, is paused or isolated, or its daemon hangs.
    SilentOwner,
    /// A short pause, an isolated standby, or a silent owner after the loss of the witness.
    NoTakeover,
    MarkedFirst,
    CutAtResyncEnd,
    /// The same without a quorum, until the owner is back from a reboot.
    OwnerRebootsUnseen,
    /// The same while the standby's daemon is down, as it has been since a stale mark was removed.
    StandbyReportsLate,
    /// The same while the group is stopped. The next owner is isolated during its start.
    CutBeforeStart,
    /// The standby reboots before it has marked the owner's copy, so the group has no owner.
    StandbyGivesUp,
    StandbyReboots,
    UnsafePolicy,
    OwnerLosesDisk,
}

pub(in crate::directed) fn run(driver: &mut Driver, case: Case) -> Option<()> {
    let home = driver.rng.index(2);
    if case == Case::UnsafePolicy {
        driver.inject(Kind::Drbd(DrbdFault::UnsafePolicy { seat: home }), FOR_LONG);
    }
    driver.settles()?;
    driver.brings(0, home)?;
    if case != Case::UnsafePolicy {
        driver.until(10 * SECOND, is_guarded)?;
    }

    let standby = 1 - home;
    match case {
        Case::SilentOwner => silent_owner(driver, home)?,
        Case::NoTakeover => no_takeover(driver, home)?,
        Case::MarkedFirst => {
            driver.inject(Kind::Drbd(DrbdFault::LinkCut { volume: 0 }), FOR_LONG);
            driver.until(10 * SECOND, |world| is_stale(world, standby))?;
            driver.waits(500 * MILLI)?;
            driver.inject(Kind::Crash { seat: home }, FOR_LONG);
        }
        Case::CutAtResyncEnd => write_alone_unnoticed(driver, home),
        Case::OwnerRebootsUnseen => {
            driver.inject(Kind::Crash { seat: 2 }, FOR_LONG);
            write_alone_unnoticed(driver, home);
            driver.waits(10 * SECOND)?;
            driver.inject(Kind::Crash { seat: home }, SECOND);
            // An attached disk that has not met its peer is not eligible.
            driver.inject(Kind::Drbd(DrbdFault::LinkCut { volume: 1 }), FOR_LONG);
        }
        Case::StandbyReportsLate => {
            driver.brings(1, home)?;
            driver.inject(Kind::Drbd(DrbdFault::StuckWatchdog { seat: standby }), FOR_LONG);
            driver.inject(Kind::DaemonCrash { seat: standby }, 30 * SECOND);
            driver.inject(Kind::Drbd(DrbdFault::LinkCut { volume: 0 }), 6 * SECOND);
            driver.until(10 * SECOND, |world| is_stale(world, standby))?;
            driver.until(10 * SECOND, |world| !is_stale(world, standby))?;
            write_alone_unnoticed(driver, home);
            driver.waits(30 * SECOND)?;
        }
        Case::CutBeforeStart => cut_before_start(driver)?,
        Case::StandbyGivesUp => {
            driver.inject(Kind::Drbd(DrbdFault::LinkCut { volume: 0 }), 30 * SECOND);
            driver.inject(Kind::Pause { seat: home, ticks: 0 }, 10 * SECOND);
            driver.until(EARLY, |world| owner(world, 0) == Some(standby))?;
            driver.inject(Kind::Crash { seat: standby }, SECOND);
            driver.waits(5 * SECOND)?;
            let serves = |world: &World| runs(world, home, 0) || runs(world, standby, 0);
            driver.until(60 * SECOND, |world| serves(world) && is_guarded(world))?;
        }
        Case::StandbyReboots => {
            hang_for_good(driver, home);
            driver.until(20 * SECOND, |world| is_stale(world, home))?;
            driver.inject(Kind::Crash { seat: standby }, SECOND);
        }
        Case::UnsafePolicy => {
            driver.inject(Kind::Freeze { seat: home }, FOR_LONG);
            expect_takeover(driver, standby, false)?;
        }
        Case::OwnerLosesDisk => {
            hang_for_good(driver, home);
            driver.parts(&[home], &[standby]);
            driver.until(20 * SECOND, |world| is_stale(world, home))?;
            driver.waits(SECOND)?;
            driver.inject(Kind::Drbd(DrbdFault::DiskFails { seat: home, volume: 0 }), FOR_LONG);
        }
    }
    driver.waits(20 * SECOND)
}

fn silent_owner(driver: &mut Driver, home: Seat) -> Option<()> {
    let lasts = driver.about(6 * SECOND);
    match driver.rng.below(4) {
        0 => _ = driver.inject(Kind::Crash { seat: home }, lasts),
        1 => _ = driver.inject(Kind::Pause { seat: home, ticks: 0 }, lasts),
        2 => _ = driver.parts(&[home], &driver.others(&[home])),
        _ => _ = driver.inject(Kind::Freeze { seat: home }, lasts),
    }
    expect_takeover(driver, 1 - home, true)?;
    driver.until(30 * SECOND, |world| runs(world, 1 - home, 0))
}

fn no_takeover(driver: &mut Driver, home: Seat) -> Option<()> {
    let standby = 1 - home;
    match driver.rng.below(3) {
        0 => _ = driver.inject(Kind::Pause { seat: home, ticks: 0 }, 1_500 * MILLI),
        1 => _ = driver.parts(&[standby], &driver.others(&[standby])),
        _ => {
            driver.inject(Kind::Crash { seat: 2 }, FOR_LONG);
            driver.inject(Kind::Freeze { seat: home }, FOR_LONG);
        }
    }
    expect_takeover(driver, standby, false)
}

fn cut_before_start(driver: &mut Driver) -> Option<()> {
    let (preferred, standby) = (0, 1);
    driver.asks(preferred, Wish::Stop { group: 0 })?;
    driver.until(30 * SECOND, |world| owner(world, 0).is_none())?;
    driver.inject(Kind::Drbd(DrbdFault::CutAtResyncEnd { volume: 0 }), FOR_LONG);
    driver.inject(Kind::Drbd(DrbdFault::Invalidated { seat: standby, volume: 0 }), SECOND);
    driver.waits(8 * SECOND)?;

    driver.world.wish(preferred, Wish::Start { group: 0 })?;
    driver.until(10 * SECOND, |world| holds(world, preferred, 0))?;
    driver.parts(&[preferred], &driver.others(&[preferred]));
    Some(())
}

/// The owner's daemon hangs, the standby is resynchronised, and the link breaks as that ends.
fn write_alone_unnoticed(driver: &mut Driver, home: Seat) {
    hang_for_good(driver, home);
    driver.inject(Kind::Drbd(DrbdFault::CutAtResyncEnd { volume: 0 }), FOR_LONG);
    driver.inject(Kind::Drbd(DrbdFault::DiskFails { seat: 1 - home, volume: 0 }), 200 * MILLI);
}

/// The daemon hangs, and no watchdog ends that. DRBD stays connected.
fn hang_for_good(driver: &mut Driver, seat: Seat) {
    driver.inject(Kind::Drbd(DrbdFault::StuckWatchdog { seat }), FOR_LONG);
    driver.inject(Kind::Freeze { seat }, FOR_LONG);
}

fn expect_takeover(driver: &mut Driver, standby: Seat, is_wanted: bool) -> Option<()> {
    let has_moved = driver.until(EARLY, |world| owner(world, 0) == Some(standby)).is_some();
    if has_moved && !is_wanted {
        // Wait for a lost write, which would be the more informative violation.
        driver.waits(3 * SECOND)?;
    }
    if driver.world.judges(IN_TIME, None) && has_moved != is_wanted {
        driver.world.blame(IN_TIME, format!("expected a takeover: {is_wanted}"));
    }
    (has_moved == is_wanted).then_some(())
}

fn is_guarded(world: &World) -> bool {
    let guard = world.newest_committed().and_then(|(_, it)| it.guards.get(&"db".into()));
    guard.is_some_and(|guard| matches!(guard.state, GuardState::Confirmed(_)))
}

fn is_stale(world: &World, seat: Seat) -> bool {
    let node = &world.machines[seat].id;
    world.newest_committed().is_some_and(|(_, record)| record.is_stale(&"db".into(), node))
}
