//! Whether a family is at rest. An optional move is chosen only then, never from a state that is
//! half changed.

use super::admission::Step;
use super::facts::{Control, Hold};
use super::index::GroupIndex;
use super::layout::Scope;
use super::outcome::{Outcome, Unserved};

/// Proof that no member of the family starts, stops or is about to. Only [`at_rest`] makes one.
pub(super) struct AtRest(());

/// The error is a member that is under way.
pub(super) fn at_rest(scope: Scope<'_, '_>, step: &Step) -> Result<AtRest, GroupIndex> {
    let mut members = scope.family.members.iter().copied();
    if let Some(moving) = members.find(|group| is_under_way(scope, &step.outcome, *group)) {
        return Err(moving);
    }
    match step.targets().keys().next() {
        Some(about_to_move) => Err(*about_to_move),
        None => Ok(AtRest(())),
    }
}

/// A group rests if it works, or if nothing will happen to it by itself.
fn is_under_way(scope: Scope<'_, '_>, now: &Outcome, group: GroupIndex) -> bool {
    let facts = scope.facts;
    let state = &facts.groups[group];
    if state.control == Control::Maintenance || matches!(state.hold, Hold::Stuck { .. }) {
        return false;
    }

    match state.held_on() {
        // It must leave, or it has yet to start. One that an edit has tied to a group on another
        // node rests until it is told to stop, so that a failback can bring the base to it instead.
        Some(node) => {
            let may_stay = now.served.contains(&group)
                && now.roles.obstacle(facts, group, node).is_none()
                && !now.roles.changes_on(facts, group, node);
            !may_stay || !(facts.is_running(group) || facts.is_blocked(group))
        }
        None => {
            let stops =
                matches!(state.hold, Hold::Owned(_) | Hold::Removed) && !state.phase.is_stopped();
            // A retry does not count as served, but it starts like any other group.
            let is_retried_now = now.why_unserved(facts, group) == Some(Unserved::FailedThere)
                && now.missing_base(facts, group).is_none()
                && !facts.situation.held_up.contains_key(&state.spec.id);
            stops || now.served.contains(&group) || is_retried_now
        }
    }
}
