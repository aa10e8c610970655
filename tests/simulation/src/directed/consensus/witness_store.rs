//! R31: two nodes that reach the witness's store, and not each other.

use crate::directed::driver::{Driver, holds, leader};
use crm_sim::clock::{MILLI, SECOND};

/// Both nodes lose each other and the store. The store returns and is slow, so that each reads the
/// value before the other's vote is written.
pub(in crate::directed) fn race(driver: &mut Driver) -> Option<()> {
    driver.settles()?;
    let store = driver.world.store_seat();
    driver.parts(&[0], &[1]);
    let outage = driver.parts(&[0, 1], &[store]);
    driver.waits(6 * SECOND)?;
    let latency = std::mem::replace(&mut driver.world.store.latency, SECOND);
    driver.repairs(outage);
    let waited = driver.waits(6 * SECOND);
    driver.world.store.latency = latency;
    waited
}

/// The coordinator runs a group. It loses the other node, and the store until that node is elected.
/// It reaches the store again before its lease has ended.
pub(in crate::directed) fn deposed(driver: &mut Driver) -> Option<()> {
    driver.world.store.latency = 10 * MILLI;
    driver.settles()?;
    let first = leader(&driver.world)?;
    driver.brings(0, first)?;
    let (other, store) = (1 - first, driver.world.store_seat());
    driver.parts(&[first], &[other]);
    let outage = driver.parts(&[first], &[store]);
    driver.until(3 * SECOND, |world| leader(world) == Some(other))?;
    driver.repairs(outage);
    driver.until(30 * SECOND, |world| holds(world, other, 0))?;
    driver.waits(SECOND)
}
