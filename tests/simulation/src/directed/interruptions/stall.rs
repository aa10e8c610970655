//! Stalls of a whole machine or only of its disk. A node that notices its own stall starts
//! nothing until its lease is renewed (R13).

use crate::directed::driver::{Driver, FOR_LONG, holds, leader, owner, runs};
use crm_sim::clock::{MILLI, SECOND};
use crm_sim::faults::{Kind, Wish};
use crm_sim::models::network::Sort;

/// A node's machine is paused after the node has written the record that grants it a group. The
/// commit notice waits in its socket. The other nodes consider the node dead, and take the group
/// over. Then the machine resumes, and its clock has advanced by hardly more than a second, which
/// breaks AS2. The node must not start the group, although its lease still seems valid.
pub(in crate::directed) fn slow_wake(driver: &mut Driver) -> Option<()> {
    driver.settles()?;
    let coordinator = leader(&driver.world)?;
    let from = owner(&driver.world, 0)?;
    let candidates = driver.others(&[coordinator, from]);
    let sleeper = driver.one_of(&candidates)?;
    let third = *driver.others(&[coordinator, sleeper]).first()?;
    // A group that already runs there would continue after the pause, whatever crm does.
    if owner(&driver.world, 1) == Some(sleeper) {
        driver.brings(1, third)?;
    }
    if leader(&driver.world) != Some(coordinator) || owner(&driver.world, 0) == Some(sleeper) {
        return None;
    }
    driver.world.wish(coordinator, Wish::Migrate { group: 0, to: Some(sleeper) })?;
    let name = driver.world.machines[sleeper].id.clone();
    let group = driver.world.cluster.groups.first()?.id.clone();
    driver.until(60 * SECOND, |world| {
        let newest = world.truth.records.last_key_value();
        newest.is_some_and(|(_, seen)| seen.record.owner(&group) == Some(&name))
    })?;
    // Slow disks delay the commit until the sleeper has the record.
    let slowness = driver.about(400 * MILLI);
    let slow = driver.inject(Kind::SlowDisk { seat: third, slowness }, FOR_LONG);
    driver.until(SECOND, |world| {
        let stored = world.machines[sleeper].disk.durable().record.as_ref();
        stored.is_some_and(|record| record.owner(&group) == Some(&name))
    })?;
    driver.loses(coordinator, sleeper, Sort::Heartbeat);
    let lasts = driver.about(25 * SECOND);
    let ticks = driver.rng.between(1_000 * MILLI, 1_800 * MILLI);
    driver.inject(Kind::Pause { seat: sleeper, ticks }, lasts);
    driver.waits(SECOND)?;
    driver.repairs(slow);
    driver.until(lasts, |world| holds(world, third, 0) || holds(world, coordinator, 0))?;
    driver.until(lasts, |world| world.machines[sleeper].pause.is_none())?;
    driver.waits(2 * SECOND)
}

/// The coordinator's disk hangs while its heartbeats continue, and an operator moves a group away
/// from that node (AS1). The two other nodes are a majority, and must not wait for a coordinator
/// that cannot commit.
pub(in crate::directed) fn hanging_disk(driver: &mut Driver) -> Option<()> {
    driver.settles()?;
    let coordinator = leader(&driver.world)?;
    driver.brings(0, coordinator)?;
    if leader(&driver.world) != Some(coordinator) {
        return None;
    }
    let others = driver.others(&[coordinator]);
    driver.inject(Kind::HangingDisk { seat: coordinator }, FOR_LONG);
    driver.waits(SECOND)?;
    driver.world.wish(*others.first()?, Wish::Migrate { group: 0, to: None })?;
    let goes_on =
        driver.until(260 * SECOND, |world| others.iter().any(|other| runs(world, *other, 0)));
    if goes_on.is_none() && driver.world.truth.violation.is_none() {
        let scene = driver.world.scene(&driver.world.cluster.groups.first()?.id.clone());
        driver.world.blame("a_majority_goes_on_within_bounds", scene);
    }
    goes_on
}
