//! `needs`: a group runs where the checks and services that it names are healthy.
//!
//! A need that is healthy on no possible node cannot tell the nodes apart, so it is left out of the
//! choice: a dead router must not take a group down. With `on_need_failure: stop`, every need is
//! binding instead.

use super::colocation::Unit;
use super::followers::{can_follow_to, strands_a_group};
use super::index::{GroupIndex, NodeIndex, PerNode};
use super::indexed_input::{Facts, Hold};
use crate::data::status::{NeedState, Obstacle, UnmetNeed};
use crate::model::Group;
use crate::types::id::{GroupId, NodeId};
use crate::types::time::Span;
use crm_collections::{SortedMap, SortedSet};

/// What the caller knows about needs, and about the time that nodes have been fit.
#[derive(Clone, Debug, Default)]
pub struct NeedsSituation {
    /// What each online node lacks for each group.
    pub unmet: SortedMap<GroupId, SortedMap<NodeId, Vec<UnmetNeed>>>,
    /// The nodes that have been fit for a group for its `failback_delay`.
    pub failback_due: SortedSet<(GroupId, NodeId)>,
    /// Replaces `failback_delay` for a node to which the group has failed back before.
    pub longer_delays: SortedMap<(GroupId, NodeId), Span>,
}

impl NeedsSituation {
    pub(crate) fn failback_delay(&self, group: &Group, node: &NodeId) -> Span {
        let longer = self.longer_delays.get(&(group.id.clone(), node.clone()));
        longer.copied().unwrap_or(group.failback_delay)
    }
}

pub(super) fn unmet<'a>(facts: &Facts<'a>, group: GroupIndex, node: NodeIndex) -> &'a [UnmetNeed] {
    let nodes = facts.situation.needs.unmet.get(facts.group_id(group));
    nodes.and_then(|nodes| nodes.get(facts.nodes[node].id)).map_or(&[], Vec::as_slice)
}

/// Only a failure takes groups from their node, so a daemon that has just restarted keeps them.
/// Groups without a node, or on their way, may go to one whose first result is still to come, and
/// wait there. So the order in which services come up does not overrule `prefer`.
fn counts(facts: &Facts<'_>, groups: &[GroupIndex], node: NodeIndex, unmet: &UnmetNeed) -> bool {
    let all = || groups.iter().map(|group| &facts.groups[*group]);
    let is_there = || all().any(|group| group.owned_by() == Some(node));
    match unmet.state {
        NeedState::Pending => {
            !is_there()
                && all().all(|group| group.destination != Some(node))
                && !all().all(|group| group.hold == Hold::Nobody)
        }
        NeedState::Unknown => !is_there(),
        NeedState::Failed | NeedState::Healthy => true,
    }
}

/// The need that keeps a group with `on_need_failure: stop` off a node.
pub(super) fn binding_need(
    facts: &Facts<'_>,
    group: GroupIndex,
    node: NodeIndex,
) -> Option<Obstacle> {
    if !facts.groups[group].spec.stops_on_need_failure {
        return None;
    }
    let unmet = unmet(facts, group, node).iter().find(|it| counts(facts, &[group], node, it))?;
    Some(Obstacle::Need { unmet: unmet.clone(), binding: true })
}

/// Takes the nodes with unmet needs out of `possible`, unless no node would be left. Returns them,
/// each with the group that has the need.
pub(super) fn narrow(
    facts: &Facts<'_>,
    core: &[GroupIndex],
    possible: &mut PerNode<bool>,
) -> SortedMap<NodeIndex, (GroupIndex, Obstacle)> {
    let candidates = || possible.indices().filter(|node| possible[*node]);
    let mut excluded = SortedMap::new();
    for group in core.iter().copied() {
        for need in &facts.groups[group].spec.needs {
            let lacking: Vec<(NodeIndex, &UnmetNeed)> = candidates()
                .filter_map(|node| {
                    let unmet = unmet(facts, group, node).iter().find(|it| it.need == *need)?;
                    counts(facts, core, node, unmet).then_some((node, unmet))
                })
                .collect();
            if lacking.len() == candidates().count() {
                continue;
            }
            for (node, unmet) in lacking {
                let obstacle = Obstacle::Need { unmet: unmet.clone(), binding: false };
                excluded.entry(node).or_insert((group, obstacle));
            }
        }
    }
    if excluded.len() == candidates().count() {
        return SortedMap::new();
    }
    excluded.keys().for_each(|node| possible[*node] = false);
    excluded
}

/// Whether a need fails on the group's node, and another node has yet to confirm that it is better.
pub(super) fn may_leave_for_a_need(facts: &Facts<'_>, group: GroupIndex) -> bool {
    let own = facts.groups[group].owned_by().into_iter().flat_map(|at| unmet(facts, group, at));
    own.filter(|it| it.state == NeedState::Failed).any(|failed| {
        let mut all = facts.nodes.indices().flat_map(|node| unmet(facts, group, node));
        all.any(|it| it.need == failed.need && it.state == NeedState::Unknown)
    })
}

/// The first need of the unit that is not healthy on the node.
pub(super) fn first_unmet<'a>(
    facts: &Facts<'a>,
    unit: &Unit,
    node: NodeIndex,
) -> Option<&'a UnmetNeed> {
    unit.core.iter().find_map(|group| unmet(facts, *group, node).first())
}

/// The `failback_delay` of the unit's leading group, if the node has not been fit for so long.
pub(super) fn failback_wait(facts: &Facts<'_>, unit: &Unit, node: NodeIndex) -> Option<Span> {
    let leader = facts.groups[*unit.core.first()?].spec;
    let key = || (leader.id.clone(), facts.nodes[node].id.clone());
    Some(facts.situation.needs.failback_delay(leader, facts.nodes[node].id))
        .filter(|delay| *delay > Span::ZERO && !facts.situation.needs.failback_due.contains(&key()))
}

/// The free nodes to which `failback: auto` may lead now.
pub(super) fn fit_for_failback(
    facts: &Facts<'_>,
    unit: &Unit,
    free: &PerNode<bool>,
) -> PerNode<bool> {
    let is_fit = |node| {
        first_unmet(facts, unit, node).is_none()
            && failback_wait(facts, unit, node).is_none()
            && can_follow_to(facts, &unit.core, node)
            && !strands_a_group(facts, &unit.core, node)
    };
    free.indexed().map(|(node, free)| *free && is_fit(node)).collect()
}
