//! Watches what nodes send, write and call, for the invariants.

use crate::faults::Kind;
use crate::promises::ground_truth::{Belief, SeenRecord};
use crate::promises::invariants::{
    a_commit_is_decisive, a_committed_change_is_in_every_later_committed_record,
    an_acknowledged_change_stays, epochs_never_go_back, groups, one_coordinator_per_epoch,
    parted_histories_are_never_merged, who_knows_that_another_went_on_does_not,
};
use crate::queue::Seat;
use crate::world::World;
use crm_core::Input;
use crm_core::data::operation::{Action, Operation};
use crm_core::data::packet::{Message, Packet};
use crm_core::data::record::Stored;
use crm_core::types::id::{Epoch, NodeId, Stamp, StoreId};
use std::sync::Arc;

/// Observes a packet that a node sends.
pub(crate) fn packet(world: &mut World, seat: Seat, packet: &Packet) {
    match &packet.message {
        Message::Heartbeat(beat) => {
            // A node sends epoch 0 until its store is proved.
            if beat.epoch != Epoch(0) {
                epochs_never_go_back(world, seat, beat.epoch);
            }
            on_disk(world, seat, beat.epoch, Some(beat.stamp), "a heartbeat");
            if let Some(leading) = &beat.leading {
                one_coordinator_per_epoch(world, seat, beat.epoch);
                if let Some(stamp) = leading.committed {
                    commit(world, seat, stamp, "its heartbeat");
                }
            }
        }
        Message::Vote { epoch, store, .. } => {
            on_disk(world, seat, *epoch, None, "a vote");
            one_vote_per_epoch(world, seat, *store, *epoch, &packet.to);
        }
        Message::VoteRequest { epoch } => on_disk(world, seat, *epoch, None, "a request for votes"),
        Message::Accepted { stamp, epoch, .. } => {
            on_disk(world, seat, *epoch, Some(*stamp), "an acknowledgement");
        }
        Message::Propose { epoch, .. } => one_coordinator_per_epoch(world, seat, *epoch),
        Message::Committed { stamp, .. } => commit(world, seat, *stamp, "a notice"),
        _ => {}
    }
}

/// Checks that the disk had a packet's claims before the packet was sent (AS1, R2, R9, H21).
fn on_disk(world: &mut World, seat: Seat, epoch: Epoch, stamp: Option<Stamp>, what: &str) {
    world.judges("what_is_said_is_on_the_disk", None);
    let machine = &world.machines[seat];
    let durable = machine.disk.durable();
    let had = stamp.is_none_or(|stamp| {
        stamp == Stamp::default()
            || durable.stamp() == stamp
            || world.truth.records.get(&stamp).is_none_or(|seen| seen.durable.contains(&seat))
    });
    if durable.epoch < epoch || !had {
        let detail = format!(
            "{} said epoch {epoch}{} in {what} while its disk held epoch {} record {}",
            machine.id,
            stamp.map(|s| format!(" record {s}")).unwrap_or_default(),
            durable.epoch,
            durable.stamp()
        );
        world.blame("what_is_said_is_on_the_disk", detail);
    }
}

/// Checks that a voter votes once per epoch (R2). A machine with an emptied disk is another voter:
/// the votes of its new store do not count where the old store is listed (R18, H22).
fn one_vote_per_epoch(world: &mut World, seat: Seat, store: StoreId, epoch: Epoch, to: &NodeId) {
    world.judges("one_vote_per_epoch", None);
    let voted = world.truth.votes.entry((seat, store, epoch)).or_insert_with(|| to.clone());
    if voted != to {
        let detail =
            format!("{} voted for {voted} and for {to} in epoch {epoch}", world.machines[seat].id);
        world.blame("one_vote_per_epoch", detail);
    }
}

/// Observes that a node treats a stamp as committed.
pub(crate) fn commit(world: &mut World, seat: Seat, stamp: Stamp, claim: &str) {
    if world.truth.committed.contains_key(&stamp) || stamp == Stamp::default() {
        return;
    }
    let Some(seen) = world.truth.records.get(&stamp) else {
        let oldest = world.truth.records.first_key_value().map(|(stamp, _)| *stamp);
        if oldest.is_none_or(|oldest| oldest < stamp) {
            let detail = format!(
                "{} takes {stamp} for committed, which nobody wrote",
                world.machines[seat].id
            );
            world.blame("a_commit_is_decisive", detail);
        }
        return;
    };
    let fingerprint = seen.fingerprint;
    let grants = seen.record.grants.clone();
    world.judges("a_commit_is_decisive", None);
    if !a_commit_is_decisive(world, seat, stamp, "a_commit_is_decisive", claim) {
        return;
    }
    world.figures.commits += 1;
    if let Some((_, before)) = world.newest_committed() {
        let moved = grants
            .iter()
            .filter(|(group, grant)| before.owner(group).is_some_and(|owner| *owner != grant.owner))
            .count();
        world.figures.moves += moved as u64;
    }
    world.truth.committed.insert(stamp, fingerprint);
    who_knows_that_another_went_on_does_not(world, seat, stamp);
    a_committed_change_is_in_every_later_committed_record(world, stamp);
    an_acknowledged_change_stays(world);
    what_was_dropped_is_not_started(world);
}

/// Only crm starts the resources that it manages (AS6). A resource that was stopped and removed
/// from the configuration is still stopped when it is added again, even if its status check fails.
fn what_was_dropped_is_not_started(world: &mut World) {
    let definitions = world.truth.definitions.clone();
    let Some((_, record)) = world.newest_committed() else { return };
    let Some(cluster) = definitions.config_of(record) else { return };
    let beliefs = &world.truth.beliefs;
    for (seat, machine) in world.machines.iter_mut().enumerate() {
        machine.agents.forget_starts(|(group, resource)| {
            let has = cluster.all_groups().find(|it| it.id == *group).is_some_and(|group| {
                group.resources.iter().any(|configured| configured.id == *resource)
            });
            let key = (seat, group.clone(), resource.clone());
            !has && beliefs.get(&key) == Some(&Belief::Stopped)
        });
    }
}

/// A node writes its store.
pub(crate) fn write(world: &mut World, seat: Seat, stored: &Stored) {
    let Some(record) = &stored.record else { return };
    parted_histories_are_never_merged(world, seat, record);
    if world.truth.definitions.config_of(record).is_none() {
        Arc::make_mut(&mut world.truth.definitions).add(record);
    }

    world.judges("a_stamp_names_one_record", None);
    let stamp = record.stamp;
    let fingerprint = record.fingerprint();
    match world.truth.records.get(&stamp) {
        Some(seen) if seen.fingerprint != fingerprint => {
            let detail = format!(
                "{} writes another record {stamp} than the one known under this stamp: {:?} and {:?}",
                world.machines[seat].id, record, seen.record
            );
            world.blame("a_stamp_names_one_record", detail);
        }
        Some(_) => {}
        None => {
            let record = Arc::new(record.clone());
            let seen = SeenRecord { record, fingerprint, durable: Default::default() };
            world.truth.records.insert(stamp, seen);
            // The node that writes a stamp of an epoch first, having voted for itself, coordinates
            // it.
            if stored.epoch == stamp.epoch && stored.vote.as_ref() == Some(&world.machines[seat].id)
            {
                one_coordinator_per_epoch(world, seat, stamp.epoch);
            }
        }
    }
}

/// Observes that a write has been synced.
pub(crate) fn durable(world: &mut World, seat: Seat) {
    let stored = world.machines[seat].disk.durable();
    let stamp = stored.stamp();
    if let Some(seen) = world.truth.records.get_mut(&stamp) {
        seen.durable.insert(seat);
    }
}

/// Remembers what reached a daemon, if an attacker may send it again.
pub(crate) fn arrival(world: &mut World, seat: Seat, input: &Input) {
    let attacked = world.plan.faults.iter().any(|fault| matches!(fault.kind, Kind::Replay { .. }));
    if attacked && let Input::Packet { incarnation, packet, .. } = input {
        let run = world.machines[seat].run;
        let delivered = world.truth.delivered.entry((seat, run)).or_default();
        delivered.insert((*incarnation, packet.number));
    }
}

/// Whether this daemon must refuse the packet, as a duplicate or as one for an earlier daemon
/// instance.
pub(crate) fn came_before(world: &World, seat: Seat, input: &Input) -> bool {
    let Input::Packet { incarnation, packet, .. } = input else { return false };
    let machine = &world.machines[seat];
    let mine = machine.daemon.as_ref().map(|daemon| daemon.incarnation);
    let delivered = world.truth.delivered.get(&(seat, machine.run));
    (packet.echo.is_some() && packet.echo != mine)
        || delivered.is_some_and(|all| all.contains(&(*incarnation, packet.number)))
}

/// A genuine packet reaches a daemon.
pub(crate) fn delivery(world: &mut World, seat: Seat, from: Seat, packet: &Packet) {
    let machine = &world.machines[seat];
    let Some(daemon) = &machine.daemon else { return };
    if packet.echo != Some(daemon.incarnation) {
        return;
    }
    world.truth.heard.insert((seat, from), world.now);
    if let Some(lost) = world.truth.lost.as_mut().filter(|lost| lost.node == seat)
        && let Message::Heartbeat(beat) = &packet.message
    {
        lost.met |= beat.stamp.epoch >= lost.until;
    }
    let stamp = match &packet.message {
        Message::Committed { stamp, .. } => Some(*stamp),
        Message::Heartbeat(beat) => beat.leading.as_ref().and_then(|leading| leading.committed),
        _ => None,
    };
    if let Some(stamp) = stamp {
        let told = world.truth.told.entry((seat, machine.run)).or_default();
        told.insert(stamp);
        while told.len() > 100 {
            told.pop_first();
        }
    }
}

/// A node calls an agent.
pub(crate) fn call(world: &mut World, seat: Seat, operation: &Operation) {
    let machine = &world.machines[seat];
    let key = (operation.group.clone(), operation.resource.clone());
    let open = machine.agents.children().values().any(|c| c.run == machine.run && c.key == key);
    let is_alias = open && world.is_script(&key.1);
    let excuse = is_alias.then_some("an init script is in two groups during an edit");
    if world.judges("one_call_of_a_resource_at_a_time", excuse) && open {
        let node = &world.machines[seat].id;
        let detail = format!("{node}: two calls of {}/{} are open", key.0, key.1);
        world.blame("one_call_of_a_resource_at_a_time", detail);
    }

    // A copy of a service needs no grant. That no two primaries run is judged after every event.
    let is_service = operation.word.roles.is_some() || world.truth.definitions.is_service(&key.0);
    match operation.action {
        Action::Start | Action::Stop if is_service => {}
        Action::Start => groups::judge_start(world, seat, operation),
        Action::Stop => groups::resources_stop_in_reverse(world, seat, operation),
        _ => return,
    }

    let only_announces = operation.spec.is_like_an_address()
        && world.machines[seat].agents.state(&key) == crate::models::agents::State::Running;
    if operation.action == Action::Start && !only_announces {
        world.truth.starts.entry(key.0.clone()).or_default().push(world.now);
    }
    world.truth.beliefs.insert(world.identity(seat, &key), Belief::Doubtful);
}
