//! Before a group is granted, it waits for the groups that it starts after, and for absent nodes
//! that it prefers (`initdead`).

use super::choose::{Decision, leaves};
use super::colocation::Unit;
use super::index::{GroupIndex, NodeIndex, PerGroup};
use super::indexed_input::{Facts, Hold};
use super::obstacle::lasting;
use super::preference::rank;
use super::{NodeSituation, Situation};
use crate::data::packet::GroupPhase;
use crate::types::id::GroupId;

/// Something that `starts_after` waits for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct WaitsFor<'a> {
    pub(super) group: &'a GroupId,
    pub(super) because: &'static str,
}

/// The first group that must run before this one may start.
pub(super) fn waits_for<'a>(
    facts: &Facts<'a>,
    decisions: &PerGroup<Decision<'_>>,
    group: GroupIndex,
) -> Option<WaitsFor<'a>> {
    facts.groups[group].spec.starts_after.iter().find_map(|name| {
        let because = match facts.group(name) {
            None => "which is not configured",
            Some(other) if facts.is_running(other) && !leaves(facts, decisions, other) => {
                return None;
            }
            Some(other) if facts.is_stopped(other) => "which is stopped by an operator",
            Some(other) if facts.groups[other].hold == Hold::Nobody => "which runs nowhere yet",
            Some(other) if facts.is_running(other) => "which is about to leave its node",
            Some(other) if facts.groups[other].phase == GroupPhase::Starting => "which is starting",
            Some(_) => "which does not run yet",
        };
        Some(WaitsFor { group: name, because })
    })
}

/// Whether a group is down, and waits for one that will not start by itself either. A base that only
/// waits for its turn does not count, or each move would change the answer that caused it.
pub(super) fn waits_in_vain(facts: &Facts<'_>, group: GroupIndex) -> bool {
    let Situation { intents, previous, held_up, .. } = facts.situation;
    let is_down = |group: GroupIndex| facts.groups[group].hold == Hold::Nobody;
    let mut waiting = Vec::from_iter(is_down(group).then_some(group));
    let mut at = 0;
    while let Some(spec) = waiting.get(at).map(|it| facts.groups[*it].spec) {
        if held_up.contains_key(&spec.id) {
            return true;
        }
        for (id, base) in spec.starts_after.iter().filter_map(|id| Some((id, facts.group(id)?))) {
            let has_no_node = previous.groups.get(id).is_some_and(|it| it.node.is_none());
            let keeps_failing = facts.is_retried(base) && !facts.is_running(base);
            if intents.stops(id) || keeps_failing || (is_down(base) && has_no_node) {
                return true;
            }
            if is_down(base) && !waiting.contains(&base) {
                waiting.push(base);
            }
        }
        at += 1;
    }
    false
}

/// The absent node that a unit without any grant so far waits for: one that it prefers over the
/// best available node. A group that has run is never kept down for this.
pub(super) fn awaited(facts: &Facts<'_>, unit: &Unit, best: NodeIndex) -> Option<NodeIndex> {
    let ran = unit.core.iter().any(|group| {
        let group = &facts.groups[*group];
        group.hold != Hold::Nobody || group.failures.is_some() || group.spec.follow.is_some()
    });
    if ran {
        return None;
    }
    unit.prefer.iter().copied().find(|node| {
        facts.nodes[*node].situation == NodeSituation::Awaited
            && rank(unit, *node) < rank(unit, best)
            && unit.core.iter().all(|group| lasting(facts, *group, *node).is_none())
    })
}
