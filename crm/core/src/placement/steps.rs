//! Chooses a family's one step: the step that has begun, then rescues, then optional moves.
//!
//! A step has begun once one of its groups was told to stop. From then on its targets are fixed,
//! until it is complete or a failure or a command makes it impossible. Before that, each placement
//! chooses it again, so the checks that precede a stop can call it off.

use super::admission::{Refusal, Step};
use super::facts::Facts;
use super::index::{GroupIndex, NodeIndex};
use super::layout::Scope;
use super::migrations::{Pin, migrate};
use super::obstacle::exclusion;
use super::outcome::Outcome;
use super::rest::at_rest;
use super::situation::StepCause;
use super::{optional_moves, rescues};
use crm_collections::SortedMap;

pub(super) struct Plan {
    pub(super) step: Step,
    pub(super) pins: SortedMap<GroupIndex, Pin>,
    /// The groups that were on their way in a step that has become impossible, and why.
    pub(super) given_up: SortedMap<GroupIndex, (NodeIndex, Refusal)>,
    /// A member that starts or stops, or is about to.
    pub(super) under_way: Option<GroupIndex>,
}

pub(super) fn plan(scope: Scope<'_, '_>) -> Plan {
    let (step, given_up) = resume(scope);
    let (mut step, pins) = migrate(scope, rescues::rescue(scope, step));

    if let Ok(rest) = at_rest(scope, &step) {
        step = rescues::clear_restarting_nodes(&rest, scope, step);
    }
    if let Ok(rest) = at_rest(scope, &step) {
        let in_force = pins.iter().filter(|(_, pin)| matches!(pin, Pin::Holds | Pin::Waits(_)));
        let pinned = Vec::from_iter(in_force.map(|(group, _)| *group));
        step = optional_moves::improve(&rest, scope, step, &pinned);
    }

    let under_way = at_rest(scope, &step).err();
    Plan { step, pins, given_up, under_way }
}

/// The step that is under way, or an empty one together with the moves that are given up.
pub(super) fn resume(scope: Scope<'_, '_>) -> (Step, SortedMap<GroupIndex, (NodeIndex, Refusal)>) {
    let facts = scope.facts;
    let step = Step::resume(scope, begun_targets(scope));
    let mut targets = step.targets().iter();
    let Some(refusal) =
        targets.find_map(|(group, (node, _))| obstacle(facts, &step, *group, *node))
    else {
        return (step, SortedMap::new());
    };

    let moving = step.targets().iter().filter(|(group, (node, _))| {
        let state = &facts.groups[**group];
        let is_there = state.owner() == Some(*node) || facts.returns_to(**group).is_some();
        !is_there && state.primary.is_none()
    });
    let given_up = moving.map(|(group, (node, _))| (*group, (*node, refusal.clone()))).collect();
    (Step::resume(scope, SortedMap::new()), given_up)
}

fn begun_targets(scope: Scope<'_, '_>) -> SortedMap<GroupIndex, (NodeIndex, StepCause)> {
    let facts = scope.facts;
    let mut targets = SortedMap::new();
    let (mut has_begun, mut is_complete) = (false, true);

    for group in scope.family.members.iter().copied() {
        let state = &facts.groups[group];
        let Some((target, node)) = state.target.zip(facts.destination(group)) else { continue };
        let Some(cause) = &target.step else { continue };
        let is_called_off = match cause {
            StepCause::Migration(id) => !facts.situation.intents.pins.contains_key(id),
            _ => false,
        };
        if is_called_off {
            continue;
        }

        let holder = state.owner().filter(|_| state.held);
        let has_left = target.from.as_ref().is_some_and(|from| facts.node(from) != holder);
        has_begun |= has_left && !(holder == Some(node) && facts.is_running(group));
        is_complete &= holder == Some(node);
        targets.insert(group, (node, cause.clone()));
    }

    if has_begun && !is_complete { targets } else { SortedMap::new() }
}

/// Why a group of the step will not be served on its target any more.
fn obstacle(facts: &Facts<'_>, step: &Step, group: GroupIndex, node: NodeIndex) -> Option<Refusal> {
    let now: &Outcome = &step.outcome;
    let is_on_course = now.end.node(group) == Some(node) && now.served.contains(&group);
    if is_on_course || step.is_suspended(facts) {
        return None;
    }

    Some(match now.roles.obstacle(facts, group, node) {
        Some(found) => Refusal::Excluded(exclusion(facts, group, node, (group, found))),
        None => Refusal::unserved(facts, now, group),
    })
}
