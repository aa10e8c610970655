//! Judges a step by what the agents did.

mod previews;
mod probation;
mod results;
mod stop_causes;

use super::Call;
use super::draft::{Tie, Unit};
use super::moment::Moment;
use crm_collections::SortedSet;
use crm_sim::models::agent_log::PRIMARY;
use crm_sim::promises::coverage::Coverage;
use std::cell::RefCell;
use std::fmt::Arguments;

pub(super) const PREVIEW: &str = "the_preview_names_what_is_interrupted";
pub(super) const NO_HARM: &str = "a_healthy_group_is_left_alone";
pub(super) const FEW_STOPS: &str = "one_command_stops_a_group_at_most_twice";
pub(super) const REQUIRES: &str = "a_dependent_stops_before_its_base";
pub(super) const ROLLOUT: &str = "a_service_changes_one_node_at_a_time";
pub(super) const ONLY_ONCE: &str = "a_resource_runs_only_once";
pub(super) const RUNS: &str = "what_can_run_runs_at_once";
pub(super) const RETRY: &str = "a_retry_displaces_nothing";
pub(super) const REVERT: &str = "only_a_failed_edit_is_reverted";
pub(super) const SHOWN: &str = "an_old_definition_shows_in_the_status";

/// A broken promise.
#[derive(Clone, Debug)]
pub struct Finding {
    pub promise: &'static str,
    pub detail: String,
}

impl Finding {
    pub(super) fn new(promise: &'static str, detail: String) -> Finding {
        Finding { promise, detail }
    }
}

type Excuse = Option<&'static str>;
type Judged = Result<(), Finding>;

pub(super) struct Step<'a> {
    pub(super) before: &'a Moment,
    pub(super) after: &'a Moment,
    pub(super) calls: Vec<Call>,
    pub(super) has_fault: bool,
    pub(super) coverage: &'a RefCell<Coverage>,
}

impl Step<'_> {
    fn ensure(
        &self,
        promise: &'static str,
        holds: bool,
        excuse: Excuse,
        detail: Arguments<'_>,
    ) -> Judged {
        // An excuse counts only if the check needs it.
        if self.coverage.borrow_mut().count(promise, excuse.filter(|_| !holds)) && !holds {
            return Err(Finding::new(promise, detail.to_string()));
        }
        Ok(())
    }

    fn units(&self) -> impl Iterator<Item = &Unit> {
        self.before.draft.units().chain(self.after.draft.units())
    }

    fn calls_of<'s>(&'s self, unit: &'s Unit) -> impl Iterator<Item = &'s Call> + Clone {
        self.calls.iter().filter(|call| unit.has(&call.instance))
    }

    fn stops<'s>(&'s self, unit: &'s Unit) -> impl Iterator<Item = &'s Call> {
        self.calls_of(unit).filter(|call| !call.starts)
    }

    pub(super) fn was_stopped(&self, unit: &Unit) -> bool {
        self.stops(unit).next().is_some()
    }

    fn healthy_groups(&self) -> impl Iterator<Item = &Unit> {
        self.before.draft.placed().filter(|group| self.before.place(group).is_some())
    }

    /// The unit, and all whose place or health can decide where and whether it runs.
    fn influences(&self, unit: &Unit) -> Vec<&Unit> {
        let mut edges = Vec::new();
        for one in self.units() {
            let followed = one.follows.map(|_| (Tie::RunsWith, PRIMARY));
            for (tie, other) in one.ties.iter().copied().chain(followed) {
                edges.push((one.id, other));
                edges.extend(matches!(tie, Tie::RunsWith | Tie::Avoids).then_some((other, one.id)));
            }
        }
        let ids = reachable(unit.id, &edges);
        self.units().filter(|it| ids.contains(&it.id)).collect()
    }

    /// A preview assumes that every start succeeds.
    fn failed_start(&self, unit: &Unit) -> Excuse {
        let mut calls = self.influences(unit).into_iter().flat_map(|it| self.calls_of(it));
        calls.any(|call| call.fails).then_some("a start that it depends on has failed")
    }

    /// The same, if that start came before the unit was first stopped.
    fn stopped_after_failed_start(&self, unit: &Unit) -> Excuse {
        let influences = self.influences(unit);
        let mut earlier = self.calls.iter().take_while(|it| it.starts || !unit.has(&it.instance));
        earlier
            .any(|call| call.fails && influences.iter().any(|other| other.has(&call.instance)))
            .then_some("it was stopped after a start that it depends on had failed")
    }

    /// The other definitions under which its resources may run, because of a maintenance.
    fn deferred_edits<'s>(&'s self, unit: &'s Unit) -> impl Iterator<Item = &'s Unit> {
        let earlier = self.before.earlier.iter().chain(&self.after.earlier);
        let related = earlier.filter(|old| old.id == unit.id || old.shares_a_resource(unit));
        related.filter(|old| old.name != unit.name || old.resources != unit.resources)
    }

    fn deferred_edit(&self, unit: &Unit) -> Excuse {
        self.deferred_edits(unit).next().map(|_| "its resources were edited in a maintenance")
    }

    fn maintenance(&self, unit: &Unit) -> Excuse {
        let influences = self.influences(unit);
        if influences.iter().any(|it| self.after.is_maintained(it)) {
            return Some("it depends on something that is in maintenance");
        }
        let waiting = self.waiting_for_maintenance();
        let waits = influences.iter().any(|it| waiting.contains(&it.id));
        waits.then_some("it waits for a resource that a maintained group has lost")
    }

    /// The edited units that wait (R34), because one that is maintained or waiting has lost a
    /// resource.
    fn waiting_for_maintenance(&self) -> SortedSet<u64> {
        let after = self.after;
        let is_deferred = |old: &Unit, waiting: &SortedSet<u64>| match after.draft.unit(old.id) {
            Some(unit) => after.is_maintained(unit) || waiting.contains(&unit.id),
            // The service that replaces it has inherited its maintenance.
            None => after.draft.services.iter().any(|service| after.is_maintained(service)),
        };
        let has_lost = |old: &Unit| {
            let now = after.draft.unit(old.id).filter(|now| now.name == old.name);
            old.resources.iter().any(|it| !now.is_some_and(|now| now.resources.contains(it)))
        };

        let mut waiting = SortedSet::new();
        while let Some(unit) = after.draft.units().find(|unit| {
            let mut others = after.earlier.iter().filter(|old| old.id != unit.id);
            !waiting.contains(&unit.id)
                && after.edited.contains(&unit.id)
                && others.any(|old| is_deferred(old, &waiting) && has_lost(old))
        }) {
            waiting.insert(unit.id);
        }
        waiting
    }
}

fn reachable(first: u64, edges: &[(u64, u64)]) -> SortedSet<u64> {
    let mut ids = SortedSet::from([first]);
    while let Some((_, to)) =
        edges.iter().find(|(from, to)| ids.contains(from) && !ids.contains(to))
    {
        ids.insert(*to);
    }
    ids
}
