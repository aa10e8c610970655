//! Judges a run by the manual's promises. It shares no code with placement.

use super::assignments::{Assignment, assignments, has_role, is_possible};
use super::causes::{Cause, Scene};
use super::events::Event;
use super::layout::{Follows, Layout, MAX, PRIMARY};
use super::planner::Answer;
use super::set::Set;
use super::state::{Phase, Presence, State};

/// One command may stop a group this often.
const STOPS_MAX: u8 = 2;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Fault {
    NeverRests,
    Stranded,
    MovedBeforeRest,
    StoppedWithoutCause,
    TargetChanged,
    StoppedTooOften,
    LeftDown,
    StoppedForRetry,
    Misplaced,
    LeftDuringHold,
    StoppedByHold,
}

/// A fault, and the group that suffers it.
pub(super) type Finding = (Fault, usize);

/// What the oracle remembers of a run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Oracle {
    /// How often each group was told to stop since the last event.
    stops: [u8; MAX],
    /// The groups whose next stop has a known cause.
    may_stop: Set,
    /// Those of them that stop for an optional move or a rescue.
    admitted: Set,
    /// Where each group of such a move is going.
    targets: [Option<usize>; MAX],
    /// Those that only stop for their base, and whose target is the node that they were on.
    returning: Set,
    /// The groups that were served when such a move began.
    promised: Set,
    /// A group that had failed everywhere, was retried or cleared, and does not run yet.
    retried: Option<usize>,
}

impl Oracle {
    pub(super) fn most_stops(&self) -> u8 {
        self.stops.into_iter().max().unwrap_or(0)
    }

    /// An event releases placement from its promises, but a move that has begun may go on.
    pub(super) fn after(self, layout: &Layout, before: &State, event: Event) -> Oracle {
        let has_failed_everywhere = |group: &usize| {
            let it = &before.groups[*group];
            it.awaits_retry && it.tried == layout.nodes
        };
        let retried = match event {
            Event::Pause { .. } => return self,
            Event::Retry { group } | Event::Clear { group } => Some(group),
            _ => None,
        };
        let retried = retried.filter(has_failed_everywhere);
        Oracle { may_stop: self.may_stop, retried, ..Oracle::default() }
    }

    /// Judges the plan that leads from `before` to `after`.
    pub(super) fn judge_plan(
        &mut self,
        layout: &Layout,
        (before, after): (&State, &State),
        answer: &Answer,
    ) -> Vec<Finding> {
        let mut findings = self.judge_targets(layout, before, answer);
        self.retried.take_if(|group| before.runs(*group));

        let healthy = layout.all().filter(|group| before.home(group).is_some());
        let leaving = healthy.filter(|group| answer[group].wanted() != before.home(group));
        let stopped = healthy.filter(|group| after.groups[group].holder().is_none());
        if !self.may_stop.includes(leaving) {
            let faults = self.find_causes(layout, (before, after), answer, leaving);
            findings.extend(faults.into_iter().filter(|(_, group)| stopped.has(*group)));
        }

        for group in stopped {
            self.stops[group] = (self.stops[group] + 1).min(STOPS_MAX + 2);
            if self.stops[group] > STOPS_MAX + u8::from(returns_to_role(layout, group)) {
                findings.push((Fault::StoppedTooOften, group));
            }
            // The target of a follower is its role, wherever that is.
            let unit = layout.unit(group, layout.all());
            if self.admitted.has(group) && unit.iter().all(|it| layout.groups[it].follows.is_none())
            {
                self.targets[group] = answer[group].node;
                let returns = answer[group].node == before.home(group);
                self.returning = self.returning - Set::of(group);
                self.returning |= Set::of(group).filter(|_| returns);
            }
        }
        (self.may_stop, self.admitted) = (self.may_stop - stopped, self.admitted - stopped);
        findings
    }

    fn judge_targets(&mut self, layout: &Layout, state: &State, answer: &Answer) -> Vec<Finding> {
        let mut findings = Vec::new();
        for group in layout.all() {
            let Some(target) = self.targets[group] else { continue };
            // A silent owner keeps its groups.
            let owner = state.groups[group].owner();
            let is_kept = owner.is_some_and(|it| state.nodes[it].presence == Presence::Paused);
            // A dependent starts again on the same node only "if that is still possible".
            let is_free = self.returning.has(group)
                && owner.is_none()
                && state.nodes[target].presence == Presence::Paused
                && layout.groups[group].requires.iter().all(|base| state.runs(base));
            if state.runs(group) || is_free {
                self.targets[group] = None;
            } else if !is_kept && answer[group].node.is_some_and(|node| node != target) {
                self.targets[group] = None;
                findings.push((Fault::TargetChanged, group));
            }
        }
        findings
    }

    /// Notes why each of the `leaving` groups has to stop. Returns those that may not.
    fn find_causes(
        &mut self,
        layout: &Layout,
        (before, after): (&State, &State),
        answer: &Answer,
        leaving: Set,
    ) -> Vec<Finding> {
        let scene = Scene::new(layout, before, answer);
        let causes: Vec<(usize, Option<Cause>)> =
            (leaving - self.may_stop).iter().map(|group| (group, scene.cause(group))).collect();
        let is_forced = |group| causes.contains(&(group, Some(Cause::Forced)));
        // The step that joins a torn unit may hold other moves too.
        let must_leave = (leaving - scene.could_stay()).filter(|group| !scene.is_torn(group));
        let is_busy = |group| is_under_way(before, group) || is_granted((before, after), group);
        let busy = layout.all().filter(is_busy) | must_leave;

        let mut findings = Vec::new();
        for (group, cause) in causes.iter().copied() {
            let interrupted = match cause {
                Some(Cause::Forced) => {
                    self.may_stop |= Set::of(group);
                    continue;
                }
                None | Some(Cause::Optional { .. }) if self.retried.is_some() => {
                    findings.push((Fault::StoppedForRetry, group));
                    continue;
                }
                None => {
                    findings.push((Fault::StoppedWithoutCause, group));
                    continue;
                }
                Some(Cause::Optional { mover })
                    if busy.meets(layout.family(group)) && !scene.is_harmless_migration(mover) =>
                {
                    findings.push((Fault::MovedBeforeRest, group));
                    continue;
                }
                Some(Cause::Optional { mover }) => scene.interrupted_by(mover),
                Some(Cause::Rescue) => scene.interrupted_by(group),
            };
            let interrupted = interrupted.filter(|it| before.home(it).is_some());
            self.may_stop |= interrupted;
            self.admitted |= interrupted;
            let served = scene.could_stay().filter(|it| !is_forced(it));
            self.promised |= (served & layout.family(group)) - scene.may_be_stranded();
        }
        findings
    }

    /// Judges the end of the run.
    pub(super) fn judge_promises(&self, state: &State) -> Vec<Finding> {
        let stranded = self.promised.filter(|group| !state.runs(group));
        stranded.iter().map(|group| (Fault::Stranded, group)).collect()
    }
}

/// After a switchover, a reader starts beside the primary, and moves again when there is a standby.
fn returns_to_role(layout: &Layout, group: usize) -> bool {
    let tied = layout.unit(group, layout.all()) | layout.groups[group].requires;
    tied.iter().any(|it| layout.groups[it].follows == Some(Follows::StandbyOtherwisePrimary))
}

/// Whether the group starts or stops. One that has stopped and waits for a base does neither.
fn is_under_way(state: &State, group: usize) -> bool {
    let it = &state.groups[group];
    it.grant.is_some_and(|grant| {
        let is_done = match grant.is_ending {
            true => matches!(grant.phase, Phase::Stopped | Phase::Failed),
            false => grant.phase == Phase::Running,
        };
        !is_done && !it.is_maintained && state.nodes[grant.node].presence == Presence::Online
    })
}

fn is_granted((before, after): (&State, &State), group: usize) -> bool {
    let holder = after.groups[group].holder();
    holder.is_some() && holder != before.groups[group].holder()
}

/// Judges a state in which the cluster does nothing more.
pub(super) fn judge_rest(layout: &Layout, state: &State) -> Vec<Finding> {
    let running = layout.all().filter(|group| state.runs(group));
    let misplaced = running.filter(|group| is_misplaced(layout, state, group));

    let mut left_down = Set::EMPTY;
    for it in assignments(layout, state) {
        // A retry costs nothing only as long as it disturbs no group.
        let is_justified = it.retried.is_empty() || it.undisturbed.includes(running);
        if it.served.includes(running) && is_justified && !deserts_maintenance(layout, state, &it) {
            left_down |= (it.served - running).filter(|group| !is_too_dear(layout, &it, group));
        }
    }

    let misplaced = misplaced.iter().map(|group| (Fault::Misplaced, group));
    misplaced.chain(left_down.iter().map(|group| (Fault::LeftDown, group))).collect()
}

/// A primary is not switched over for a follower of the standby role.
fn is_too_dear(layout: &Layout, assignment: &Assignment, group: usize) -> bool {
    layout.groups[group].follows.is_some_and(|role| role != Follows::Primary)
        && !assignment.undisturbed.has(PRIMARY)
}

fn is_misplaced(layout: &Layout, state: &State, group: usize) -> bool {
    let (spec, Some(node)) = (&layout.groups[group], state.home(group)) else { return false };
    let is_away = |base: usize| {
        let is_elsewhere = state.home(base).is_some_and(|other| other != node);
        !state.groups[base].is_maintained && (state.groups[base].is_stopped || is_elsewhere)
    };
    let is_allowed = is_possible(layout, state, group, node)
        && has_role(layout, group, state.nodes[node].role)
        && !spec.runs_with.iter().any(is_away)
        && spec.requires.iter().all(|base| state.runs(base));
    !is_allowed && !state.groups[group].is_maintained
}

/// Whether the assignment takes a base or a primary away from a group in maintenance. That may be
/// stopped, because the operator can start it by hand.
fn deserts_maintenance(layout: &Layout, state: &State, assignment: &Assignment) -> bool {
    let maintained = layout.all().filter(|group| state.groups[group].is_maintained);
    maintained.iter().filter(|group| state.groups[*group].grant.is_some()).any(|group| {
        let spec = &layout.groups[group];
        let primary = layout.all().filter(|it| spec.follows.is_some() && layout.is_primary(it));
        let bases = (spec.runs_with | primary).filter(|base| state.runs(base));
        bases.iter().any(|base| assignment.nodes[base] != state.home(base))
    })
}

/// Judges the answer in which the move of `group` is held back, beside the answer without the hold.
pub(super) fn judge_hold(
    layout: &Layout,
    state: &State,
    group: usize,
    (free, held): (&Answer, &Answer),
) -> Vec<Finding> {
    let serving = layout.all().filter(|it| state.runs(it) && !state.groups[it].is_stopped);
    let neighbours = serving.filter(|it| state.home(it) == state.home(group));

    let left = layout.unit(group, neighbours).filter(|it| held[it].node != state.home(it));
    let stopped = serving
        .filter(|it| free[it].wanted() == state.home(it) && held[it].wanted() != state.home(it));
    let left = left.iter().map(|it| (Fault::LeftDuringHold, it));
    left.chain(stopped.iter().map(|it| (Fault::StoppedByHold, it))).collect()
}
