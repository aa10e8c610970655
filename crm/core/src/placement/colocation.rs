//! `runs_with`: groups that must be on one node are placed as one unit.

use super::followers::{can_follow_to, maintained_follower, out_of_reach};
use super::index::{GroupIndex, NodeIndex, PerGroup, PerNode, PerUnit};
use super::indexed_input::Facts;
use super::indexed_input::{Hold, Stuck};
use super::needs::narrow;
use super::obstacle::obstacle;
use super::optional_moves::{
    Restraint, awaits_rolling_restart, dependent_left_behind, is_undecided, missing_base, stays_on,
    waits_to_meet, works_on,
};
use super::preference::{self, ReadinessRank};
use super::retries::{Retries, retries};
use super::start_conditions::waits_in_vain;
use crate::data::status::Obstacle;
use crm_collections::SortedMap;

/// Groups tied together by `runs_with`, and where they could be.
pub(super) struct Unit {
    /// Those that are placed together, the leading one first.
    pub(super) core: Vec<GroupIndex>,
    /// Those that are not placed with the others now.
    pub(super) apart: Vec<(GroupIndex, Apart)>,
    /// Nodes possible for every group of `core`.
    pub(super) possible: PerNode<bool>,
    /// The nodes that are not possible only because other nodes suit this group better: it has
    /// needs, or it follows the unit's primary.
    pub(super) lacking: SortedMap<NodeIndex, (GroupIndex, Obstacle)>,
    /// The preference of the leading group that has one.
    pub(super) prefer: Vec<NodeIndex>,
    /// For each node, what is known of its readiness for all groups of `core`.
    pub(super) readiness: PerNode<ReadinessRank>,
    /// For each node, whether it reports a second copy of a group of `core`.
    pub(super) has_copy: PerNode<bool>,
    /// Why it makes no optional move.
    pub(super) restraint: Option<Restraint>,
    /// The possible node to which it is on its way.
    pub(super) destination: Option<NodeIndex>,
    /// Its groups wait on different nodes, and are likely to meet on this one.
    pub(super) meets_on: Option<NodeIndex>,
    /// Its move is decided, and a group still waits for its turn to stop.
    pub(super) is_to_move: bool,
    /// No move is decided, and a node has yet to find out whether it can run the unit.
    pub(super) is_undecided: bool,
}

/// Why a group is not placed with its unit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Apart {
    /// Stopped by an operator.
    Stopped,
    Maintenance,
    /// Its owner keeps it: nothing can be taken.
    Stuck(Stuck),
    /// It must run with this group, which is stuck: it stays as it is.
    MateStuck(GroupIndex),
    /// It must run with this group, which is down.
    MateDown(GroupIndex),
    /// No node can run it together with those it must run with; they go on without it.
    NoCommonNode,
    /// It takes part in a retry. It gets the unit's node if it can run there, but has no say in it.
    Guest,
}

/// All units, in the order of their placement: higher priority first, then file order.
pub(super) fn units(facts: &Facts<'_>) -> PerUnit<Unit> {
    let mut root: PerGroup<GroupIndex> = facts.groups.indices().collect();
    fn find(root: &mut PerGroup<GroupIndex>, mut at: GroupIndex) -> GroupIndex {
        while root[at] != at {
            root[at] = root[root[at]];
            at = root[at];
        }
        at
    }
    for group in facts.groups.indices() {
        for mate in mates(facts, group) {
            let (one, other) = (find(&mut root, group), find(&mut root, mate));
            root[one.max(other)] = one.min(other);
        }
    }
    let mut members: PerGroup<Vec<GroupIndex>> = facts.groups.each(Vec::new());
    for group in facts.groups.indices() {
        members[find(&mut root, group)].push(group);
    }

    let mut members = Vec::from_iter(members.into_iter().filter(|it| !it.is_empty()));
    for members in &mut members {
        // A group comes before the groups that name it in `runs_with`.
        members.sort_by_key(|group| {
            let spec = facts.groups[*group].spec;
            let priority = std::cmp::Reverse(spec.priority);
            (facts.is_retried(*group), priority, !spec.runs_with.is_empty(), *group)
        });
    }
    members.sort_by_key(|members| {
        let leader = facts.groups[members[0]].spec;
        (std::cmp::Reverse(leader.priority), members.iter().min().copied())
    });
    let mut units: Vec<Unit> =
        members.into_iter().flat_map(|members| units_of(facts, members)).collect();
    // A part that was split off has a priority of its own.
    units.sort_by_key(|unit| {
        let groups = unit.core.iter().chain(unit.apart.iter().map(|(group, _)| group));
        std::cmp::Reverse(groups.map(|group| facts.groups[*group].spec.priority).max())
    });
    units.into_iter().collect()
}

pub(super) fn mates<'f>(
    facts: &'f Facts<'_>,
    group: GroupIndex,
) -> impl Iterator<Item = GroupIndex> + 'f {
    facts.groups[group].spec.runs_with.iter().filter_map(|mate| facts.group(mate))
}

/// One unit, or several where a dependent that is down was all that tied them.
fn units_of(facts: &Facts<'_>, mut core: Vec<GroupIndex>) -> Vec<Unit> {
    let mut apart: Vec<(GroupIndex, Apart)> = Vec::new();
    let members = core.clone();
    set_fixed_groups_apart(facts, &mut core, &mut apart);
    set_dependents_apart(facts, &mut core, &mut apart);
    let split = waits_to_meet(facts, &core);
    if let Some([one, other]) = split {
        let mate = |group| if group == one { other } else { one };
        apart.extend(core.drain(..).map(|group| (group, Apart::MateStuck(mate(group)))));
    }

    let mut others = Vec::new();
    let Retries { guests, elsewhere } = retries(facts, &core);
    core.retain(|group| !guests.contains(group) && !elsewhere.contains(group));
    apart.extend(guests.into_iter().map(|group| (group, Apart::Guest)));
    if !elsewhere.is_empty() {
        others.extend(units_of(facts, elsewhere));
    }

    let mut possible = find_common_nodes(facts, &mut core, &mut apart, &mut others);

    // R36: what works is not moved for nothing.
    let maintained =
        maintained_dependent(facts, &core, &apart).or_else(|| maintained_follower(facts, &core));
    let maintained = maintained.map(Restraint::Maintenance);
    while let Some((group, why)) =
        dependent_left_behind(facts, &core, &apart, &possible, maintained.is_some())
    {
        core.retain(|other| *other != group);
        apart.push((group, why));
        if matches!(why, Apart::MateStuck(_)) {
            // The bases may yet come to these.
            let is_there =
                |it: &mut GroupIndex| stays_on(facts, *it).is_some_and(|at| possible[at]);
            apart.extend(core.extract_if(.., is_there).map(|it| (it, why)));
        }
        set_dependents_apart(facts, &mut core, &mut apart);
        possible = possible_for(facts, &core);
    }

    // A group that restarts in place does not wait for its bases, but one that moves does.
    let stays = |group: &GroupIndex| stays_on(facts, *group).is_some_and(|node| possible[node]);
    let staying: Vec<GroupIndex> = core.iter().copied().filter(stays).collect();
    let restraint = maintained
        .filter(|_| !staying.is_empty())
        .or_else(|| missing_base(facts, &core, staying).map(Restraint::Base));

    let preferring = core.iter().chain(&members).find(|at| !facts.groups[**at].prefer.is_empty());
    let prefer = preferring.map(|at| facts.groups[*at].prefer.clone()).unwrap_or_default();
    let lacking = match restraint {
        Some(_) => SortedMap::new(),
        None => keep_suitable_nodes(facts, &core, &mut possible),
    };

    let readiness =
        facts.nodes.indices().map(|node| ReadinessRank::of(facts, &core, node)).collect();
    let has_copy = facts
        .nodes
        .indices()
        .map(|node| core.iter().any(|group| preference::has_copy(facts, *group, node)))
        .collect();
    let mut destinations = core.iter().filter_map(|group| facts.groups[*group].destination);
    let destination = destinations.find(|node| possible[*node]);
    let mut states = core.iter().map(|group| &facts.groups[*group]);
    let is_to_move = states.any(|group| group.held && group.destination.is_some());
    let is_undecided = !is_to_move
        && (awaits_rolling_restart(facts, &core)
            || restraint.is_some_and(|it| it.is_about_to_end(facts))
            || facts.nodes.indices().any(|node| is_undecided(facts, &core, node)));
    let unit = Unit {
        core,
        apart,
        possible,
        lacking,
        prefer,
        readiness,
        has_copy,
        restraint,
        destination,
        meets_on: split.and_then(|[leader, _]| facts.groups[leader].owned_by()),
        is_to_move,
        is_undecided,
    };
    others.insert(0, unit);
    others
}

/// Sets apart the groups that an operator or their owner keeps as they are.
fn set_fixed_groups_apart(
    facts: &Facts<'_>,
    core: &mut Vec<GroupIndex>,
    apart: &mut Vec<(GroupIndex, Apart)>,
) {
    core.retain(|group| {
        let why = if facts.situation.intents.maintained.contains_key(facts.group_id(*group)) {
            Apart::Maintenance
        } else if facts.is_stopped(*group) {
            Apart::Stopped
        } else if let Hold::Stuck { why, .. } = facts.groups[*group].hold {
            Apart::Stuck(why)
        } else {
            return true;
        };
        apart.push((*group, why));
        false
    });
}

/// Leaves groups out of `core` until the rest has a node in common. Returns those nodes.
fn find_common_nodes(
    facts: &Facts<'_>,
    core: &mut Vec<GroupIndex>,
    apart: &mut Vec<(GroupIndex, Apart)>,
    others: &mut Vec<Unit>,
) -> PerNode<bool> {
    let mut possible = possible_for(facts, core);
    // A group that can run nowhere does not stop the groups that it depends on.
    while core.len() > 1 && !possible.any() {
        if let Some(part) = loose_part(facts, core) {
            core.retain(|group| !part.contains(group));
            others.extend(units_of(facts, part));
            possible = possible_for(facts, core);
            continue;
        }
        let is_leaf = |group: &GroupIndex| {
            let leans = mates(facts, *group).any(|mate| core.contains(&mate) && mate != *group);
            let carries = core
                .iter()
                .any(|other| other != group && mates(facts, *other).any(|mate| mate == *group));
            leans && !carries
        };
        let hopeless = core.iter().rposition(|group| is_leaf(group) && is_hopeless(facts, *group));
        // R36: among equals, a dependent that is down does not displace one that has a node.
        let weakest = (0..core.len()).filter(|at| is_leaf(&core[*at])).max_by_key(|at| {
            let state = &facts.groups[core[*at]];
            let is_down = state.owner().or(state.destination).is_none();
            (facts.is_retried(core[*at]), std::cmp::Reverse(state.spec.priority), is_down)
        });
        let Some(leaf) = hopeless.or(weakest) else { break };
        apart.push((core.remove(leaf), Apart::NoCommonNode));
        possible = possible_for(facts, core);
    }

    // Not every dependent that was left out has been the obstacle.
    while let Some(at) = apart.iter().rposition(|(group, why)| {
        let fits = |node| possible[node] && obstacle(facts, *group, node).is_none();
        *why == Apart::NoCommonNode
            && mates(facts, *group).all(|base| core.contains(&base))
            && possible.indices().any(fits)
    }) {
        core.push(apart.remove(at).0);
        possible = possible_for(facts, core);
    }
    possible
}

/// Narrows `possible` by the groups' needs and followers. Returns [`Unit::lacking`].
fn keep_suitable_nodes(
    facts: &Facts<'_>,
    core: &[GroupIndex],
    possible: &mut PerNode<bool>,
) -> SortedMap<NodeIndex, (GroupIndex, Obstacle)> {
    let mut with_needs = core.to_vec();
    // The needs of a group that could not start anyway move nothing.
    let mut states = core.iter().map(|group| &facts.groups[*group]);
    if core.len() > 1 && states.any(|it| it.home().or(it.destination).is_some()) {
        with_needs.retain(|group| !waits_in_vain(facts, *group));
    }
    let works = |group| works_on(facts, group).is_some_and(|node| possible[node]);
    if core.iter().any(|group| works(*group) && !facts.is_retried(*group)) {
        with_needs.retain(|group| !facts.is_retried(*group));
    }
    let mut lacking = narrow(facts, &with_needs, possible);

    // A fault that all nodes share moves no primary.
    let unreachable = out_of_reach(facts, &with_needs, possible);
    let is_better = |node| {
        possible[node] && !unreachable.contains_key(&node) && can_follow_to(facts, core, node)
    };
    if !unreachable.is_empty() && possible.indices().any(is_better) {
        unreachable.keys().for_each(|node| possible[*node] = false);
        lacking.extend(unreachable);
    }
    lacking
}

/// A group whose maintenance keeps a dependent of `core` on its node: that one, or another base of
/// it.
fn maintained_dependent(
    facts: &Facts<'_>,
    core: &[GroupIndex],
    apart: &[(GroupIndex, Apart)],
) -> Option<GroupIndex> {
    let mut held_by = SortedMap::new();
    for (group, why) in apart.iter().copied() {
        let cause = match why {
            Apart::Maintenance => facts.maintained_on(group).map(|_| group),
            Apart::MateStuck(mate) => facts.groups[group].home().and(held_by.get(&mate).copied()),
            _ => None,
        };
        if cause.is_some() && mates(facts, group).any(|mate| core.contains(&mate)) {
            return cause;
        }
        held_by.extend(cause.map(|cause| (group, cause)));
    }
    None
}

/// A group that must run with a group that is apart is apart as well.
fn set_dependents_apart(
    facts: &Facts<'_>,
    core: &mut Vec<GroupIndex>,
    apart: &mut Vec<(GroupIndex, Apart)>,
) {
    while let Some((group, why)) = core.iter().find_map(|group| {
        mates(facts, *group).find_map(|mate| {
            let stuck = match apart.iter().find(|(other, _)| *other == mate)?.1 {
                Apart::Maintenance => facts.maintained_on(mate).is_some(),
                why => matches!(why, Apart::Stuck(_) | Apart::MateStuck(_)),
            };
            Some((*group, if stuck { Apart::MateStuck(mate) } else { Apart::MateDown(mate) }))
        })
    }) {
        core.retain(|other| *other != group);
        apart.push((group, why));
    }
}

/// Whether no node can run this group with its bases, whatever becomes of the other dependents.
fn is_hopeless(facts: &Facts<'_>, group: GroupIndex) -> bool {
    let (mut needed, mut open) = (Vec::new(), vec![group]);
    while let Some(group) = open.pop() {
        if !needed.contains(&group) {
            needed.push(group);
            open.extend(mates(facts, group));
        }
    }
    !possible_for(facts, &needed).any()
}

/// Groups of `core` that nothing ties to its rest. The rest is a part that can run nowhere, if
/// there is one: the dependents that are down name it as their reason.
fn loose_part(facts: &Facts<'_>, core: &[GroupIndex]) -> Option<Vec<GroupIndex>> {
    let names = |one: GroupIndex, other: GroupIndex| mates(facts, one).any(|mate| mate == other);
    let (first, rest) = core.split_first()?;
    let (mut tied, mut rest) = (vec![*first], rest.to_vec());
    let mut at = 0;
    while let Some(group) = tied.get(at).copied() {
        tied.extend(rest.extract_if(.., |other| names(group, *other) || names(*other, group)));
        at += 1;
    }
    if rest.is_empty() {
        return None;
    }
    let can_run = |part: &[GroupIndex]| possible_for(facts, part).any();
    if can_run(&tied) && !can_run(&rest) {
        return Some(core.iter().copied().filter(|group| tied.contains(group)).collect());
    }
    Some(rest)
}

fn possible_for(facts: &Facts<'_>, core: &[GroupIndex]) -> PerNode<bool> {
    facts
        .nodes
        .indices()
        .map(|node| core.iter().all(|group| obstacle(facts, *group, node).is_none()))
        .collect()
}
