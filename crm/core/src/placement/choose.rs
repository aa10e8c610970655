//! Chooses a node for each placement unit in turn.

use super::Hindered;
use super::anti_colocation::Occupancy;
use super::colocation::{Apart, Unit, mates, units};
use super::index::{GroupIndex, NodeIndex, PerGroup, PerNode, PerUnit, UnitIndex};
use super::indexed_input::{Facts, GroupFacts, Hold, Stuck};
use super::migration_pin::pins;
use super::needs::fit_for_failback;
use super::obstacle::obstacle;
use super::optional_moves::is_settled;
use super::preference::{ReadinessRank, best, better_than, rank};
use super::requires::stop_dependents;
use super::retries::guests_on;
use super::start_conditions::{WaitsFor, awaited, waits_for};
use super::stop_order::stops_after;
use crate::data::packet::GroupPhase;
use crate::model::{Failback, OnDiskError};
use crate::rules::invariant;
use crate::types::id::NodeId;

/// Every decision, by position of the group.
pub(super) struct Settlement<'a> {
    pub(super) decisions: PerGroup<Decision<'a>>,
    pub(super) units: PerUnit<Unit>,
    pub(super) board: Occupancy,
}

pub(super) struct Decision<'a> {
    pub(super) node: Option<&'a NodeId>,
    pub(super) why: Why,
    /// A group that it avoids but shares the node with anyway.
    pub(super) shares: Option<GroupIndex>,
    pub(super) waits_for: Option<WaitsFor<'a>>,
    /// Nothing may be granted, whatever `waits_for` says.
    pub(super) wait: bool,
    /// It is to stop where it is, once this group has stopped.
    pub(super) stops_after: Option<GroupIndex>,
    /// It requires this group, directly or not, and stops because that one does.
    pub(super) stops_for: Option<GroupIndex>,
    pub(super) pin_finished: Option<String>,
    /// Position of the unit it was placed with, or stands apart from.
    pub(super) unit: UnitIndex,
}

/// Which rule decided.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Why {
    Maintenance,
    Stopped,
    /// Nothing can be taken from the owner.
    Stuck(Stuck),
    /// It must run with that group, which is stuck.
    MateStuck(GroupIndex),
    /// It must run with that group, which is down.
    MateDown(GroupIndex),
    NoCommonNode,
    /// H36: it may move on silence, but no other node can run it.
    NobodyTakesOver,
    /// No node is possible.
    Blocked,
    /// `initdead`.
    Awaits(NodeIndex),
    Pinned,
    /// It runs there already.
    Stays,
    /// It went to the best available node.
    Best,
    Failback,
    /// Its copy of the data on that node has gone bad, and the chosen node has a good one.
    BetterCopy(NodeIndex),
    /// An external fault keeps it from working on that node, but not on the chosen one.
    WorksHere(NodeIndex),
    /// It makes room for that group.
    GivesWay(GroupIndex),
}

pub(super) fn settle<'a>(facts: &Facts<'a>) -> Settlement<'a> {
    let units = units(facts);
    invariant!(
        units.iter().map(|it| it.core.len() + it.apart.len()).sum::<usize>() == facts.groups.len(),
        "a group is in no unit, or in two"
    );
    let mut board = Occupancy::new(facts, &units);
    let maintenance = facts.situation.intents.maintenance.is_some();
    let mut decisions: PerGroup<Decision<'a>> = facts
        .groups
        .indices()
        .map(|group| Decision {
            node: facts.situation.grants.get(facts.group_id(group)).map(|grant| &grant.owner),
            why: Why::Maintenance,
            shares: None,
            waits_for: None,
            // A grant that was ending is not given back during maintenance either.
            wait: facts.situation.intents.in_maintenance(facts.group_id(group))
                && facts.groups[group].ends(),
            stops_after: None,
            stops_for: None,
            pin_finished: None,
            unit: UnitIndex::default(),
        })
        .collect();
    for (number, unit) in units.indexed() {
        for group in unit.core.iter().chain(unit.apart.iter().map(|(group, _)| group)) {
            decisions[*group].unit = number;
        }
    }
    if maintenance {
        return Settlement { decisions, units, board };
    }
    for unit in units.iter() {
        for (group, apart) in &unit.apart {
            let (node, why) = apart_from_unit(facts, *group, *apart);
            decisions[*group].why = why;
            decisions[*group].node = node;
            let node = node.and_then(|node| facts.node(node));
            let meets_on = unit.meets_on.filter(|_| matches!(apart, Apart::MateStuck(_)));
            let node = node.map(|present| meets_on.unwrap_or(present));
            // A group that an operator stopped stays on the board only if its stop is stuck.
            if *apart != Apart::Stopped {
                board.put(*group, node);
            }
        }
    }
    let pins = pins(facts, &units, &mut board);
    let pinned: PerUnit<Option<NodeIndex>> = pins.iter().map(|pins| pins.target).collect();
    let (present, whys) = place_units(facts, &units, &mut board, &pinned);
    for (number, unit) in units.indexed() {
        for group in &unit.core {
            let decision = &mut decisions[*group];
            let here = &facts.groups[*group];
            decision.why = whys[number].unwrap_or(Why::Blocked);
            decision.node = present[number].map(|node| facts.nodes[node].id);
            if let (None, Hold::Silence(owner)) = (present[number], here.hold) {
                decision.node = Some(facts.nodes[owner].id);
                decision.why = Why::NobodyTakesOver;
            }
            decision.wait = matches!(decision.why, Why::Awaits(_));
            decision.shares = present[number].and_then(|node| board.avoided_on(number, node));
        }
        for guest in present[number].into_iter().flat_map(|node| guests_on(facts, unit, node)) {
            decisions[guest].node = present[number].map(|node| facts.nodes[node].id);
            decisions[guest].why = Why::Stays;
        }
    }

    stop_dependents(facts, &mut decisions);
    for group in decisions.indices() {
        if decisions[group].node.is_some()
            && leaves(facts, &decisions, group)
            && decisions[group].why != Why::NobodyTakesOver
            && !matches!(decisions[group].why, Why::Stuck(_))
        {
            decisions[group].waits_for = waits_for(facts, &decisions, group);
        }
    }
    for (group, first) in stops_after(facts, &decisions) {
        decisions[group].stops_after = Some(first);
    }
    for (group, text) in pins.into_iter().flat_map(|pins| pins.finished) {
        decisions[group].pin_finished = Some(text);
    }
    Settlement { decisions, units, board }
}

/// The node of each unit, and the rule that chose it.
fn place_units(
    facts: &Facts<'_>,
    units: &PerUnit<Unit>,
    board: &mut Occupancy,
    pinned: &PerUnit<Option<NodeIndex>>,
) -> (PerUnit<Option<NodeIndex>>, PerUnit<Option<Why>>) {
    // A unit counts where it will be, however far its groups have got with their stops and starts.
    let stood: PerUnit<Option<NodeIndex>> =
        units.iter().map(|unit| present_place(facts, unit)).collect();
    for (number, unit) in units.indexed() {
        let place = stood[number].filter(|_| is_settled(facts, unit)).or(unit.destination);
        let mut possible = unit.possible.indices().filter(|node| unit.possible[*node]);
        let only = possible.next().filter(|_| possible.next().is_none() && is_settled(facts, unit));
        for group in &unit.core {
            board.put(*group, pinned[number].or(place).or(stood[number]).or(only));
        }
    }

    board.has_undecided_conflict = units.indexed().any(|(number, unit)| {
        unit.is_undecided && stood[number].is_some_and(|at| board.avoided_on(number, at).is_some())
    });

    // Groups that avoid each other make room in turn. Every such move resolves a conflict and
    // creates none, so this converges, usually in two or three rounds.
    let rounds = if board.anything_avoided() { units.len() + 1 } else { 1 };
    let mut chosen = stood.clone();
    let mut has_reconsidered = units.each(false);
    let mut whys: PerUnit<Option<Why>> = units.each(None);
    for _ in 0..rounds {
        let mut changed = false;
        for (number, unit) in units.indexed() {
            // A group that it avoided has left a better node since. It may choose again, once.
            let is_displaced = matches!(whys[number], Some(Why::GivesWay(_) | Why::Best));
            if let Some(node) = chosen[number].filter(|_| is_displaced && !has_reconsidered[number])
            {
                let is_better = |at| Some(at) == stood[number] || rank(unit, at) < rank(unit, node);
                let free = board.free(units, number);
                if free.indices().any(|at| free[at] && is_better(at)) {
                    (chosen[number], whys[number]) = (stood[number], None);
                    (has_reconsidered[number], changed) = (true, true);
                }
            }

            let (node, why) = place_unit(facts, units, number, board, chosen[number], pinned);
            invariant!(
                node.is_none_or(|node| unit.possible[node]),
                "a unit is placed on a node that cannot run it"
            );
            if node != chosen[number] || whys[number].is_none() {
                whys[number] = Some(why);
            }
            changed |= node != chosen[number];
            chosen[number] = node;
            for group in &unit.core {
                board.put(*group, node);
            }
        }
        if !changed {
            break;
        }
    }
    (chosen, whys)
}

/// Whether a group will change: it has no grant, its grant is ending, or it is to move or stop.
pub(super) fn leaves(
    facts: &Facts<'_>,
    decisions: &PerGroup<Decision<'_>>,
    group: GroupIndex,
) -> bool {
    let owner = facts.situation.grants.get(facts.group_id(group)).map(|grant| &grant.owner);
    !facts.groups[group].held
        || decisions[group].node != owner
        || decisions[group].stops_for.is_some()
}

/// A group that is not placed with its unit: where it stays, if anywhere.
fn apart_from_unit<'a>(
    facts: &Facts<'a>,
    group: GroupIndex,
    apart: Apart,
) -> (Option<&'a NodeId>, Why) {
    let here = &facts.groups[group];
    match apart {
        Apart::Stopped => (None, Why::Stopped),
        Apart::Maintenance => (facts.maintained_on(group), Why::Maintenance),
        Apart::Stuck(why) => {
            let owner = match here.hold {
                Hold::Stuck { owner, .. } => Some(owner),
                _ => None,
            };
            (owner, Why::Stuck(why))
        }
        Apart::MateStuck(mate) => {
            // One that has stopped for a group that it requires starts again beside its bases.
            let has_bases = |node: &NodeIndex| {
                mates(facts, group).all(|base| facts.groups[base].home() == Some(*node))
            };
            let stays = here
                .owned_by()
                .or(here.returns_to.filter(has_bases))
                .filter(|node| obstacle(facts, group, *node).is_none());
            let stays = match here.hold {
                Hold::Silence(node) => Some(node),
                _ => stays,
            };
            (stays.map(|node| facts.nodes[node].id), Why::MateStuck(mate))
        }
        Apart::MateDown(mate) => (None, Why::MateDown(mate)),
        Apart::NoCommonNode | Apart::Guest => (None, Why::NoCommonNode),
    }
}

/// Where a unit is now: on the leading group's node, or on any group's that all could share. Once a
/// part of it has arrived at the leading group's destination, the rest follows.
fn present_place(facts: &Facts<'_>, unit: &Unit) -> Option<NodeIndex> {
    let groups = || unit.core.iter().map(|group| &facts.groups[*group]);
    // A group that only stops for a base keeps its place.
    let held =
        || groups().filter(|group| group.held || group.pauses).filter_map(GroupFacts::owned_by);
    let leader = groups().next()?;
    let is_reached = |node: &NodeIndex| {
        held().any(|at| at == *node) || (leader.returns_to == Some(*node) && unit.is_to_move)
    };
    let reached = leader.destination.filter(is_reached);
    let earlier = groups().filter_map(GroupFacts::home);
    // A group that requires one on another node would restart even if that one came to it.
    let restarts_anyway = |group: &GroupFacts<'_>| {
        groups().any(|it| {
            group.spec.requires.contains(&it.spec.id) && it.held && it.owner() != group.owner()
        })
    };
    let undisturbed = groups().filter(|it| (it.held || it.pauses) && !restarts_anyway(it));
    let undisturbed = undisturbed.filter_map(GroupFacts::owned_by);
    let mut places = reached.into_iter().chain(undisturbed).chain(held()).chain(earlier);
    places.find(|node| unit.possible[*node])
}

/// Whether the unit fails back by itself. Its leading group decides.
pub(super) fn goes_home(facts: &Facts<'_>, unit: &Unit) -> bool {
    unit.core.first().is_some_and(|leader| facts.groups[*leader].spec.failback == Failback::Auto)
}

/// The unit's group whose data have gone bad on its node and that should therefore move, with the
/// node's report. A copy that was not checked yet does not count as bad.
pub(super) fn lost_its_copy<'a>(
    facts: &Facts<'a>,
    unit: &Unit,
    node: NodeIndex,
) -> Option<(GroupIndex, &'a str)> {
    unit.core.iter().find_map(|at| {
        let group = &facts.groups[*at];
        let moves = group.spec.on_disk_error == OnDiskError::Move
            && group.owned_by() == Some(node)
            && !matches!(group.phase, GroupPhase::Unknown | GroupPhase::Starting);
        facts.unsuitable_nodes(*at, node).filter(|_| moves).map(|why| (*at, why))
    })
}

/// The nodes that are better for a unit than its present one, once an external fault has kept one
/// of its groups from working for long enough.
fn where_it_works(
    facts: &Facts<'_>,
    unit: &Unit,
    present: NodeIndex,
    free: &PerNode<bool>,
) -> PerNode<bool> {
    let waits = |group: &&GroupIndex| facts.groups[**group].owned_by() == Some(present);
    let waiting: Vec<(GroupIndex, Hindered)> = unit
        .core
        .iter()
        .filter(waits)
        .filter_map(|group| Some((*group, facts.groups[*group].hindered?)))
        .collect();
    let works = |node: NodeIndex| {
        waiting.iter().all(|(group, how_long)| {
            let says = facts.word(*group, node).and_then(|word| word.eligible);
            says == Some(true) || *how_long == Hindered::Long
        })
    };
    let nodes = free.indexed();
    nodes.map(|(at, free)| *free && at != present && !waiting.is_empty() && works(at)).collect()
}

fn place_unit(
    facts: &Facts<'_>,
    units: &PerUnit<Unit>,
    number: UnitIndex,
    board: &Occupancy,
    present: Option<NodeIndex>,
    pinned: &PerUnit<Option<NodeIndex>>,
) -> (Option<NodeIndex>, Why) {
    let unit = &units[number];
    if unit.core.is_empty() {
        return (None, Why::Blocked);
    }
    if let Some(pinned) = pinned[number] {
        return (Some(pinned), Why::Pinned);
    }
    let free = board.free(units, number);
    let hosts = board.load_beside(unit);
    let roomy = best(unit, &free, &hosts);
    if let Some(present) = present {
        if unit.restraint.is_some() {
            return (Some(present), Why::Stays);
        }
        let is_settled = is_settled(facts, unit);
        let may_go = |node: NodeIndex| {
            !is_settled
                || (!unit.is_undecided
                    && unit.readiness[node] == ReadinessRank::NoObjection
                    && !board.is_reserved(facts, number, node))
        };
        if let Some(other) = roomy.filter(|other| !free[present] && may_go(*other))
            && let Some(group) = board.must_give_way(facts, units, pinned, number, present)
        {
            return (Some(other), Why::GivesWay(group));
        }
        if lost_its_copy(facts, unit, present).is_some() {
            let elsewhere: PerNode<bool> =
                free.indexed().map(|(node, free)| *free && node != present).collect();
            if let Some(other) = best(unit, &elsewhere, &hosts) {
                return (Some(other), Why::BetterCopy(present));
            }
        }
        if let Some(other) = best(unit, &where_it_works(facts, unit, present, &free), &hosts) {
            return (Some(other), Why::WorksHere(present));
        }
        let free = fit_for_failback(facts, unit, &free);
        let better = better_than(facts, unit, present, &free);
        let fails_back = goes_home(facts, unit) && !(is_settled && board.awaits_conflict(number));
        return match better.filter(|node| fails_back && may_go(*node)) {
            Some(better) => (Some(better), Why::Failback),
            None => (Some(present), Why::Stays),
        };
    }
    let Some(node) = roomy.or_else(|| best(unit, &unit.possible, &hosts)) else {
        return (None, Why::Blocked);
    };
    match awaited(facts, unit, node) {
        Some(absent) => (None, Why::Awaits(absent)),
        None => (Some(node), Why::Best),
    }
}
