//! The steps of a directed plan: waiting for a condition, and injecting a fault.

use crm_core::data::command::Outcome;
use crm_core::types::id::Stamp;
use crm_sim::clock::{MILLI, Micros, SECOND};
use crm_sim::faults::{Fault, Kind, Wish};
use crm_sim::models::network::{Path, Sort};
use crm_sim::queue::{Seat, WorldEvent};
use crm_sim::random::Random;
use crm_sim::world::World;

/// A world, and the random stream of the plan that directs it. A wait returns `None` if its
/// condition never holds or a promise is violated, which ends the plan.
pub(super) struct Driver {
    pub(super) world: World,
    pub(super) rng: Random,
}

impl Driver {
    /// Goes on until `what` holds.
    pub(super) fn until(&mut self, within: Micros, what: impl Fn(&World) -> bool) -> Option<()> {
        let end = self.world.now + within;
        while !what(&self.world) {
            if self.world.queue.next_at().is_none_or(|at| at > end) || !self.world.step() {
                return None;
            }
        }
        Some(())
    }

    /// Waits for between `least` and twice that time.
    pub(super) fn waits(&mut self, least: Micros) -> Option<()> {
        let until = self.world.now + self.about(least);
        self.world.run_until(until).is_none().then_some(())
    }

    /// A random time between `least` and twice that time.
    pub(super) fn about(&mut self, least: Micros) -> Micros {
        self.rng.between(least, 2 * least + 1)
    }

    /// Injects a fault, which ends when it is repaired or after `lasts`.
    pub(super) fn inject(&mut self, kind: Kind, lasts: Micros) -> usize {
        let number = self.world.plan.faults.len();
        self.world.plan.faults.push(Fault { at: self.world.now, lasts, kind });
        self.world.inject(number);
        number
    }

    /// Ends a fault that [`Driver::inject`] began.
    pub(super) fn repairs(&mut self, number: usize) {
        let now = self.world.now;
        if let Some(fault) = self.world.plan.faults.get_mut(number) {
            fault.lasts = now - fault.at;
        }
        self.world.fault_ends(number);
    }

    /// Switches a machine on that a crash has left off.
    pub(super) fn powers_on(&mut self, seat: Seat) {
        self.world.queue.push(self.world.now, WorldEvent::PowerOn { seat });
    }

    /// Cuts all links between the two sides.
    pub(super) fn parts(&mut self, one: &[Seat], other: &[Seat]) -> usize {
        let paths = one.iter().flat_map(|a| {
            other
                .iter()
                .flat_map(|b| [(*a, *b), (*b, *a)].map(|(from, to)| Path { from, to, link: None }))
        });
        self.inject(Kind::Cut(paths.collect()), FOR_LONG)
    }

    /// Drops the messages of one sort in one direction.
    pub(super) fn loses(&mut self, from: Seat, to: Seat, sort: Sort) -> usize {
        self.inject(Kind::Lose { from, to, sort }, FOR_LONG)
    }

    /// Delivers the packets that are held back in one direction, in any order.
    pub(super) fn release_held(&mut self, from: Seat, to: Seat) {
        self.world.queue.push(self.world.now, WorldEvent::ReleaseHeld { from, to });
    }

    /// Repeats an operator's command on this node until the command succeeds.
    pub(super) fn asks(&mut self, seat: Seat, wish: Wish) -> Option<()> {
        for _ in 0..6 {
            let request = self.world.wish(seat, wish)?;
            self.until(10 * SECOND, |world| world.operator.answer(request).is_some())?;
            if let Some(Outcome::Done { .. }) = self.world.operator.answer(request) {
                return Some(());
            }
            self.waits(SECOND)?;
        }
        None
    }

    /// Runs until every group runs, every node has the newest record, and nothing is under way.
    pub(super) fn settles(&mut self) -> Option<()> {
        self.until(90 * SECOND, |world| world.now > 5 * SECOND && at_rest(world))?;
        self.waits(700 * MILLI)?;
        self.until(30 * SECOND, at_rest)
    }

    /// Runs until the whole group runs on this machine, and nothing else is under way.
    pub(super) fn brings(&mut self, group: usize, to: Seat) -> Option<()> {
        if owner(&self.world, group) != Some(to) {
            let leader = leader(&self.world)?;
            self.asks(leader, Wish::Migrate { group, to: Some(to) })?;
        }
        self.until(60 * SECOND, |world| runs(world, to, group))?;
        self.settles()
    }

    /// The seats of all machines except these.
    pub(super) fn others(&self, but: &[Seat]) -> Vec<Seat> {
        (0..self.world.machines.len()).filter(|seat| !but.contains(seat)).collect()
    }

    /// Picks one of these seats at random.
    pub(super) fn one_of(&mut self, seats: &[Seat]) -> Option<Seat> {
        seats.get(self.rng.index(seats.len())).copied()
    }
}

/// The node that wrote the first record of the newest epoch.
pub(super) fn leader(world: &World) -> Option<Seat> {
    world.truth.coordinators.last_key_value().map(|(_, (seat, _))| *seat)
}

pub(super) fn committed(world: &World) -> Stamp {
    world.newest_committed().map(|(stamp, _)| stamp).unwrap_or_default()
}

/// The newest record on a machine's disk.
pub(super) fn on_disk(world: &World, seat: Seat) -> Stamp {
    world.machines[seat].disk.durable().stamp()
}

/// The owner of a group in the newest committed record.
pub(super) fn owner(world: &World, group: usize) -> Option<Seat> {
    let (_, record) = world.newest_committed()?;
    let group = &world.cluster.groups.get(group)?.id;
    world.seat_of(record.owner(group)?)
}

/// Whether any resource of a group runs on this machine, or may be starting.
pub(super) fn holds(world: &World, seat: Seat, group: usize) -> bool {
    world.cluster.groups.get(group).is_some_and(|g| world.machines[seat].agents.holds_group(&g.id))
}

/// Whether all of a group runs here.
pub(super) fn runs(world: &World, seat: Seat, group: usize) -> bool {
    world.cluster.groups.get(group).is_some_and(|g| world.runs_whole(seat, g))
}

/// Everything runs, every machine has the newest record, and no call or write is open.
fn at_rest(world: &World) -> bool {
    let newest = committed(world);
    let still = world.machines.iter().enumerate().all(|(seat, machine)| {
        machine.powered
            && machine.daemon.is_some()
            && machine.disk.pending() == 0
            && on_disk(world, seat) == newest
            && machine.agents.children().is_empty()
    });
    let voters = world.newest_committed().is_some_and(|(_, record)| world.all_vote_in(record));
    still && voters && world.lacking().is_none()
}

/// The duration of a fault that lasts until it is repaired.
pub(super) const FOR_LONG: Micros = 10_000 * SECOND;
