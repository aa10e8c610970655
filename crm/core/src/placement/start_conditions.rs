//! Before a group is granted, it waits for the groups that it starts after, and for absent nodes
//! that it prefers (`initdead`).

use super::NodeSituation;
use super::choose::{Decision, leaves};
use super::colocation::Unit;
use super::index::{GroupIndex, NodeIndex, PerGroup};
use super::indexed_input::{Facts, Hold};
use super::obstacle::lasting;
use super::preference::rank;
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
