//! Explains each choice: why the group is on that node, or on none.

use super::Choice;
use super::choose::{Decision, Settlement, Why, goes_home, lost_its_copy};
use super::colocation::Unit;
use super::followers::awaits_followers;
use super::index::{GroupIndex, NodeIndex, UnitIndex};
use super::indexed_input::{Facts, Hold, Stuck};
use super::needs::{failback_wait, first_unmet};
use super::node_reasons::{unit_obstacle, verdicts};
use super::obstacle::{exclusion, obstacle};
use super::optional_moves::is_undecided;
use super::preference::better_than;
use super::start_conditions::waits_in_vain;
use crate::data::status::{Exclusion, NeedState, Obstacle, Reason, Reasons};
use crate::types::id::{GroupId, NodeId};
use crm_collections::SortedMap;

/// The choice of one group, with its reasons.
pub(super) fn choice(facts: &Facts<'_>, settlement: &Settlement<'_>, group: GroupIndex) -> Choice {
    let decision = &settlement.decisions[group];
    let name = |group| facts.group_id(group).clone();
    let mut reasons = match (decision.stops_for, &decision.waits_for) {
        (Some(base), _) if decision.node.is_some() => {
            let text = format!("it cannot run without group {}, which stops", name(base));
            vec![Reason::Other { text }]
        }
        (_, Some(waits)) => {
            vec![Reason::StartsAfter { group: waits.group.clone(), state: waits.because.into() }]
        }
        _ => reasons(facts, &settlement.units[decision.unit], group, decision),
    };
    reasons.extend(without_need(facts, &settlement.units[decision.unit], decision));
    reasons.extend(decision.shares.map(name).map(|group| {
        if !settlement.board.free(&settlement.units, decision.unit).any() {
            return Reason::SharesNode { group };
        }
        let text = format!("it shares its node with {group}, which it avoids, until one may move");
        Reason::Other { text }
    }));
    reasons.extend(decision.stops_after.map(|first| Reason::StopsAfter { group: name(first) }));
    let unit = &settlement.units[decision.unit];
    let restraint = unit.restraint.filter(|_| unit.core.contains(&group));
    let cannot_move = restraint.and_then(|it| it.lasting(facts));
    reasons.extend(cannot_move.clone().map(|text| Reason::Other { text }));
    let excluded_by = facts.groups[group].owned_by().and_then(|owner| unit.lacking.get(&owner));
    let returns = decision.stops_for.is_some() || facts.groups[group].returns_to.is_some();
    // R36: the rest of its unit would move for nothing.
    let is_futile =
        unit.core.iter().any(|it| facts.groups[*it].held) && waits_in_vain(facts, group);
    Choice {
        move_is_delayed: restraint.is_some() && cannot_move.is_none(),
        is_undecided: facts.nodes.indices().any(|node| {
            is_undecided(facts, &[group], node) || awaits_followers(facts, group, node)
        }),
        leaves_for_followers: excluded_by.is_some_and(|(other, _)| !unit.core.contains(other)),
        gives_way: matches!(decision.why, Why::GivesWay(_)),
        avoided: avoided_nodes(facts, settlement, decision.unit),
        cannot_move: cannot_move
            .or(is_futile.then(|| "a group that it waits for is down".to_owned())),
        node: decision.node.cloned(),
        reason: Reasons(reasons),
        verdicts: verdicts(facts, settlement, group),
        pin_finished: decision.pin_finished.clone(),
        wait: decision.wait || decision.waits_for.is_some(),
        stops_after: decision.stops_after.map(name),
        stops_for: decision.stops_for.map(name),
        returns_to: decision.node.filter(|_| returns).cloned(),
    }
}

fn avoided_nodes(
    facts: &Facts<'_>,
    settlement: &Settlement<'_>,
    unit: UnitIndex,
) -> SortedMap<NodeId, GroupId> {
    let Settlement { board, units, .. } = settlement;
    let nodes = facts.nodes.indexed().filter_map(|(at, node)| {
        let other = board.avoided_on(unit, at).filter(|_| board.free(units, unit).any())?;
        Some((node.id.clone(), facts.group_id(other).clone()))
    });
    nodes.collect()
}

fn reasons(
    facts: &Facts<'_>,
    unit: &Unit,
    group: GroupIndex,
    decision: &Decision<'_>,
) -> Vec<Reason> {
    let node = decision.node.cloned().unwrap_or_default();
    let chosen = decision.node.and_then(|node| facts.node(node));
    let name = |group| facts.group_id(group).clone();
    let node_name = |node: NodeIndex| facts.nodes[node].id.clone();
    let reason = match decision.why {
        Why::Maintenance => Reason::Maintenance,
        Why::Stopped => return stopped(facts, group),
        Why::Stuck(Stuck::Silent) => Reason::OwnerNotProvedDead { node, state: Obstacle::Silent },
        Why::Stuck(Stuck::Joining) => Reason::OwnerJoining { node },
        Why::Stuck(Stuck::StopFailed) => Reason::StopFailed { node },
        Why::Stuck(Stuck::Unconfigured) => {
            let confirm = Reason::ConfirmDead { nodes: vec![node.clone()] };
            return vec![
                Reason::OwnerNotProvedDead { node, state: Obstacle::Unconfigured },
                confirm,
            ];
        }
        Why::MateStuck(mate) => Reason::ColocatedCannotMove { group: name(mate) },
        Why::MateDown(mate) => Reason::ColocatedDown { group: name(mate) },
        Why::NoCommonNode => {
            return nowhere(facts, &[group], unit, |excluded| Reason::NoCommonNode { excluded });
        }
        Why::NobodyTakesOver => {
            let reason = |excluded| Reason::NoSuccessor { node, excluded };
            return nowhere(facts, &unit.core, unit, reason);
        }
        Why::Blocked => {
            return nowhere(facts, &unit.core, unit, |excluded| Reason::NoNode { excluded });
        }
        Why::Awaits(absent) => Reason::AwaitsPreferred { node: node_name(absent) },
        Why::Pinned => {
            // The pin outlasts the move if `failback: auto` would undo it.
            let pins = &facts.situation.intents.pins;
            let pinned = unit.core.iter().find(|group| pins.contains_key(facts.group_id(**group)));
            let mut all = std::iter::once(&group).chain(&unit.core);
            let named = all.find(|group| pins.get(facts.group_id(**group)) == Some(&node));
            let migrated = Reason::Migrated { group: name(*named.unwrap_or(&group)), node };
            let arrived = chosen.is_some() && facts.groups[group].owned_by() == chosen;
            let pinned = pinned.filter(|_| arrived && goes_home(facts, unit));
            let pinned = pinned.map(|group| Reason::Pinned { group: name(*group) });
            return [migrated].into_iter().chain(pinned).collect();
        }
        Why::Stays if facts.groups[group].returns_to == chosen && unit.core == [group] => {
            Reason::Other { text: "it starts again after the group that it requires".to_owned() }
        }
        Why::Stays if facts.groups[group].owner() != chosen => Reason::JoinsColocated,
        Why::Stays => {
            let better = chosen.and_then(|node| better_than(facts, unit, node, &unit.possible));
            match (facts.waits_at_owner(group), better) {
                (Some(fault), _) => Reason::AwaitsExternalFault { fault: fault.to_owned() },
                (None, Some(better)) => match failback_wait(facts, unit, better) {
                    Some(delay) if goes_home(facts, unit) => {
                        Reason::FailbackDelayed { node: node_name(better), delay }
                    }
                    _ => Reason::StaysAway { preferred: node_name(better) },
                },
                (None, None) => Reason::Stays,
            }
        }
        Why::Best => return chosen.map(|to| best(facts, unit, group, to)).unwrap_or_default(),
        Why::Failback => Reason::Failback { node },
        Why::BetterCopy(from) => {
            let (of, reason) = lost_its_copy(facts, unit, from).unwrap_or((group, ""));
            let found = (of, Obstacle::BadCopy { reason: reason.to_owned() });
            let leaves = Reason::Leaves(exclusion(facts, group, from, found));
            return vec![leaves, Reason::GoodCopy { node }];
        }
        Why::WorksHere(from) => {
            let fault = unit.core.iter().find_map(|group| facts.waits_at_owner(*group));
            let found = Obstacle::ExternalFault { fault: fault.unwrap_or_default().to_owned() };
            Reason::Leaves(exclusion(facts, group, from, (group, found)))
        }
        Why::GivesWay(other) => {
            let from = facts.groups[group].owner().map_or(NodeId::new("its node"), node_name);
            Reason::Yields { node: from, group: name(other) }
        }
    };
    vec![reason]
}

/// Says so if the group was placed on a node where one of its needs fails.
fn without_need(facts: &Facts<'_>, unit: &Unit, decision: &Decision<'_>) -> Option<Reason> {
    let node = decision.node.filter(|_| matches!(decision.why, Why::Stays | Why::Best))?;
    let unmet = first_unmet(facts, unit, facts.node(node)?)?;
    (unmet.state == NeedState::Failed)
        .then(|| Reason::NoBetterNode { node: node.clone(), unmet: unmet.clone() })
}

fn stopped(facts: &Facts<'_>, group: GroupIndex) -> Vec<Reason> {
    let all = facts.situation.intents.cluster_stopped;
    let stopped = if all { Reason::ClusterStopped } else { Reason::Stopped };
    let (owner, state) = match facts.groups[group].hold {
        Hold::Stuck { owner, why: Stuck::Silent, .. } => (owner, Obstacle::Silent),
        Hold::Stuck { owner, why: Stuck::Joining, .. } => (owner, Obstacle::Joining),
        Hold::Stuck { owner, why: Stuck::StopFailed, .. } => (owner, Obstacle::StopFailed),
        Hold::Stuck { owner, why: Stuck::Unconfigured, .. } => (owner, Obstacle::Unconfigured),
        Hold::Silence(owner) => (facts.nodes[owner].id, Obstacle::Silent),
        _ => return vec![stopped],
    };
    vec![stopped, Reason::MayStillRun { node: owner.clone(), state }]
}

/// A group that goes to the best available node: why it leaves its owner, and why it goes there.
fn best(facts: &Facts<'_>, unit: &Unit, group: GroupIndex, to: NodeIndex) -> Vec<Reason> {
    let here = &facts.groups[group];
    let left = match here.hold {
        Hold::Silence(from) => Some(Reason::MovesUnfenced { node: facts.nodes[from].id.clone() }),
        Hold::Owned(from) if from != to => Some(match unit_obstacle(facts, unit, from) {
            Some(found) => Reason::Leaves(exclusion(facts, group, from, found)),
            None => Reason::LeavesForColocated { node: facts.nodes[from].id.clone() },
        }),
        _ => None,
    };
    let node = facts.nodes[to].id.clone();
    let chosen = match (&here.followed, unit.prefer.iter().position(|preferred| *preferred == to)) {
        (Some(follow), _) => {
            Reason::FollowsRole { node, service: follow.service.clone(), role: follow.role.into() }
        }
        (None, Some(0)) => Reason::FirstChoice { node },
        (None, Some(_)) => Reason::BestPreferred { node },
        _ if unit.possible.iter().filter(|it| **it).count() == 1 => Reason::OnlyNode { node },
        _ if unit.prefer.is_empty() => Reason::FewestGroups { node },
        _ => Reason::NoPreferredNode { node },
    };
    left.into_iter().chain([chosen]).collect()
}

/// Each node's obstacle to these groups or to their unit, and the commands that help.
fn nowhere(
    facts: &Facts<'_>,
    groups: &[GroupIndex],
    unit: &Unit,
    reason: impl FnOnce(Vec<Exclusion>) -> Reason,
) -> Vec<Reason> {
    let excluded = facts.nodes.indices().filter_map(|node| {
        let mut all = groups.iter().chain(&unit.core);
        let found = all.find_map(|group| Some((*group, obstacle(facts, *group, node)?)))?;
        Some(exclusion(facts, *groups.first()?, node, found))
    });
    let excluded: Vec<Exclusion> = excluded.collect();
    let retried = excluded.iter().rev().find_map(|found| match &found.obstacle {
        Obstacle::Failed { group, .. } => Some(Reason::RetriedLater { group: group.clone() }),
        _ => None,
    });
    let banned = excluded.iter().any(|found| matches!(found.obstacle, Obstacle::Banned { .. }));
    let advice = retried.into_iter().chain(banned.then_some(Reason::OnlyStaleCopies));
    [reason(excluded)].into_iter().chain(advice).collect()
}
