//! R37, H35: an operator lets one side go on, the other side continues too, and the network heals.
//! Each group must then have exactly one owner, and keep one when nodes restart.

use crate::directed::driver::{Driver, FOR_LONG, holds, runs};
use crate::directed::lost_nodes::last_survivors::promote_as_advised;
use crm_core::data::command::{Command, Outcome};
use crm_sim::clock::{MILLI, SECOND};
use crm_sim::faults::Kind;
use crm_sim::models::fence::Device;
use crm_sim::queue::Seat;
use crm_sim::world::World;

/// The promises that a false confirmation gives up. The first holds again once the sides have met.
const GIVEN_UP: &[&str] = &[
    "a_group_runs_on_at_most_one_node",
    "a_committed_change_is_in_every_later_committed_record",
    "no_acknowledged_write_is_lost",
    "a_standby_in_sync_has_every_write",
    // These two are judged by the newest record of either side.
    "a_minority_fences_nobody",
    "nothing_starts_without_a_committed_grant_of_this_incarnation",
];

pub(in crate::directed) fn meet_again(driver: &mut Driver) -> Option<()> {
    let led = split_and_heal(driver);
    // The diverged nodes wait for an operator, so the checks of a healed cluster do not apply.
    driver.world.phases.done = true;
    led
}

fn split_and_heal(driver: &mut Driver) -> Option<()> {
    driver.settles()?;
    let nodes = Vec::from_iter(0..driver.world.plan.layout.nodes.len());
    let mut minority = vec![driver.one_of(&nodes)?];
    if nodes.len() > 3 && driver.rng.chance(600) {
        minority.push(driver.one_of(&driver.others(&minority))?);
    }

    driver.world.truth.excused = GIVEN_UP;
    let cuts = split(driver, &minority)?;
    if driver.rng.chance(400) {
        restart_daemons(driver, &nodes)?;
    }
    for cut in cuts {
        driver.repairs(cut);
        let pause = driver.rng.below(2) * driver.rng.spread(MILLI, SECOND);
        driver.waits(pause)?;
    }
    one_owner_remains(driver)?;

    driver.world.truth.excused = &GIVEN_UP[1..];
    if driver.rng.chance(500) {
        restart_daemons(driver, &nodes)?;
    } else {
        let seat = driver.one_of(&nodes)?;
        driver.inject(Kind::Crash { seat }, SECOND);
    }
    one_owner_remains(driver)
}

/// Lets both sides continue. Returns the cuts between them.
fn split(driver: &mut Driver, minority: &[Seat]) -> Option<Vec<usize>> {
    let others = driver.others(minority);
    for target in 0..driver.world.plan.layout.nodes.len() {
        driver.inject(Kind::Device { target, device: Device::Fails }, FOR_LONG);
    }
    let cuts = others.iter().map(|other| driver.parts(minority, &[*other])).collect();

    // The others really are off, and boot behind the cut. Or they have been running all the time.
    let off = if driver.rng.chance(600) { others.as_slice() } else { &[] };
    for seat in off.iter().copied() {
        driver.inject(Kind::Crash { seat }, FOR_LONG);
    }
    confirm(driver, minority[0], &others)?;
    off.iter().for_each(|seat| driver.powers_on(*seat));
    driver.until(90 * SECOND, all_are_up)?;

    if others.len() == 1 || driver.rng.chance(300) {
        confirm(driver, others[0], minority)?;
    }
    driver.waits(3 * SECOND)?;
    Some(cuts)
}

/// An operator on that node overrides the votes of the other side.
fn confirm(driver: &mut Driver, seat: Seat, dead: &[Seat]) -> Option<()> {
    for _ in 0..10 {
        driver.waits(3 * SECOND)?;
        let mut last = None;
        for other in dead {
            driver.world.truth.confirmed.insert(*other);
            let node = driver.world.machines[*other].id.clone();
            last = driver.world.submit_from_handler(seat, Command::OverrideQuorum { node });
        }
        driver.waits(SECOND)?;
        if let Some(Outcome::Done { .. }) = last.and_then(|it| driver.world.operator.answer(it)) {
            if driver.world.cluster.managed().next().is_some() {
                driver.waits(5 * SECOND)?;
                promote_as_advised(&mut driver.world, seat);
                driver.waits(SECOND)?;
            }
            return Some(());
        }
    }
    None
}

fn restart_daemons(driver: &mut Driver, nodes: &[Seat]) -> Option<()> {
    for seat in nodes.iter().copied() {
        if driver.rng.chance(600) {
            driver.inject(Kind::DaemonCrash { seat }, 100 * MILLI);
        }
    }
    let pause = driver.rng.spread(MILLI, 2 * SECOND);
    driver.waits(pause)
}

fn all_are_up(world: &World) -> bool {
    world.machines.iter().all(|machine| machine.daemon.is_some())
}

/// The judge: two consecutive checks must soon find one coordinator, and one owner of each group.
fn one_owner_remains(driver: &mut Driver) -> Option<()> {
    let (mut was_right, mut detail) = (false, String::new());
    for _ in 0..40 {
        driver.waits(2 * SECOND)?;
        match fault(&driver.world) {
            None if was_right => return Some(()),
            None => was_right = true,
            Some(found) => (was_right, detail) = (false, found),
        }
    }
    driver.world.blame("one_owner_remains_after_a_divergence", detail);
    None
}

fn fault(world: &World) -> Option<String> {
    let statuses = world.machines.iter().filter_map(|machine| {
        Some(machine.daemon.as_ref()?.node.status(machine.clock.read(world.now)))
    });
    let leading = Vec::from_iter(statuses.filter(|status| status.complete));
    let ([status], true) = (&leading[..], all_are_up(world)) else {
        return Some(format!("{} nodes coordinate, or a daemon is down", leading.len()));
    };

    world.cluster.groups.iter().enumerate().find_map(|(number, group)| {
        let holders =
            Vec::from_iter((0..world.machines.len()).filter(|it| holds(world, *it, number)));
        let shown = status.groups.iter().find(|it| it.id == group.id)?;
        let owner = shown.owner.as_ref().and_then(|node| world.seat_of(node));
        let is_right = match holders[..] {
            [seat] => owner == Some(seat) && runs(world, seat, number),
            // The side that remains may have no standby.
            [] => group.follow.as_ref().is_some_and(|it| it.role != "primary"),
            _ => false,
        };
        (!is_right).then(|| format!("{} runs on the seats {holders:?}: {}", group.id, shown.reason))
    })
}
