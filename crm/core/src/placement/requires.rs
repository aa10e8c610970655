//! R38: a group stops when a group that it requires stops, moves, or restarts on another node.
//!
//! A node that has both groups restarts them in order by itself (`execution/steps/group_order.rs`).

use super::decision::{Decision, is_left_alone, leaves};
use super::facts::Facts;
use super::index::PerGroup;
use crate::data::packet::GroupPhase;

/// Sets `stops_for` of every granted group that loses a base, directly or through other groups.
pub(super) fn stop_dependents(facts: &Facts<'_>, decisions: &mut PerGroup<Decision<'_>>) {
    let mut bases = Vec::from_iter(decisions.indices());
    while let Some(base) = bases.pop() {
        if is_left_alone(facts, base) {
            continue;
        }

        // An unknown state is no reason to stop anything.
        let state = &facts.groups[base];
        let restarts = state.phase.is_stopped() || state.phase == GroupPhase::Stopping;
        let goes = leaves(facts, decisions, base);
        for dependent in state.required_by.iter().copied() {
            let owner = facts.groups[dependent].owned_by();
            if owner.is_some()
                && (goes || (restarts && owner != state.owned_by()))
                && !is_left_alone(facts, dependent)
                && decisions[dependent].stops_for.is_none()
            {
                decisions[dependent].stops_for = decisions[base].stops_for.or(Some(base));
                bases.push(dependent);
            }
        }
    }
}
