//! Tracks each group from the simulator's ground truth: where it runs, how long it is down, and
//! whether two nodes hold it.

use crate::clock::Micros;
use crate::models::agents::State;
use crate::queue::Seat;
use crate::world::World;
use crm_core::model::Group;

/// The history of all groups, in the order of the configuration.
#[derive(Clone, Debug)]
pub(super) struct OutageTracker {
    pub(super) groups: Vec<GroupHistory>,
    /// When something last started, stopped, or got or lost power.
    pub(super) moved_at: Micros,
    fingerprint: u64,
}

/// The history of one group.
#[derive(Clone, Debug, Default)]
pub(super) struct GroupHistory {
    /// The node on which all its resources run.
    pub(super) on: Option<Seat>,
    pub(super) down_since: Option<Micros>,
    /// The total length of the outages that have ended.
    pub(super) down: Micros,
    /// The last node on which all its resources ran.
    pub(super) last_on: Option<Seat>,
    /// The group has moved from one node to another.
    pub(super) has_moved: bool,
    /// When its first resource began to start after it went down.
    pub(super) starting_at: Option<Micros>,
    both_since: Option<Micros>,
    /// The total time for which two nodes held the group.
    pub(super) both: Micros,
}

impl OutageTracker {
    pub(super) fn new(groups: usize) -> OutageTracker {
        OutageTracker { groups: vec![GroupHistory::default(); groups], moved_at: 0, fingerprint: 0 }
    }

    /// Updates the history if anything changed.
    pub(super) fn observe(&mut self, world: &mut World) {
        let fingerprint = fingerprint(world);
        if fingerprint == self.fingerprint {
            return;
        }
        self.fingerprint = fingerprint;
        self.moved_at = world.now;
        for (number, notes) in self.groups.iter_mut().enumerate() {
            let before = (notes.on, notes.both_since.is_some());
            notes.observe(world, number);
            if before != (notes.on, notes.both_since.is_some()) {
                trace_change(world, number, notes, before);
            }
        }
    }

    pub(super) fn all_up(&self) -> bool {
        self.groups.iter().all(|notes| notes.on.is_some())
    }
}

impl GroupHistory {
    fn observe(&mut self, world: &World, number: usize) {
        let Some(group) = world.cluster.groups.get(number) else { return };
        let now = world.now;
        let runs: Vec<Seat> = live(world).filter(|seat| is_whole(world, *seat, group)).collect();
        let holders =
            live(world).filter(|seat| world.machines[*seat].agents.holds_group(&group.id)).count();
        // The group counts as staying on its node for as long as it serves there.
        self.on = self.on.filter(|seat| runs.contains(seat)).or(runs.first().copied());
        match (self.on, self.down_since) {
            (None, None) => (self.down_since, self.starting_at) = (Some(now), None),
            (Some(_), Some(since)) => {
                self.down += now - since;
                self.down_since = None;
            }
            _ => {}
        }
        if self.down_since.is_some() && self.starting_at.is_none() && is_starting(world, group) {
            self.starting_at = Some(now);
        }
        self.has_moved |= self.on.zip(self.last_on).is_some_and(|(now, last)| now != last);
        self.last_on = self.on.or(self.last_on);
        match (holders > 1, self.both_since) {
            (true, None) => self.both_since = Some(now),
            (false, Some(since)) => {
                self.both += now - since;
                self.both_since = None;
            }
            _ => {}
        }
    }

    /// How long two nodes have held it so far.
    pub(super) fn both_until(&self, now: Micros) -> Micros {
        self.both + self.both_since.map_or(0, |since| now - since)
    }

    /// How long it has been down so far.
    pub(super) fn down_until(&self, now: Micros) -> Micros {
        self.down + self.down_since.map_or(0, |since| now - since)
    }
}

/// Machines that have power and do not stand still.
fn live(world: &World) -> impl Iterator<Item = Seat> {
    let machines = world.machines.iter().enumerate();
    machines.filter(|(_, m)| m.powered && m.pause.is_none()).map(|(seat, _)| seat)
}

fn is_whole(world: &World, seat: Seat, group: &Group) -> bool {
    world.runs_whole(seat, group)
        && world.needs_hold(seat, group)
        && !world.drbd.is_superseded(seat, &group.id)
}

fn is_starting(world: &World, group: &Group) -> bool {
    live(world).any(|seat| {
        let mut states = world.machines[seat].agents.holding();
        states.any(|(key, state)| key.0 == group.id && state == State::Starting)
    })
}

/// A fingerprint that changes whenever something that [`OutageTracker`] records has changed.
fn fingerprint(world: &World) -> u64 {
    world.machines.iter().fold(1 + world.health.changes, |fingerprint: u64, machine| {
        let state = machine.agents.changes * 4
            + u64::from(machine.powered) * 2
            + u64::from(machine.pause.is_some());
        fingerprint.wrapping_mul(0x0000_0100_0000_01b3).wrapping_add(state)
    })
}

fn trace_change(
    world: &mut World,
    number: usize,
    notes: &GroupHistory,
    before: (Option<Seat>, bool),
) {
    if !world.trace.wanted() {
        return;
    }
    let group = world.cluster.groups[number].id.clone();
    let name = |seat: Seat| world.machines[seat].id.clone();
    let mut lines = Vec::new();
    match notes.both_since {
        Some(_) if !before.1 => {
            let holders: Vec<String> = live(world)
                .filter(|seat| world.machines[*seat].agents.holds_group(&group))
                .map(|seat| name(seat).to_string())
                .collect();
            lines.push(format!("{group} IS HELD BY {}", holders.join(" AND ")));
        }
        None if before.1 => lines.push(format!("{group} is held by one node again")),
        _ => {}
    }
    match notes.on {
        now if now == before.0 => {}
        Some(seat) => lines.push(format!("{group} runs on {}", name(seat))),
        None => lines.push(format!("{group} is down")),
    }
    for line in lines {
        world.trace.line(world.now, "*", "group", format_args!("{line}"));
    }
}
