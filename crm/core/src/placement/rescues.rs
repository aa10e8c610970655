//! Moves working groups for one that is down, has lost its data, or lacks a need on their node.

use super::admission::{Party, Step};
use super::facts::{Control, Facts};
use super::families::with_bases;
use super::index::{GroupIndex, NodeIndex};
use super::layout::Scope;
use super::obstacle::lacking_needs;
use super::outcome::{Outcome, Unserved};
use super::preference::ReadinessRank;
use super::rest::AtRest;
use super::roles::followed_primary;
use super::situation::{FaultDuration, StepCause};
use crate::data::status::NeedState;
use crate::types::id::GroupId;

/// Adds every rescue that is admitted. It does not wait for the family to rest.
pub(super) fn rescue(scope: Scope<'_, '_>, step: Step) -> Step {
    improve(scope, step, &StepCause::Rescue)
}

/// R35: the groups leave a node before a service that they need restarts there.
pub(super) fn clear_restarting_nodes(_: &AtRest, scope: Scope<'_, '_>, step: Step) -> Step {
    improve(scope, step, &StepCause::ServiceRestart)
}

fn improve(scope: Scope<'_, '_>, mut step: Step, cause: &StepCause) -> Step {
    loop {
        let mut has_changed = false;
        for group in scope.family.members.iter().copied() {
            if trouble(scope.facts, &step.outcome, group).as_ref() == Some(cause)
                && let Some(better) = best_rescue(scope, &step, group, cause)
            {
                (step, has_changed) = (better, true);
            }
        }
        if !has_changed {
            return step;
        }
    }
}

/// The kind of step that could help this group.
pub(super) fn trouble(facts: &Facts<'_>, now: &Outcome, group: GroupIndex) -> Option<StepCause> {
    let state = &facts.groups[group];
    if state.control != Control::Placement || now.next.awaited.contains_key(&group) {
        return None;
    }

    if let Some(why) = now.why_unserved(facts, group) {
        let may_help = match why {
            Unserved::NoNode => true,
            // While it still runs, the move that it has to make is not known to fail.
            Unserved::FailedThere => !state.held,
            // The group is unserved because of another group. If it has stopped, a move cannot
            // start it. If it still holds its grant, a move may keep it running.
            _ => state.held,
        };
        let has_bases = state.bases.iter().all(|base| now.served.contains(base));
        return (may_help && has_bases).then_some(StepCause::Rescue);
    }

    let is_planned = |need: &str| facts.situation.intents.rolling.contains_key(&GroupId::new(need));
    let lacking = lacking_needs(facts, group, now.end.node(group)?);
    let failed = Vec::from_iter(lacking.filter(|unmet| unmet.state == NeedState::Failed));
    let has_unplanned_failure = failed.iter().any(|unmet| !is_planned(&unmet.need));
    if now.faults_of(facts, group).impaired > 0 || has_unplanned_failure {
        return Some(StepCause::Rescue);
    }
    // A switchover would interrupt the clients for longer than the restart of a service does.
    (!failed.is_empty() && followed_primary(facts, group).is_none())
        .then_some(StepCause::ServiceRestart)
}

/// The step with the move that helps the group most.
fn best_rescue(
    scope: Scope<'_, '_>,
    step: &Step,
    group: GroupIndex,
    cause: &StepCause,
) -> Option<Step> {
    let (facts, now) = (scope.facts, &step.outcome);
    // A group that is down takes the primary along if one of its bases follows that.
    let is_down = !now.served.contains(&group);
    let movers = if is_down { now.unit_of(facts, group).groups } else { vec![group] };
    let primary = movers.into_iter().find_map(|mover| followed_primary(facts, mover));
    let mut party = Party::of(facts, now, primary.unwrap_or(group));
    if primary.is_some() {
        party.followers.extend(now.unit_of(facts, group).groups);
    }

    // The targets of a step change only for a fault that shows after the group has got there.
    let is_on_its_way = |group: GroupIndex| {
        let target = step.targets().get(&group);
        target.is_some_and(|(node, _)| facts.groups[group].held_on() != Some(*node))
    };
    if !now.untouched.contains(&group) && party.groups().any(is_on_its_way) {
        return None;
    }

    let faults = now.faults_of(facts, group);
    let mut nodes = Vec::from_iter(facts.nodes.indices().filter(|node| {
        let is_elsewhere = party.groups().any(|member| now.end.node(member) != Some(*node));
        is_elsewhere
            && may_work_on(facts, group, *node)
            && party.obstacle(facts, now, *node).is_none()
            && (faults.unserved + faults.impaired > 0
                || lacking_needs(facts, group, *node).count() < faults.unmet_needs)
    }));
    if nodes.is_empty() {
        return None;
    }
    let (load, before) = (now.end.load(scope), now.cost(scope));
    nodes.sort_by_cached_key(|node| party.unit.order(facts, *node, &load));

    // A group that has no fault of its own is stopped only for a node that is known to be ready,
    // and not for a group that depends on the success of a retry.
    let needs_ready_node = faults.unserved > 0 || primary.is_some();
    let is_on_trial = |base: &GroupIndex| facts.is_retried(*base) && !facts.is_running(*base);
    let awaits_retry = is_down && with_bases(facts, group)[1..].iter().any(is_on_trial);

    let admitted = nodes.into_iter().filter_map(|node| {
        let next = step.admit(scope, &party, node, cause.clone()).ok()?;
        let (after, cost) = (&next.outcome, next.outcome.cost(scope));
        let readiness = match needs_ready_node && after.interrupted(now).next().is_some() {
            true if awaits_retry => return None,
            true => party.readiness_on(facts, node),
            false => ReadinessRank::NoObjection,
        };
        let helps = after.faults_of(facts, group) < faults && cost.faults() < before.faults();
        let meets_avoided = after.avoided_on(facts, &party.unit, node).next().is_some();
        let rank = (cost.faults(), meets_avoided);
        (helps && readiness != ReadinessRank::NotReady).then_some((rank, readiness, next))
    });

    // It waits for the best node's answer, or the order of the answers would choose the target.
    let (_, readiness, next) = admitted.min_by_key(|(rank, ..)| *rank)?;
    (readiness == ReadinessRank::NoObjection).then_some(next)
}

/// A group with an external fault first tries only the nodes that report no such fault.
fn may_work_on(facts: &Facts<'_>, group: GroupIndex, node: NodeIndex) -> bool {
    let report = facts.eligibility(group, node).and_then(|report| report.eligible);
    !facts.has_failed_on(group, node)
        && (facts.groups[group].external_fault != Some(FaultDuration::Awhile)
            || report == Some(true))
}
