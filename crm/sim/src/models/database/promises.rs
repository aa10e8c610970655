//! The promises about a managed service, checked against the model's true state.

use super::Database;
use super::log::Line;
use crate::promises::ground_truth::CopyState;
use crate::queue::Seat;
use crate::world::World;
use crm_core::data::replication::{Data, PRIMARY, STANDBY, SyncState};
use crm_core::model::{Follow, SyncMode};

impl World {
    /// After every event.
    pub(crate) fn check_databases(&mut self) {
        self.notice_dead_servers();
        let broken = self.databases.iter().find_map(|database| {
            let lost = self.lost_write(database).map(|why| ("no_acknowledged_write_is_lost", why));
            lost.or_else(|| Some(("an_address_answers_in_its_role", self.wrong_role(database)?)))
                .or_else(|| Some(("a_standby_in_sync_has_every_write", self.false_sync(database)?)))
        });
        if let Some((promise, detail)) = broken {
            self.blame(promise, detail);
        }
    }

    /// The checks run after every event, but a case is counted only once for each of the clients'
    /// turns.
    pub(super) fn count_database_checks(&mut self, number: usize, primary: Seat) {
        let service = &self.databases[number].service;
        let excuse = (service.sync == SyncMode::Off).then_some("`sync` is off");
        let mut followers = self.truth.definitions.groups().filter(|it| it.follow.is_some());
        if followers.any(|it| self.machines[primary].agents.holds_group(&it.id)) {
            self.figures.coverage.count("an_address_answers_in_its_role", None);
        }
        self.figures.coverage.count("no_acknowledged_write_is_lost", excuse);
        self.figures.coverage.count("a_standby_in_sync_has_every_write", excuse);
    }

    /// Checks that a primary has every acknowledged write (I8). With `sync: off`, a failover may
    /// lose some.
    fn lost_write(&self, database: &Database) -> Option<String> {
        let promised = database.service.sync != SyncMode::Off;
        let mut primaries =
            database.copies.iter().filter(|(_, copy)| promised && copy.is_primary());
        primaries.find_map(|(seat, copy)| {
            let mut all = database.acknowledged.iter();
            let (line, position) =
                all.find(|(line, position)| !copy.log.has(**line, **position))?;
            let node = &self.machines[*seat].id;
            Some(format!(
                "{node} is the primary and lacks {position} of history {line}: {:?}",
                copy.log
            ))
        })
    }

    /// Checks that each standby that is in sync according to the record on the primary's disk could
    /// take over without a loss.
    fn false_sync(&self, database: &Database) -> Option<String> {
        let (primary, _) = database.copies.iter().find(|(_, copy)| copy.is_primary())?;
        let record = self.machines[*primary].disk.durable().record.as_ref()?;
        let ledger = record.ledgers.get(&database.service.id)?;
        // R32: otherwise a failover finds a holder that has every write.
        let holders = ledger.holders().into_iter().filter_map(|node| self.seat_of(node));
        let mut holders = holders.filter_map(|seat| database.copies.get(&seat));
        if holders.any(|copy| copy.restored || database.has_every_write(&copy.log)) {
            return None;
        }
        ledger.all(SyncState::InSync).find_map(|node| {
            // The record cannot reflect a restore at once, but a restored standby must not be
            // promoted.
            let log = &database.copies.get(&self.seat_of(node)?).filter(|it| !it.restored)?.log;
            let lacks = !database.has_every_write(log);
            lacks.then(|| format!("record {} calls {node} in sync: {log:?}", record.stamp))
        })
    }

    /// I7: no server answers at an address that is for another role.
    fn wrong_role(&self, database: &Database) -> Option<String> {
        self.truth.definitions.groups().find_map(|group| {
            let follow = group.follow.as_ref().filter(|one| one.service == database.service.id)?;
            database.copies.keys().find_map(|seat| {
                let (role, machine) = (database.role(*seat)?, &self.machines[*seat]);
                let fits = role == follow.role || follow.otherwise.as_deref() == Some(role);
                let wrong = !fits && machine.agents.holds_group(&group.id);
                wrong
                    .then(|| format!("{} has {}, and its server is a {role}", machine.id, group.id))
            })
        })
    }

    /// Judged when a healed cluster has lost a machine, because then every other standby can be
    /// reached.
    pub(super) fn the_latest_standby_is_promoted(&mut self, number: usize, seat: Seat) {
        let Database { copies, service, .. } = &self.databases[number];
        let end = copies[&seat].log.end;
        let later = copies.iter().any(|(other, copy)| {
            service.policy.may_take_over(&self.machines[*other].id)
                && copy.is_standby()
                && copy.log.end > end
        });
        let is_last_blow = self.healed && self.machines.iter().any(|machine| machine.lost);
        let excuse = (!is_last_blow).then_some("a standby may be out of reach");
        if self.judges("the_latest_standby_is_promoted", excuse) && later {
            let detail = format!("{} is promoted, and another has more", self.machines[seat].id);
            self.blame("the_latest_standby_is_promoted", detail);
        }
    }

    /// Finds a node of a managed service that is neither the primary nor ready to take over (I4).
    pub(crate) fn lacking_standby(&self) -> Option<String> {
        self.databases.iter().find_map(|database| {
            let id = &database.service.id;
            let ledger = self.newest_committed().and_then(|(_, record)| record.ledgers.get(id));
            if let Some(quorum) =
                ledger.and_then(|it| it.quorum.as_ref()).filter(|it| !it.former.is_empty())
            {
                return Some(format!("{id} still depends on a former holder: {quorum:?}"));
            }
            database.copies.iter().find_map(|(seat, copy)| {
                let machine = &self.machines[*seat];
                let standing = ledger.and_then(|ledger| ledger.standing(&machine.id));
                // A standby that still catches up may yet pass the limits of lag.
                let source = copy.follows.and_then(|seat| database.copies.get(&seat));
                let near =
                    source.is_some_and(|source| source.log.end <= copy.log.end + super::NEAR);
                let counts = match database.service.policy.asynchronous.contains(&machine.id) {
                    true => standing.is_none(),
                    false => standing.is_some_and(|it| it != SyncState::Joining),
                };
                let ready = copy.streams && near && counts;
                let lacks = !machine.lost && !copy.is_primary() && !ready;
                lacks.then(|| format!("{} is no standby of {id}: {copy:?}, {ledger:?}", machine.id))
            })
        })
    }

    /// Whether a standby is catching up, or is about to lose its role for lack of a primary.
    pub fn a_standby_is_changing(&self) -> bool {
        self.databases.iter().any(|database| {
            let ledger =
                self.newest_committed().and_then(|(_, it)| it.ledgers.get(&database.service.id));
            database.copies.iter().filter(|(_, copy)| copy.is_standby()).any(|(seat, copy)| {
                let standing = ledger.and_then(|it| it.standing(&self.machines[*seat].id));
                match copy.streams {
                    true => standing != Some(SyncState::InSync),
                    false => self.now < copy.streamed_at + super::ROLE_OUTLASTS_STREAM,
                }
            })
        })
    }

    /// Whether a group that follows a managed service belongs on this machine; `None` for any other
    /// service.
    pub(crate) fn managed_role_fits(&self, follow: &Follow, seat: Seat) -> Option<bool> {
        let database = self.databases.iter().find(|one| one.service.id == follow.service)?;
        let wanted = Some(follow.role.as_str());
        let held = database.copies.keys().any(|other| database.role(*other) == wanted);
        let wanted = if held { wanted } else { follow.otherwise.as_deref() };
        Some(wanted.is_some() && database.role(seat) == wanted)
    }
}

impl Database {
    /// The last acknowledged write. With `sync: off`, a failover may have lost writes of an earlier
    /// timeline, which no longer count.
    pub fn last_acknowledged(&self) -> (Line, u64) {
        self.acknowledged.last_key_value().map(|(line, at)| (*line, *at)).unwrap_or_default()
    }

    pub fn copy_state(&self, seat: Seat) -> Option<CopyState> {
        let copy = self.copies.get(&seat)?;
        let (line, position) = self.last_acknowledged();
        let is_complete =
            matches!(copy.data, Data::Primary | Data::Standby) && copy.log.has(line, position);

        let source = copy.follows.and_then(|it| self.copies.get(&it)).filter(|_| copy.streams);
        let is_lagging = source.is_some_and(|source| source.log.end > copy.log.end + super::NEAR);
        let is_in_sync = source.is_some_and(|source| match self.service.sync {
            SyncMode::Off => !is_lagging,
            _ => is_complete && source.awaits.contains(&copy.name),
        });
        let (is_written, is_receiving) = (copy.is_primary(), copy.streams);
        Some(CopyState { is_complete, is_written, is_receiving, is_in_sync, is_lagging })
    }

    /// Whether this copy was the last to be the primary, or follows one that runs.
    pub(crate) fn is_current(&self, seat: Seat) -> bool {
        self.copies.get(&seat).is_some_and(|copy| {
            copy.streams || (copy.data == Data::Primary && copy.log.last().0 == self.lines)
        })
    }

    pub(crate) fn role(&self, seat: Seat) -> Option<&'static str> {
        let copy = self.copies.get(&seat)?;
        copy.runs.map(|_| if copy.is_primary() { PRIMARY } else { STANDBY })
    }
}
