//! When a node without a lease must not feed its watchdog (H16, H17).

use crate::directed::driver::{Driver, FOR_LONG, owner};
use crm_core::data::operation::Action;
use crm_sim::clock::SECOND;
use crm_sim::faults::Kind;
use crm_sim::models::agents::Mood;
use crm_sim::queue::Seat;

/// The owner of a group is cut off for longer than T_out.
fn cut_off(driver: &mut Driver) -> Option<Seat> {
    driver.settles()?;
    let seat = owner(&driver.world, 0)?;
    let others = driver.others(&[seat]);
    driver.parts(&[seat], &others);
    Some(seat)
}

/// The owner's daemon dies and is restarted, and its resources keep running. The new daemon
/// instance has no lease, and must not feed the watchdog. Otherwise the group would still run when
/// the other nodes take it over (H16).
pub(in crate::directed) fn restart_cut_off(driver: &mut Driver) -> Option<()> {
    let seat = cut_off(driver)?;
    driver.waits(SECOND / 2)?;
    let back = driver.about(SECOND / 4);
    driver.inject(Kind::DaemonCrash { seat }, back);
    driver.waits(20 * SECOND)
}

/// The owner's stops hang. The owner must stop feeding the watchdog when the stop margin (S) has
/// passed after the end of its lease (H17).
pub(in crate::directed) fn stops_that_hang(driver: &mut Driver) -> Option<()> {
    let seat = cut_off(driver)?;
    let mood = Mood { hang_per_mille: 1_000, only: Some(Action::Stop), ..Mood::default() };
    driver.inject(Kind::Agents { seat, mood }, FOR_LONG);
    driver.waits(20 * SECOND)
}
