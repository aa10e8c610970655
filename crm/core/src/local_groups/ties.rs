//! Tells the executor which groups each granted group is ordered against.

use super::shutdown::stop_time;
use crate::consensus::View;
use crate::data::record::{GrantState, Record};
use crate::execution::{Dependent, Ties};
use crate::model::{Cluster, Group};
use crate::rules::Rule;
use crate::types::id::GroupId;
use crate::types::time::Span;
use crm_collections::SortedMap;

/// `stops_all`: this node has to stop everything without help, so no base waits.
pub(super) fn ties(
    view: View<'_>,
    record: &Record,
    cluster: &Cluster,
    stops_all: bool,
) -> SortedMap<GroupId, Ties> {
    let is_held_here = |id: &&GroupId| {
        let grant = record.grants.get(*id);
        grant.is_some_and(|it| it.owner == view.env.id && it.state == GrantState::Held)
    };
    let mut ties: SortedMap<GroupId, Ties> = SortedMap::new();
    for group in &cluster.groups {
        for base in group.starts_after.iter().filter(is_held_here) {
            if is_held_here(&&group.id) {
                ties.entry(group.id.clone()).or_default().bases.push(base.clone());
            }
        }

        // R43: in a planned switchover, the followers stop before their server does.
        let is_leaving = |id: &GroupId| {
            record.owner(id) == Some(&view.env.id)
                && record.moves.get(id).is_some_and(|it| it.has_begun && it.from == view.env.id)
        };
        if let Some(primary) = cluster.followed_primary(group).map(|it| &it.id)
            && is_leaving(primary)
            && !is_held_here(&primary)
            && is_leaving(&group.id)
            && !stops_all
            && view.lease_holds()
        {
            ties.entry(group.id.clone()).or_default().bases.push(primary.clone());
            let ties = ties.entry(primary.clone()).or_default();
            ties.dependents.push((group.id.clone(), Dependent::Here));
            ties.longest_wait = ties.longest_wait.max(longest_stop(view, cluster, group));
        }

        for base in group.requires.iter().filter(is_held_here) {
            let is_awaited = !stops_all && Rule::DependentsStopFirst.holds();
            if let Some(place) = place_of(view, record, &group.id).filter(|_| is_awaited) {
                let ties = ties.entry(base.clone()).or_default();
                ties.dependents.push((group.id.clone(), place));
                ties.dependents.extend(stuck_above(view, record, cluster, group));
                ties.longest_wait = ties.longest_wait.max(longest_stop(view, cluster, group));
            }
        }
    }
    ties
}

/// `None` if the dependent has no node, or if nothing would stop it there.
fn place_of(view: View<'_>, record: &Record, group: &GroupId) -> Option<Dependent> {
    let grant = record.grants.get(group).filter(|_| !record.intents.in_maintenance(group))?;
    if grant.owner == view.env.id {
        return Some(Dependent::Here);
    }
    if record.has_failed_to_stop(group) {
        return Some(Dependent::StuckElsewhere);
    }
    let can_be_stopped =
        view.coordinator().is_some() && view.members.is_reachable(view.env, &grant.owner);
    can_be_stopped.then_some(match grant.state {
        GrantState::Held => Dependent::RunsElsewhere,
        GrantState::Ending => Dependent::StopsElsewhere,
    })
}

/// The groups that require this group and have failed to stop. This group and its bases wait for
/// them.
fn stuck_above(
    view: View<'_>,
    record: &Record,
    cluster: &Cluster,
    group: &Group,
) -> Vec<(GroupId, Dependent)> {
    let above = with_dependents(cluster, group).into_iter().skip(1).map(|it| &it.id);
    let stuck = above.filter(|id| record.has_failed_to_stop(id));
    stuck.filter_map(|id| Some((id.clone(), place_of(view, record, id)?))).collect()
}

/// The group itself, and then all that require it, directly or not.
fn with_dependents<'a>(cluster: &'a Cluster, group: &'a Group) -> Vec<&'a Group> {
    let (mut found, mut at) = (vec![group], 0);
    while let Some(base) = found.get(at).copied() {
        for dependent in cluster.requiring(&base.id) {
            if found.iter().all(|it| it.id != dependent.id) {
                found.push(dependent);
            }
        }
        at += 1;
    }
    found
}

/// The time for stopping a group and all that require it, with a dead time for each hand-over.
fn longest_stop(view: View<'_>, cluster: &Cluster, group: &Group) -> Span {
    let found = with_dependents(cluster, group);
    let stops = found.iter().flat_map(|it| &it.resources).map(stop_time);
    let handovers = found.iter().map(|it| {
        view.env.timing.deadtime
            + cluster.planned.drains.get(&it.id).map_or(Span::ZERO, |it| it.limit)
    });
    stops.chain(handovers).fold(Span::ZERO, |sum, time| sum + time)
}
