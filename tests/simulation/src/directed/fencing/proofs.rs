//! What a proof of death may do, and for how long: H5, H7, H11.

use crate::directed::driver::{Driver, FOR_LONG, committed, holds, leader, on_disk, owner};
use crm_sim::clock::{MILLI, SECOND};
use crm_sim::faults::{Kind, Wish};
use crm_sim::models::fence::Device;
use crm_sim::models::network::Sort;
use crm_sim::queue::WorldEvent;

/// A proof is invalid in another epoch (H5). The first coordinator, which runs nothing, proves a
/// node dead and is then cut off. The dead node boots, elects a second coordinator together with
/// the third node, and is given a group. The first coordinator returns as a follower. Then the
/// second coordinator dies, and the first is elected again.
pub(in crate::directed) fn old_proof(driver: &mut Driver) -> Option<()> {
    driver.settles()?;
    let first = leader(&driver.world)?;
    let others = driver.others(&[first]);
    driver.asks(first, Wish::Standby { node: first })?;
    driver.until(60 * SECOND, |world| (0..2).all(|group| !holds(world, first, group)))?;
    let dead = driver.one_of(&others)?;
    let third = *driver.others(&[first, dead]).first()?;
    driver.inject(Kind::Crash { seat: dead }, FOR_LONG);
    // The dead node's groups need the proof, or else the operator asks for one.
    let _ = driver.asks(first, Wish::Fence { node: dead });
    driver.until(60 * SECOND, |world| {
        let proved = world.devices.requests.values().any(|r| r.target == dead && r.reported);
        proved && (0..2).all(|group| holds(world, third, group))
    })?;
    driver.waits(500 * MILLI)?;
    let proved_in = committed(&driver.world).epoch;
    let cut = driver.parts(&[first], &others);
    driver.world.queue.push(driver.world.now, WorldEvent::PowerOn { seat: dead });
    driver.until(60 * SECOND, |world| committed(world).epoch > proved_in)?;
    driver.waits(4 * SECOND)?;
    let second = leader(&driver.world)?;
    driver.asks(second, Wish::Online { node: first })?;
    driver.asks(second, Wish::Migrate { group: 0, to: Some(dead) })?;
    driver.until(60 * SECOND, |world| holds(world, dead, 0) && !holds(world, third, 0))?;
    driver.repairs(cut);
    driver.waits(4 * SECOND)?;
    // Drop the replies to any other candidate.
    driver.loses(first, dead, Sort::PreVoteReply);
    driver.inject(Kind::Crash { seat: third }, FOR_LONG);
    let led = committed(&driver.world).epoch;
    driver.until(30 * SECOND, |world| committed(world).epoch > led)?;
    driver.waits(5 * SECOND)
}

/// The coordinator of a pair runs the group, and dies (H7). The other node proves it dead, is
/// elected, and writes its first record to a slow disk. By then the dead node is back, and receives
/// that record.
pub(in crate::directed) fn tie_winner(driver: &mut Driver) -> Option<()> {
    driver.settles()?;
    let loser = leader(&driver.world)?;
    driver.brings(0, loser)?;
    if leader(&driver.world) != Some(loser) {
        return None;
    }
    let winner = *driver.others(&[loser]).first()?;
    let before = committed(&driver.world).epoch;
    driver.inject(Kind::Crash { seat: loser }, FOR_LONG);
    driver.until(40 * SECOND, |world| !world.devices.requests.is_empty())?;
    let slowness = driver.about(SECOND);
    driver.inject(Kind::SlowDisk { seat: winner, slowness }, FOR_LONG);
    driver.until(9 * SECOND, |world| leader(world) == Some(winner))?;
    // Otherwise the loser would be elected while the winner's first record is under way.
    driver.loses(winner, loser, Sort::PreVoteReply);
    driver.world.queue.push(driver.world.now, WorldEvent::PowerOn { seat: loser });
    driver.until(9 * SECOND, |world| on_disk(world, winner).epoch > before)?;
    driver.waits(7 * SECOND)
}

/// One of three nodes dies and is proved dead. Then a second node dies, whose death cannot be
/// proved. The first node returns. Two of three are a majority, and must continue (H11).
pub(in crate::directed) fn two_of_three(driver: &mut Driver) -> Option<()> {
    driver.settles()?;
    let lost = leader(&driver.world)?;
    let others = driver.others(&[lost]);
    let back = driver.one_of(&others)?;
    let third = *driver.others(&[lost, back]).first()?;
    driver.inject(Kind::Crash { seat: back }, FOR_LONG);
    if owner(&driver.world, 0) != Some(back) && owner(&driver.world, 1) != Some(back) {
        driver.world.wish(lost, Wish::Fence { node: back })?;
    }
    driver.until(30 * SECOND, |world| {
        world.devices.requests.values().any(|r| r.target == back && r.reported)
    })?;
    driver.waits(2 * SECOND)?;
    driver.inject(Kind::Device { target: lost, device: Device::Fails }, FOR_LONG);
    driver.inject(Kind::Crash { seat: lost }, FOR_LONG);
    driver.waits(500 * MILLI)?;
    driver.world.queue.push(driver.world.now, WorldEvent::PowerOn { seat: back });
    let before = committed(&driver.world).epoch;
    let goes_on = driver.until(60 * SECOND, |world| {
        committed(world).epoch > before && world.machines[third].powered
    });
    if goes_on.is_none() && driver.world.truth.violation.is_none() {
        let scene = driver.world.scene(&driver.world.cluster.groups.first()?.id.clone());
        driver.world.blame("a_majority_goes_on_within_bounds", scene);
    }
    goes_on
}
