//! Waits that the coordinator times: for absent nodes, for external faults, and in a tie.

use super::fixture::{Fixture, START};
use crate::data::encoding::MINOR_HIGHEST;
use crate::data::packet::{Eligibility, GroupPhase};
use crate::data::record::{GrantState, TieWait};
use crate::placement::FaultDuration;
use crate::planning::failures::FailureHistory;
use crate::planning::prechecks::Prechecks;
use crate::planning::voters::measure_tie_wait;
use crate::types::id::Epoch;
use crate::types::time::Span;

#[test]
fn the_end_of_initdead_wakes_the_coordinator_only_if_a_node_is_awaited() {
    let mut fixture = Fixture::new("device a b | g@a");
    fixture.change_grants();
    assert_eq!(fixture.planner.take_wake_up(), None);
    fixture.peer("b").report = None;
    fixture.change_grants();

    // At first it is also expected back as the target of a step.
    let pause_ends = fixture.planner.take_wake_up().expect("another plan is scheduled");
    assert_eq!(pause_ends, START + fixture.cluster.timing.deadtime);
    fixture.base.env.now = pause_ends;
    fixture.change_grants();
    let over = START + fixture.cluster.timing.initdead;
    assert_eq!(fixture.planner.take_wake_up(), Some(over));
}

#[test]
fn group_is_blocked_only_while_starting_on_a_node_that_reports_an_external_fault() {
    for (phase, can, expected) in [
        (GroupPhase::Starting, false, Some(FaultDuration::Long)),
        (GroupPhase::Starting, true, None),
        (GroupPhase::Running, false, None),
    ] {
        let mut fixture = Fixture::new("device a b | g");
        fixture.grant("g", "b", GrantState::Held);
        fixture.says("b", "g", phase);
        let word = Eligibility { eligible: Some(can), reason: String::new() };
        fixture.report("b").eligible.insert("g".into(), word);
        let (mut history, prechecks) = (FailureHistory::default(), Prechecks::new(Epoch(2)));
        let mut faults = |fixture: &mut Fixture| {
            let (scene, next, _) = fixture.parts();
            history.external_faults(scene, next, &prechecks, &mut Default::default())
        };
        assert!(faults(&mut fixture).is_empty());
        fixture.base.env.now += Span::secs(30);
        let found = faults(&mut fixture).remove(&"g".into());
        assert_eq!(found, expected, "{phase:?}, can: {can}");
    }
}

#[test]
fn r6_the_record_names_no_wait_for_a_tie_until_it_differs_from_the_configured_one() {
    let mut fixture = Fixture::new("measured a b | g");
    fixture.base.members.restore_versions([("b".into(), MINOR_HIGHEST)].into());
    let (scene, next, _) = fixture.parts();
    measure_tie_wait(scene, next);
    assert_eq!(fixture.next.tie_wait, TieWait::default());
    for name in ["a", "b"] {
        fixture.report(name).devices_act = Span::secs(1);
    }
    let (scene, next, _) = fixture.parts();
    measure_tie_wait(scene, next);
    assert_eq!(fixture.next.tie_wait, TieWait { now: Span::secs(10), before: Span::secs(20) });
}

#[test]
fn h36_the_end_of_the_wait_for_an_owner_that_was_never_reached_wakes_the_coordinator() {
    let mut fixture = Fixture::new("none a b c | g");
    fixture.grant("g", "b", GrantState::Held);
    let owner = fixture.peer("b");
    (owner.alive, owner.heard, owner.report) = (false, None, None);
    fixture.change_grants();
    assert_eq!(fixture.planner.take_wake_up(), Some(START + fixture.cluster.timing.deadtime));
}
