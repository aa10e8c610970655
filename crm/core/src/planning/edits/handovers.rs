//! Keeps the order of edits in the record, as handovers, until the old resources have stopped (R34).
//!
//! `order.rs` decides who waits for whom. A group that waits keeps its old definition. Groups that
//! wait for each other stop together, once all of them can. Services wait for each other on each
//! node instead.

use super::order::{added_services, losing_groups, removed_services};
use crate::consensus::View;
use crate::data::config_change::Handover;
use crate::data::packet::{GroupPhase, GroupReport};
use crate::data::record::Record;
use crate::model::{Cluster, Group};
use crate::placement::NodeSituation;
use crate::placement::removed_resources::Leftovers;
use crate::planning::node_situations::situations;
use crate::planning::scene::Scene;
use crate::types::id::{GroupId, NodeId};
use crm_collections::{SortedMap, SortedSet};

/// Call it once `next.retired` and `next.rollouts` are up to date.
pub(super) fn begin_handovers(
    view: View<'_>,
    next: &mut Record,
    (before, after): (&Cluster, &Cluster),
    gaining: SortedSet<GroupId>,
) {
    let configured = SortedSet::from_iter(after.all_groups().map(|group| &group.id));
    for Handover { to, .. } in next.handovers.values_mut() {
        to.retain(|id| configured.contains(id));
    }
    end_handovers(next);

    let losing = losing_groups(next, before, after);
    let waits = [
        ("groups", losing.clone(), gaining.clone()),
        ("removed services", removed_services(next, after), gaining),
        ("added services", losing, added_services(before, after)),
    ];
    for (kind, from, to) in waits {
        // A group orders its own resources.
        if from.len() > 1 || to.len() > 1 || from != to {
            add_handover(&mut next.handovers, kind, Handover { from, to, is_mutual: false });
        }
    }

    // A coordinator that is not upgraded would not end a mutual wait.
    if !view.all_upgraded() {
        stop_together(next, |next, id| !next.last_ran.contains_key(id));
    }
    end_handovers(next);
}

/// Makes an added service wait, on each node, for the services that this edit removes, and for
/// those of its agent that earlier edits have removed.
pub(super) fn await_removed_services(
    next: &mut Record,
    (before, after): (&Cluster, &Cluster),
    added: &Group,
) {
    let is_awaited = |id: &GroupId, old: &Group| {
        let is_renamed =
            after.service_group(id).is_some_and(|new| new.consists_of(old.resources.iter()));
        after.service_group(&old.id).is_none()
            && !is_renamed
            && (before.service_group(&old.id).is_some() || have_same_agent(old, added))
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

/// Ends the waits that the reports under the `current` record show to be over.
pub(super) fn follow_reports(scene: Scene<'_>, current: &Record, next: &mut Record) {
    if next.handovers.is_empty() {
        return;
    }
    let state = |id: &GroupId| -> Option<&GroupReport> {
        let report = scene.report_of(current.owner(id)?)?;
        report.groups.get(id).filter(|_| report.applied == current.stamp)
    };

    // A later edit may have taken away what a group was waiting to start.
    let is_complete = |it: &GroupReport| it.phase == GroupPhase::Running && !it.redefining;
    // A machine that is off runs no service, although its rollout waits for its return.
    let nodes = situations(scene.view, next, scene.cluster);
    let is_off = |node: &NodeId| nodes.get(node) == Some(&NodeSituation::Gone);
    let Record { handovers, rollouts, retired, .. } = next;
    for Handover { from, to, .. } in handovers.values_mut() {
        to.retain(|id| !state(id).is_some_and(is_complete));
        if to.iter().all(|id| scene.cluster.group(id).is_some()) {
            let may_run = |id| rollouts.get(id).is_some_and(|it| !it.earlier.keys().all(is_off));
            *from = from
                .iter()
                .filter(|id| retired.contains_key(*id) || may_run(id))
                .cloned()
                .collect();
        }
    }

    // A node that is not upgraded makes no checks while it waits.
    let awaits_checks = scene.view.all_upgraded();
    let can_stop = |it: &GroupReport| {
        let is_checking = awaits_checks && it.redefining && it.validation.is_some();
        let is_stuck = matches!(it.phase, GroupPhase::Unknown | GroupPhase::StopFailed);
        !is_checking && !is_stuck && it.held_edit().is_none()
    };
    stop_together(next, |_, id| state(id).is_some_and(can_stop));
}

/// Lets the groups that wait only for each other stop their old resources. They are down until the
/// last of them has done so, so none begins before all of them `can_stop`.
fn stop_together(next: &mut Record, can_stop: impl Fn(&Record, &GroupId) -> bool) {
    let one_way = Vec::from_iter(next.handovers.values().filter(|it| !it.is_mutual));
    let waiting = one_way.iter().flat_map(|it| &it.to).filter(|id| {
        one_way.iter().any(|it| it.from.contains(*id))
            && next.awaited_handover(id).is_some()
            && !next.intents.in_maintenance(id)
            && can_stop(next, id)
    });
    let mut ready = SortedSet::from_iter(waiting.cloned());
    while let Some(blocked) = one_way.iter().find(|it| {
        it.to.iter().any(|id| ready.contains(id))
            && it.from.iter().any(|id| !ready.contains(id) && next.still_runs_on(id).is_some())
    }) {
        ready.retain(|id| !blocked.to.contains(id));
    }

    let mut mutual = Vec::new();
    for Handover { from, to, .. } in next.handovers.values_mut().filter(|it| !it.is_mutual) {
        let stopping = &*to & &ready;
        to.retain(|id| !ready.contains(id));
        mutual.push(Handover { from: from.clone(), to: stopping, is_mutual: true });
    }
    for handover in mutual.into_iter().filter(|it| !it.to.is_empty()) {
        add_handover(&mut next.handovers, "stops", handover);
    }
    next.last_ran.retain(|id, _| !ready.contains(id));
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

/// Two groups that wait for each other, directly or through others.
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
