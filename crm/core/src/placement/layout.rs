//! Gives each member of a family its node, without any choice to stop a group.
//!
//! A group keeps its node while it can run there beside its bases, unless a step has given it a
//! target. The other groups are placed around those.

use super::facts::{Control, Facts, Hold};
use super::families::{Family, colocated, keep_while};
use super::index::{GroupIndex, NodeIndex, PerNode, Places};
use super::obstacle::{lacking_needs, lasting};
use super::preference::Unit;
use super::roles::Roles;
use super::situation::NodeSituation;
use crm_collections::SortedSet;
use std::cmp::Reverse;

/// What the placement of one family reads.
#[derive(Clone, Copy)]
pub(super) struct Scope<'s, 'a> {
    pub(super) facts: &'s Facts<'a>,
    pub(super) family: &'s Family,
    /// How many groups of other families each node has.
    pub(super) load: &'s PerNode<usize>,
}

#[derive(Clone, Default)]
pub(super) struct Layout {
    pub(super) places: Places,
    /// The groups that wait for an absent node that they prefer (`initdead`).
    pub(super) awaited: Places,
}

impl Layout {
    pub(super) fn node(&self, group: GroupIndex) -> Option<NodeIndex> {
        self.places.get(&group).copied()
    }

    /// The load of the nodes, including this family.
    pub(super) fn load(&self, scope: Scope<'_, '_>) -> PerNode<usize> {
        let mut load = scope.load.clone();
        self.places.values().for_each(|node| load[*node] += 1);
        load
    }
}

pub(super) fn arrange(scope: Scope<'_, '_>, roles: &Roles, targets: &Places) -> Layout {
    let mut draft = Draft { scope, roles, layout: Layout::default() };
    draft.keep_places(targets);
    draft.place_the_others();
    draft.layout
}

struct Draft<'s, 'a> {
    scope: Scope<'s, 'a>,
    roles: &'s Roles,
    layout: Layout,
}

impl Draft<'_, '_> {
    fn keep_places(&mut self, targets: &Places) {
        let Scope { facts, family, .. } = self.scope;
        for group in family.members.iter().copied() {
            let state = &facts.groups[group];
            let node = match state.control {
                Control::Placement => {
                    let may_go_to = |node: &NodeIndex| {
                        self.can_run(group, *node)
                            || (facts.is_paused(*node) && lasting(facts, group, *node).is_none())
                    };
                    let own = state.held_on().or_else(|| facts.returns_to(group));
                    let target = targets.get(&group).copied().filter(may_go_to);
                    target.or_else(|| own.filter(|node| self.can_run(group, *node)))
                }
                _ => facts.fixed_on(group).and_then(|owner| facts.node(owner)),
            };
            self.layout.places.extend(node.map(|node| (group, node)));
        }

        let lacks_base = |draft: &Self, group: GroupIndex, node: NodeIndex| {
            let state = &facts.groups[group];
            let is_allowed = |base: &GroupIndex| {
                draft.allows(*base, group, node) || draft.waits_to_meet(*base, group, node)
            };
            state.control == Control::Placement && !state.bases.iter().all(is_allowed)
        };
        loop {
            let places = self.layout.places.iter();
            let lost = places.filter(|(group, node)| lacks_base(self, **group, **node));
            let lost = SortedSet::from_iter(lost.map(|(group, _)| *group));
            if lost.is_empty() {
                return;
            }
            self.layout.places.retain(|group, _| !lost.contains(group));
        }
    }

    fn can_run(&self, group: GroupIndex, node: NodeIndex) -> bool {
        self.roles.obstacle(self.scope.facts, group, node).is_none()
    }

    /// Whether the place of `base` lets a group that runs with it be on this node.
    fn allows(&self, base: GroupIndex, group: GroupIndex, node: NodeIndex) -> bool {
        let facts = self.scope.facts;
        let is_beside = self.layout.node(base) == Some(node);
        if facts.fixed_on(base).is_none() {
            return is_beside;
        }
        // With a base that cannot be moved, a dependent stays as it is.
        facts.groups[group].held_on() == Some(node)
            || (is_beside && facts.returns_to(group) == Some(node))
    }

    /// An edit has tied two groups on different nodes. Both stay until it is known which can move,
    /// and until the groups that start have done so, because they may yet have to make room.
    fn waits_to_meet(&self, base: GroupIndex, group: GroupIndex, node: NodeIndex) -> bool {
        let Scope { facts, family, .. } = self.scope;
        let base_node = self.layout.node(base);
        facts.groups[group].held_on() == Some(node)
            && base_node.is_some()
            && base_node == facts.groups[base].held_on()
            && facts.destination(group).is_none_or(|destination| destination == node)
            && (family.is_undecided(facts) || (facts.is_running(group) && family.starts(facts)))
    }

    /// Those of the groups that could be on this node together with their bases.
    fn fitting(&self, groups: &[GroupIndex], node: NodeIndex) -> SortedSet<GroupIndex> {
        let mut fitting =
            groups.iter().copied().filter(|group| self.can_run(*group, node)).collect();
        keep_while(&mut fitting, |group, fitting| {
            let mut bases = self.scope.facts.groups[group].bases.iter();
            bases.all(|base| fitting.contains(base) || self.allows(*base, group, node))
        });
        fitting
    }

    fn place_the_others(&mut self) {
        let Scope { facts, family, .. } = self.scope;
        let mut order = family.members.clone();
        order.retain(|group| {
            facts.groups[*group].control == Control::Placement && self.layout.node(*group).is_none()
        });
        if order.is_empty() {
            return;
        }

        // A group that can run nowhere ties no others together. One that has no choice goes first,
        // so that the groups that avoid it see where it is.
        let fitting = Vec::from_iter(facts.nodes.indices().map(|node| self.fitting(&order, node)));
        let choices =
            |group: &GroupIndex| fitting.iter().filter(|on_node| on_node.contains(group)).count();
        order.retain(|group| choices(group) > 0);
        order.sort_by_cached_key(|group| choices(group) > 1);

        let mut open = SortedSet::from_iter(order.iter().copied());
        let mut load = self.layout.load(self.scope);
        for first in order {
            while open.contains(&first) {
                let unit = Unit::of(facts, colocated(facts, first, |other| open.contains(&other)));
                let Some((node, groups)) = self.best_node(&unit, &load) else {
                    open.retain(|group| !unit.groups.contains(group));
                    continue;
                };

                open.retain(|group| !groups.contains(group));
                let on = |node: NodeIndex| groups.iter().map(move |group| (*group, node));
                match self.awaited(&unit, node) {
                    Some(absent) => self.layout.awaited.extend(on(absent)),
                    None => {
                        self.layout.places.extend(on(node));
                        load[node] += groups.len();
                    }
                }
            }
        }
    }

    /// The best node for as many of the unit's groups as possible, and those groups.
    fn best_node(
        &self,
        unit: &Unit,
        load: &PerNode<usize>,
    ) -> Option<(NodeIndex, SortedSet<GroupIndex>)> {
        let nodes = self.scope.facts.nodes.indices();
        let candidates = nodes.map(|node| (node, self.fitting(&unit.groups, node)));
        candidates.filter(|(_, groups)| !groups.is_empty()).min_by_key(|(node, groups)| {
            (self.drawbacks(groups, *node), unit.order(self.scope.facts, *node, load))
        })
    }

    fn drawbacks(&self, groups: &SortedSet<GroupIndex>, node: NodeIndex) -> Drawbacks {
        let facts = self.scope.facts;
        let states = || groups.iter().map(|group| &facts.groups[*group]);
        let not_failed =
            || groups.iter().copied().filter(|group| !facts.has_failed_on(*group, node));

        let mut priorities =
            Vec::from_iter(not_failed().map(|group| facts.groups[group].spec.priority));
        priorities.sort_by_key(|priority| Reverse(*priority));
        let mut avoided = states().flat_map(|state| &state.avoided);
        Drawbacks {
            kept_running: Reverse(states().filter(|state| state.held_on() == Some(node)).count()),
            priorities: Reverse(priorities),
            has_bad_copy: groups.iter().any(|group| facts.bad_copy(*group, node).is_some()),
            unmet_needs: not_failed().flat_map(|group| lacking_needs(facts, group, node)).count(),
            with_retries: Reverse(groups.len()),
            meets_avoided: avoided.any(|other| self.is_or_will_be_on(*other, node)),
            is_new: states().all(|state| state.owned_by() != Some(node)),
        }
    }

    /// A group that waits to join its base may end up on either node.
    fn is_or_will_be_on(&self, group: GroupIndex, node: NodeIndex) -> bool {
        let Some(own) = self.layout.node(group) else { return false };
        let mut bases = self.scope.facts.groups[group].bases.iter();
        own == node || bases.any(|base| self.layout.node(*base) == Some(node))
    }

    /// The absent node that a unit without any grant so far waits for: one that it prefers over the
    /// best available node. A group that has run is never kept down for this.
    fn awaited(&self, unit: &Unit, best: NodeIndex) -> Option<NodeIndex> {
        let facts = self.scope.facts;
        let is_first_start = unit.groups.iter().all(|group| {
            let state = &facts.groups[*group];
            state.hold == Hold::Nobody
                && state.failures.is_none()
                && state.spec.follow.is_none()
                && state.bases.iter().all(|base| self.layout.node(*base).is_none())
        });
        if !is_first_start {
            return None;
        }
        unit.prefer.iter().copied().find(|node| {
            facts.nodes[*node].situation == NodeSituation::Awaited
                && unit.rank(facts, *node) < unit.rank(facts, best)
                && unit.groups.iter().all(|group| lasting(facts, *group, *node).is_none())
        })
    }
}

/// How well a node suits groups that need one. Compared field by field, and lower is better.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Drawbacks {
    kept_running: Reverse<usize>,
    /// Of the groups that can run there and have not failed there, the highest first.
    priorities: Reverse<Vec<i32>>,
    has_bad_copy: bool,
    unmet_needs: usize,
    with_retries: Reverse<usize>,
    meets_avoided: bool,
    /// None of the groups is still stopping there.
    is_new: bool,
}
