//! Commits that only one standby has: R32.

use crate::directed::driver::{Driver, FOR_LONG, owner};
use crm_sim::clock::{MILLI, SECOND};
use crm_sim::faults::Kind;
use crm_sim::models::network::Path;

/// The database is the third group, and its server the third resource.
const DATABASE: usize = 2;

/// One standby loses its replication link, so the other one acknowledges commits alone. Then that
/// one loses power, and the primary's server dies.
pub(in crate::directed) fn only_holder_dies(driver: &mut Driver) -> Option<()> {
    driver.settles()?;
    let primary = owner(&driver.world, DATABASE)?;
    let holder = driver.one_of(&driver.others(&[primary]))?;
    let behind = *driver.others(&[primary, holder]).first()?;
    driver.inject(Kind::Cut(vec![Path { from: primary, to: behind, link: Some(0) }]), FOR_LONG);
    driver.waits(500 * MILLI)?;
    driver.inject(Kind::Crash { seat: holder }, FOR_LONG);
    // The coordinator may or may not have noticed that by now.
    let pause = driver.rng.below(1500 * MILLI);
    driver.waits(pause)?;
    driver.inject(Kind::Death { seat: primary, which: DATABASE, told: true }, SECOND);
    driver.waits(10 * SECOND)
}
