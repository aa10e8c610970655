//! R16, H23, H35: the only voter of a record returns after another node has continued without it.

use crate::directed::driver::{Driver, FOR_LONG, holds, on_disk, owner};
use crm_sim::clock::{MILLI, SECOND};
use crm_sim::faults::{Kind, Wish};
use crm_sim::models::fence::Device;
use crm_sim::queue::{Seat, WorldEvent};

/// The first node of a pair leaves in order, and so loses its vote. The second node loses power.
/// The first node returns, and an operator rightly confirms the second as dead. Then the second
/// node returns too, behind a cut link, and is the only voter of its own record. The first node's
/// fencing device does not answer.
pub(in crate::directed) fn back_alone(driver: &mut Driver) -> Option<()> {
    let (first, last, leave) = one_leaves(driver)?;
    driver.inject(Kind::Crash { seat: last }, FOR_LONG);
    // This operator accepts no loss, and does not let the node with the older record continue.
    if on_disk(&driver.world, last) > on_disk(&driver.world, first) {
        return None;
    }
    driver.inject(Kind::Device { target: first, device: Device::Fails }, FOR_LONG);
    driver.repairs(leave);
    driver.until(60 * SECOND, |world| world.machines[first].daemon.is_some())?;
    driver.waits(3 * SECOND)?;
    driver.asks(first, Wish::ConfirmDead { node: last })?;
    driver.until(90 * SECOND, |world| holds(world, first, 0))?;
    driver.parts(&[first], &[last]);
    driver.world.queue.push(driver.world.now, WorldEvent::PowerOn { seat: last });
    driver.until(60 * SECOND, |world| world.machines[last].daemon.is_some())?;
    driver.waits(20 * SECOND)
}

/// The first node of a pair leaves in order. The second node commits changes alone, and loses
/// power. The first node returns, and an operator lets it continue without those changes. Then the
/// second node returns too, and the two histories have diverged. In the end the operator follows
/// the advice: empty the second node's state directory, and join the node again.
pub(in crate::directed) fn parted(driver: &mut Driver) -> Option<()> {
    let (first, last, leave) = one_leaves(driver)?;
    // The disk does not yet show the last change before a power cut as committed.
    for wish in [Wish::Standby { node: first }, Wish::Online { node: first }] {
        let before = on_disk(&driver.world, last);
        driver.asks(last, wish)?;
        driver.until(9 * SECOND, |world| on_disk(world, last) > before)?;
    }
    driver.inject(Kind::Crash { seat: last }, FOR_LONG);
    driver.repairs(leave);
    driver.until(60 * SECOND, |world| world.machines[first].daemon.is_some())?;
    driver.waits(3 * SECOND)?;
    driver.asks(first, Wish::AcceptLoss { node: last })?;
    driver.until(90 * SECOND, |world| holds(world, first, 0))?;
    driver.world.queue.push(driver.world.now, WorldEvent::PowerOn { seat: last });
    driver.until(60 * SECOND, |world| world.machines[last].daemon.is_some())?;
    driver.waits(10 * SECOND)?;
    joins_anew(driver, last)
}

/// Both nodes have continued alone. One runs every group, and the other is back behind a cut link.
/// The link recovers just after the first node's daemon has restarted, and before that daemon has
/// applied a record.
pub(in crate::directed) fn beside_a_restart(driver: &mut Driver) -> Option<()> {
    let (_, last, cut) = both_went_on(driver)?;
    let back = driver.about(100 * MILLI);
    driver.inject(Kind::DaemonCrash { seat: last }, back);
    driver.until(9 * SECOND, |world| world.machines[last].daemon.is_none())?;
    driver.until(9 * SECOND, |world| world.machines[last].daemon.is_some())?;
    driver.repairs(cut);
    driver.waits(10 * SECOND)?;
    joins_anew(driver, last)
}

/// The same, but the link recovers only briefly: the running node learns the other's epoch, and is
/// elected above that epoch. The other node misses the election, fences the running node, and is
/// elected too.
pub(in crate::directed) fn one_epoch_each(driver: &mut Driver) -> Option<()> {
    let (first, last, cut) = both_went_on(driver)?;
    driver.repairs(cut);
    let above = on_disk(&driver.world, first).epoch;
    driver.until(9 * SECOND, |world| {
        world.truth.coordinators.last_key_value().is_some_and(|(epoch, _)| *epoch > above)
    })?;
    let cut = driver.parts(&[first], &[last]);
    driver.waits(10 * SECOND)?;
    driver.repairs(cut);
    driver.waits(10 * SECOND)?;
    let given_up = if holds(&driver.world, last, 0) { first } else { last };
    joins_anew(driver, given_up)
}

/// As in [`parted`], but the returning node is behind a cut link, fences the other node, and runs
/// every group by its own history. Returns the node that was fenced and is back, the running node,
/// and the cut.
fn both_went_on(driver: &mut Driver) -> Option<(Seat, Seat, usize)> {
    let (first, last, leave) = one_leaves(driver)?;
    driver.inject(Kind::Crash { seat: last }, FOR_LONG);
    driver.repairs(leave);
    driver.until(60 * SECOND, |world| world.machines[first].daemon.is_some())?;
    driver.waits(3 * SECOND)?;
    driver.asks(first, Wish::AcceptLoss { node: last })?;
    driver.until(90 * SECOND, |world| holds(world, first, 0))?;
    let cut = driver.parts(&[first], &[last]);
    driver.world.queue.push(driver.world.now, WorldEvent::PowerOn { seat: last });
    driver.until(90 * SECOND, |world| holds(world, last, 0))?;
    driver.until(90 * SECOND, |world| world.machines[first].daemon.is_some())?;
    Some((first, last, cut))
}

/// Follows the advice for a node whose changes are given up: empties its store, and joins again.
fn joins_anew(driver: &mut Driver, seat: Seat) -> Option<()> {
    driver.inject(Kind::EmptyDisk { seat }, 4 * SECOND);
    driver.waits(20 * SECOND)
}

/// Returns the node that left, the node that stayed and is the only voter, and the fault whose end
/// brings the first node back.
fn one_leaves(driver: &mut Driver) -> Option<(Seat, Seat, usize)> {
    driver.settles()?;
    let seats = driver.others(&[]);
    let first = driver.one_of(&seats)?;
    let last = *driver.others(&[first]).first()?;
    let leave = driver.inject(Kind::Leave { seat: first }, FOR_LONG);
    driver.until(120 * SECOND, |world| world.machines[first].daemon.is_none())?;
    driver.until(60 * SECOND, |world| owner(world, 0) == Some(last) && holds(world, last, 0))?;
    Some((first, last, leave))
}
