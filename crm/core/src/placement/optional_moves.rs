//! The moves that placement makes by itself when all is well: failbacks, the return from an
//! `otherwise` role, and giving way to an avoided group.

use super::admission::{Party, Refusal, Step};
use super::facts::Facts;
use super::index::{GroupIndex, NodeIndex};
use super::layout::Scope;
use super::outcome::Outcome;
use super::preference::{ReadinessRank, Unit};
use super::rest::AtRest;
use super::situation::StepCause;
use crate::types::id::{GroupId, Stamp};
use std::cmp::{Ordering, Reverse};

/// A unit that would rather be on another node.
pub(super) struct Wish {
    pub(super) party: Party,
    pub(super) node: NodeIndex,
    pub(super) cause: StepCause,
}

/// Makes one step of all the moves that lower the cost, so that each group stops only once.
/// `pinned` are the groups that an operator's migration holds on their node.
pub(super) fn improve(_: &AtRest, scope: Scope<'_, '_>, idle: Step, pinned: &[GroupIndex]) -> Step {
    let mut wishes = wishes(scope, &idle.outcome, pinned);
    if wishes.is_empty() || scope.family.is_undecided(scope.facts) || awaits_restart(scope) {
        return idle;
    }

    let (mut step, mut granted) = (idle.clone(), Vec::new());
    while let Some((wish, better)) = wishes.into_iter().find_map(|wish| {
        let next = grant(scope, &step, &wish).ok()?;
        (next.outcome.cost(scope) < step.outcome.cost(scope)).then_some((wish, next))
    }) {
        granted.push(wish);
        step = better;
        wishes = self::wishes(scope, &step.outcome, pinned);
    }

    // A later move may have taken away the group for which an earlier one made room.
    for at in (0..granted.len()).rev() {
        if matches!(granted[at].cause, StepCause::GivesWay(_)) {
            let mut others = granted[..at].iter().chain(&granted[at + 1..]);
            let without = others.try_fold(idle.clone(), |step, wish| grant(scope, &step, wish));
            if let Ok(without) = without
                && without.outcome.cost(scope).without_ranks()
                    <= step.outcome.cost(scope).without_ranks()
            {
                granted.remove(at);
                step = without;
            }
        }
    }
    step
}

pub(super) fn grant(scope: Scope<'_, '_>, step: &Step, wish: &Wish) -> Result<Step, Refusal> {
    step.admit(scope, &wish.party, wish.node, wish.cause.clone())
}

/// A rolling restart of a service moves the groups that need or follow it anyway.
fn awaits_restart(Scope { facts, family, .. }: Scope<'_, '_>) -> bool {
    let restarting = facts.situation.restarting;
    family.members.iter().map(|group| facts.groups[*group].spec).any(|group| {
        restarting.contains(&group.id)
            || group.needs.iter().any(|need| restarting.contains(&GroupId::new(need)))
    })
}

/// In the order in which they are tried.
fn wishes(scope: Scope<'_, '_>, now: &Outcome, pinned: &[GroupIndex]) -> Vec<Wish> {
    let facts = scope.facts;
    let mut units = now.units(scope);
    units.retain(|(unit, _)| {
        unit.groups.iter().all(|group| facts.is_running(*group) && !pinned.contains(group))
    });

    let (mut wishes, mut separations) = (Vec::new(), Vec::new());
    for (unit, present) in units {
        let wish = |node: NodeIndex, cause: StepCause| Wish {
            party: Party::around(facts, now, unit.clone()),
            node,
            cause,
        };
        let is_substitute =
            |node| unit.groups.iter().any(|group| now.roles.is_substitute(facts, *group, node));

        if is_substitute(present) {
            let nodes = other_nodes(scope, now, &unit, present).into_iter();
            let nodes = nodes.filter(|node| !is_substitute(*node));
            wishes.extend(nodes.map(|node| wish(node, StepCause::ReturnToRole)));
        }
        for node in failbacks(facts, now, &unit, present) {
            wishes.push(wish(node, StepCause::Failback));
        }

        // R36: a working group gives way only to one that has shown that it works there.
        let works_there = |other: &GroupIndex| {
            facts.is_running(*other)
                && facts.groups[*other].held_on() == Some(present)
                && !facts.is_retried(*other)
                && facts.fixed_on(*other).is_none()
        };
        if let Some(other) = now.avoided_on(facts, &unit, present).find(works_there) {
            let mut nodes = other_nodes(scope, now, &unit, present);
            nodes.retain(|node| now.avoided_on(facts, &unit, *node).next().is_none());
            let cause = StepCause::GivesWay(facts.group_id(other).clone());
            for node in &nodes {
                let claim = claim(facts, &unit, present, nodes[0]);
                separations.push((claim, wish(*node, cause.clone())));
            }
        }
    }

    separations.sort_by_key(|(claim, _)| *claim);
    wishes.extend(separations.into_iter().map(|(_, wish)| wish));
    wishes
}

/// The nodes to which `failback: auto` may lead now, the best one first.
pub(super) fn failbacks<'s>(
    facts: &'s Facts<'_>,
    now: &'s Outcome,
    unit: &'s Unit,
    present: NodeIndex,
) -> impl Iterator<Item = NodeIndex> + 's {
    let better = if unit.fails_back(facts) { unit.better_than(facts, present) } else { &[] };
    better.iter().copied().filter(move |node| {
        let party = Party::around(facts, now, unit.clone());
        unit.failback_wait(facts, *node).is_none()
            && is_fit(facts, now, &party, *node)
            && party.groups().all(|group| facts.unmet(group, *node).is_empty())
    })
}

/// The nodes that are ready for the unit, the best one first.
fn other_nodes(
    scope: Scope<'_, '_>,
    now: &Outcome,
    unit: &Unit,
    present: NodeIndex,
) -> Vec<NodeIndex> {
    let (facts, load) = (scope.facts, now.end.load(scope));
    let party = Party::around(facts, now, unit.clone());
    let mut nodes = Vec::from_iter(facts.nodes.indices());
    nodes.retain(|node| *node != present && is_fit(facts, now, &party, *node));
    nodes.sort_by_cached_key(|node| unit.order(facts, *node, &load));
    nodes
}

fn is_fit(facts: &Facts<'_>, now: &Outcome, party: &Party, node: NodeIndex) -> bool {
    party.obstacle(facts, now, node).is_none()
        && party.readiness_on(facts, node) == ReadinessRank::NoObjection
}

/// A unit's claim to a node that it shares with one that it avoids. Compared field by field, and
/// the weaker one gives way.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Claim {
    priority: i32,
    /// Greater if it prefers this node to the one that it would go to.
    preference: Ordering,
    arrived: Reverse<Option<Stamp>>,
    in_file: Reverse<GroupIndex>,
}

fn claim(facts: &Facts<'_>, unit: &Unit, present: NodeIndex, other: NodeIndex) -> Claim {
    let states = || unit.groups.iter().map(|group| &facts.groups[*group]);
    Claim {
        priority: states().map(|state| state.spec.priority).max().unwrap_or_default(),
        preference: unit.rank(facts, other).cmp(&unit.rank(facts, present)),
        arrived: Reverse(states().filter_map(|state| state.since).min()),
        in_file: Reverse(unit.leader()),
    }
}
