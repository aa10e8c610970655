//! The facts that crm cannot know. Only these excuse an outage beside a complete copy.

use super::scene::{Node, Scene};
use crm_core::model::WaitFor;
use crm_sim::clock::{Micros, SECOND};
use crm_sim::models::fence::Device;
use crm_sim::queue::Seat;
use crm_sim::world::World;

/// The time that the cluster may need to notice a change and to record it: a status check of each
/// side, and a commit.
pub(super) const NOTICE: Micros = 15 * SECOND;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Excuse {
    NoMajority,
    BootedAlone {
        peer: Seat,
    },
    NoProofOfDeath {
        silent: Seat,
    },
    /// The peer was shut down or has not been seen yet, and its BMC does not report it as off.
    MayBeBooting {
        silent: Seat,
    },
    MayHaveWrittenAlone,
    /// This node had left, and its peer is confirmed dead.
    MayHaveGoneOn,
    MayHaveBeenPromoted,
    /// A node has booted, and its DRBD has not met the peer since. The peer has no stale mark.
    DrbdHasNotCompared,
    /// The resync ended, and its source went down before the daemon could confirm the end.
    ResyncEndedUnseen,
    OtherStandbyMayHaveMore,
    WorkMayGoOn {
        in_standby: Seat,
    },
}

impl Excuse {
    pub(super) fn unknown_fact(self) -> &'static str {
        match self {
            Excuse::NoMajority => "whether the silent majority serves",
            Excuse::BootedAlone { .. } => "whether the silent peer went on while this node was off",
            Excuse::NoProofOfDeath { .. } => "whether a silent machine without a BMC is off",
            Excuse::MayBeBooting { .. } => "whether a silent machine is booting",
            Excuse::DrbdHasNotCompared => "whether DRBD's absent peer is newer, after a boot",
            Excuse::ResyncEndedUnseen => "whether the last resync ended before its source went",
            Excuse::MayHaveBeenPromoted => "whether a successor had written before it died",
            Excuse::MayHaveWrittenAlone => "whether the lost owner had written alone",
            Excuse::MayHaveGoneOn => "whether the dead peer had served since this node left",
            Excuse::OtherStandbyMayHaveMore => "whether an absent standby has later commits",
            Excuse::WorkMayGoOn { .. } => "whether the work on a node in standby is done",
        }
    }

    /// The beginning of the command that the status must name.
    pub(super) fn command(self, world: &World) -> String {
        let name = |seat: Seat| &world.machines[seat].id;
        match self {
            Excuse::NoMajority => "crm confirm-dead ".to_owned(),
            Excuse::BootedAlone { peer: seat } | Excuse::NoProofOfDeath { silent: seat } => {
                format!("crm confirm-dead {}", name(seat))
            }
            Excuse::MayBeBooting { silent } => format!("crm fence {}", name(silent)),
            Excuse::WorkMayGoOn { in_standby } => format!("crm online {}", name(in_standby)),
            _ if world.databases.is_empty() => "crm promote --stale ".to_owned(),
            _ => "crm service promote ".to_owned(),
        }
    }
}

/// Everything that crm would have to know to serve from the complete copy on this machine.
pub(super) fn find(world: &World, scene: &Scene, seat: Seat) -> Vec<Excuse> {
    let (own, writer) = (&scene.nodes[seat], &scene.nodes[scene.last_writer]);
    let mut excuses = Vec::new();
    let is_alone = has_stored_that_it_is_alone(world, seat);
    if scene.nodes.len() > 2 && !scene.has_majority() && !is_alone {
        excuses.push(Excuse::NoMajority);
    }

    let is_silent = |it: &(Seat, &Node)| !it.1.is_present && !it.1.is_confirmed_dead;
    for (other, node) in scene.nodes.iter().enumerate().filter(is_silent) {
        let have_met = node.went_at > own.started_at + NOTICE / 3;
        if (scene.nodes.len() == 2 || !has_vote(world, seat)) && !have_met && !is_alone {
            excuses.push(Excuse::BootedAlone { peer: other });
        }
        if !world.plan.layout.device {
            continue;
        }
        let device_fails = world.devices.moods.get(&other) == Some(&Device::Fails);
        if device_fails {
            excuses.push(Excuse::NoProofOfDeath { silent: other });
        }
        if (device_fails || world.machines[other].powered) && !(have_met && node.was_cut_off) {
            excuses.push(Excuse::MayBeBooting { silent: other });
        }
    }

    if !writer.is_present && writer.was_cut_off && own.in_sync_for < NOTICE {
        excuses.push(Excuse::MayHaveWrittenAlone);
    }
    if scene.nodes.iter().any(|it| it.is_confirmed_dead && it.was_confirmed_from_outside) {
        excuses.push(Excuse::MayHaveGoneOn);
    }
    let has_died = |node: &Node| !node.is_present && node.was_cut_off_in_outage;
    if !world.databases.is_empty() && scene.nodes.iter().any(|it| it.copy.is_some() && has_died(it))
    {
        excuses.push(Excuse::MayHaveBeenPromoted);
    }
    let has_marks =
        world.newest_committed().is_some_and(|(_, record)| !record.stale_marks.is_empty());
    let is_peer_absent = scene.nodes.iter().any(|node| node.copy.is_some() && !node.is_present);
    if world.drbd.is_unverified(seat) && is_peer_absent && !has_marks {
        excuses.push(Excuse::DrbdHasNotCompared);
    }
    let id = &world.machines[seat].id;
    let record = world.newest_committed().map(|(_, record)| record);
    let is_marked =
        record.is_some_and(|it| it.stale_marks.values().any(|marks| marks.contains_key(id)));
    if is_marked && is_peer_absent && own.in_sync_for < NOTICE {
        excuses.push(Excuse::ResyncEndedUnseen);
    }
    let waits_for_one = world.cluster.managed().any(|it| it.policy.wait_for == WaitFor::One);
    let absent = scene.nodes.iter().filter(|node| !node.is_present).count();
    if waits_for_one && !writer.is_present && absent > 1 {
        excuses.push(Excuse::OtherStandbyMayHaveMore);
    }
    if own.is_in_standby {
        excuses.push(Excuse::WorkMayGoOn { in_standby: seat });
    }
    excuses
}

/// A node that has left a pair gets its vote back a moment after its return.
fn has_vote(world: &World, seat: Seat) -> bool {
    let machine = &world.machines[seat];
    machine.disk.durable().record.as_ref().is_some_and(|it| it.voters.contains_key(&machine.id))
}

/// Whether its own record says that the other nodes can go on without it.
pub(super) fn has_left(world: &World, seat: Seat) -> bool {
    let machine = &world.machines[seat];
    let record = machine.disk.durable().record.as_ref();
    let is_leaving = record.is_some_and(|it| it.intents.leaving.contains(&machine.id));
    !has_vote(world, seat) || (is_leaving && !has_stored_that_it_is_alone(world, seat))
}

fn has_stored_that_it_is_alone(world: &World, seat: Seat) -> bool {
    let machine = &world.machines[seat];
    machine.disk.durable().record.as_ref().is_some_and(|record| {
        record.voters.keys().chain(record.old_voters.keys()).all(|voter| *voter == machine.id)
    })
}
