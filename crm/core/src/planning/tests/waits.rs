//! Waits that the coordinator times: for absent nodes, for external faults, and in a tie.

use super::fixture::{START, Scene};
use crate::data::packet::{Eligibility, GroupPhase, MINOR_HIGHEST};
use crate::data::record::{GrantState, TieWait};
use crate::placement::FaultDuration;
use crate::planning::voters::tie_wait::measure_tie_wait;
use crate::types::time::Span;

#[test]
fn the_end_of_initdead_wakes_the_coordinator_only_if_a_node_is_awaited() {
    let mut scene = Scene::new("device a b | g@a");
    scene.change_grants();
    assert_eq!(scene.planner.plan_at, None);
    scene.peer("b").report = None;
    scene.change_grants();

    // At first it is also expected back as the target of a step.
    let pause_ends = scene.planner.plan_at.take().expect("another plan is scheduled");
    assert_eq!(pause_ends, START + scene.cluster.timing.deadtime);
    scene.base.env.now = pause_ends;
    scene.change_grants();
    let over = START + scene.cluster.timing.initdead;
    assert_eq!(scene.planner.plan_at, Some(over));
}

#[test]
fn group_is_blocked_only_while_starting_on_a_node_that_reports_an_external_fault() {
    for (phase, can, expected) in [
        (GroupPhase::Starting, false, Some(FaultDuration::Long)),
        (GroupPhase::Starting, true, None),
        (GroupPhase::Running, false, None),
    ] {
        let mut scene = Scene::new("device a b | g");
        scene.grant("g", "b", GrantState::Held);
        scene.says("b", "g", phase);
        let word = Eligibility { eligible: Some(can), reason: String::new() };
        scene.report("b").eligible.insert("g".into(), word);
        assert!(
            scene.planner.external_faults(scene.base.view(), &scene.local, &scene.next).is_empty()
        );
        scene.base.env.now += Span::secs(30);
        let found = scene
            .planner
            .external_faults(scene.base.view(), &scene.local, &scene.next)
            .remove(&"g".into());
        assert_eq!(found, expected, "{phase:?}, can: {can}");
    }
}

#[test]
fn r6_the_record_names_no_wait_for_a_tie_until_it_differs_from_the_configured_one() {
    let mut scene = Scene::new("measured a b | g");
    scene.base.members.restore_versions([("b".into(), MINOR_HIGHEST)].into());
    measure_tie_wait(scene.base.view(), &scene.local, &mut scene.next, &scene.cluster);
    assert_eq!(scene.next.tie_wait, TieWait::default());
    for name in ["a", "b"] {
        scene.report(name).devices_act = Span::secs(1);
    }
    measure_tie_wait(scene.base.view(), &scene.local, &mut scene.next, &scene.cluster);
    assert_eq!(scene.next.tie_wait, TieWait { now: Span::secs(10), before: Span::secs(20) });
}

#[test]
fn h36_the_end_of_the_wait_for_an_owner_that_was_never_reached_wakes_the_coordinator() {
    let mut scene = Scene::new("none a b c | g");
    scene.grant("g", "b", GrantState::Held);
    let owner = scene.peer("b");
    (owner.alive, owner.heard, owner.report) = (false, None, None);
    scene.change_grants();
    assert_eq!(scene.planner.plan_at, Some(START + scene.cluster.timing.deadtime));
}
