//! R22: a grant from before the boot meets a copy that was started by something else.

use crate::directed::driver::{Driver, FOR_LONG, owner, runs};
use crm_core::data::operation::Action;
use crm_sim::clock::SECOND;
use crm_sim::faults::Kind;
use crm_sim::models::agents::Mood;
use crm_sim::queue::WorldEvent;

/// Both machines lose power. The one that does not own the first group boots first, starts the
/// group before its daemon runs, and is slow to stop it. Then the owner boots.
pub(in crate::directed) fn copy_at_boot(driver: &mut Driver) -> Option<()> {
    driver.settles()?;
    let owner = owner(&driver.world, 0)?;
    let first = *driver.others(&[owner]).first()?;
    for seat in driver.others(&[]) {
        driver.inject(Kind::Crash { seat }, FOR_LONG);
    }
    driver.world.queue.push(driver.world.now, WorldEvent::PowerOn { seat: first });
    driver.until(9 * SECOND, |world| world.machines[first].powered)?;
    for which in 0..driver.world.cluster.groups.first()?.resources.len() {
        driver.inject(Kind::ManualStart { seat: first, which }, 0);
    }
    let slowness = driver.about(2 * SECOND);
    let mood = Mood { slowness, only: Some(Action::Stop), ..Mood::default() };
    driver.inject(Kind::Agents { seat: first, mood }, FOR_LONG);
    driver.until(60 * SECOND, |world| world.machines[first].daemon.is_some())?;
    driver.world.queue.push(driver.world.now, WorldEvent::PowerOn { seat: owner });
    driver.until(90 * SECOND, |world| runs(world, owner, 0))
}
