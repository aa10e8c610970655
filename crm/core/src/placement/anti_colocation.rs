//! `avoids`: groups that must not share a node as long as another is available. It applies both
//! ways.

use super::colocation::Unit;
use super::followers::awaits_followers;
use super::index::{GroupIndex, NodeIndex, PerGroup, PerNode, PerUnit, UnitIndex};
use super::indexed_input::{Facts, GroupFacts, Hold};
use super::needs::may_leave_for_a_need;
use super::obstacle::obstacle;
use super::optional_moves::{awaits_rolling_restart, is_settled, stays_on, works_on};
use super::preference::{best, rank};
use super::start_conditions::waits_in_vain;
use crate::data::status::Obstacle;
use crate::model::Failback;
use crate::types::id::GroupId;
use crate::types::id::Stamp;
use std::cmp::{Ordering, Reverse};

/// Where every group is, while the units are placed one by one.
pub(super) struct Occupancy {
    /// Node of each group: its present one, until its unit has been placed.
    pub(super) at: PerGroup<Option<NodeIndex>>,
    /// How many groups each node hosts.
    pub(super) hosts: PerNode<usize>,
    /// What each group adds to `hosts`: nothing for a retry that cannot begin.
    load: PerGroup<usize>,
    /// The groups that are down until an operator starts their base, and their part of `hosts`.
    is_waiting: PerGroup<bool>,
    waiting: PerNode<usize>,
    /// The unit of each group; `None` for groups that are not placed with one.
    pub(super) unit_of: PerGroup<Option<UnitIndex>>,
    /// Groups of other units that a unit avoids, or that avoid it.
    avoided: PerUnit<Vec<GroupIndex>>,
    /// An undecided unit shares its node with a group that it avoids. All conflicts are resolved
    /// together, so that the order of the nodes' answers does not decide who goes where.
    pub(super) has_undecided_conflict: bool,
}

impl Occupancy {
    pub(super) fn new(facts: &Facts<'_>, units: &PerUnit<Unit>) -> Occupancy {
        let at: PerGroup<Option<NodeIndex>> = facts
            .groups
            .indexed()
            .map(|(position, group)| match group.hold {
                _ if facts.is_stopped(position) && group.phase.is_stopped() => None,
                Hold::Owned(_) if facts.is_stopped(position) => None,
                Hold::Gone(_) | Hold::Silence(_) => None,
                _ => group.owner(),
            })
            .collect();
        let is_idle = |group| facts.is_retried(group) && waits_in_vain(facts, group);
        let load = facts.groups.indices().map(|group| usize::from(!is_idle(group))).collect();
        let mut hosts = facts.nodes.each(0);
        for node in at.iter().flatten() {
            hosts[*node] += 1;
        }
        let mut unit_of = facts.groups.each(None);
        let mut home = facts.groups.each(UnitIndex::default());
        for (position, unit) in units.indexed() {
            for group in &unit.core {
                unit_of[*group] = Some(position);
                home[*group] = position;
            }
            for (group, _) in &unit.apart {
                home[*group] = position;
            }
        }
        let mut avoided = units.each(Vec::new());
        for (one, group) in facts.groups.indexed() {
            for other in group.spec.avoids.iter().filter_map(|other| facts.group(other)) {
                // Groups that must run together cannot avoid one another.
                if home[one] != home[other] {
                    for (unit, group) in [(unit_of[one], other), (unit_of[other], one)] {
                        if let Some(unit) = unit
                            && !avoided[unit].contains(&group)
                        {
                            avoided[unit].push(group);
                        }
                    }
                }
            }
        }

        let waits = |group: &GroupFacts<'_>| {
            group.hold == Hold::Nobody
                && group.spec.starts_after.iter().any(|base| facts.situation.intents.stops(base))
        };
        let (is_waiting, waiting) = (facts.groups.iter().map(waits).collect(), facts.nodes.each(0));
        Occupancy {
            at,
            hosts,
            load,
            is_waiting,
            waiting,
            unit_of,
            avoided,
            has_undecided_conflict: false,
        }
    }

    pub(super) fn anything_avoided(&self) -> bool {
        self.avoided.iter().any(|groups| !groups.is_empty())
    }

    /// Whether the unit could take the node that a group in an undecided conflict will need.
    pub(super) fn awaits_conflict(&self, unit: UnitIndex) -> bool {
        self.has_undecided_conflict && !self.avoided[unit].is_empty()
    }

    /// Whether a group that the unit avoids will go to the node as soon as that has its role, or may
    /// return to it when a service has restarted.
    pub(super) fn is_reserved(&self, facts: &Facts<'_>, unit: UnitIndex, node: NodeIndex) -> bool {
        self.avoided[unit].iter().any(|group| {
            if self.at[*group].is_some() && awaits_rolling_restart(facts, &[*group]) {
                return true;
            }
            let Some(Obstacle::NoRole { service, .. }) = obstacle(facts, *group, node) else {
                return false;
            };
            let service = facts.situation.cluster.service(&service);
            let has_failed = facts.groups[*group].failures.is_some() && !facts.is_stopped(*group);
            stands_in(facts, *group)
                && (self.at[*group].is_some() || has_failed)
                && service.is_some_and(|it| it.nodes.contains(facts.nodes[node].id))
        })
    }

    /// How many other groups the unit would find on each node. Those that wait for an operator count
    /// only among themselves: a new coordinator may choose other nodes for them.
    pub(super) fn load_beside(&self, unit: &Unit) -> PerNode<usize> {
        let counts_all = unit.core.iter().all(|group| self.is_waiting[*group]);
        let mut hosts = self.hosts.clone();
        for (node, waiting) in self.waiting.indexed().filter(|_| !counts_all) {
            hosts[node] -= waiting;
        }

        let own = unit.core.iter().filter(|group| counts_all || !self.is_waiting[**group]);
        for (group, node) in own.filter_map(|it| Some((*it, self.at[*it]?))) {
            hosts[node] -= self.load[group];
        }
        hosts
    }

    /// Puts a group on a node, or on none.
    pub(super) fn put(&mut self, group: GroupIndex, node: Option<NodeIndex>) {
        let waiting = if self.is_waiting[group] { self.load[group] } else { 0 };
        if let Some(before) = self.at[group] {
            self.hosts[before] -= self.load[group];
            self.waiting[before] -= waiting;
        }
        if let Some(node) = node {
            self.hosts[node] += self.load[group];
            self.waiting[node] += waiting;
        }
        self.at[group] = node;
    }

    /// A group on this node which the unit avoids.
    pub(super) fn avoided_on(&self, unit: UnitIndex, node: NodeIndex) -> Option<GroupIndex> {
        self.avoided[unit].iter().copied().find(|group| self.at[*group] == Some(node))
    }

    /// Nodes that the unit could have without meeting a group that it avoids.
    pub(super) fn free(&self, units: &PerUnit<Unit>, unit: UnitIndex) -> PerNode<bool> {
        let mut free = units[unit].possible.clone();
        for node in self.avoided[unit].iter().filter_map(|group| self.at[*group]) {
            free[node] = false;
        }
        free
    }

    /// Whether the unit has to leave `node` to a group that it avoids.
    pub(super) fn must_give_way(
        &self,
        facts: &Facts<'_>,
        units: &PerUnit<Unit>,
        pinned: &PerUnit<Option<NodeIndex>>,
        unit: UnitIndex,
        node: NodeIndex,
    ) -> Option<GroupIndex> {
        let mut owners =
            units[unit].core.iter().filter_map(|group| facts.groups[*group].owned_by());
        let is_all_there = owners.all(|owner| owner == node);
        let is_settled = is_all_there && is_settled(facts, &units[unit]) && !units[unit].is_to_move;
        let has_arrived = units[unit]
            .core
            .iter()
            .any(|it| stays_on(facts, *it) == Some(node) && !facts.is_retried(*it));
        let is_doubtful = |other: &Unit| {
            other.is_undecided || other.core.iter().any(|group| may_move_on(facts, *group))
        };
        self.avoided[unit].iter().copied().filter(|group| self.at[*group] == Some(node)).find(
            |group| match self.unit_of[*group] {
                _ if has_arrived && facts.is_retried(*group) => false,
                _ if is_settled
                    && (self.has_undecided_conflict || may_not_stay(facts, *group, node)) =>
                {
                    false
                }
                Some(other) if is_settled && self.may_follow_away(facts, units, other, node) => {
                    false
                }
                Some(other) if pinned[other].is_some() => true,
                // It cannot be moved for now.
                None => !is_settled,
                Some(other) if is_settled && is_doubtful(&units[other]) => false,
                Some(other) if !self.free(units, other).any() => true,
                Some(other) => {
                    self.claim(facts, units, unit, node) < self.claim(facts, units, other, node)
                }
            },
        )
    }

    /// Whether the unit follows a service that is to stop, or whose primary may soon leave the node.
    fn may_follow_away(
        &self,
        facts: &Facts<'_>,
        units: &PerUnit<Unit>,
        unit: UnitIndex,
        node: NodeIndex,
    ) -> bool {
        let follows =
            units[unit].core.iter().filter_map(|it| facts.groups[*it].spec.follow.as_ref());
        let primaries = follows.filter_map(|it| facts.group(&GroupId::new(it.service.as_str())));
        let matters =
            |it: &GroupIndex| facts.is_stopped(*it) || facts.groups[*it].owned_by() == Some(node);
        primaries.filter(matters).any(|primary| {
            let mut others = facts.nodes.indices().filter(|other| *other != node);
            self.at[primary] != Some(node)
                || self.unit_of[primary].is_some_and(|it| !units[it].possible[node])
                || others.any(|other| awaits_followers(facts, primary, other))
        })
    }

    /// The strength of a unit's claim to a node that it shares with a unit that it avoids. The
    /// winner is not already leaving; then has the higher priority; then prefers this node the
    /// most; then would not fail back anyway; then was there first; then comes first in the file.
    fn claim(
        &self,
        facts: &Facts<'_>,
        units: &PerUnit<Unit>,
        number: UnitIndex,
        node: NodeIndex,
    ) -> ([bool; 2], i32, (Ordering, bool), Reverse<(bool, Stamp)>, Reverse<UnitIndex>) {
        let unit = &units[number];
        let groups = || unit.core.iter().map(|group| &facts.groups[*group]);
        let priority = groups().map(|group| group.spec.priority).max().unwrap_or_default();
        let free = self.free(units, number);
        let liking = best(unit, &free, &self.hosts)
            .map_or(Ordering::Greater, |other| rank(unit, other).cmp(&rank(unit, node)));
        let fails_back =
            liking.is_lt() && groups().next().is_some_and(|it| it.spec.failback == Failback::Auto);
        let arrived = groups().filter_map(|group| group.since).min();
        // A grant that ends or is given back gets a newer stamp. Judged by age alone, the decision
        // would reverse each time it is carried out.
        let is_split = groups().any(|group| group.held && group.owner() != Some(node));
        let ends = is_split || groups().any(GroupFacts::ends);
        let is_sent_away = unit.destination.is_some_and(|to| to != node);
        let leaves = groups().any(|group| group.ends() && group.owner() == Some(node));
        let arrived = (ends || arrived.is_none(), arrived.unwrap_or_default());
        (
            [!is_sent_away, !leaves],
            priority,
            (liking, !fails_back),
            Reverse(arrived),
            Reverse(number),
        )
    }
}

/// R36: a working group gives way only to one that has shown that it works there, and will stay.
fn may_not_stay(facts: &Facts<'_>, group: GroupIndex, node: NodeIndex) -> bool {
    facts.is_retried(group) || works_on(facts, group) != Some(node)
}

/// Whether the group may soon take its unit to another node.
fn may_move_on(facts: &Facts<'_>, group: GroupIndex) -> bool {
    let state = &facts.groups[group];
    let is_next =
        state.hold == Hold::Nobody && state.destination.is_some() && !waits_in_vain(facts, group);
    let is_starting = is_next || (state.held && !facts.is_running(group));
    is_starting
        || facts.is_retried(group)
        || stands_in(facts, group)
        || may_leave_for_a_need(facts, group)
}

/// Whether the group is with its `otherwise` role until a node has the role that it follows.
fn stands_in(facts: &Facts<'_>, group: GroupIndex) -> bool {
    let state = &facts.groups[group];
    let roles = state.spec.follow.as_ref().zip(state.followed.as_ref());
    roles.is_some_and(|(wanted, followed)| wanted.role != followed.role)
}
