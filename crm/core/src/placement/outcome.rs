//! R36: which groups a set of targets would leave served, if every start succeeds, and at what
//! cost. Every rule that may stop a working group asks this, and predicts nothing itself.

use super::facts::{Control, Facts};
use super::families::{colocated, keep_while, with_dependents};
use super::index::{GroupIndex, NodeIndex, Places};
use super::layout::{Layout, Scope, arrange};
use super::obstacle::lacking_needs;
use super::preference::Unit;
use super::roles::{Roles, followed_primary};
use crate::data::packet::GroupPhase;
use crm_collections::SortedSet;

#[derive(Clone)]
pub(super) struct Outcome {
    /// Where the groups belong now, by the roles that the nodes report.
    pub(super) next: Layout,
    /// Where they will be once the followers have joined a new primary.
    pub(super) end: Layout,
    pub(super) roles: Roles,
    /// The groups that go on as they are.
    pub(super) untouched: SortedSet<GroupIndex>,
    pub(super) served: SortedSet<GroupIndex>,
}

/// What keeps clients from their service. Compared field by field.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Faults {
    pub(super) unserved: usize,
    /// On a node that has lost the group's data, or has a lasting external fault.
    pub(super) impaired: usize,
    pub(super) unmet_needs: usize,
}

/// Compared field by field. Each step that placement chooses by itself lowers it, so steps end.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Cost {
    faults: Faults,
    /// A primary and its address come before the readers.
    faults_of_readers: Faults,
    with_otherwise_role: usize,
    shared_nodes: usize,
    /// How far the units with `failback: auto` are from their first choice.
    rank: usize,
    /// The same for followers, which must not keep their primary from failing back.
    rank_of_followers: usize,
}

impl Cost {
    pub(super) fn faults(self) -> [Faults; 2] {
        [self.faults, self.faults_of_readers]
    }

    pub(super) fn without_ranks(self) -> Cost {
        Cost { rank: 0, rank_of_followers: 0, ..self }
    }
}

/// Why a group is not served.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Unserved {
    NoNode,
    FailedThere,
    /// R34: it waits for the stop of a resource.
    HeldUp,
    /// It needs this group to start, or to run beside.
    Lacks(GroupIndex),
    /// It cannot be moved, and its base or its role is elsewhere.
    LeftBehind,
}

pub(super) fn outcome(scope: Scope<'_, '_>, targets: &Places) -> Outcome {
    let facts = scope.facts;
    let next = arrange(scope, &Roles::default(), targets);
    let (end, roles) = match Roles::expected(facts, &next.places) {
        Some(roles) => (arrange(scope, &roles, targets), roles),
        None => (next.clone(), Roles::default()),
    };

    let mut untouched = SortedSet::from_iter(end.places.keys().copied());
    keep_while(&mut untouched, |group, untouched| {
        let (state, node) = (&facts.groups[group], end.places[&group]);
        let stays = state.held_on() == Some(node) && !roles.changes_on(facts, group, node);
        facts.fixed_on(group).is_some()
            || (stays && state.requires.iter().all(|base| untouched.contains(base)))
    });

    let mut served = SortedSet::from_iter(end.places.keys().copied());
    let mut outcome = Outcome { next, end, roles, untouched, served: SortedSet::new() };
    keep_while(&mut served, |group, served| {
        outcome.why_unserved_among(facts, group, served).is_none()
    });
    outcome.served = served;
    outcome
}

impl Outcome {
    pub(super) fn why_unserved(&self, facts: &Facts<'_>, group: GroupIndex) -> Option<Unserved> {
        self.why_unserved_among(facts, group, &self.served)
    }

    fn why_unserved_among(
        &self,
        facts: &Facts<'_>,
        group: GroupIndex,
        served: &SortedSet<GroupIndex>,
    ) -> Option<Unserved> {
        let state = &facts.groups[group];
        let Some(node) = self.end.node(group) else { return Some(Unserved::NoNode) };
        let is_beside = |base: &GroupIndex| self.end.node(*base) == Some(node);

        if facts.fixed_on(group).is_some() {
            let is_intact = state.phase != GroupPhase::StopFailed
                && state.bases.iter().all(is_beside)
                && !self.roles.changes_on(facts, group, node);
            return (!is_intact).then_some(Unserved::LeftBehind);
        }
        if self.untouched.contains(&group) {
            return None;
        }

        if facts.has_failed_on(group, node) {
            return Some(Unserved::FailedThere);
        }
        if facts.situation.held_up.contains_key(&state.spec.id) {
            return Some(Unserved::HeldUp);
        }
        let is_missing = |base: &GroupIndex| !is_beside(base) || !served.contains(base);
        if let Some(base) = state.bases.iter().copied().find(is_missing) {
            return Some(Unserved::Lacks(base));
        }
        let mut earlier = state.starts_after.iter().copied();
        earlier.find(|other| !self.will_run(facts, *other, served)).map(Unserved::Lacks)
    }

    /// Whether the groups that start after this one can count on it.
    fn will_run(
        &self,
        facts: &Facts<'_>,
        group: GroupIndex,
        served: &SortedSet<GroupIndex>,
    ) -> bool {
        if !self.untouched.contains(&group) {
            return served.contains(&group);
        }
        // The step that has brought it here counted on its start, so the next one must do the same.
        let is_in_step = facts.groups[group].target.is_some_and(|target| target.step.is_some());
        let is_doubtful = facts.fixed_on(group).is_some()
            || facts.is_blocked(group)
            || (facts.is_retried(group) && !is_in_step);
        facts.is_running(group) || !is_doubtful
    }

    /// The first group that this one starts after, and that will not run.
    pub(super) fn missing_base(&self, facts: &Facts<'_>, group: GroupIndex) -> Option<GroupIndex> {
        let mut bases = facts.groups[group].starts_after.iter().copied();
        bases.find(|base| !self.will_run(facts, *base, &self.served))
    }

    /// The groups that stop here, and that `before` leaves alone.
    pub(super) fn interrupted<'s>(
        &'s self,
        before: &'s Outcome,
    ) -> impl Iterator<Item = GroupIndex> + 's {
        before.untouched.difference(&self.untouched).copied()
    }

    /// The group, and the served groups that `runs_with` ties to it.
    pub(super) fn unit_of(&self, facts: &Facts<'_>, group: GroupIndex) -> Unit {
        let counts = |other| self.served.contains(&other) && facts.fixed_on(other).is_none();
        Unit::of(facts, colocated(facts, group, counts))
    }

    /// The units of the served groups that placement may move, each with its node.
    pub(super) fn units(&self, scope: Scope<'_, '_>) -> Vec<(Unit, NodeIndex)> {
        let (mut units, mut seen) = (Vec::new(), SortedSet::<GroupIndex>::new());
        for group in scope.family.members.iter().copied() {
            let is_movable = self.served.contains(&group) && scope.facts.fixed_on(group).is_none();
            if is_movable && !seen.contains(&group) {
                let unit = self.unit_of(scope.facts, group);
                seen.extend(&unit.groups);
                units.push((unit, self.end.places[&group]));
            }
        }
        units
    }

    /// The served groups of other units on this node that the unit avoids.
    pub(super) fn avoided_on<'s>(
        &'s self,
        facts: &'s Facts<'_>,
        unit: &'s Unit,
        node: NodeIndex,
    ) -> impl Iterator<Item = GroupIndex> + 's {
        let avoided = unit.groups.iter().flat_map(|group| &facts.groups[*group].avoided);
        avoided.copied().filter(move |other| {
            self.end.node(*other) == Some(node)
                && self.served.contains(other)
                && !unit.groups.contains(other)
        })
    }

    pub(super) fn faults_of(&self, facts: &Facts<'_>, group: GroupIndex) -> Faults {
        let state = &facts.groups[group];
        let Some(node) = self.end.node(group).filter(|_| self.served.contains(&group)) else {
            let unserved = usize::from(state.control != Control::Stopped);
            return Faults { unserved, ..Faults::default() };
        };
        let has_fault = state.external_fault.is_some() || facts.lost_copy(group).is_some();
        Faults {
            unserved: 0,
            impaired: usize::from(has_fault && state.owned_by() == Some(node)),
            unmet_needs: lacking_needs(facts, group, node).count(),
        }
    }

    pub(super) fn cost(&self, scope: Scope<'_, '_>) -> Cost {
        let (facts, mut cost) = (scope.facts, Cost::default());
        let readers = readers(facts, &scope.family.members);
        for group in scope.family.members.iter().copied() {
            let faults = self.faults_of(facts, group);
            let sum = match readers.contains(&group) {
                true => &mut cost.faults_of_readers,
                false => &mut cost.faults,
            };
            sum.unserved += faults.unserved;
            sum.impaired += faults.impaired;
            sum.unmet_needs += faults.unmet_needs;
        }

        for (unit, node) in self.units(scope) {
            let groups = || unit.groups.iter().copied();
            cost.with_otherwise_role +=
                groups().filter(|group| self.roles.is_substitute(facts, *group, node)).count();
            cost.shared_nodes += self.avoided_on(facts, &unit, node).count();

            let rank = if unit.fails_back(facts) { unit.better_than(facts, node).len() } else { 0 };
            if groups().any(|group| facts.groups[group].spec.follow.is_some()) {
                cost.rank_of_followers += rank;
            } else {
                cost.rank += rank;
            }
        }
        cost
    }
}

/// The groups that follow another role of these primaries, and the groups that depend on those.
pub(super) fn readers(facts: &Facts<'_>, primaries: &[GroupIndex]) -> Vec<GroupIndex> {
    let is_reader = |group: &GroupIndex| followed_primary(facts, *group).is_none();
    let followers = primaries.iter().flat_map(|group| &facts.groups[*group].followers);
    let readers = followers.copied().filter(is_reader);
    readers.flat_map(|reader| with_dependents(facts, reader)).filter(is_reader).collect()
}
