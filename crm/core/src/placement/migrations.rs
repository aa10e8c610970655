//! A pin holds the target node of a `crm migrate`. The pin ends when the group has arrived or
//! cannot get there. If `failback: auto` would undo the move at once, the pin stays until an
//! operator clears it or the node fails.

use super::admission::{Party, Refusal, Step};
use super::facts::{Control, Facts, Stuck};
use super::index::{GroupIndex, NodeIndex};
use super::layout::Scope;
use super::obstacle::exclusion;
use super::outcome::Outcome;
use super::preference::Unit;
use super::rest::at_rest;
use super::situation::StepCause;
use crate::data::packet::GroupPhase;
use crm_collections::SortedMap;

/// What has become of a pin.
pub(super) enum Pin {
    /// The group is on that node, or on its way there.
    Holds,
    /// The move waits for a node, or for this group, which is under way.
    Waits(Option<GroupIndex>),
    Arrived,
    GivenUp(String),
}

/// Adds the migrations that can begin now. Among colocated groups, the leader's pin counts first.
pub(super) fn migrate(scope: Scope<'_, '_>, mut step: Step) -> (Step, SortedMap<GroupIndex, Pin>) {
    let facts = scope.facts;
    let mut pinned = scope.family.members.clone();
    pinned.retain(|group| facts.pin(*group).is_some());

    let mut pins: SortedMap<GroupIndex, Pin> = SortedMap::new();
    for group in Unit::of(facts, pinned).groups {
        let party = Party::of(facts, &step.outcome, group);
        let is_overruled = party.unit.groups.iter().any(|mate| {
            matches!(pins.get(mate), Some(Pin::Holds | Pin::Waits(_)))
                && facts.pin(*mate) != facts.pin(group)
        });
        let pin = match facts.pin(group).and_then(|node| facts.node(node)) {
            None => Pin::GivenUp("there is no such node".into()),
            Some(_) if is_overruled => {
                Pin::GivenUp("a group that moves with it is pinned elsewhere".into())
            }
            Some(node) => follow_pin(scope, &mut step, group, &party, node),
        };
        pins.insert(group, pin);
    }
    (step, pins)
}

fn follow_pin(
    scope: Scope<'_, '_>,
    step: &mut Step,
    group: GroupIndex,
    party: &Party,
    node: NodeIndex,
) -> Pin {
    let (facts, now) = (scope.facts, &step.outcome);
    let state = &facts.groups[group];
    if let Some(pin) = without_choice(facts, now, group) {
        return pin;
    }

    let stays = now.end.node(group) == Some(node);
    if state.held_on() == Some(node) {
        let is_first_choice = party.unit.prefer.first().is_none_or(|first| *first == node);
        let would_fail_back = party.unit.fails_back(facts) && !is_first_choice;
        let is_all_there =
            party.unit.groups.iter().all(|member| facts.groups[*member].held_on() == Some(node));
        if facts.is_running(group) && is_all_there && !(stays && would_fail_back) {
            return Pin::Arrived;
        }
        if state.external_fault.is_some() {
            return Pin::GivenUp("an external fault keeps it from starting there".into());
        }
    }
    if stays {
        return Pin::Holds;
    }

    // I5: the answer given to the operator holds while a node pauses, and while a new coordinator
    // lacks its report. A group that is already stopping for this move waits for that node. A stop
    // without a target was ordered by an earlier coordinator, so the move has begun.
    let is_inherited = party
        .groups()
        .map(|member| &facts.groups[member])
        .any(|member| member.owned_by().is_some() && !member.held && member.target.is_none());
    let is_stopping = is_inherited || (state.owned_by().is_some() && !state.held);
    if facts.is_paused(node) && !is_stopping {
        return Pin::Waits(None);
    }

    // A move that stops no working group needs no rest, so it can end a start that hangs.
    let is_harmless = |next: &Step| {
        let mut phases = next.outcome.interrupted(now).map(|group| facts.groups[group].phase);
        phases.all(|phase| !matches!(phase, GroupPhase::Running | GroupPhase::Unknown))
    };
    match (with_migration(scope, step, group, node), at_rest(scope, step)) {
        (Ok(next), rest) if rest.is_ok() || is_inherited || is_harmless(&next) => {
            *step = next;
            Pin::Holds
        }
        (Err(Refusal::Excluded(found)), _) if found.obstacle.may_pass_at_once() => Pin::Waits(None),
        (Err(refusal @ Refusal::Excluded(_)), _) | (Err(refusal), Ok(_)) => {
            Pin::GivenUp(refusal.to_string())
        }
        (_, rest) => Pin::Waits(rest.err()),
    }
}

/// The fate of the pin if placement has no say about the group.
pub(super) fn without_choice(facts: &Facts<'_>, now: &Outcome, group: GroupIndex) -> Option<Pin> {
    let state = &facts.groups[group];
    let text = match state.control {
        Control::Stopped => "the group is stopped by an operator".to_owned(),
        Control::Stuck(Stuck::Unconfigured) => "its owner is no longer configured".to_owned(),
        // A proof may still settle the state of the owner, or of a failed stop.
        Control::Stuck(_) | Control::Maintenance => return Some(Pin::Waits(None)),
        Control::Placement if state.bases.iter().any(|base| facts.fixed_on(*base).is_some()) => {
            return Some(Pin::Waits(None));
        }
        Control::Placement => {
            let base = state.bases.iter().find(|base| now.end.node(**base).is_none())?;
            format!("{}, which it runs with, is down", facts.group_id(*base))
        }
    };
    Some(Pin::GivenUp(text))
}

/// The step with an operator's move. It needs no gain, but must do no harm.
pub(super) fn with_migration(
    scope: Scope<'_, '_>,
    step: &Step,
    group: GroupIndex,
    node: NodeIndex,
) -> Result<Step, Refusal> {
    let (facts, now) = (scope.facts, &step.outcome);
    let party = Party::of(facts, now, group);
    if let Some(found) = party.objection(facts, now, node)
        && !facts.is_paused(node)
    {
        return Err(Refusal::Excluded(exclusion(facts, group, node, found)));
    }

    let avoided_on = |node: NodeIndex| now.avoided_on(facts, &party.unit, node).next();
    let present = party.groups().find_map(|member| now.end.node(member));
    let shares_already = present.and_then(avoided_on).is_some();
    if !shares_already && let Some(other) = avoided_on(node) {
        return Err(Refusal::Avoids { group: facts.group_id(other).clone() });
    }

    let cause = StepCause::Migration(facts.group_id(group).clone());
    let next = step.admit(scope, &party, node, cause)?;

    // The rest of its unit would move for nothing.
    let after = &next.outcome;
    if !after.served.contains(&group) && after.interrupted(now).next().is_some() {
        return Err(Refusal::unserved(facts, after, group));
    }
    Ok(next)
}
