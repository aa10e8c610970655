//! Finds the cause that the manual gives for the stop of a healthy group. It reads placement's
//! targets, but not its reasons.

use super::assignments::{Assignment, assignments};
use super::layout::{Follows, Layout, PRIMARY};
use super::planner::Answer;
use super::set::Set;
use super::state::{Role, State};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Cause {
    /// It cannot go on where it is.
    Forced,
    /// Its stop lets a group run, or have its needs, that otherwise could not.
    Rescue,
    /// A migration, a failback, `avoids` or a return to its role moves the group `mover`.
    Optional { mover: usize },
}

/// One state and placement's answer to it.
pub(super) struct Scene<'a> {
    layout: &'a Layout,
    state: &'a State,
    answer: &'a Answer,
    assignments: Vec<Assignment>,
}

impl<'a> Scene<'a> {
    pub(super) fn new(layout: &'a Layout, state: &'a State, answer: &'a Answer) -> Scene<'a> {
        Scene { layout, state, answer, assignments: assignments(layout, state) }
    }

    pub(super) fn cause(&self, group: usize) -> Option<Cause> {
        // A maintenance may end while the group runs, and its base is only starting.
        let mut bases = self.layout.groups[group].requires.iter();
        let lacks_base = self.state.runs(group) && bases.any(|base| !self.state.runs(base));
        if !self.could_stay().has(group) || self.is_torn(group) || lacks_base {
            return Some(Cause::Forced);
        }

        let sparing = || self.assignments.iter().filter(|it| it.undisturbed.has(group));
        let mut untried = self.assignments.iter().filter(|it| it.retried.is_empty());
        let is_needed = untried
            .any(|other| !sparing().any(|it| it.retried.is_empty() && it.is_as_good_as(other)));
        let mut movers = self.layout.all().iter().filter(|it| self.has_motive(*it));
        let mover = movers.find(|mover| self.interrupted_by(*mover).has(group));
        is_needed.then_some(Cause::Rescue).or(mover.map(|mover| Cause::Optional { mover }))
    }

    /// The groups that are served, and that nothing forces to stop.
    pub(super) fn could_stay(&self) -> Set {
        self.assignments.iter().fold(Set::EMPTY, |all, it| all | it.undisturbed)
    }

    /// The groups that a move of `mover` stops: its unit, its followers, and their dependents.
    pub(super) fn interrupted_by(&self, mover: usize) -> Set {
        let mut found = self.unit(mover);
        for follower in self.layout.followers(mover) {
            found |= self.unit(follower);
        }
        for group in self.layout.all() {
            if self.layout.groups[group].requires.meets(found) {
                found |= Set::of(group);
            }
        }
        found
    }

    /// Whether an operator has asked for the move, and it only ends starts.
    pub(super) fn is_harmless_migration(&self, mover: usize) -> bool {
        let groups = &self.state.groups;
        let loses_service = |group: usize| self.state.runs(group) && !groups[group].is_maintained;
        self.unit(mover).iter().any(|group| groups[group].pin.is_some())
            && !self.interrupted_by(mover).iter().any(loses_service)
    }

    fn unit(&self, group: usize) -> Set {
        self.layout.unit(group, self.layout.all().filter(|it| !self.state.groups[it].is_stopped))
    }

    /// Whether it belongs or is tied to a unit whose groups are on different nodes.
    pub(super) fn is_torn(&self, group: usize) -> bool {
        let state = self.state;
        let is_apart = |one: usize| {
            let mut homes = self.unit(one).iter().filter_map(|other| state.home(other));
            state.home(one).is_some_and(|home| homes.any(|other| other != home))
        };
        self.layout.all().iter().any(|it| is_apart(it) && self.interrupted_by(it).has(group))
    }

    /// Whether the answer moves the group, and its unit has a reason of its own to go there.
    fn has_motive(&self, group: usize) -> bool {
        let (Scene { layout, state, .. }, unit) = (self, self.unit(group));
        let (Some(from), Some(to)) = (state.home(group), self.answer[group].node) else {
            return false;
        };
        let any = |test: &dyn Fn(usize) -> bool| unit.iter().any(test);

        let is_migrated = any(&|it| state.groups[it].pin == Some(to));
        let fails_back = any(&|it| layout.groups[it].fails_back)
            && any(&|it| layout.groups[it].prefer == Some(to));
        // A group that was retried displaces another only after a minute.
        let crowds = |other: usize| {
            state.home(other) == Some(from)
                && (state.groups[other].tried.is_empty()
                    || any(&|it| !state.groups[it].tried.is_empty()))
        };
        let gives_way = any(&|it| layout.avoided_by(it).iter().any(crowds));
        let returns_to_role = layout.groups[group].follows
            == Some(Follows::StandbyOtherwisePrimary)
            && state.nodes[from].role == Some(Role::Primary);
        from != to && (is_migrated || fails_back || gives_way || returns_to_role)
    }

    /// The groups that the move may leave down. An operator's switchover has to keep only the
    /// followers of the primary, and a primary that is rescued does not stay for its readers.
    pub(super) fn may_be_stranded(&self) -> Set {
        let pin = self.state.groups[PRIMARY].pin.filter(|_| self.layout.has_primary);
        let is_reader = |group: usize| {
            self.layout.groups[group].follows.is_some_and(|role| role != Follows::Primary)
        };
        let is_rescued = self.layout.has_primary
            && self.state.home(PRIMARY).is_some_and(|home| self.answer[PRIMARY].node != Some(home))
            && self.cause(PRIMARY) == Some(Cause::Rescue);
        self.layout.all().filter(|group| {
            let spec = &self.layout.groups[group];
            if is_rescued && (spec.runs_with | spec.requires | Set::of(group)).iter().any(is_reader)
            {
                return true;
            }
            let is_kept = group == PRIMARY || spec.follows == Some(Follows::Primary);
            let is_dependent = !(spec.runs_with | spec.requires).is_empty();
            pin.is_some() && pin != self.state.home(PRIMARY) && (!is_kept || is_dependent)
        })
    }
}
