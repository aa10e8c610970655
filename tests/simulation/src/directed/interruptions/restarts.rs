//! Daemons that restart at a bad moment. The cluster must recover without an operator.

use crate::directed::driver::{Driver, leader, on_disk, owner};
use crm_core::Shutdown;
use crm_core::data::operation::Action;
use crm_core::types::id::Stamp;
use crm_sim::clock::{MILLI, Micros, SECOND};
use crm_sim::faults::Wish;
use crm_sim::queue::Seat;
use crm_sim::random::Random;
use crm_sim::world::World;

const RECOVERY_MAX: Micros = 180 * SECOND;
/// A change is over when none of its steps has happened for this long.
const QUIET: Micros = 3 * SECOND;

/// R16: the coordinator of a pair crashes while it leaves, and has stored a record that its peer
/// never gets. The only voter restarts before it is elected.
pub(in crate::directed) fn unsent_record(driver: &mut Driver) -> Option<()> {
    // The command may come too late, or the peer's disk may be the faster one.
    for _ in 0..30 {
        driver.settles()?;
        let leaves = leader(&driver.world)?;
        let stays = *driver.others(&[leaves]).first()?;
        driver.world.shuts_down(leaves, Shutdown::Leave, RECOVERY_MAX);

        // A command that arrives now is written into the next record.
        driver.until(60 * SECOND, |world| {
            let record = &world.machines[leaves].disk.durable().record;
            record.as_ref().is_some_and(|it| it.voters.len() == 1 && it.old_voters.len() == 1)
        })?;
        driver.world.wish(leaves, Wish::Clear);
        let before = on_disk(&driver.world, leaves);
        driver.until(60 * SECOND, |world| {
            world.machines[leaves].daemon.is_none() || on_disk(world, leaves) > before
        })?;

        let is_ahead =
            on_disk(&driver.world, leaves) > before && on_disk(&driver.world, stays) == before;
        if driver.world.machines[leaves].daemon.is_some() {
            driver.world.end_daemon(leaves, "daemon crash");
        }
        driver.world.end_daemon(stays, "daemon crash");
        recovers(driver)?;
        if is_ahead {
            return Some(());
        }
    }
    None
}

/// Each node leaves in order. After each step of that, each node's daemon restarts.
pub(in crate::directed) fn sweep_leave(driver: &mut Driver) -> Option<()> {
    driver.world.reseed(&driver.rng.fork("world"));
    driver.settles()?;
    let settled = driver.world.clone();
    for leaves in 0..settled.cluster.nodes.len() {
        driver.world = settled.clone();
        driver.world.shuts_down(leaves, Shutdown::Leave, RECOVERY_MAX);
        sweep(driver, true)?;
    }
    recovers(driver)
}

/// Each group and service restarts in place, and each owner hands its groups over. After each step
/// of those stops and starts, the daemon that took it crashes.
pub(in crate::directed) fn sweep_calls(driver: &mut Driver) -> Option<()> {
    driver.world.reseed(&driver.rng.fork("world"));
    driver.settles()?;
    let settled = driver.world.clone();
    let coordinator = leader(&settled)?;
    for group in 0..settled.cluster.all_groups().count() {
        let follows = settled.cluster.groups.get(group).is_some_and(|it| it.follow.is_some());
        let can_move = owner(&settled, group).is_some() && !follows;
        let moves = can_move.then_some(Wish::Migrate { group, to: None });

        for wish in [Wish::Restart { group }].into_iter().chain(moves) {
            driver.world = settled.clone();
            driver.world.wish(coordinator, wish)?;
            sweep(driver, false)?;
        }
    }
    recovers(driver)
}

/// Changes whenever the node begins or ends a write, a start or a stop, or its daemon exits.
fn progress(world: &World, seat: Seat) -> (Stamp, usize, u64, usize, bool) {
    let machine = &world.machines[seat];
    let calls = machine.agents.children().values();
    let changing = calls.filter(|call| call.action != Action::Status).count();
    let has_daemon = machine.daemon.is_some();
    (on_disk(world, seat), machine.disk.pending(), machine.agents.changes, changing, has_daemon)
}

/// Follows a change to its end. After each step, a copy of the world gets a crash: on each node in
/// turn, or only on the one that took the step. The first copy that fails replaces the world.
fn sweep(driver: &mut Driver, on_each_node: bool) -> Option<()> {
    let nodes = 0..driver.world.cluster.nodes.len();
    let end = driver.world.now + 30 * SECOND;
    while driver.world.now < end {
        let before = Vec::from_iter(nodes.clone().map(|seat| progress(&driver.world, seat)));
        let stepped = |world: &World| nodes.clone().find(|it| progress(world, *it) != before[*it]);
        if driver.until(QUIET, |world| stepped(world).is_some()).is_none() {
            break;
        }

        let active = stepped(&driver.world)?;
        for victim in nodes.clone().filter(|seat| on_each_node || *seat == active) {
            let rng = Random::new(driver.rng.next());
            let mut trial = Driver { world: driver.world.clone(), rng };
            trial.world.end_daemon(victim, "daemon crash");

            // Some restarts take longer than the dead time.
            let absent = trial.rng.spread(50 * MILLI, 2 * SECOND);
            trial.world.run_until(trial.world.now + absent);
            if recovers(&mut trial).is_none() {
                driver.world = trial.world;
                return None;
            }
        }
    }
    driver.world.truth.violation.is_none().then_some(())
}

/// Starts the daemons that have ended, and demands that all nodes follow one coordinator and that
/// everything runs.
pub(in crate::directed) fn recovers(driver: &mut Driver) -> Option<()> {
    let world = &mut driver.world;
    let end = world.now + RECOVERY_MAX;
    let mut sound_for = 0;
    while sound_for < 2 {
        (0..world.machines.len()).for_each(|seat| world.start_daemon(seat));
        if world.run_until(world.now + SECOND / 2).is_some() {
            return None;
        }

        match not_following(world).or_else(|| world.lacking()) {
            None => sound_for += 1,
            Some(_) if world.now < end => sound_for = 0,
            Some(detail) => {
                world.blame("a_restart_needs_no_operator", detail);
                return None;
            }
        }
    }
    Some(())
}

fn not_following(world: &World) -> Option<String> {
    let newest = world.newest_committed().map(|(stamp, _)| stamp);
    let behind = world.machines.iter().find(|machine| {
        let daemon = machine.daemon.as_ref().filter(|daemon| !daemon.ending);
        let status = daemon.map(|daemon| daemon.node.status(machine.clock.read(world.now)));
        status.is_none_or(|it| it.coordinator.is_none() || Some(it.applied) != newest)
    });
    behind.map(|machine| format!("{} follows no coordinator", machine.id))
}
