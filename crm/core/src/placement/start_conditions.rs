//! What a group that has a node waits for before it is granted.

use super::decision::{Decision, leaves};
use super::facts::{Control, Facts, Hold};
use super::index::{GroupIndex, PerGroup};
use crate::data::packet::GroupPhase;
use crate::data::status::Reason;

/// The first group that must run before this one may start.
pub(super) fn earlier_group(
    facts: &Facts<'_>,
    decisions: &PerGroup<Decision<'_>>,
    group: GroupIndex,
) -> Option<Reason> {
    facts.groups[group].spec.starts_after.iter().find_map(|name| {
        let state = match facts.group(name) {
            None => "which is not configured",
            Some(other) if facts.is_running(other) && !leaves(facts, decisions, other) => {
                return None;
            }
            Some(other) if facts.groups[other].control == Control::Stopped => {
                "which is stopped by an operator"
            }
            Some(other) if facts.groups[other].hold == Hold::Nobody => "which runs nowhere yet",
            Some(other) if facts.is_running(other) => "which is about to leave its node",
            Some(other) if facts.groups[other].phase == GroupPhase::Starting => "which is starting",
            Some(_) => "which does not run yet",
        };
        Some(Reason::StartsAfter { group: name.clone(), state: state.into() })
    })
}

/// Whether a base of the group has yet to begin its move. That move may still be called off.
pub(super) fn awaits_move_of_base(
    facts: &Facts<'_>,
    decisions: &PerGroup<Decision<'_>>,
    group: GroupIndex,
) -> bool {
    let state = &facts.groups[group];
    let is_elsewhere = |base: &GroupIndex| {
        let owner = facts.groups[*base].held_on();
        owner.is_some_and(|owner| Some(facts.nodes[owner].id) != decisions[group].node)
    };
    !facts.is_running(group) && state.bases.iter().any(is_elsewhere)
}
