//! A stale mark is removed only by a node that saw this very mark, and found the copy up to date
//! afterwards (H24).

use crate::directed::driver::{Driver, FOR_LONG, owner};
use crm_core::data::command::{Command, Outcome};
use crm_sim::clock::{MILLI, SECOND};
use crm_sim::faults::Kind;
use crm_sim::queue::Seat;

/// The owner writes alone, so the other copy is marked as stale. The copy is resynchronised, and
/// the owner's handler reports that. Before the report arrives, the owner writes alone once more,
/// under a new stale mark. The report arrives late, and the owner dies.
pub(in crate::directed) fn late_lift(driver: &mut Driver) -> Option<()> {
    driver.settles()?;
    let owner = owner(&driver.world, 0)?;
    let other = *driver.others(&[owner]).first()?;
    let (group, node) = (driver.world.cluster.groups.first()?.id.clone(), driver.name(other));
    let seen = driver.stale_marks(owner, other)?;
    driver.waits(300 * MILLI)?;
    driver.stale_marks(owner, other)?;
    driver.world.truth.lacking.entry(group.clone()).or_default().insert(other);
    driver.waits(300 * MILLI)?;
    let late = Command::LiftStaleMark { group, node, mark: seen };
    let request = driver.world.submit_from_handler(owner, late)?;
    driver.until(10 * SECOND, |world| world.operator.answer(request).is_some())?;
    driver.waits(500 * MILLI)?;
    driver.inject(Kind::Crash { seat: owner }, FOR_LONG);
    // Wait longer than it takes to prove the owner dead.
    driver.waits(40 * SECOND)
}

impl Driver {
    /// Reports to the owner of the first group that another copy lacks its writes from now on.
    /// Returns the text of the stale mark.
    fn stale_marks(&mut self, owner: Seat, other: Seat) -> Option<String> {
        let group = self.world.cluster.groups.first()?.id.clone();
        let (node, by) = (self.name(other), self.name(owner));
        let reason = "it is written to alone".to_owned();
        let mark = Command::MarkStale { group: group.clone(), node: node.clone(), by, reason };
        let request = self.world.submit_from_handler(owner, mark)?;
        self.until(10 * SECOND, |world| world.operator.answer(request).is_some())?;
        let Some(Outcome::Done { .. }) = self.world.operator.answer(request) else { return None };
        let (_, record) = self.world.newest_committed()?;
        record.stale_marks.get(&group)?.get(&node).cloned()
    }

    fn name(&self, seat: Seat) -> crm_core::types::id::NodeId {
        self.world.machines[seat].id.clone()
    }
}
