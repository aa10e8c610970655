//! The order between groups, where no grant changes: at a restart in place, and after a reboot.
//!
//! A group starts nothing while a group that it starts after is down on this node. A base that has to
//! restart first waits for the groups that require it (R38). Those on this node stop by themselves.
//! The coordinator stops the others, because the base reports that it is stopping.

use super::next_step::Step;
use crate::data::packet::GroupPhase;
use crate::execution::Want;
use crate::execution::group::GroupState;
use crate::execution::resource::ResourceState;
use crate::types::id::GroupId;
use crate::types::time::{Span, Time};
use crm_collections::SortedMap;

/// The groups that a granted group is ordered against, according to the record.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct Ties {
    /// The groups on this node that this group starts after.
    pub(crate) bases: Vec<GroupId>,
    /// The groups that require this group, and may be running.
    pub(crate) dependents: Vec<(GroupId, Dependent)>,
    /// How long the dependents can take to stop. The base waits no longer, unless a stop has
    /// failed.
    pub(crate) longest_wait: Span,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Dependent {
    /// The dependent is on this node, so the executor knows its phase.
    Here,
    /// The dependent runs on another node, where the coordinator has to stop it.
    RunsElsewhere,
    /// The dependent is stopping on another node. That does not delay a start of the base, because
    /// the stop may need the base.
    StopsElsewhere,
    /// The dependent has failed to stop on another node. That does not delay a start either.
    StuckElsewhere,
}

#[derive(Clone, Debug, Default, Hash)]
pub(crate) struct Order {
    pub(crate) ties: Ties,
    others: Others,
    wait: Wait,
}

/// The present state of the tied groups.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct Others {
    missing_base: Option<GroupId>,
    /// A base that waits for this group to stop.
    waiting_base: Option<GroupId>,
    delays_stop: Option<GroupId>,
    delays_start: Option<GroupId>,
    /// A dependent whose stop has failed.
    stuck: Option<GroupId>,
}

/// A base's wait for its dependents.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
enum Wait {
    #[default]
    No,
    /// A step waits until `end` at most. `stops` is true if that step is a stop.
    Until { end: Time, stops: bool },
    /// A stop waits without a limit, because a dependent has failed to stop.
    ForStuck,
    /// The dependents have taken too long, and the base goes ahead.
    Expired,
}

impl Order {
    pub(crate) fn must_stop(&self) -> bool {
        self.others.waiting_base.is_some()
    }

    pub(crate) fn waits_until(&self) -> Option<Time> {
        match self.wait {
            Wait::Until { end, .. } => Some(end),
            Wait::No | Wait::ForStuck | Wait::Expired => None,
        }
    }

    pub(crate) fn waits(&self) -> bool {
        matches!(self.wait, Wait::Until { .. } | Wait::ForStuck)
    }

    pub(crate) fn reason(&self) -> Option<String> {
        let Others { missing_base, waiting_base, delays_stop, stuck, .. } = &self.others;
        let dependent = stuck.as_ref().or(delays_stop.as_ref()).filter(|_| self.waits());
        let dependent = dependent.map(|id| format!("group {id}, which requires it, stops first"));
        let base = waiting_base.as_ref().or(missing_base.as_ref());
        dependent.or_else(|| base.map(|id| format!("it waits for group {id}")))
    }
}

impl GroupState {
    /// The step, if the tied groups allow it now. Begins and ends the wait for the dependents.
    pub(crate) fn filter_by_order(&mut self, now: Time, step: Option<Step>) -> Option<Step> {
        let others = &self.order.others;
        let is_delayed = |stops: bool| match stops {
            true => others.delays_stop.is_some(),
            false => others.delays_start.is_some(),
        };
        let is_fully_up = self.goal() != Want::Stop
            && self.restarts_from().is_none()
            && self.resources.iter().all(ResourceState::is_up);

        let stops = step.and_then(|step| self.interrupts(step));
        self.order.wait = match self.order.wait {
            _ if is_fully_up || self.maintenance => Wait::No,
            Wait::Until { stops, .. } if !is_delayed(stops) => Wait::No,
            Wait::Until { end, .. } if end <= now => Wait::Expired,
            Wait::Expired if !is_delayed(true) => Wait::No,
            // The dependent's next attempt gets the full time again.
            Wait::ForStuck if others.stuck.is_none() || stops == Some(false) => Wait::No,
            wait => wait,
        };
        if self.order.wait == Wait::No
            && let Some(stops) = stops
            && is_delayed(stops)
        {
            self.order.wait = Wait::Until { end: now + self.order.ties.longest_wait, stops };
        }

        if others.stuck.is_some() && !self.maintenance && stops == Some(true) {
            self.order.wait = Wait::ForStuck;
        }

        let waits = self.order.waits();
        step.filter(|step| match step {
            Step::Start(_) | Step::CancelForStart(_) => {
                !waits && self.order.others.missing_base.is_none()
            }
            Step::Stop(_) | Step::Cancel(_) => !waits,
            Step::Repeat(_) | Step::Check(_) | Step::HandleFailure(_) | Step::FinishRestart => true,
        })
    }

    /// Whether dependents may start on this group. They do not wait for appended resources that
    /// await a handover (R34), because a handover can take as long as another group's maintenance.
    fn serves(&self) -> bool {
        let phase = self.phase();
        phase == GroupPhase::Running
            || (self.goal() == Want::Hold && !self.maintenance && self.is_only_extended(phase))
    }

    /// `Some(true)` for a stop, `Some(false)` for a start, and `None` if the step does not affect
    /// the dependents. A resource that is appended, or restored in place, does not affect them.
    fn interrupts(&self, step: Step) -> Option<bool> {
        let (i, stops) = match step {
            Step::Stop(i) => (i, true),
            Step::Start(i) if !self.resources[i].external_faults.restores_in_place() => (i, false),
            _ => return None,
        };
        self.edit.extended_from().is_none_or(|count| i < count).then_some(stops)
    }
}

/// Tells each group the state of the groups that it is tied to. Returns whether that has changed.
pub(crate) fn review_order(groups: &mut SortedMap<GroupId, GroupState>) -> bool {
    let phase = |id: &GroupId| groups.get(id).map_or(GroupPhase::Unknown, GroupState::phase);
    let others_of = |group: &GroupState| {
        let Ties { bases, dependents, .. } = &group.order.ties;
        let waits_for_it = |id: &&GroupId| {
            groups.get(*id).is_some_and(|base| {
                base.order.waits()
                    && base.order.ties.dependents.iter().any(|(id, _)| *id == group.id)
            })
        };
        let mut running = dependents
            .iter()
            .filter(|(id, place)| *place != Dependent::Here || !phase(id).is_stopped());
        let is_stuck = |(id, place): &&(GroupId, Dependent)| match place {
            Dependent::Here => phase(id) == GroupPhase::StopFailed,
            _ => *place == Dependent::StuckElsewhere,
        };
        Others {
            stuck: dependents.iter().find(is_stuck).map(|(id, _)| id.clone()),
            missing_base: bases
                .iter()
                .find(|id| !groups.get(*id).is_some_and(GroupState::serves))
                .cloned(),
            waiting_base: bases.iter().find(waits_for_it).cloned(),
            delays_stop: running.clone().next().map(|(id, _)| id.clone()),
            delays_start: running
                .find(|(_, place)| matches!(place, Dependent::Here | Dependent::RunsElsewhere))
                .map(|(id, _)| id.clone()),
        }
    };

    let all = Vec::from_iter(groups.values().map(others_of));
    let mut has_changed = false;
    for (group, others) in groups.values_mut().zip(all) {
        has_changed |= group.order.others != others;
        group.order.others = others;
    }
    has_changed
}
