//! R40: what a platform does to healthy machines. The seed chooses the layout, which gets the
//! default times.

use super::driver::{Driver, FOR_LONG, leader, owner};
use crate::clock::{MILLI, Micros, SECOND};
use crate::faults::{Kind, Wish};
use crate::layouts::{LAYOUTS, Layout};
use crate::world::World;
use std::sync::LazyLock;

/// One for each hour of a day. The quiet time between them is left out.
const EVENTS: usize = 24;
const STAYS_ON: &str = "no_healthy_machine_is_switched_off";
const STAYS_PUT: &str = "a_pause_moves_no_data";

pub(super) fn layout(seed: u64) -> Layout {
    static TEXTS: LazyLock<Vec<String>> = LazyLock::new(|| {
        LAYOUTS.iter().map(|it| it.text().replace("fencing_delay: 12s\n", "")).collect()
    });
    // The first layout is a single machine.
    let count = LAYOUTS.len() as u64 - 1;
    // Each round is shifted, because other choices also depend on the remainder of the seed.
    let at = 1 + ((seed % count + seed / count) % count) as usize;
    Layout { file: Some(&TEXTS[at]), ..LAYOUTS[at] }
}

fn prepare(driver: &mut Driver) -> Option<()> {
    for machine in &mut driver.world.machines {
        (machine.former, machine.was_former) = (false, false);
    }
    driver.settles()?;
    driver.waits(20 * SECOND)?;
    driver.settles()
}

fn ensure(world: &mut World, promise: &'static str, holds: bool, detail: &str) -> Option<()> {
    if world.judges(promise, None) && !holds {
        world.blame(promise, detail.to_owned());
    }
    holds.then_some(())
}

/// Pauses of any machine and outages of the network, all within the tolerated time.
pub(super) fn noise(driver: &mut Driver) -> Option<()> {
    prepare(driver)?;
    let cluster = driver.world.cluster.clone();
    let limits = crm_config::pause_limits(&cluster).into_iter();
    let armed = limits.filter(|it| it.then == crm_config::AfterPause::WatchdogStopsGroups);
    let longest = armed.map(|it| it.longest).min().unwrap_or(cluster.timing.tolerated_pause).0;

    let boots =
        |world: &World| Vec::from_iter(world.machines.iter().map(|it| (it.boot, it.powered)));
    let owners = |world: &World| {
        let groups = cluster.groups.iter().enumerate().filter(|(_, it)| !it.moves_on_silence());
        Vec::from_iter(groups.map(|(group, _)| owner(world, group)))
    };
    let (first_boots, first_owners) = (boots(&driver.world), owners(&driver.world));

    for _ in 0..EVENTS {
        let lasts = driver.dice.between(100 * MILLI, longest * 6 / 5).min(longest);
        disturb(driver, lasts)?;
        driver.until(8 * SECOND, |world| owners(world) != first_owners);

        let world = &mut driver.world;
        let detail = format!("after {} ms of silence", lasts / MILLI);
        ensure(world, STAYS_ON, boots(world) == first_boots, &detail)?;
        ensure(world, STAYS_PUT, owners(world) == first_owners, &detail)?;
        driver.settles()?;
    }
    Some(())
}

fn disturb(driver: &mut Driver, lasts: Micros) -> Option<()> {
    let seat = driver.dice.index(driver.world.machines.len());
    let (all, others) = (driver.others(&[]), driver.others(&[seat]));
    let mut faults = Vec::new();
    match driver.dice.below(4) {
        0 => faults.push(driver.parts(&all, &all)),
        1 => {
            faults.push(driver.parts(&[seat], &others));
            let groups = &driver.world.cluster.groups;
            let uplink = groups.iter().find_map(|it| driver.world.cluster.uplinks_of(it).next());
            if let Some(check) =
                driver.world.cluster.checks.iter().position(|it| Some(it) == uplink)
            {
                faults.push(driver.strikes(Kind::CheckFails { seat: Some(seat), check }, FOR_LONG));
            }
        }
        // The machine's clock shows the pause or does not, and its packets are queued or lost.
        kind => {
            driver.strikes(Kind::Pause { seat, ticks: if kind == 2 { lasts } else { 0 } }, lasts);
            if driver.dice.chance(500) {
                faults.push(driver.parts(&[seat], &others));
            }
        }
    }

    driver.world.run_until(driver.world.now + lasts).is_none().then_some(())?;
    faults.into_iter().for_each(|fault| driver.repairs(fault));
    Some(())
}

/// All machines are shut down, together or in turn, and their boots take up to three minutes.
pub(super) fn power_down(driver: &mut Driver) -> Option<()> {
    prepare(driver)?;
    if driver.dice.chance(300) {
        driver.asks(leader(&driver.world)?, Wish::StopCluster)?;
        driver.waits(20 * SECOND)?;
    }

    let (mut seats, in_turn) = (driver.others(&[]), driver.dice.chance(500));
    while !seats.is_empty() {
        let seat = seats.remove(driver.dice.index(seats.len()));
        driver.strikes(Kind::Leave { seat }, FOR_LONG);
        if in_turn {
            driver.until(100 * SECOND, |world| world.machines[seat].daemon.is_none())?;
        }
        let gap = driver.dice.spread(MILLI, if in_turn { 20 * SECOND } else { 300 * MILLI });
        driver.waits(gap)?;
    }
    driver.until(100 * SECOND, |world| world.machines.iter().all(|it| it.daemon.is_none()))?;
    ensure_none_fenced(&mut driver.world, "during the shutdown")?;

    // A daemon does not start before its disk answers, while the machine's device reports "on".
    for seat in driver.others(&[]) {
        driver.world.power_off(seat, "shut down");
        let boot = driver.dice.spread(SECOND, 180 * SECOND);
        driver.strikes(Kind::HangingDisk { seat }, boot);
        driver.powers_on(seat);
    }
    let booted =
        driver.until(200 * SECOND, |world| world.machines.iter().all(|it| it.daemon.is_some()));
    driver.waits(15 * SECOND)?;
    ensure_none_fenced(&mut driver.world, "during the boot").and(booted)
}

fn ensure_none_fenced(world: &mut World, when: &str) -> Option<()> {
    let is_any_fenced = world.devices.requests.values().any(|request| request.ended);
    ensure(world, STAYS_ON, !is_any_fenced, when)
}
