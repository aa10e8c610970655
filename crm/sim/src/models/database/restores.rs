//! Backups as faults: one is restored into a node's data directory, or is started on another
//! machine. The operator who has to choose after a restore is here too.

use super::{Database, WRITE};
use crate::queue::Seat;
use crate::world::World;
use crm_core::data::command::ServiceStep;
use crm_core::data::operation::Action;
use crm_core::data::replication::{Data, Ledger};
use crm_core::rules::Rule;

impl World {
    fn committed_ledger(&self, database: &Database) -> Option<Ledger> {
        self.newest_committed()?.1.ledgers.get(&database.service.id).cloned()
    }

    /// Kills the server and replaces its data with a backup. The backup is older than the recorded
    /// position, because further faults can destroy every other trace of a later one.
    pub fn restore_database(&mut self, seat: Seat, writes: u64) -> Option<()> {
        let ledger = self.committed_ledger(self.databases.first()?)?;
        let is_open = ledger.has_opened() && ledger.rollback().is_none();
        let progress = ledger.progress.filter(|_| is_open)?;
        let (machine, database) = (&mut self.machines[seat], self.databases.first_mut()?);
        let (recorded, data) = match machine.id == ledger.primary {
            true => (&progress.written, Data::Primary),
            false => (progress.acknowledged.get(&machine.id)?, Data::Standby),
        };
        let end = recorded.position.0.checked_sub(1 + writes * WRITE).filter(|end| *end > 0)?;
        let copy =
            database.copies.get_mut(&seat).filter(|it| it.data == data && it.log.end > end)?;
        // The operator does not replace the data in the instant between their check and their
        // start.
        let mut calls = machine.agents.children().values();
        if calls.any(|call| call.key == database.key && call.action != Action::Status) {
            return None;
        }
        machine.agents.dies(&database.key);
        copy.ends();
        (copy.log, copy.stopped_at) = (copy.log.until(end), None);
        (copy.restored, copy.was_restored) = (true, true);
        *self.figures.faults.entry("database-restored").or_default() += 1;
        Some(())
    }

    /// Starts a backup of a standby on another machine, and kills the standby so that the clone
    /// gets its slot. The backup is from a release that stored the node's name in the data
    /// directory.
    pub(crate) fn clone_database(&mut self) -> Option<()> {
        let database = self.databases.first_mut().filter(|database| database.clone.is_none())?;
        let (&seat, copy) = database.copies.iter_mut().find(|(_, copy)| copy.streams)?;
        let name = self.machines[seat].id.to_string();
        // A standby that has not restarted since an upgrade is not protected yet.
        if copy.name == name && Rule::StandbyIsIdentified.holds() {
            return None;
        }
        database.clone = Some(super::ClonedStandby { of: seat, follows: copy.follows?, name });
        copy.ends();
        *self.figures.faults.entry("database-cloned").or_default() += 1;
        Some(())
    }

    pub(crate) fn end_database_clones(&mut self) {
        self.databases.iter_mut().for_each(|database| database.clone = None);
    }

    /// The operator chooses a standby that has every acknowledged write, or else gives some up.
    pub(super) fn choice_after_restore(&mut self, number: usize) -> Option<(Seat, ServiceStep)> {
        let ledger = self.committed_ledger(&self.databases[number])?;
        let (rollback, primary) = (ledger.rollback()?, self.seat_of(&ledger.primary)?);
        if !self.databases[number].copies[&primary].was_restored {
            self.blame("only_a_restored_primary_is_held_back", format!("{rollback:?}"));
        }
        let database = &mut self.databases[number];
        let may_be_chosen =
            |seat: Seat| !database.service.policy.never_promote.contains(&self.machines[seat].id);
        let mut standbys = database
            .copies
            .iter()
            .filter(|(seat, copy)| copy.data == Data::Standby && may_be_chosen(**seat));
        if let Some((seat, _)) = standbys.find(|(_, copy)| database.has_every_write(&copy.log)) {
            return Some((*seat, ServiceStep::Promote));
        }
        let log = &database.copies[&primary].log;
        database.acknowledged.retain(|line, at| log.has(*line, *at));
        Some((primary, ServiceStep::Promote))
    }
}
