//! Puts the plans of all families together, with the order of their stops and starts.

use super::admission::Party;
use super::choice::{Choice, Placement};
use super::decision::{Decision, leaves};
use super::facts::{Control, Facts, Hold};
use super::families::families;
use super::index::{GroupIndex, NodeIndex, PerGroup, PerNode};
use super::layout::Scope;
use super::migrations::Pin;
use super::node_reasons::Subject;
use super::requires::stop_dependents;
use super::rescues::trouble;
use super::situation::{Situation, StepCause, Steps, Target};
use super::start_conditions::{awaits_move_of_base, earlier_group};
use super::steps::{Plan, plan};
use super::stop_order::stops_after;
use crate::data::status::{Reason, Reasons};

/// Decides where every group should be. The answer depends on nothing but the situation.
#[must_use]
pub fn place(situation: &Situation<'_>) -> Placement {
    let facts = &Facts::new(situation);
    let families = families(facts);

    // Until its family is placed, a group counts where it is or was last sent.
    let last_place = |group| facts.destination(group).or(facts.groups[group].held_on());
    let mut load = facts.nodes.each(0);
    facts.groups.indices().filter_map(last_place).for_each(|node| load[node] += 1);

    let mut decisions = facts.groups.each(Decision::default());
    let mut plans = Vec::with_capacity(families.len());
    for family in &families {
        for node in family.members.iter().copied().filter_map(last_place) {
            load[node] -= 1;
        }
        let plan = plan(Scope { facts, family, load: &load });
        let now = &plan.step.outcome;
        for group in family.members.iter().copied() {
            let node = now.next.node(group);
            if let Some(node) = node
                && now.served.contains(&group)
            {
                load[node] += 1;
            }

            // H36: a group that no other node can run stays with its silent owner.
            let silent_owner = match (facts.groups[group].hold, facts.groups[group].control) {
                (Hold::Silence(owner), Control::Placement) => Some(owner),
                _ => None,
            };
            let node = node.or(silent_owner).map(|node| facts.nodes[node].id);
            decisions[group].node = facts.fixed_on(group).or(node);
        }
        plans.push(plan);
    }

    if situation.intents.maintenance.is_none() {
        stop_dependents(facts, &mut decisions);
        for (group, first) in stops_after(facts, &decisions) {
            decisions[group].stops_after = Some(first);
        }
    }

    let (mut groups, mut targets) = (Vec::new(), Vec::new());
    for (family, plan) in families.iter().zip(&plans) {
        let scope = Scope { facts, family, load: &load };
        for group in family.members.iter().copied() {
            let id = facts.group_id(group);
            groups.push((id.clone(), choice(scope, plan, &decisions, group, &load)));
            if let Some(target) = target(facts, plan, &decisions, group) {
                targets.push((id.clone(), target));
            }
        }
    }
    Placement { groups: groups.into_iter().collect(), steps: Steps(targets.into_iter().collect()) }
}

fn choice(
    scope: Scope<'_, '_>,
    plan: &Plan,
    decisions: &PerGroup<Decision<'_>>,
    group: GroupIndex,
    load: &PerNode<usize>,
) -> Choice {
    let (facts, now, decision) = (scope.facts, &plan.step.outcome, &decisions[group]);
    let (state, node) = (&facts.groups[group], now.next.node(group));
    let subject = Subject { facts, now, group, party: &Party::of(facts, now, group) };
    let name = |group: GroupIndex| facts.group_id(group).clone();

    let is_to_start =
        state.control == Control::Placement && node.is_some() && leaves(facts, decisions, group);
    let earlier = if is_to_start { earlier_group(facts, decisions, group) } else { None };
    let wait = earlier.is_some()
        || (is_to_start && awaits_move_of_base(facts, decisions, group))
        // A promotion is about to change the node's role, which would stop the group again.
        || (is_to_start && node.is_some_and(|node| now.roles.changes_on(facts, group, node)))
        || now.next.awaited.contains_key(&group)
        // A grant that was ending is not given back during a maintenance.
        || (state.control == Control::Maintenance && state.ends());

    let mut reasons = match (decision.stops_for, earlier) {
        (Some(base), _) if decision.node.is_some() => {
            let text = format!("it cannot run without group {}, which stops", name(base));
            vec![Reason::Other { text }]
        }
        (_, Some(earlier)) => vec![earlier],
        _ => subject.reasons(scope, plan),
    };
    reasons.extend(decision.stops_after.map(|first| Reason::StopsAfter { group: name(first) }));

    let pin = plan.pins.get(&group).zip(facts.pin(group));
    let pin_finished = match pin {
        Some((Pin::Arrived, node)) => Some(format!("it has arrived on node {node}")),
        Some((Pin::GivenUp(why), node)) => Some(format!("it cannot go to node {node}: {why}")),
        _ => None,
    };
    let given_up = match (pin, plan.given_up.get(&group)) {
        (Some((Pin::GivenUp(why), node)), _) => Some((node, why.clone())),
        (_, Some((target, why))) if Some(*target) != node => {
            Some((facts.nodes[*target].id, why.to_string()))
        }
        _ => None,
    };

    // Only the restarts of services ask for this, and it takes time to find out.
    let has_restarts = !facts.situation.restarting.is_empty();
    let is_cleared_later = trouble(facts, now, group) == Some(StepCause::ServiceRestart);
    let step = plan.step.targets().get(&group).filter(|(target, _)| Some(*target) == node);
    Choice {
        node: decision.node.cloned(),
        reason: Reasons(reasons),
        verdicts: subject.verdicts(decision.node.and_then(|node| facts.node(node)), load),
        pin_finished,
        given_up: given_up.map(|(node, why)| format!("its move to {node} was given up: {why}")),
        wait,
        stops_after: decision.stops_after.map(name),
        stops_for: decision.stops_for.map(name),
        family: name(scope.family.members[0]),
        step: step.map(|(_, cause)| cause.clone()),
        is_unsettled: plan.under_way.is_some()
            || (has_restarts && scope.family.is_undecided(facts)),
        move_is_delayed: is_cleared_later && plan.under_way.is_some(),
        awaits_prepare: false,
    }
}

/// What the next placement has to know about a group that is on its way.
fn target(
    facts: &Facts<'_>,
    plan: &Plan,
    decisions: &PerGroup<Decision<'_>>,
    group: GroupIndex,
) -> Option<Target> {
    let (state, now) = (&facts.groups[group], &plan.step.outcome);
    let name = |node: NodeIndex| facts.nodes[node].id.clone();
    let earlier = state.target.and_then(|target| target.from.clone());

    if let Some((node, cause)) = plan.step.targets().get(&group)
        && (now.served.contains(&group) || plan.step.is_suspended(facts))
    {
        let goes_on =
            state.target.is_some_and(|last| last.step.is_some() && last.node == name(*node));
        let from = if goes_on { earlier } else { state.owned_by().map(name) };
        return Some(Target { node: name(*node), from, step: Some(cause.clone()) });
    }

    let is_on_its_way = state.control == Control::Placement && leaves(facts, decisions, group);
    if !is_on_its_way {
        return None;
    }
    let node = now.next.node(group)?;
    Some(Target { node: name(node), from: state.owned_by().map(name).or(earlier), step: None })
}
