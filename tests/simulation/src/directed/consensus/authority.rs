//! A restarted node gets no authority while the cluster acts on the proof of its death (H7, R12).

use crate::directed::driver::{Driver, FOR_LONG, committed, leader, on_disk};
use crm_sim::clock::{MILLI, SECOND};
use crm_sim::faults::{Kind, Wish};

/// Slow disks delay the commit of a record. Meanwhile the owner of a group is proved dead and boots
/// at once. The owner stores that record, and its lease is renewed. The record is committed, and
/// the next record gives the group away while the coordinator's own disk is slow.
pub(in crate::directed) fn back_too_soon(driver: &mut Driver) -> Option<()> {
    driver.settles()?;
    let coordinator = leader(&driver.world)?;
    let others = driver.others(&[coordinator]);
    let back = driver.one_of(&others)?;
    driver.brings(0, back)?;
    let coordinator = leader(&driver.world)?;
    let others = driver.others(&[coordinator, back]);
    driver.inject(Kind::BootsFast { seat: back }, FOR_LONG);
    let mut slow = Vec::new();
    for other in &others {
        let slowness = driver.about(4 * SECOND);
        slow.push(driver.inject(Kind::SlowDisk { seat: *other, slowness }, FOR_LONG));
    }
    driver.world.wish(coordinator, Wish::Fence { node: back })?;
    driver.until(9 * SECOND, |world| !world.machines[back].powered)?;
    let before = committed(&driver.world);
    driver.world.wish(coordinator, Wish::Standby { node: *others.first()? })?;
    driver.until(9 * SECOND, |world| world.machines[back].powered)?;
    driver.until(9 * SECOND, |world| on_disk(world, back) > before)?;
    for number in slow {
        driver.repairs(number);
    }
    let slowness = driver.about(400 * MILLI);
    driver.inject(Kind::SlowDisk { seat: coordinator, slowness }, FOR_LONG);
    driver.waits(9 * SECOND)
}

/// The owner of a group is cut off together with the coordinator. The other nodes elect a new
/// coordinator, which proves the owner dead and gives the group away. The owner boots at once, and
/// reaches only the old coordinator, whose lease is still valid.
pub(in crate::directed) fn back_beside_the_deposed(driver: &mut Driver) -> Option<()> {
    driver.settles()?;
    let deposed = leader(&driver.world)?;
    let others = driver.others(&[deposed]);
    let back = driver.one_of(&others)?;
    driver.brings(0, back)?;
    let deposed = leader(&driver.world)?;
    let others = driver.others(&[deposed, back]);
    driver.inject(Kind::BootsFast { seat: back }, FOR_LONG);
    driver.parts(&[deposed, back], &others);
    driver.until(9 * SECOND, |world| !world.machines[back].powered)?;
    driver.waits(9 * SECOND)
}
