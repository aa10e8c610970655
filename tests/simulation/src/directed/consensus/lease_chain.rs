//! When the watchdog wait begins, and why a chain of leases lasts no longer than one lease (H9).

use crate::directed::driver::{Driver, holds, leader};
use crm_sim::clock::SECOND;
use crm_sim::faults::Kind;
use crm_sim::models::network::Sort;

/// The coordinator and a follower that runs a group are cut off from the other three of five nodes.
/// The three elect a new coordinator, which considers the follower dead T_out after the election.
/// Meanwhile the first coordinator renews the follower's lease, until its own lease has ended.
pub(in crate::directed) fn chain(driver: &mut Driver) -> Option<()> {
    driver.settles()?;
    let first = leader(&driver.world)?;
    let others = driver.others(&[first]);
    let follower = driver.one_of(&others)?;
    driver.brings(0, follower)?;
    let first = leader(&driver.world)?;
    let others = driver.others(&[first, follower]);
    driver.parts(&[first, follower], &others);
    driver.until(90 * SECOND, |world| {
        (0..world.machines.len()).any(|seat| seat != follower && holds(world, seat, 0))
    })?;
    driver.waits(2 * SECOND)
}

/// One of three nodes receives nothing from the owner of a group for longer than T_out, while the
/// coordinator reaches both and renews the owner's lease. Then the coordinator's daemon restarts,
/// and the first node is elected. T_out must begin at that election, and not at the owner's last
/// heartbeat.
pub(in crate::directed) fn long_silence(driver: &mut Driver) -> Option<()> {
    driver.settles()?;
    let coordinator = leader(&driver.world)?;
    let others = driver.others(&[coordinator]);
    let silent = driver.one_of(&others)?;
    driver.brings(0, silent)?;
    let coordinator = leader(&driver.world)?;
    let next = *driver.others(&[coordinator, silent]).first()?;
    if silent == coordinator {
        return None;
    }
    driver.parts(&[next], &[silent]);
    driver.waits(16 * SECOND)?;
    // Prevent the election of any other node.
    driver.loses(next, coordinator, Sort::PreVoteReply);
    driver.loses(silent, coordinator, Sort::PreVoteReply);
    driver.loses(coordinator, silent, Sort::PreVoteReply);
    driver.inject(Kind::DaemonCrash { seat: coordinator }, SECOND / 4);
    driver.until(9 * SECOND, |world| leader(world) == Some(next))?;
    driver.waits(3 * SECOND)
}
