//! The faults that the search can inject at an event, instead of letting the event happen normally.

use super::workloads::LONG;
use crm_core::data::packet::Message;
use crm_core::data::witness_store::StoreAction;
use crm_sim::clock::{MILLI, Micros, SECOND};
use crm_sim::faults::assumptions::Assumption;
use crm_sim::models::network::Path;
use crm_sim::promises::invariants;
use crm_sim::queue::{Seat, WorldEvent};
use crm_sim::world::World;

/// One thing that goes wrong, at the event that would have come next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Twist {
    /// The packet is lost, or a request to the store, or its answer.
    Lose,
    /// The packet comes this much later, after those that were sent later.
    Late { by: Micros },
    /// The store carries out the request now, and again so much later.
    Twice { after: Micros },
    /// The store loses its value just before the request.
    StoreEmptied,
    /// The store is restored to its value before the last write (H20; breaks AS1).
    StoreRestored,
    /// The write fails.
    WriteFails,
    /// The agent reports a failure, and leaves its work half done.
    CallFails,
    /// The agent never ends by itself.
    CallHangs,
    /// The device never gets the request.
    FenceLost,
    /// The device carries it out long after the requester gave up.
    FenceLate { by: Micros },
    /// The device carries it out, and the machine boots again before that is reported.
    BootsAtOnce,
    /// It was carried out, and is reported as failed.
    Unreported,
    /// It was carried out, and is reported late.
    ReportedLate { by: Micros },
    /// The machine loses power just before the event. With `torn`, unsynced writes are lost.
    PowerCut { seat: Seat, back: Micros, torn: bool },
    /// The daemon dies, and the resources keep running.
    DaemonDies { seat: Seat, back: Micros, torn: bool },
    /// The daemon receives no input for a while, and its clock keeps running.
    Freezes { seat: Seat, lasts: Micros },
    /// A machine loses its incoming packets, its outgoing packets, or both.
    Isolated { seat: Seat, hears: bool, is_heard: bool, lasts: Micros },
    /// Two of three machines lose contact with each other.
    Cut { a: Seat, b: Seat, lasts: Micros },
    /// What one machine sends another is held back, and then comes all at once.
    Held { from: Seat, to: Seat, lasts: Micros },
    /// The machine loses power, and its store is restored from `writes` writes ago (H20; breaks
    /// AS1).
    Restored { seat: Seat, writes: usize },
    /// A virtual machine is paused: its clock and its watchdog stand still too (H25; breaks AS2).
    Paused { seat: Seat, lasts: Micros },
}

impl Twist {
    /// The machine that this twist powers off, if its unsynced writes survive.
    fn power_cut(self) -> Option<Seat> {
        match self {
            Twist::PowerCut { seat, back: SHORT, torn: false } => Some(seat),
            _ => None,
        }
    }

    /// The name of the twist's kind.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Twist::Lose => "lose",
            Twist::Late { .. } => "late",
            Twist::Twice { .. } => "twice",
            Twist::StoreEmptied => "store-emptied",
            Twist::StoreRestored => "store-restored",
            Twist::WriteFails => "write-fails",
            Twist::CallFails => "call-fails",
            Twist::CallHangs => "call-hangs",
            Twist::FenceLost => "fence-lost",
            Twist::FenceLate { .. } => "fence-late",
            Twist::BootsAtOnce => "boots-at-once",
            Twist::Unreported => "unreported",
            Twist::ReportedLate { .. } => "reported-late",
            Twist::PowerCut { .. } => "power-cut",
            Twist::DaemonDies { .. } => "daemon-dies",
            Twist::Freezes { .. } => "freezes",
            Twist::Isolated { .. } => "isolated",
            Twist::Cut { .. } => "cut",
            Twist::Held { .. } => "held",
            Twist::Restored { .. } => "restored",
            Twist::Paused { .. } => "paused",
        }
    }
}

/// Which of the choices are tried.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Menu {
    /// Faults of machines and of the network only when something other than a heartbeat happens, or
    /// a daemon wakes; one length of each.
    Short,
    /// Both lengths of everything.
    Full,
}

/// The choices at the next event.
pub(crate) fn choices(world: &World, menu: Menu, breaks: Option<Assumption>) -> Vec<Twist> {
    let mut all = within(world, menu);
    let seats: Vec<Seat> = all.iter().filter_map(|twist| twist.power_cut()).collect();
    if breaks == Some(Assumption::Disk) && all.contains(&Twist::StoreEmptied) {
        all.push(Twist::StoreRestored);
    }
    for seat in seats {
        let disk = &world.machines[seat].disk;
        match breaks {
            Some(Assumption::Disk) => {
                let before = disk.before().count();
                all.extend(
                    [1, before]
                        .into_iter()
                        .take(before)
                        .map(|writes| Twist::Restored { seat, writes }),
                );
            }
            Some(Assumption::Clock) if world.machines[seat].pause.is_none() => {
                all.push(Twist::Paused { seat, lasts: LONG });
            }
            _ => {}
        }
    }
    all
}

/// The choices that break no assumption.
fn within(world: &World, menu: Menu) -> Vec<Twist> {
    let Some((_, what)) = world.queue.peek() else { return Vec::new() };
    let mut all = Vec::new();
    match what {
        WorldEvent::Arrives(datagram) => {
            let seat = datagram.to;
            if world.machines[seat].daemon.is_none() {
                return all;
            }
            let message = datagram.said.as_ref().map(|said| &said.packet.message);
            all.push(Twist::Late { by: LATE });
            if !matches!(message, Some(Message::Heartbeat(_))) {
                all.push(Twist::Lose);
                machine(world, seat, menu, &mut all);
                network(world, menu, &mut all);
            }
        }
        WorldEvent::Wake { seat, run } if world.machines[*seat].runs(*run) => {
            machine(world, *seat, menu, &mut all);
            network(world, menu, &mut all);
        }
        WorldEvent::StoreExecutes { seat, action, .. } => {
            all.extend([Twist::Lose, Twist::Late { by: LATE }, Twist::StoreEmptied]);
            if matches!(**action, StoreAction::Write { .. }) {
                all.extend([Twist::Late { by: LONG_AFTER }, Twist::Twice { after: LATE }]);
            }
            machine(world, *seat, menu, &mut all);
            network(world, menu, &mut all);
        }
        WorldEvent::StoreAnswers { seat, run, .. } if world.machines[*seat].runs(*run) => {
            all.extend([Twist::Lose, Twist::Late { by: IN_TIME }, Twist::Late { by: LATE }]);
            machine(world, *seat, menu, &mut all);
            network(world, menu, &mut all);
        }
        WorldEvent::Synced { seat, run, .. } if world.machines[*seat].runs(*run) => {
            all.push(Twist::WriteFails);
            machine(world, *seat, menu, &mut all);
        }
        WorldEvent::ChildEnds { seat, boot, child, killed } => {
            let machines = &world.machines[*seat];
            if machines.boot == *boot && machines.agents.children().contains_key(child) {
                if !killed {
                    all.extend([Twist::CallFails, Twist::CallHangs]);
                }
                machine(world, *seat, menu, &mut all);
            }
        }
        WorldEvent::FenceExecutes { order } => {
            if let Some(request) = world.devices.requests.get(order) {
                all.extend([
                    Twist::FenceLost,
                    Twist::FenceLate { by: LONG_AFTER },
                    Twist::BootsAtOnce,
                ]);
                machine(world, request.target, menu, &mut all);
                machine(world, request.by, menu, &mut all);
            }
        }
        WorldEvent::FenceReports { order, .. } => {
            if let Some(request) = world.devices.requests.get(order) {
                if request.executed.is_some() {
                    all.extend([Twist::Unreported, Twist::ReportedLate { by: SLOW }]);
                }
                machine(world, request.by, menu, &mut all);
            }
        }
        _ => {}
    }
    all
}

fn machine(world: &World, seat: Seat, menu: Menu, all: &mut Vec<Twist>) {
    let machine = &world.machines[seat];
    if !machine.powered {
        return;
    }
    let unsynced = machine.disk.pending() > 0;
    let lengths: &[Micros] = if menu == Menu::Full { &[SHORT, LONG] } else { &[SHORT] };
    for torn in [false, true] {
        if torn && !unsynced {
            continue;
        }
        for back in lengths {
            all.push(Twist::PowerCut { seat, back: *back, torn });
        }
        if machine.daemon.is_some() {
            all.push(Twist::DaemonDies { seat, back: AT_ONCE, torn });
        }
    }
    if machine.daemon.is_some() && machine.frozen_until.is_none() {
        for lasts in lengths {
            all.push(Twist::Freezes { seat, lasts: *lasts });
        }
    }
}

fn network(world: &World, menu: Menu, all: &mut Vec<Twist>) {
    let seats = world.parties();
    let lengths: &[Micros] = if menu == Menu::Full { &[SHORT, LONG] } else { &[LONG] };
    for lasts in lengths.iter().copied() {
        for seat in 0..seats {
            // Two machines: cutting off either is the same.
            let ways: &[(bool, bool)] = match seats {
                2 if seat == 0 => &[(false, false), (true, false), (false, true)],
                2 => &[],
                _ => &[(false, false), (true, false), (false, true)],
            };
            for (hears, is_heard) in ways.iter().copied() {
                all.push(Twist::Isolated { seat, hears, is_heard, lasts });
            }
        }
        if seats > 2 {
            for a in 0..seats {
                all.extend((a + 1..seats).map(|b| Twist::Cut { a, b, lasts }));
            }
        }
    }
    if menu == Menu::Full {
        let seats = world.machines.len();
        for from in 0..seats {
            let others = (0..seats).filter(|to| *to != from);
            all.extend(others.map(|to| Twist::Held { from, to, lasts: SHORT }));
        }
    }
}

/// Injects the twist. `number` distinguishes the faults of one path.
pub(crate) fn apply(world: &mut World, twist: Twist, number: usize) {
    let Some((next, _)) = world.queue.peek() else { return };
    match twist {
        Twist::PowerCut { .. }
        | Twist::DaemonDies { .. }
        | Twist::Freezes { .. }
        | Twist::Isolated { .. }
        | Twist::Cut { .. }
        | Twist::Held { .. }
        | Twist::Restored { .. }
        | Twist::Paused { .. } => {
            world.now = next;
            strike(world, twist, FIRST + number);
        }
        _ => bend(world, twist),
    }
    invariants::check(world);
}

fn strike(world: &mut World, twist: Twist, number: usize) {
    let now = world.now;
    match twist {
        Twist::PowerCut { seat, back, torn } => {
            if torn {
                world.machines[seat].disk.loses_what_is_not_synced();
            }
            world.power_off(seat, "crash");
            world.queue.push(now + back, WorldEvent::PowerOn { seat });
        }
        Twist::DaemonDies { seat, back, torn } => {
            if torn {
                world.machines[seat].disk.loses_what_is_not_synced();
            }
            let back = world.in_step(now + back, seat);
            world.daemon_crash(seat, back);
        }
        Twist::Freezes { seat, lasts } => {
            let until = world.in_step(now + lasts, seat);
            world.freezes(seat, until);
        }
        Twist::Isolated { seat, hears, is_heard, lasts } => {
            let others = (0..world.parties()).filter(|other| *other != seat);
            let paths = others.flat_map(|other| {
                let out = (!is_heard).then_some(Path { from: seat, to: other, link: None });
                let back = (!hears).then_some(Path { from: other, to: seat, link: None });
                out.into_iter().chain(back)
            });
            world.network.cut(number, paths.collect());
            world.queue.push(in_steps(now + lasts), WorldEvent::FaultEnds { fault: number });
        }
        Twist::Cut { a, b, lasts } => {
            let paths = [(a, b), (b, a)].map(|(from, to)| Path { from, to, link: None });
            world.network.cut(number, paths.to_vec());
            world.queue.push(in_steps(now + lasts), WorldEvent::FaultEnds { fault: number });
        }
        Twist::Held { from, to, lasts } => {
            world.network.hold(from, to);
            world.queue.push(in_steps(now + lasts), WorldEvent::ReleaseHeld { from, to });
        }
        Twist::Restored { seat, writes } => {
            world.power_off(seat, "crash");
            world.machines[seat].disk.goes_back(writes);
            // The restored node cannot know which epochs it has sent. The search checks instead
            // that no peer trusts the node any more.
            world.truth.epochs.remove(&seat);
            world.truth.votes.retain(|(voter, _, _), _| *voter != seat);
            world.queue.push(now + SHORT, WorldEvent::PowerOn { seat });
        }
        Twist::Paused { seat, lasts } => world.pauses(seat, now + lasts, true),
        _ => {}
    }
}

/// Applies a twist that changes the outcome of the event itself.
fn bend(world: &mut World, twist: Twist) {
    let Some((at, mut what)) = world.queue.pop() else { return };
    world.now = at;
    match (twist, &mut what) {
        (Twist::Lose | Twist::FenceLost, _) => return,
        // Ended only by its timeout.
        (Twist::CallHangs, _) => return,
        (Twist::Late { by } | Twist::ReportedLate { by } | Twist::FenceLate { by }, _) => {
            world.queue.push(at + by, what);
            return;
        }
        (Twist::Twice { after }, what) => world.queue.push(at + after, what.clone()),
        (Twist::StoreEmptied, _) => world.store.empty(),
        (Twist::StoreRestored, _) => world.store.restore(1),
        (Twist::WriteFails, WorldEvent::Synced { failed, .. }) => *failed = true,
        (Twist::Unreported, WorldEvent::FenceReports { off, .. }) => *off = false,
        (Twist::CallFails, WorldEvent::ChildEnds { seat, child, .. }) => {
            world.machines[*seat].agents.mark_failing(*child);
        }
        (Twist::BootsAtOnce, WorldEvent::FenceExecutes { order }) => {
            let target = world.devices.requests.get(order).map(|request| request.target);
            if let Some(target) = target {
                world.machines[target].boots_fast = true;
                world.handle_event(what);
                world.machines[target].boots_fast = false;
            }
            return;
        }
        _ => {}
    }
    world.figures.events += 1;
    world.handle_event(what);
}

fn in_steps(at: Micros) -> Micros {
    at.next_multiple_of(500 * MILLI)
}

/// The first fault number for twists. The workload's own faults have lower numbers.
const FIRST: usize = 1_000;
/// A packet that comes after the deadtime, while an earlier lease still holds.
const LATE: Micros = 2_200 * MILLI;
/// An answer of the store that comes just before its timeout.
const IN_TIME: Micros = 600 * MILLI;
/// A daemon that systemd starts again.
const AT_ONCE: Micros = 200 * MILLI;
/// Longer than the deadtime, shorter than a lease.
const SHORT: Micros = 2_200 * MILLI;
/// Still within the device's timeout.
const SLOW: Micros = 1_200 * MILLI;
/// After the requester gave up and the target may have come back.
const LONG_AFTER: Micros = 7 * SECOND;
