//! Chooses the next step of a group, as a pure function of the group's state.
//!
//! The executor calls the function after every step, until no step is left. The function never
//! plans ahead, so it never acts on outdated state.

use super::change::{Change, next_change};
use super::repeat_start;
use crate::data::status::ResourcePhase;
use crate::execution::group::GroupState;
use crate::execution::resource::ResourceState;
use crate::rules::Rule;
use crate::types::time::Time;

/// One step of one group; numbers are positions in the group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Step {
    Start(usize),
    /// Call `start` again for a resource that runs.
    Repeat(usize),
    Stop(usize),
    Check(usize),
    /// Kill the operation that is open.
    Cancel(usize),
    /// Like `Cancel`, to make way for a start. This step waits as long as that start would.
    CancelForStart(usize),
    /// Decide how to handle a failure.
    HandleFailure(usize),
    /// All resources that had to stop have stopped: install the edit, and count the restart.
    FinishRestart,
}

impl Step {
    pub(crate) fn is_for_start(self) -> bool {
        matches!(self, Step::Start(_) | Step::CancelForStart(_))
    }
}

/// A status check that is due. It comes after all other steps.
pub(crate) fn check(group: &GroupState, now: Time) -> Option<Step> {
    let due = |i: &usize| group.next_check_at(*i, group.maintenance).is_some_and(|at| at <= now);
    let outdated = || group.resources.iter().position(|it| it.has_outdated_check(now));
    (0..group.resources.len()).find(due).map(Step::Check).or_else(|| outdated().map(Step::Cancel))
}

/// The next step towards the group's goal, if it needs one now.
pub(crate) fn act(group: &GroupState) -> Option<Step> {
    let restarts_from = group.restarts_from();
    let is_down_from = |from| group.all_stopped_from(from) && group.all_idle_from(from);
    if restarts_from.is_some_and(is_down_from) {
        return Some(Step::FinishRestart);
    }

    match next_change(&group.orders(), &group.present()) {
        Change::Wait => None,
        Change::Stop => stop_highest(group, 0).or_else(|| {
            // Cancel the open checks. Another group may start the same object meanwhile, and a late
            // check would then find it running here.
            cancel_checks(group, if group.retiring { 0 } else { restarts_from? })
        }),
        // The resources from `from` on stop anyway, so their failures are not handled. Failures of
        // the others are handled afterwards.
        Change::Restart { from } => {
            stop_highest(group, from).or_else(|| cancel_checks(group, from))
        }
        change @ (Change::Keep | Change::Start { .. } | Change::Repair { .. }) => {
            let step = first_unhandled_failure(group)
                .map(Step::HandleFailure)
                .or_else(|| start_lowest(group, change));
            step.or_else(|| repeat_start::next(group))
        }
    }
}

/// The first failure that is to be handled.
fn first_unhandled_failure(group: &GroupState) -> Option<usize> {
    let mut unexcused = group.resources.iter().take_while(|it| !it.excuses_later_ones());
    unexcused.position(ResourceState::has_unhandled_failure)
}

/// Starts the first resource that does not run, once all later ones have stopped (I2). A resource
/// that is restored in place leaves the later ones running.
fn start_lowest(group: &GroupState, change: Change) -> Option<Step> {
    let resources = &group.resources;
    // A later resource that has not been checked may be running.
    if resources.iter().any(|resource| resource.phase == ResourcePhase::Unknown) {
        return None;
    }
    if !Rule::StartInOrder.holds() {
        let next = resources.iter().position(|r| r.is_stopped() && r.is_idle());
        return next.map(Step::Start);
    }

    let (Change::Start { from: lowest } | Change::Repair { from: lowest }) = change else {
        return None;
    };
    if resources[..lowest].iter().any(ResourceState::excuses_later_ones) {
        return None;
    }
    let in_place = resources[lowest].external_faults.restores_in_place();
    match resources[lowest].phase {
        _ if matches!(change, Change::Start { .. }) => start(group, lowest),
        ResourcePhase::Failed if in_place => start(group, lowest),
        ResourcePhase::Starting if in_place => None,
        ResourcePhase::Failed => stop_highest(group, lowest),
        _ => stop_highest(group, lowest + 1),
    }
}

/// Starts a resource, unless something prevents that.
fn start(group: &GroupState, i: usize) -> Option<Step> {
    // An earlier resource whose last check was unclear is checked again first, to keep the order
    // (I2).
    let is_unsettled = |r: &ResourceState| r.needs_confirmation() || r.is_changing();
    if group.resources[i].external_fault().is_some()
        || group.resources[..i].iter().any(is_unsettled)
    {
        None
    } else if group.busy(i).is_none() {
        Some(Step::Start(i))
    } else {
        uncancelled(group, i).map(Step::CancelForStart)
    }
}

/// Stops the highest resource that is not proved stopped, down to `from`.
fn stop_highest(group: &GroupState, from: usize) -> Option<Step> {
    let highest = (from..group.resources.len()).rev();
    let i = highest.into_iter().find(|i| !group.resources[*i].is_stopped())?;
    let resource = &group.resources[i];
    match resource.phase {
        ResourcePhase::Starting => cancel_open_call(group, i),
        // Check it first. If the agent gives no clear answer, stop it.
        ResourcePhase::Unknown
            if resource.unclear.unclear_answers() < group.unclear_answers_before_stop(resource) =>
        {
            None
        }
        ResourcePhase::Unknown | ResourcePhase::Running | ResourcePhase::Failed => {
            if group.busy(i).is_none() { Some(Step::Stop(i)) } else { cancel_open_call(group, i) }
        }
        ResourcePhase::Stopped | ResourcePhase::Stopping | ResourcePhase::StopFailed => None,
    }
}

/// Cancels the checks of stopped resources that are about to be replaced.
fn cancel_checks(group: &GroupState, from: usize) -> Option<Step> {
    if !group.all_stopped_from(from) {
        return None;
    }
    (from..group.resources.len()).find_map(|i| cancel_open_call(group, i))
}

/// Cancels the open operation on a resource, once.
fn cancel_open_call(group: &GroupState, i: usize) -> Option<Step> {
    uncancelled(group, i).map(Step::Cancel)
}

/// The resource whose open operation is in the way of this one.
fn uncancelled(group: &GroupState, i: usize) -> Option<usize> {
    let busy = group.busy(i)?;
    let open = group.resources[busy].open.as_ref()?;
    (!open.cancelled).then_some(busy)
}
