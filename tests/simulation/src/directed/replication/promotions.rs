//! Faults in the middle of a database's failover.

use crate::directed::driver::{Driver, FOR_LONG, owner, runs};
use crate::directed::interruptions::restarts::recovers;
use crm_core::data::operation::Action;
use crm_sim::clock::{MILLI, SECOND};
use crm_sim::faults::{Kind, Wish};
use crm_sim::models::agents::{Mood, State};
use crm_sim::queue::Seat;

/// The positions of the primary's address and of the database, among both groups and resources.
const ADDRESS: usize = 0;
const DATABASE: usize = 2;

/// R17: the daemon's crash leaves the primary's address partly started, and the node loses the
/// role.
pub(in crate::directed) fn half_started_address(driver: &mut Driver) -> Option<()> {
    driver.settles()?;
    let seat = owner(&driver.world, DATABASE)?;
    let address = driver.world.key(ADDRESS)?;
    let server = driver.world.key(DATABASE)?;

    driver.world.daemon_crash(seat, driver.world.now + 200 * MILLI);
    let agents = &mut driver.world.machines[seat].agents;
    agents.set(&address, State::Partial);
    agents.dies(&server);
    let fails = Mood { fail_per_mille: 1000, only: Some(Action::Start), ..Mood::default() };
    agents.troubles.push((server, fails));

    driver.until(60 * SECOND, |world| owner(world, DATABASE).is_some_and(|new| new != seat))?;
    driver.world.machines[seat].agents.troubles.clear();
    recovers(driver)
}

/// R29: the chosen standby comes back from a backup before its promotion.
pub(in crate::directed) fn chosen_then_restored(driver: &mut Driver) -> Option<()> {
    let seat = choose_the_standby(driver)?;
    driver.world.restore_database(seat, 1)?;
    driver.inject(Kind::Rumour { seat, which: DATABASE }, SECOND);
    driver.waits(10 * SECOND)
}

/// The same standby merely restarts, and has to be promoted.
pub(in crate::directed) fn chosen_then_restarted(driver: &mut Driver) -> Option<()> {
    let seat = choose_the_standby(driver)?;
    let told = driver.rng.chance(500);
    driver.inject(Kind::Death { seat, which: DATABASE, told }, SECOND);

    if driver.until(30 * SECOND, |world| runs(world, seat, ADDRESS)).is_none() {
        let detail = driver.world.lacking().unwrap_or_default();
        driver.world.blame("a_restart_needs_no_operator", detail);
    }
    Some(())
}

/// The primary of a pair dies. Ends while a slow disk writes the record that names the standby.
fn choose_the_standby(driver: &mut Driver) -> Option<Seat> {
    driver.settles()?;
    let primary = owner(&driver.world, DATABASE)?;
    let seat = *driver.others(&[primary]).first()?;
    driver.waits(3 * SECOND)?;
    // Any new record stores what the standby has acknowledged.
    driver.asks(primary, Wish::Clear)?;

    driver.inject(Kind::Crash { seat: primary }, FOR_LONG);
    let slow_disk = driver.inject(Kind::SlowDisk { seat, slowness: 1200 * MILLI }, FOR_LONG);

    driver.until(60 * SECOND, |world| {
        let newest = world.truth.records.values().next_back();
        let ledger = newest.and_then(|seen| seen.record.ledgers.values().next());
        ledger.is_some_and(|ledger| ledger.primary == world.machines[seat].id)
    })?;
    driver.repairs(slow_disk);
    Some(seat)
}
