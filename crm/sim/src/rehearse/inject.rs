//! Injects faults into a simulated cluster, and repairs them.

use super::fault::Fault;
use super::{Subject, agent_times};
use crate::clock::{MILLI, Micros, SECOND};
use crate::faults::Wish;
use crate::faults::scenario_commands::both;
use crate::models::agents::{Key, Mood};
use crate::models::fence::Device;
use crate::models::needs::keys;
use crate::models::network::Path;
use crate::models::witness_store::Trouble;
use crate::queue::{Seat, WorldEvent};
use crate::random::Random;
use crate::world::World;
use crm_core::data::operation::Action;
use crm_core::types::id::{GroupId, ResourceId};

/// Injects a fault now. `number` identifies it for [`lift`]; `random` picks the duration of a fault
/// that ends by itself.
pub(super) fn strike(
    world: &mut World,
    subject: &Subject,
    number: usize,
    fault: &Fault,
    random: &mut Random,
) {
    let words = fault.words(&world.cluster);
    world.trace.line(world.now, "*", "fault", format_args!("{words}"));
    match fault {
        Fault::Dies { node } => world.power_off(*node, "it dies"),
        Fault::Unplugged { node } => {
            world.power_off(*node, "its plug is pulled");
            device(world, *node, Device::Loses);
        }
        Fault::Reboots { node } => {
            world.power_off(*node, "it reboots");
            let back = world.now + random.between(10 * SECOND, 60 * SECOND);
            world.queue.push(back, WorldEvent::PowerOn { seat: *node });
        }
        Fault::Hangs { node } => {
            let until = world.now + while_it_lasts(subject, random);
            world.pauses(*node, until, false);
        }
        Fault::Paused { node } => {
            let until = world.now + while_it_lasts(subject, random);
            world.pauses(*node, until, true);
        }
        Fault::DaemonDies { node } => {
            let back = world.now + random.between(100 * MILLI, 2 * SECOND);
            world.daemon_crash(*node, back);
        }
        Fault::DaemonHangs { node } => {
            let until = world.now + while_it_lasts(subject, random);
            world.freezes(*node, until);
        }
        Fault::ClockJumps { node } => {
            let by = random.spread(200 * MILLI, 3600 * SECOND);
            world.machines[*node].clock.step(by);
            world.give(*node, crm_core::Input::Wake);
        }
        Fault::DiskFull { node } => world.machines[*node].disk.full = true,
        Fault::DiskSlow { node } => {
            world.machines[*node].disk.slowness = random.spread(100 * MILLI, 5 * SECOND);
        }
        Fault::DiskHangs { node } => world.machines[*node].disk.hangs = true,
        Fault::CutOneWay { from, to, link } => {
            world.network.cut(number, vec![Path { from: *from, to: *to, link: *link }]);
        }
        Fault::Cut { a, b, link } => world.network.cut(number, both(*a, *b, *link)),
        Fault::Isolated { node } => {
            let others = (0..world.parties()).filter(|other| other != node);
            let paths = others.flat_map(|other| both(*node, other, None)).collect();
            world.network.cut(number, paths);
        }
        Fault::LinkGone { link } => {
            let all = world.machines.len();
            let pairs = (0..all).flat_map(|a| (a + 1..all).map(move |b| (a, b)));
            let paths = pairs.flat_map(|(a, b)| both(a, b, Some(*link))).collect();
            world.network.cut(number, paths);
        }
        Fault::Blackout => {
            for seat in 0..world.machines.len() {
                world.power_off(seat, "no power");
            }
        }
        Fault::WitnessGone if world.plan.layout.store => {
            world.store.troubles.insert(number, Trouble::DOWN);
        }
        Fault::WitnessGone => {
            if let Some(seat) = world.machines.len().checked_sub(1) {
                world.power_off(seat, "it is gone");
            }
        }
        Fault::PingsFail => world.pings_fail = true,
        Fault::DeviceGone { node } => device(world, *node, Device::Loses),
        Fault::DeviceSlow { node } => device(world, *node, Device::Slow),
        Fault::DeviceUnreported { node } => device(world, *node, Device::Unreported),
        Fault::DeviceLies { node } => device(world, *node, Device::Lies),
        Fault::ResourceHangs { group, resource } => {
            if let Some(seat) = host(world, group) {
                world.resource_hangs(seat, &(group.clone(), resource.clone()));
            }
        }
        Fault::CheckFails { check, node } => world.set_check(*node, *check, true),
        Fault::ServiceDies { service, node } => world.service_dies(*node, *service, false),
        Fault::ServiceStaysDown { service, node } => world.service_dies(*node, *service, true),
        Fault::ServiceHangs { service, node } => {
            let keys = subject.cluster.everywhere.get(*service).into_iter().flat_map(keys);
            keys.for_each(|key| world.resource_hangs(*node, &key));
        }
        Fault::Unready { node } => world.set_unready(*node, true),
        Fault::ResourceDies { group, resource } => dies(world, group, resource, random),
        Fault::StartFails { group, resource } => {
            let here = host(world, group).into_iter().collect::<Vec<_>>();
            trouble(world, &here, group, resource, fails(Action::Start));
            dies(world, group, resource, random);
        }
        Fault::StartHangs { group, resource } => {
            let here = host(world, group).into_iter().collect::<Vec<_>>();
            trouble(world, &here, group, resource, hangs(Action::Start));
            dies(world, group, resource, random);
        }
        Fault::StartsNowhere { group, resource } => {
            let all: Vec<Seat> = (0..world.machines.len()).collect();
            trouble(world, &all, group, resource, fails(Action::Start));
            dies(world, group, resource, random);
        }
        Fault::StopFails { group, resource } => {
            let here = host(world, group).into_iter().collect::<Vec<_>>();
            trouble(world, &here, group, resource, fails(Action::Stop));
            moves(world, group);
        }
        Fault::StopHangs { group, resource } => {
            let here = host(world, group).into_iter().collect::<Vec<_>>();
            trouble(world, &here, group, resource, hangs(Action::Stop));
            moves(world, group);
        }
    }
}

/// Repairs every fault: power, daemons, cables and devices.
pub(super) fn lift(world: &mut World) {
    world.trace.line(world.now, "*", "repaired", format_args!("every fault is over"));
    for (at, datagram) in world.network.heal(world.now) {
        world.queue.push(at, WorldEvent::Arrives(datagram));
    }
    world.devices.moods.clear();
    world.pings_fail = false;
    world.store.troubles.clear();
    world.repair_needs();
    for seat in 0..world.machines.len() {
        world.disk_answers(seat);
        let machine = &mut world.machines[seat];
        machine.disk.slowness = 0;
        machine.disk.full = false;
        machine.agents.troubles.clear();
        let boot = machine.boot;
        let at = world.now + SECOND + seat as u64 * 300 * MILLI;
        world.queue.push(at, WorldEvent::PowerOn { seat });
        world.queue.push(at, WorldEvent::DaemonStarts { seat, boot });
    }
}

/// Runs `crm clear` as an operator would after the repair. False if no daemon can take the command.
pub(super) fn clear(world: &mut World) -> bool {
    (0..world.plan.layout.nodes.len()).any(|seat| world.wish(seat, Wish::Clear).is_some())
}

fn device(world: &mut World, node: Seat, device: Device) {
    world.devices.moods.insert(node, device);
}

/// The duration of a freeze: either shorter or longer than the longest failover.
fn while_it_lasts(subject: &Subject, random: &mut Random) -> Micros {
    if random.chance(500) {
        random.spread(200 * MILLI, subject.failover.max(SECOND))
    } else {
        random.between(subject.failover, subject.failover * 2 + 30 * SECOND)
    }
}

/// Where something of this group runs.
fn host(world: &World, group: &GroupId) -> Option<Seat> {
    world.machines.iter().position(|machine| machine.powered && machine.agents.holds_group(group))
}

fn fails(only: Action) -> Mood {
    Mood { fail_per_mille: 1000, only: Some(only), ..Mood::default() }
}

fn hangs(only: Action) -> Mood {
    Mood { hang_per_mille: 1000, only: Some(only), ..Mood::default() }
}

fn trouble(world: &mut World, seats: &[Seat], group: &GroupId, resource: &ResourceId, mood: Mood) {
    for seat in seats {
        let key = (group.clone(), resource.clone());
        world.machines[*seat].agents.troubles.push((key, mood.clone()));
    }
}

/// Kills a resource where it runs. The kernel reports some deaths at once; the next status check
/// finds the others.
fn dies(world: &mut World, group: &GroupId, resource: &ResourceId, random: &mut Random) {
    let key: Key = (group.clone(), resource.clone());
    let spec = world
        .cluster
        .group(group)
        .and_then(|group| group.resources.iter().find(|spec| &spec.id == resource).cloned());
    for seat in 0..world.machines.len() {
        let machine = &mut world.machines[seat];
        if !machine.agents.dies(&key) {
            continue;
        }
        world.truth.resources_moved = true;
        let boot = machine.boot;
        if spec.as_ref().is_some_and(agent_times::is_event_driven) {
            let at = world.now + random.between(MILLI, 50 * MILLI);
            let (group, resource) = key.clone();
            world.queue.push(at, WorldEvent::Changed { seat, boot, group, resource });
        }
    }
}

/// An operator moves a group; where it cannot move it is restarted.
fn moves(world: &mut World, group: &GroupId) {
    let Some(number) = world.cluster.groups.iter().position(|g| &g.id == group) else { return };
    let from = host(world, group);
    let others = (0..world.plan.layout.nodes.len()).filter(|seat| Some(*seat) != from);
    let to = others.clone().find(|seat| world.machines[*seat].daemon.is_some());
    let alone = world.cluster.groups[number].only_preferred
        && world.cluster.groups[number].prefer.len() < 2;
    let wish = match to {
        Some(_) if !alone => Wish::Migrate { group: number, to: None },
        _ => Wish::Restart { group: number },
    };
    for seat in from.into_iter().chain(others) {
        if world.wish(seat, wish).is_some() {
            return;
        }
    }
}
