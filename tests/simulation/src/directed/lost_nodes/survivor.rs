//! R23, R24: one node of a pair is lost for good, and nothing proves it.

use crate::directed::driver::{Driver, FOR_LONG, owner, runs};
use crm_sim::clock::SECOND;
use crm_sim::faults::Kind;
use crm_sim::models::fence::Device;
use crm_sim::queue::{Seat, WorldEvent};

/// The standby dies and its fencing device fails. The owner repairs its group, also after a restart
/// of its daemon.
pub(in crate::directed) fn owner_alone(driver: &mut Driver) -> Option<()> {
    driver.settles()?;
    let owner = owner(&driver.world, 0)?;
    let standby = *driver.others(&[owner]).first()?;
    driver.inject(Kind::Device { target: standby, device: Device::Fails }, FOR_LONG);
    driver.inject(Kind::Crash { seat: standby }, FOR_LONG);
    driver.waits(5 * SECOND)?;
    repairs(driver, owner)?;
    driver.inject(Kind::DaemonCrash { seat: owner }, SECOND);
    driver.waits(10 * SECOND)?;
    repairs(driver, owner)
}

/// Either node dies. The other one serves and repairs a stateless group, also after its own reboot.
pub(in crate::directed) fn survivor_reboots(driver: &mut Driver) -> Option<()> {
    driver.settles()?;
    let seats = driver.others(&[]);
    let dead = driver.one_of(&seats)?;
    let survivor = *driver.others(&[dead]).first()?;
    driver.inject(Kind::Crash { seat: dead }, FOR_LONG);
    driver.waits(5 * SECOND)?;
    serves(driver, survivor)?;
    repairs(driver, survivor)?;
    driver.inject(Kind::Crash { seat: survivor }, FOR_LONG);
    driver.world.queue.push(driver.world.now, WorldEvent::PowerOn { seat: survivor });
    serves(driver, survivor)?;
    repairs(driver, survivor)
}

fn repairs(driver: &mut Driver, seat: Seat) -> Option<()> {
    let resources = driver.world.cluster.groups.first()?.resources.len();
    let which = driver.rng.index(resources);
    driver.inject(Kind::Death { seat, which, told: true }, 0);
    serves(driver, seat)?;
    driver.waits(SECOND)
}

fn serves(driver: &mut Driver, seat: Seat) -> Option<()> {
    let served = driver.until(120 * SECOND, |world| runs(world, seat, 0));
    if served.is_none() && driver.world.truth.violation.is_none() {
        let scene = driver.world.scene(&driver.world.cluster.groups.first()?.id.clone());
        driver.world.blame("a_node_that_is_alone_serves_within_bounds", scene);
    }
    served
}
