//! Keeps the order of edits in the record, as handovers, until the old resources have stopped (R34).
//!
//! `order.rs` decides who waits for whom. Services wait for each other on each node instead.

use super::order::{Cause, Unfinished, Wait, kinds_of, order_of_edit};
use crate::data::config_change::Handover;
use crate::data::record::Record;
use crate::model::{Cluster, Group};
use crate::placement::removed_resources::{Leftovers, left};
use crate::planning::scene::Scene;
use crate::types::id::GroupId;
use crm_collections::{SortedMap, SortedSet};
use std::sync::Arc;

/// Call it once `next.retired` is up to date. `retired_before` is its value before this edit.
pub(super) fn begin_handovers(
    next: &mut Record,
    retired_before: &SortedMap<GroupId, Arc<Group>>,
    (before, after): (&Cluster, &Cluster),
    allows_mutual: bool,
) {
    release_needless_waits(next, after);

    let postponed = next.retired.keys().filter(|id| is_edit_postponed(next, id)).cloned().collect();
    let (retired, last_ran) = (&next.retired, &next.last_ran);
    let unfinished = Unfinished { retired_before, retired, last_ran, postponed };
    for Wait { cause, from, to, is_mutual } in order_of_edit(before, after, &unfinished) {
        if allows_mutual || !is_mutual {
            add_handover(&mut next.handovers, &key_of(cause), Handover { from, to, is_mutual });
        }
    }
    end_handovers(next);
}

/// The name under which every release stores a handover.
fn key_of(cause: Cause) -> String {
    match cause {
        Cause::SameAgent { agent } => agent,
        Cause::SameName { agent, name } => format!("{agent} {name}"),
        Cause::Disk => "any mounted disk".to_owned(),
    }
}

/// Whether the group may keep its old resources until an operator acts.
fn is_edit_postponed(record: &Record, id: &GroupId) -> bool {
    record.intents.maintained.contains_key(id)
        || record.last_ran.contains_key(id)
        || record.awaited_handover(id).is_some()
}

/// A group stops waiting once it has no resource of any kind that the awaited groups lose.
fn release_needless_waits(next: &mut Record, after: &Cluster) {
    let Record { handovers, retired, .. } = next;
    for Handover { from, to, .. } in handovers.values_mut() {
        let awaited = from.iter().filter_map(|id| retired.get(id));
        let lost = awaited.flat_map(|old| left(old, after.group(&old.id)));
        let kinds = SortedSet::from_iter(lost.flat_map(kinds_of));
        let has_such_kind = |group: &Group| {
            group.resources.iter().flat_map(kinds_of).any(|kind| kinds.contains(&kind))
        };
        to.retain(|id| after.group(id).is_none_or(has_such_kind));
    }
}

/// Makes an added service wait, on each node, for the removed services of its agent.
pub(super) fn await_removed_services(next: &mut Record, after: &Cluster, added: &Group) {
    let is_awaited = |id: &GroupId, old: &Group| {
        let is_renamed =
            after.service_group(id).is_some_and(|new| new.consists_of(old.resources.iter()));
        after.service_group(&old.id).is_none() && !is_renamed && have_same_agent(old, added)
    };
    let rollouts = next.rollouts.iter();
    let awaited =
        rollouts.filter(|(id, rollout)| rollout.earlier.values().any(|old| is_awaited(id, old)));
    let from = SortedSet::from_iter(awaited.map(|(id, _)| id.clone()));

    // Its own rollout already stops the service that it replaces.
    if from.iter().any(|id| *id != added.id) {
        let handover = Handover { from, to: [added.id.clone()].into(), is_mutual: false };
        add_handover(&mut next.handovers, "services", handover);
    }
}

pub(super) fn have_same_agent(one: &Group, other: &Group) -> bool {
    one.resources.iter().zip(&other.resources).all(|(a, b)| a.agent == b.agent)
}

/// A handover of an earlier edit keeps its own key, so that its groups do not also wait for this one.
fn add_handover(handovers: &mut SortedMap<String, Handover>, kind: &str, new: Handover) {
    let mut key = kind.to_owned();
    let differs = |old: &Handover| old.from != new.from || old.is_mutual != new.is_mutual;
    while handovers.get(&key).is_some_and(differs) {
        key.push('+');
    }
    let handover = handovers.entry(key).or_default();
    (handover.from, handover.is_mutual) = (new.from, new.is_mutual);
    handover.to.extend(new.to);
}

/// The groups of a mutual handover are down while they wait. So they do not wait for a stop that an
/// operator has put off. They do wait for a silent owner and a failed stop, which fencing ends.
pub(super) fn skip_deferred_stops(scene: Scene<'_>, current: &Record, next: &mut Record) {
    let waits = |id: &GroupId| current.awaited_handover(id).is_some();
    for Handover { from, to, .. } in
        next.handovers.values_mut().filter(|handover| handover.is_mutual)
    {
        let all_wait = to.iter().all(waits);
        from.retain(|id| {
            let Some(owner) = current.owner(id) else { return false };
            let report = scene.report_of(owner).filter(|report| report.applied == current.stamp);
            let is_deferred = current.intents.maintained.contains_key(id)
                || report.and_then(|report| report.groups.get(id)?.held_edit()).is_some()
                || (waits(id) && !all_wait);
            !is_deferred
        });
    }
}

fn has_failed_stop(record: &Record, id: &GroupId) -> bool {
    let failures = record.owner(id).and_then(|owner| record.failures.get(id)?.get(owner));
    failures.is_some_and(|failures| failures.stop_failed)
}

pub(super) fn end_handovers(next: &mut Record) {
    let Record { handovers, retired, rollouts, grants, .. } = next;
    let is_service = |id: &GroupId| rollouts.contains_key(id) && !grants.contains_key(id);
    handovers.retain(|_, handover| {
        handover.from.retain(|id| retired.contains_key(id) || is_service(id));
        !handover.from.is_empty() && !handover.to.is_empty()
    });
}

/// The groups that wait for a stop that needs an operator, each with the group that it waits for.
/// The cause is a maintenance, a failed stop, or an edit that has failed its checks.
pub(crate) fn held_up(next: &Record, cluster: &Cluster) -> SortedMap<GroupId, GroupId> {
    let is_stuck = |id: &&GroupId| {
        let has_cause = next.intents.in_maintenance(id) || next.last_ran.contains_key(*id);
        next.owner(id).is_some() && (has_cause || has_failed_stop(next, id))
    };
    let mut stuck = Vec::from_iter(next.retired.keys().filter(is_stuck));
    let mut held_up = SortedMap::new();
    if stuck.is_empty() {
        return held_up;
    }

    let leftovers = Leftovers::default();
    let mut waiting: SortedMap<&GroupId, Vec<&GroupId>> = SortedMap::new();
    for group in &cluster.groups {
        if let Some((from, _)) = leftovers.waits_for(cluster, group, next) {
            waiting.entry(from).or_default().push(&group.id);
        }
    }

    // Each handover is followed once, however many of its groups are stuck.
    let mut handovers =
        Vec::from_iter(next.handovers.values().filter(|handover| !handover.is_mutual));
    while let Some(from) = stuck.pop() {
        let reached = handovers
            .extract_if(.., |handover| handover.from.contains(from))
            .flat_map(|handover| &handover.to);
        for id in reached.chain(waiting.remove(from).unwrap_or_default()) {
            if id != from && !held_up.contains_key(id) && cluster.group(id).is_some() {
                held_up.insert(id.clone(), from.clone());
                if next.owner(id).is_some() {
                    stuck.push(id);
                }
            }
        }
    }
    held_up
}

/// Two groups that would wait for each other, directly or through others.
pub(super) fn mutual_wait<'a>(next: &Record, cluster: &'a Cluster) -> Option<[&'a GroupId; 2]> {
    let waits_for = |one, other| next.awaited_handovers(one).any(|(from, _)| from == other);
    let all = cluster.groups.iter().map(|group| &group.id);
    let mut groups = Vec::from_iter(all.filter(|id| next.awaited_handover(id).is_some()));
    // A group that waits for none of the others, or that none of them waits for, is in no cycle.
    while let Some(at) = groups.iter().position(|id| {
        !groups.iter().any(|other| waits_for(id, *other))
            || !groups.iter().any(|other| waits_for(other, *id))
    }) {
        groups.remove(at);
    }
    Some([groups.first()?, groups.get(1)?])
}
