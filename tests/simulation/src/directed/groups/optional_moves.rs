//! Moves that no failure forces: R36.

use crate::directed::driver::{Driver, FOR_LONG, owner, runs};
use crm_core::data::operation::Action;
use crm_sim::clock::{MILLI, SECOND};
use crm_sim::faults::Kind;
use crm_sim::models::agents::Mood;
use std::cell::Cell;

/// The primary's node dies again and again, so each failback waits longer. The last one comes when
/// everything has long been healed, and is no ping-pong.
pub(in crate::directed) fn delayed_failback(driver: &mut Driver) -> Option<()> {
    const DATABASE: usize = 2;
    driver.settles()?;
    let home = owner(&driver.world, DATABASE)?;
    for _ in 0..3 {
        driver.until(120 * SECOND, |world| runs(world, home, DATABASE))?;
        driver.settles()?;
        driver.inject(Kind::Crash { seat: home }, FOR_LONG);
        driver.until(60 * SECOND, |world| owner(world, DATABASE).is_some_and(|it| it != home))?;
        driver.powers_on(home);
    }
    Some(())
}

/// Two groups that avoid each other share a node until the other node is back. Only one of them
/// gives way, even if the coordinator restarts meanwhile. The second time, most status checks fail
/// while a group stops.
pub(in crate::directed) fn avoided_groups_part(driver: &mut Driver) -> Option<()> {
    const PAIR: [usize; 2] = [1, 2];
    for checks_fail in [false, true] {
        driver.settles()?;
        let (away, home) = (owner(&driver.world, PAIR[0])?, owner(&driver.world, PAIR[1])?);
        driver.inject(Kind::Crash { seat: away }, FOR_LONG);
        driver.until(60 * SECOND, |world| PAIR.iter().all(|it| runs(world, home, *it)))?;
        driver.powers_on(away);
        driver.until(90 * SECOND, |world| world.machines[away].daemon.is_some())?;

        if checks_fail {
            let mood = Mood { fail_per_mille: 800, only: Some(Action::Status), ..Mood::default() };
            driver.inject(Kind::Agents { seat: home, mood }, 3 * SECOND);
        }
        let pause = driver.rng.below(800 * MILLI);
        driver.waits(pause)?;
        driver.inject(Kind::DaemonCrash { seat: home }, 200 * MILLI);

        let was_stopped = PAIR.map(|group| (group, Cell::new(false)));
        let both_gave_way = driver.until(30 * SECOND, |world| {
            was_stopped
                .iter()
                .for_each(|(it, seen)| seen.set(seen.get() || !runs(world, home, *it)));
            was_stopped.iter().all(|(_, seen)| seen.get())
        });
        if both_gave_way.is_some() && !checks_fail {
            driver.world.blame("no_ping_pong", "both groups have given way".to_owned());
            return None;
        }
    }
    Some(())
}
