//! H13: a report proves a stop only under the record that asked for it.

use crate::directed::driver::{Driver, FOR_LONG, leader, owner, runs};
use crm_core::data::operation::Action;
use crm_sim::clock::{MILLI, SECOND};
use crm_sim::faults::{Kind, Wish};
use crm_sim::models::agents::Mood;
use crm_sim::models::network::Sort;

/// A node is given a group and starts it, but the node's reports are lost. The last report that the
/// coordinator has received shows the group as stopped. Then the group is moved again.
pub(in crate::directed) fn lost_reports(driver: &mut Driver) -> Option<()> {
    driver.settles()?;
    let coordinator = leader(&driver.world)?;
    let from = owner(&driver.world, 0)?;
    let candidates = driver.others(&[coordinator, from]);
    let through = driver.one_of(&candidates)?;
    let elsewhere = driver.others(&[through]);
    let next = driver.one_of(&elsewhere)?;
    driver.loses(through, coordinator, Sort::Report);
    driver.world.wish(coordinator, Wish::Migrate { group: 0, to: Some(through) })?;
    driver.until(60 * SECOND, |world| runs(world, through, 0))?;
    driver.waits(300 * MILLI)?;
    let slowness = driver.about(3 * SECOND);
    let mood = Mood { slowness, only: Some(Action::Stop), ..Mood::default() };
    driver.inject(Kind::Agents { seat: through, mood }, FOR_LONG);
    driver.world.wish(coordinator, Wish::Migrate { group: 0, to: Some(next) })?;
    driver.waits(8 * SECOND)
}
