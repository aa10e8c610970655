//! The order in which groups stop when several have to: a group that starts after another stops
//! before it.

use super::decision::{Decision, is_left_alone, leaves};
use super::facts::{Facts, Hold, Stuck};
use super::index::{GroupIndex, PerGroup};
use crate::model::Cluster;
use crate::types::id::GroupId;
use crm_collections::SortedMap;

/// All groups, dependents first. Groups in a cycle, which no valid configuration has, stop in
/// reverse file order.
#[must_use]
pub fn stop_order(cluster: &Cluster) -> Vec<GroupId> {
    let groups = PerGroup::from_iter(&cluster.groups);
    let positions: SortedMap<&GroupId, GroupIndex> =
        groups.indexed().map(|(at, group)| (&group.id, at)).collect();
    let needs: PerGroup<Vec<GroupIndex>> = cluster
        .groups
        .iter()
        .map(|group| {
            group.starts_after.iter().filter_map(|id| positions.get(id).copied()).collect()
        })
        .collect();
    let starts = start_order(&needs);
    starts.iter().rev().map(|group| groups[*group].id.clone()).collect()
}

/// Orders each group after its dependencies. Depth first without recursion: a chain may be as long
/// as the configuration.
fn start_order(needs: &PerGroup<Vec<GroupIndex>>) -> Vec<GroupIndex> {
    let mut seen = needs.each(false);
    let mut starts: Vec<GroupIndex> = Vec::with_capacity(needs.len());
    for first in needs.indices() {
        if std::mem::replace(&mut seen[first], true) {
            continue;
        }
        let mut path = vec![(first, 0)];
        while let Some((group, next)) = path.last_mut() {
            match needs[*group].get(*next) {
                Some(need) => {
                    *next += 1;
                    if !std::mem::replace(&mut seen[*need], true) {
                        path.push((*need, 0));
                    }
                }
                None => {
                    starts.push(*group);
                    path.pop();
                }
            }
        }
    }
    starts
}

/// Groups that are to leave their owner, each with one that starts after it and stops first.
///
/// No group waits for a silent owner. A group that stays where it is delays no other, because
/// `starts_after` only orders starts. A group whose stop has failed delays only those that it
/// requires (R38), until its node is proved off or an operator clears the failure.
pub(super) fn stops_after(
    facts: &Facts<'_>,
    decisions: &PerGroup<Decision<'_>>,
) -> Vec<(GroupIndex, GroupIndex)> {
    let stops = |group: GroupIndex| {
        let in_order = matches!(
            facts.groups[group].hold,
            Hold::Owned(_) | Hold::Removed | Hold::Stuck { why: Stuck::Joining, .. }
        );
        in_order && !is_left_alone(facts, group) && leaves(facts, decisions, group)
    };
    let is_up = |group: GroupIndex| !facts.groups[group].phase.is_stopped();
    // The owner's report may be older than the grant.
    let may_be_up = |group: GroupIndex| {
        let state = &facts.groups[group];
        is_up(group) || (state.held && state.owned_by().is_some())
    };
    let is_stuck = |group: GroupIndex| has_failed_to_stop(facts, group);
    let dependents: Vec<GroupIndex> = facts
        .groups
        .indices()
        .filter(|group| !facts.groups[*group].spec.starts_after.is_empty())
        .filter(|group| is_stuck(*group) || (may_be_up(*group) && stops(*group)))
        .collect();
    if dependents.is_empty() {
        return Vec::new();
    }
    let needs: PerGroup<Vec<GroupIndex>> =
        facts.groups.indexed().map(|(_, group)| group.starts_after.clone()).collect();
    let mut start_position = needs.each(0);
    for (position, group) in start_order(&needs).into_iter().enumerate() {
        start_position[group] = position;
    }

    let mut found = SortedMap::new();
    for dependent in dependents {
        let bases = match is_stuck(dependent) {
            true => &facts.groups[dependent].requires,
            false => &needs[dependent],
        };
        for base in bases {
            // In a cycle, one group has to be first.
            if start_position[*base] < start_position[dependent]
                && is_up(*base)
                && stops(*base)
                && facts.groups[*base].held
            {
                found.entry(*base).or_insert(dependent);
            }
        }
    }
    found.into_iter().collect()
}

/// A node that falls silent after a failed stop may still run the group.
fn has_failed_to_stop(facts: &Facts<'_>, group: GroupIndex) -> bool {
    let Hold::Stuck { owner, why, .. } = facts.groups[group].hold else { return false };
    let id = facts.group_id(group);
    let failures = facts.situation.failures.get(id).and_then(|nodes| nodes.get(owner));
    (why == Stuck::StopFailed || failures.is_some_and(|failures| failures.stop_failed))
        && !is_left_alone(facts, group)
}
