//! The oracle notices each kind of fault, when placement's answers are made wrong on purpose.

use super::ONE_EVENT;
use super::cluster::planned;
use super::layout::{Layout, pairs};
use super::oracle::{Fault, Oracle};
use super::planner::Answer;
use super::search::{Scope, search};
use super::set::Set;
use super::state::{Phase, State, first_states};

/// `a` fails back to the first node, and `b` runs with it.
fn layout() -> Layout {
    let mut layout = pairs().remove(0);
    (layout.groups[0].prefer, layout.groups[0].fails_back) = (Some(0), true);
    layout.groups[1].runs_with = Set::of(0);
    layout
}

#[track_caller]
fn assert_finds(fault: Fault, sabotage: fn(&State, &mut Answer)) {
    let events = usize::from(fault == Fault::StoppedForRetry);
    let tally = search(&layout(), Scope { abnormal: 1, events, sabotage, ..ONE_EVENT });
    assert!(tally.faults.contains_key(&fault), "no {fault:?} in {tally}");
}

#[test]
fn a_group_that_always_moves_on() {
    fn move_on(state: &State, answer: &mut Answer) {
        if state.runs(0) {
            answer[0].node = state.home(0).map(|node| 1 - node);
        }
    }
    assert_finds(Fault::NeverRests, move_on);
    assert_finds(Fault::StoppedWithoutCause, move_on);
}

#[test]
fn a_dependent_that_is_never_started() {
    assert_finds(Fault::LeftDown, |_, answer| answer[1].wait = true);
    assert_finds(Fault::Stranded, |_, answer| answer[1].wait = true);
}

#[test]
fn a_group_that_is_never_stopped() {
    assert_finds(Fault::Misplaced, |state, answer| answer[1].node = state.home(1));
}

#[test]
fn a_failback_that_waits_for_nothing() {
    assert_finds(Fault::MovedBeforeRest, |state, answer| {
        if state.home(0) == Some(1) {
            answer[0].node = Some(0);
        }
    });
}

#[test]
fn a_failback_that_turns_round() {
    assert_finds(Fault::TargetChanged, |state, answer| {
        if let Some(grant) = state.groups[0].grant.filter(|it| it.phase == Phase::Stopped) {
            answer[0].node = Some(grant.node);
        }
    });
}

#[test]
fn a_retry_that_stops_the_base() {
    assert_finds(Fault::StoppedForRetry, |state, answer| {
        let dependent = &state.groups[1];
        if dependent.awaits_retry && dependent.failed.is_empty() {
            answer[0].node = None;
        }
    });
}

#[test]
fn a_hold_that_forgets_a_colocated_group() {
    assert_finds(Fault::LeftDuringHold, |_, answer| answer[1].node = Some(0));
}

#[test]
fn a_third_stop() {
    let (layout, nowhere, mut oracle) = (layout(), Answer::default(), Oracle::default());
    let before = first_states(&layout, 0)[0];
    let after = planned(&layout, &before, &nowhere);

    let is_too_often = [(); 3].map(|()| {
        let findings = oracle.judge_plan(&layout, (&before, &after), &nowhere);
        findings.contains(&(Fault::StoppedTooOften, 0))
    });
    assert_eq!(is_too_often, [false, false, true]);
}
