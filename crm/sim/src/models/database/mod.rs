//! A model of the database behind each managed service: logs, replication, and clients that write
//! all the time and remember what was acknowledged. `agent` answers the calls of the daemons, and
//! `promises` judges.

mod agent;
mod log;
mod promises;
mod restores;

use self::log::{Line, Log};
use crate::clock::{MILLI, Micros};
use crate::models::agents::{Key, State};
use crate::queue::{Seat, WorldEvent};
use crate::world::World;
use crm_collections::SortedMap;
use crm_core::Input;
use crm_core::data::command::{Command, ServiceStep};
use crm_core::data::replication::Data;
use crm_core::model::{SERVER, Service};
use crm_core::types::id::{RequestId, Stamp};

/// The clients commit this many bytes each turn.
const TURN: Micros = 100 * MILLI;
const WRITE: u64 = 8192;
/// A standby that is behind receives up to this many writes each turn.
const CATCH_UP: u64 = 12;
/// The writes of one turn during a bulk load.
const BULK_WRITES: u64 = 20;
/// A standby that lacks no more bytes than this has caught up.
const NEAR: u64 = 50 * WRITE;
/// The default `max_lag_age`, and a status check.
const ROLE_OUTLASTS_STREAM: Micros = 40_000 * MILLI;
/// The operator's requests for `crm service` have numbers from here on.
const FIRST_REQUEST: u64 = 1 << 60;

#[derive(Clone, Debug)]
pub struct Database {
    service: Service,
    key: Key,
    copies: SortedMap<Seat, Replica>,
    lines: Line,
    /// The position on each timeline up to which the clients' commits were acknowledged.
    acknowledged: SortedMap<Line, u64>,
    clone: Option<ClonedStandby>,
}

/// A replica outside of the cluster. It holds the slot of a standby, and is never behind.
#[derive(Clone, Debug)]
struct ClonedStandby {
    of: Seat,
    follows: Seat,
    name: String,
}

/// The data on one machine, and its server.
#[derive(Clone, Debug, Default)]
struct Replica {
    data: Data,
    log: Log,
    /// The boot of the machine in which the server runs.
    runs: Option<u32>,
    /// The last record of a primary that was shut down in order.
    stopped_at: Option<u64>,
    /// The primary that a standby is told to follow, and whether it streams from it.
    follows: Option<Seat>,
    streams: bool,
    streamed_at: Micros,
    /// The name under which a standby connects.
    name: String,
    /// The names for which a primary's commits wait. The setting is on the disk.
    awaits: Vec<String>,
    /// Commits wait for any one of `awaits`, not for all.
    awaits_any: bool,
    /// The last request for a new copy that was carried out.
    renewed: Option<Stamp>,
    /// The copy has not caught up since a backup was restored.
    restored: bool,
    /// A backup was restored here at some time.
    was_restored: bool,
}

impl Replica {
    fn is_primary(&self) -> bool {
        self.runs.is_some() && self.data == Data::Primary
    }

    fn is_standby(&self) -> bool {
        self.runs.is_some() && self.data != Data::Primary
    }

    fn ends(&mut self) {
        (self.runs, self.streams) = (None, false);
    }
}

impl Database {
    fn copy(&mut self, seat: Seat) -> &mut Replica {
        self.copies.entry(seat).or_default()
    }

    fn standbys_of(&self, primary: Seat) -> impl Iterator<Item = (&Seat, &Replica)> {
        self.copies.iter().filter(move |(_, copy)| copy.streams && copy.follows == Some(primary))
    }

    /// The flushed position of the replica that streams from this primary under this name.
    fn flushed_by(&self, primary: Seat, name: &str) -> Option<u64> {
        let clone = self.clone.as_ref().filter(|it| it.follows == primary && it.name == name);
        let standby = self.standbys_of(primary).find(|(_, copy)| copy.name == name);
        clone.map(|_| &self.copies[&primary]).or(standby.map(|it| it.1)).map(|copy| copy.log.end)
    }

    /// Whether so much is unacknowledged that a bulk load waits for its last commit.
    fn holds_commits(&self, primary: Seat) -> bool {
        self.copies[&primary].log.end > self.last_acknowledged().1 + NEAR
    }

    fn has_every_write(&self, log: &Log) -> bool {
        self.acknowledged.iter().all(|(line, at)| log.has(*line, *at))
    }

    /// Acknowledges the writes that the synchronous standbys have: all standbys, or any one.
    fn acknowledge(&mut self, seat: Seat) {
        let primary = &self.copies[&seat];
        let has = |name: &String| self.flushed_by(seat, name).unwrap_or(0);
        let flushed = primary.awaits.iter().map(has);
        let safe = if primary.awaits_any { flushed.max() } else { flushed.min() };
        let safe = safe.unwrap_or(primary.log.end);
        let (line, from) = primary.log.last();
        if safe > from {
            let known = self.acknowledged.entry(line).or_default();
            *known = safe.max(*known);
        }
    }
}

impl World {
    /// The first node of each service has the data, and the others have empty directories.
    pub(crate) fn install_databases(&mut self) {
        for service in self.cluster.clone().managed() {
            let seats = service.nodes.iter().filter_map(|node| self.seat_of(node));
            let empty = Replica { data: Data::Empty, ..Replica::default() };
            let mut copies: Vec<_> = seats.map(|seat| (seat, empty.clone())).collect();
            if let Some((_, first)) = copies.first_mut() {
                first.data = Data::Primary;
                first.log.fork(1);
            }
            self.databases.push(Database {
                service: service.clone(),
                key: (service.group_id(), SERVER.into()),
                copies: copies.into_iter().collect(),
                lines: 1,
                acknowledged: SortedMap::new(),
                clone: None,
            });
        }
        if !self.databases.is_empty() {
            self.queue.push(TURN, WorldEvent::DatabasesTurn);
        }
    }

    pub(crate) fn databases_turn(&mut self) {
        self.queue.push(self.now + TURN, WorldEvent::DatabasesTurn);
        for number in 0..self.databases.len() {
            self.operate_service(number);
            let seats: Vec<Seat> = self.databases[number].copies.keys().copied().collect();
            let writes = |seat: &&Seat| self.serves(number, **seat, **seat);
            let primaries: Vec<Seat> = seats.iter().filter(writes).copied().collect();
            for seat in &primaries {
                let is_bulk = self.load.is_bulk && !self.databases[number].holds_commits(*seat);
                let writes = if is_bulk { BULK_WRITES } else { 1 };
                self.databases[number].copy(*seat).log.end += writes * WRITE;
                self.count_database_checks(number, *seat);
            }
            for seat in seats {
                let most = self.random.agents.below(CATCH_UP) * WRITE / self.load.slowdown(seat);
                self.replicate(number, seat, most);
            }
            primaries.into_iter().for_each(|seat| self.databases[number].acknowledge(seat));
        }
    }

    /// The operator runs a command that the service needs once a second, until it has worked.
    fn operate_service(&mut self, number: usize) {
        if !self.now.is_multiple_of(10 * TURN) {
            return;
        }
        let needed = self.needs_init(number).or_else(|| self.choice_after_restore(number));
        let Some((seat, step)) = needed else { return };
        let (group, node) =
            (self.databases[number].service.group_id(), self.machines[seat].id.clone());
        let request = RequestId(FIRST_REQUEST + self.now + number as u64);
        self.give(
            seat,
            Input::Operator { request, command: Command::Service { group, node, step } },
        );
    }

    fn needs_init(&self, number: usize) -> Option<(Seat, ServiceStep)> {
        let service = &self.databases[number].service;
        let seat = self.seat_of(service.nodes.first()?)?;
        let record = self.machines[seat].disk.durable().record.as_ref();
        let done = record.is_some_and(|record| record.ledgers.contains_key(&service.id));
        (!done).then_some((seat, ServiceStep::Init))
    }

    /// Whether a primary runs on one machine and can be reached from another one over the first
    /// link.
    fn serves(&self, number: usize, primary: Seat, to: Seat) -> bool {
        let cut = self.network.is_cut(primary, to, 0) || self.network.is_cut(to, primary, 0);
        let moves = |seat: Seat| self.machines[seat].powered && self.machines[seat].pause.is_none();
        let runs = self.databases[number].copies.get(&primary).is_some_and(Replica::is_primary);
        runs && moves(primary) && moves(to) && (primary == to || !cut)
    }

    /// Sends a standby at most `most` bytes.
    fn replicate(&mut self, number: usize, seat: Seat, most: u64) {
        let Database { copies, clone, .. } = &self.databases[number];
        let own = &copies[&seat];
        let has_slot =
            |from: &Seat| clone.as_ref().is_none_or(|it| (it.of, it.follows) != (seat, *from));
        let source = own
            .follows
            .filter(has_slot)
            .filter(|from| own.is_standby() && self.serves(number, *from, seat));
        let source = source.map(|from| &copies[&from].log).filter(|log| own.log.can_follow(log));
        let received = source.map(|log| log.until(log.end.min(own.log.end.saturating_add(most))));
        let whole =
            received.as_ref().is_some_and(|log| self.databases[number].has_every_write(log));
        let own = self.databases[number].copy(seat);
        own.restored &= !whole;
        own.streams = received.is_some();
        if let Some(log) = received {
            (own.log, own.data) = (log, Data::Standby);
            own.streamed_at = self.now;
        }
    }

    /// Servers end with their machine's power, and a primary when a fault has killed its resource.
    pub(crate) fn notice_dead_servers(&mut self) {
        for database in &mut self.databases {
            for (seat, copy) in &mut database.copies {
                let machine = &self.machines[*seat];
                let killed =
                    copy.is_primary() && machine.agents.state(&database.key) == State::Stopped;
                if killed || !machine.powered || copy.runs != Some(machine.boot) {
                    copy.ends();
                }
            }
        }
    }

    /// Kills the standby behind this resource. False if none runs there.
    pub(crate) fn standby_dies(&mut self, seat: Seat, key: &Key) -> bool {
        let database = self.databases.iter_mut().find(|database| database.key == *key);
        let copy = database.and_then(|database| database.copies.get_mut(&seat));
        copy.filter(|copy| copy.is_standby()).map(Replica::ends).is_some()
    }
}
