//! The invariants about where groups run, and about their starts and stops.

use super::a_commit_is_decisive;
use crate::models::agents::Key;
use crate::promises::ground_truth::{Belief, LocalResource};
use crate::queue::Seat;
use crate::world::World;
use crm_collections::{SortedMap, SortedSet};
use crm_core::data::operation::Operation;
use crm_core::data::record::{ConfigText, GrantState, Record};
use crm_core::model::{Fencing, Group};
use crm_core::types::id::{GroupId, NodeId, Stamp};

pub const ONE_NODE: &str = "a_group_runs_on_at_most_one_node";
pub const IN_ORDER: &str = "resources_start_in_order_and_stop_in_reverse";
pub const GRANTED: &str = "nothing_starts_without_a_committed_grant_of_this_incarnation";
pub(crate) const ROLE_KNOWN: &str = "an_address_starts_only_where_its_role_is";
pub const NOT_STALE: &str = "a_copy_that_lacks_writes_is_never_started";
const NOT_MARKED: &str = "a_banned_replica_is_never_started";
const DEFINED: &str = "every_call_has_a_definition";

pub const UNFENCED: &str = "the configuration allows a takeover without fencing";
const EARLY: &str = "a group with `early_takeover` is judged by its completed writes";

impl World {
    /// Whether the group is exempt from I1 and I3, because the admin chose `fencing: none` (H36).
    pub(crate) fn moves_on_silence(&self, group: &Group) -> bool {
        self.cluster.fencing == Fencing::None && group.moves_on_silence()
    }

    /// A resource on a machine. An init script is the same one in every group.
    pub(crate) fn identity(&self, seat: Seat, key: &Key) -> LocalResource {
        let group = if self.is_script(&key.1) { GroupId::default() } else { key.0.clone() };
        (seat, group, key.1.clone())
    }

    fn belief(&self, seat: Seat, key: &Key) -> Belief {
        self.truth.beliefs.get(&self.identity(seat, key)).copied().unwrap_or(Belief::Unknown)
    }

    fn describe_call(&self, seat: Seat, operation: &Operation) -> String {
        let Operation { action, group, resource, .. } = operation;
        format!("{} of {group}/{resource} on {}", action.as_str(), self.machines[seat].id)
    }
}

/// Checks I1 for the resources that run or may be starting, on the machines that have power.
pub(super) fn a_group_runs_on_at_most_one_node(world: &mut World) {
    let mut holders: SortedMap<&GroupId, SortedSet<&NodeId>> = SortedMap::new();
    for machine in world.machines.iter().filter(|it| it.powered) {
        for ((group, _), _) in machine.agents.holding() {
            holders.entry(group).or_default().insert(&machine.id);
        }
    }
    holders.retain(|id, _| !world.truth.definitions.is_service(id));

    let mut violation = None;
    for (id, nodes) in holders {
        let group = world.truth.definitions.group(id);
        let excuse = group.is_some_and(|it| world.moves_on_silence(it)).then_some(UNFENCED);
        let excuse = excuse.or(group.is_some_and(|it| it.early_takeover).then_some(EARLY));
        if world.figures.coverage.count(ONE_NODE, excuse) && nodes.len() > 1 {
            let nodes = crm_api::formatting::names(&Vec::from_iter(nodes), 8);
            violation.get_or_insert(format!("group {id} runs on {nodes}"));
        }
    }
    if let Some(detail) = violation {
        world.blame(ONE_NODE, detail);
    }
}

/// A start is judged by the record that its daemon has applied, or else by the one on its disk.
pub(crate) fn judge_start(world: &mut World, seat: Seat, operation: &Operation) {
    let machine = &world.machines[seat];
    let Some(daemon) = &machine.daemon else { return };
    let applied = daemon.node.status(machine.clock.read(world.now)).applied;
    let record = world.truth.records.get(&applied).filter(|_| applied != Stamp::default());
    let record = record.map(|seen| &*seen.record).or(machine.disk.durable().record.as_ref());

    let definitions = world.truth.definitions.clone();
    // A group that cannot take an edit on probation continues under its previous definition.
    let previous = record.and_then(|it| before_failed_edit(world, it));
    let configs = record.map(|it| &it.config).into_iter().chain(previous);
    let groups = configs.filter_map(|it| definitions.config(it)?.group(&operation.group));
    let lacks_base = |group: &&Group| {
        let mut earlier = group.resources.iter().take_while(|it| it.id != operation.resource);
        earlier.any(|it| world.belief(seat, &(group.id.clone(), it.id.clone())) != Belief::Running)
    };
    let group = groups
        .filter(|it| it.resources.iter().any(|it| it.id == operation.resource))
        .min_by_key(lacks_base);

    world.judges(DEFINED, None);
    let Some(group) = group else {
        return world.blame(DEFINED, world.describe_call(seat, operation));
    };

    resources_start_in_order(world, seat, operation, group);
    nothing_starts_without_a_committed_grant(world, seat, operation, group, applied);
    an_address_starts_only_where_its_role_is(world, seat, group);
}

/// The configuration before an edit that is on probation, or that failed and could not be reverted.
fn before_failed_edit<'a>(world: &'a World, record: &'a Record) -> Option<&'a ConfigText> {
    let mut undecided = record.revisions.iter().rev().take_while(|it| !it.is_revert && !it.ran);
    let is_unreverted = undecided.any(|it| it.error.is_some());
    let earlier = world.truth.records.values().rev().take_while(|_| is_unreverted);
    let mut records = [record].into_iter().chain(earlier.map(|seen| &*seen.record));
    records.find_map(|it| Some(&it.probation.as_ref()?.previous))
}

/// Checks the order of starts (I2) by what the daemon can know: the results of its own calls.
fn resources_start_in_order(world: &mut World, seat: Seat, operation: &Operation, group: &Group) {
    let earlier = group.resources.iter().take_while(|it| it.id != operation.resource);
    let mut below = Vec::new();
    for key in earlier.map(|it| (group.id.clone(), it.id.clone())) {
        if world.judges(IN_ORDER, None) && world.belief(seat, &key) != Belief::Running {
            let call = world.describe_call(seat, operation);
            world.blame(IN_ORDER, format!("{call} before {} had started", key.1));
        }
        below.push(world.identity(seat, &key));
    }

    let own = world.identity(seat, &(group.id.clone(), operation.resource.clone()));
    world.truth.started_on.insert(own, below);
}

/// A resource stops only after all that was started on top of it, under any definition (I2).
pub(crate) fn resources_stop_in_reverse(world: &mut World, seat: Seat, operation: &Operation) {
    let definitions = world.truth.definitions.clone();
    world.judges(DEFINED, None);
    let Some(group) = definitions.group(&operation.group) else {
        return world.blame(DEFINED, world.describe_call(seat, operation));
    };

    let own = world.identity(seat, &(group.id.clone(), operation.resource.clone()));
    let on_top = world.truth.started_on.iter().find(|(_, below)| below.contains(&own));
    let on_top = on_top.map(|((_, _, resource), _)| resource.clone());

    // If the group has only ever had one order, a later resource must even be known to be stopped.
    let later = group.resources.iter().skip_while(|it| it.id != operation.resource).skip(1);
    let mut later = later.filter(|_| !definitions.was_reshaped(&group.id)).map(|it| it.id.clone());
    let unknown =
        later.find(|it| world.belief(seat, &(group.id.clone(), it.clone())) != Belief::Stopped);

    if group.resources.len() > 1 {
        world.judges(IN_ORDER, None);
    }
    if let Some(other) = on_top.or(unknown) {
        let call = world.describe_call(seat, operation);
        world.blame(IN_ORDER, format!("{call} before {other} had stopped"));
    }
}

/// The granting record must really be committed. This daemon instance must have received the commit
/// notice, or be the coordinator that committed the record (I3, R10).
fn nothing_starts_without_a_committed_grant(
    world: &mut World,
    seat: Seat,
    operation: &Operation,
    group: &Group,
    applied: Stamp,
) {
    let call = world.describe_call(seat, operation);
    let exempt = world.moves_on_silence(group);
    world.judges(GRANTED, exempt.then_some(UNFENCED));
    world.judges(NOT_MARKED, None);

    // R23, R24: a daemon that has applied no record goes by its disk. It starts what may move on
    // silence, and repairs what an earlier daemon has started since the boot.
    let machine = &world.machines[seat];
    let key = (group.id.clone(), operation.resource.clone());
    let by_its_disk = applied == Stamp::default() && (exempt || machine.agents.was_started(&key));
    let stamp = if by_its_disk { machine.disk.durable().stamp() } else { applied };
    if by_its_disk && exempt && stamp == Stamp::default() {
        // The founding record, which nobody has to write.
        return;
    }
    let Some(seen) = world.truth.records.get(&stamp) else {
        return world.blame(GRANTED, format!("{call}: nobody wrote the applied record {stamp}"));
    };

    let grant = seen.record.grants.get(&group.id);
    let granted = grant.is_some_and(|it| it.owner == machine.id && it.state == GrantState::Held);
    let is_marked =
        seen.record.stale_marks.get(&group.id).is_some_and(|it| it.contains_key(&machine.id));
    let itself = machine.daemon.as_ref().map(|daemon| (seat, daemon.incarnation));
    let leads = world.truth.coordinators.get(&stamp.epoch) == itself.as_ref();
    let told = world.truth.told.get(&(seat, machine.run)).is_some_and(|it| it.contains(&stamp));

    if world.truth.lacking.get(&group.id).is_some_and(|seats| seats.contains(&seat)) {
        world.blame(NOT_STALE, format!("{call}: its copy lacks what the owner wrote alone"));
    } else if is_marked {
        world.blame(NOT_MARKED, format!("{call}: banned in {stamp}"));
    } else if exempt {
    } else if !granted {
        world.blame(GRANTED, format!("{call}: record {stamp} does not grant it"));
    } else if by_its_disk {
        let newest = world.newest_committed().filter(|_| world.truth.lost.is_none());
        if newest.is_some_and(|(_, record)| record.owner(&group.id) != Some(&machine.id)) {
            world.blame(GRANTED, format!("{call}: it repairs a group that it no longer owns"));
        }
    } else if !leads && !told && world.machines.len() > 1 {
        let detail = format!("{call}: this incarnation was never told that {stamp} is committed");
        world.blame(GRANTED, detail);
    } else {
        a_commit_is_decisive(world, seat, stamp, GRANTED, &call);
    }
}

/// I7: a group that follows a role starts only where the daemon knows that the role is held.
/// The model of a managed service has a stricter check of its own.
fn an_address_starts_only_where_its_role_is(world: &mut World, seat: Seat, group: &Group) {
    let follow = group.follow.as_ref().filter(|it| world.managed_role_fits(it, seat).is_none());
    let Some(follow) = follow else { return };

    let told = world.told_role(seat);
    let fits = |role: &str| role == follow.role || Some(role) == follow.otherwise.as_deref();
    if world.judges(ROLE_KNOWN, None) && !told.is_some_and(fits) {
        let detail = format!(
            "{} starts {}, which follows {} {}, and holds the role {}",
            world.machines[seat].id,
            group.id,
            follow.service,
            follow.role,
            told.unwrap_or("unknown")
        );
        world.blame(ROLE_KNOWN, detail);
    }
}
