//! R40: what a platform does to healthy machines. The seed chooses the layout, which gets the
//! default times.

use crate::catalogue::LAYOUTS;
use crate::directed::driver::{Driver, FOR_LONG, leader, owner};
use crm_config::{AfterPause, pause_limits};
use crm_sim::clock::{MILLI, Micros, SECOND};
use crm_sim::faults::{Kind, Wish};
use crm_sim::layouts::Layout;
use crm_sim::queue::Seat;
use crm_sim::world::World;
use std::sync::LazyLock;

/// One for each hour of a day. The quiet time between them is left out.
const EVENTS: usize = 24;
const STAYS_ON: &str = "no_healthy_machine_is_switched_off";
const STAYS_PUT: &str = "a_pause_moves_no_data";
const UNTOUCHED: &str = "a_pause_within_the_lease_touches_nothing";

pub(in crate::directed) fn layout(seed: u64) -> Layout {
    static TEXTS: LazyLock<Vec<String>> = LazyLock::new(|| {
        LAYOUTS.iter().map(|it| it.text().replace("fencing_delay: 12s\n", "")).collect()
    });
    // The first layout is a single machine.
    let count = LAYOUTS.len() as u64 - 1;
    // Each round is shifted, because other choices also depend on the remainder of the seed.
    let at = 1 + ((seed % count + seed / count) % count) as usize;
    Layout { file: Some(&TEXTS[at]), ..LAYOUTS[at] }
}

/// The layouts with watchdogs and a third vote, with and without devices, and with other times.
pub(in crate::directed) fn armed_layout(seed: u64) -> Layout {
    const TIMES: [&str; 5] = [
        "",
        // A short watchdog wait.
        "lease: 5s, stop_margin: 1s, watchdog: 3s, rejoin_after: 1s",
        "lease: 6s",
        "keepalive: 50ms, lease: 2s",
        "keepalive: 1s, deadtime: 4s, lease: 10s, tolerated_pause: 10s",
    ];
    static ARMED: LazyLock<Vec<(Layout, String)>> = LazyLock::new(|| {
        let mut all = Vec::new();
        for layout in LAYOUTS.iter().filter(|it| it.watchdog && it.file.is_none()) {
            for (times, device) in TIMES.iter().flat_map(|it| [(it, false), (it, true)]) {
                let layout = Layout { device, ..*layout };
                let text = layout.text().replace("fencing_delay: 12s\n", "");
                all.push((layout, text.replace("deadtime: 1s, initdead: 5s, watchdog: 4s", times)));
            }
        }
        all
    });
    let (layout, text) = &ARMED[(seed % ARMED.len() as u64) as usize];
    Layout { file: Some(text), ..*layout }
}

fn prepare(driver: &mut Driver) -> Option<()> {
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
pub(in crate::directed) fn noise(driver: &mut Driver) -> Option<()> {
    prepare(driver)?;
    let cluster = driver.world.cluster.clone();
    let by_watchdog = watchdog_limit(&driver.world);
    let longest = by_watchdog.unwrap_or(cluster.timing.tolerated_pause.0);

    let boots =
        |world: &World| Vec::from_iter(world.machines.iter().map(|it| (it.boot, it.powered)));
    let owners = |world: &World| {
        let groups = cluster.groups.iter().enumerate().filter(|(_, it)| !it.moves_on_silence());
        Vec::from_iter(groups.map(|(group, _)| owner(world, group)))
    };
    let (first_boots, first_owners) = (boots(&driver.world), owners(&driver.world));

    for _ in 0..EVENTS {
        let lasts = driver.rng.between(100 * MILLI, longest * 6 / 5).min(longest);
        let before = changes(&driver.world);
        let is_pause = disturb(driver, lasts)?;
        driver.until(8 * SECOND, |world| owners(world) != first_owners);

        let world = &mut driver.world;
        let detail = format!("after {} ms of silence", lasts / MILLI);
        ensure(world, STAYS_ON, boots(world) == first_boots, &detail)?;
        ensure(world, STAYS_PUT, owners(world) == first_owners, &detail)?;
        // The lease stops nothing in a pair.
        if is_pause && by_watchdog.is_some() && world.parties() >= 3 {
            ensure(world, UNTOUCHED, changes(world) == before, &detail)?;
        }
        driver.settles()?;
    }
    Some(())
}

/// R13: pauses up to the limit that `crm check` prints, most of them as long as that. Every other
/// one is the coordinator's.
pub(in crate::directed) fn longest_pauses(driver: &mut Driver) -> Option<()> {
    prepare(driver)?;
    let longest = pause_limits(&driver.world.cluster).iter().map(|it| it.longest.0).min()?;
    // The limit is a time on the node's own clock, which may be fast.
    let longest = longest - longest / 200;
    let before = changes(&driver.world);

    for event in 0..EVENTS {
        let any = driver.rng.index(driver.world.machines.len());
        let seat = if event % 2 == 0 { leader(&driver.world)? } else { any };
        let lasts = driver.rng.between(100 * MILLI, longest * 3).min(longest);
        // Unlike a pause, a freeze lets the watchdog reset the machine before it resumes.
        let kind = match driver.rng.below(4) {
            0 => Kind::Pause { seat, ticks: lasts },
            1 => Kind::Pause { seat, ticks: driver.rng.below(lasts) },
            _ => Kind::Freeze { seat },
        };
        let detail = format!("after {kind:?} for {} ms", lasts / MILLI);
        pause(driver, seat, kind, lasts)?;
        driver.waits(driver.world.cluster.timing.lease.0)?;

        let is_untouched = changes(&driver.world) == before;
        ensure(&mut driver.world, UNTOUCHED, is_untouched, &detail)?;
    }
    Some(())
}

/// The longest pause that all nodes survive, if a watchdog or an early takeover sets that limit.
fn watchdog_limit(world: &World) -> Option<Micros> {
    let limit = pause_limits(&world.cluster).into_iter().min_by_key(|it| it.longest)?;
    (!matches!(limit.then, AfterPause::PowerOff | AfterPause::UnfencedTakeover))
        .then_some(limit.longest.0)
}

/// Counts every start and stop of a resource, and every loss of power.
fn changes(world: &World) -> u64 {
    world.machines.iter().map(|it| it.agents.disruptions).sum()
}

/// The machine's packets are queued or lost meanwhile, including those of a witness in a store.
fn pause(driver: &mut Driver, seat: Seat, kind: Kind, lasts: Micros) -> Option<()> {
    driver.inject(kind, lasts);
    let others = Vec::from_iter((0..driver.world.parties()).filter(|it| *it != seat));
    let cut = driver.rng.chance(500).then(|| driver.parts(&[seat], &others));
    repair_after(driver, lasts, cut)
}

fn repair_after(
    driver: &mut Driver,
    lasts: Micros,
    faults: impl IntoIterator<Item = usize>,
) -> Option<()> {
    driver.world.run_until(driver.world.now + lasts).is_none().then_some(())?;
    faults.into_iter().for_each(|fault| driver.repairs(fault));
    Some(())
}

/// Injects a pause or an outage of the network. Returns whether it was a pause.
fn disturb(driver: &mut Driver, lasts: Micros) -> Option<bool> {
    let seat = driver.rng.index(driver.world.machines.len());
    let (all, others) = (driver.others(&[]), driver.others(&[seat]));
    let mut faults = Vec::new();
    match driver.rng.below(4) {
        0 => faults.push(driver.parts(&all, &all)),
        1 => {
            faults.push(driver.parts(&[seat], &others));
            let groups = &driver.world.cluster.groups;
            let uplink = groups.iter().find_map(|it| driver.world.cluster.uplinks_of(it).next());
            if let Some(check) =
                driver.world.cluster.checks.iter().position(|it| Some(it) == uplink)
            {
                faults.push(driver.inject(Kind::CheckFails { seat: Some(seat), check }, FOR_LONG));
            }
        }
        // The machine's clock shows the pause or does not.
        kind => {
            let kind = Kind::Pause { seat, ticks: if kind == 2 { lasts } else { 0 } };
            return pause(driver, seat, kind, lasts).map(|()| true);
        }
    }
    repair_after(driver, lasts, faults).map(|()| false)
}

/// All machines are shut down, together or in turn, and their boots take up to three minutes.
pub(in crate::directed) fn power_down(driver: &mut Driver) -> Option<()> {
    prepare(driver)?;
    if driver.rng.chance(300) {
        driver.asks(leader(&driver.world)?, Wish::StopCluster)?;
        driver.waits(20 * SECOND)?;
    }

    let (mut seats, in_turn) = (driver.others(&[]), driver.rng.chance(500));
    while !seats.is_empty() {
        let seat = seats.remove(driver.rng.index(seats.len()));
        driver.inject(Kind::Leave { seat }, FOR_LONG);
        if in_turn {
            driver.until(100 * SECOND, |world| world.machines[seat].daemon.is_none())?;
        }
        let gap = driver.rng.spread(MILLI, if in_turn { 20 * SECOND } else { 300 * MILLI });
        driver.waits(gap)?;
    }
    driver.until(100 * SECOND, |world| world.machines.iter().all(|it| it.daemon.is_none()))?;
    ensure_none_fenced(&mut driver.world, "during the shutdown")?;

    // A daemon does not start before its disk answers, while the machine's device reports "on".
    for seat in driver.others(&[]) {
        driver.world.power_off(seat, "shut down");
        let boot = driver.rng.spread(SECOND, 180 * SECOND);
        driver.inject(Kind::HangingDisk { seat }, boot);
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
