//! Which daemon instances the record lists as armed, and when their silence is a proof.

use super::fixture::{START, Scene, TICK};
use crate::data::record::{Armed, GrantState};
use crate::membership::peer::Peer;
use crate::outbox::Outbox;
use crate::planning::voters::watchdog_proof::is_proved_reset;
use crate::types::id::Incarnation;
use crate::types::time::{Span, Time};

/// The committed record says that `b` is armed.
fn armed() -> Scene {
    let mut scene = Scene::new("none a+ b+ c+ | g");
    scene.report("b").armed = Some(scene.cluster.timing.lease_times());
    assert!(noted(&mut scene).is_some());
    scene.coordinator().armed = scene.next.armed.clone();
    scene
}

/// The next record's entry for `b`.
fn noted(scene: &mut Scene) -> Option<Armed> {
    scene.planner.note_armed(scene.base.view(), &scene.local, &mut scene.next, &scene.cluster);
    scene.next.armed.get(&"b".into()).copied()
}

/// `b` is armed and silent; and the end of its T_out.
fn silent() -> (Scene, Time) {
    let mut scene = armed();
    scene.peer("b").alive = false;
    let over = START + scene.cluster.timing.reset_bound();
    (scene, over)
}

#[test]
fn r13_longer_lease_that_a_node_may_have_applied_outlives_its_configuration() {
    let mut scene = armed();
    scene.peer("b").report = None;
    // It came into force after `b` reported its times, and the next record reverts it.
    scene.base.env.timing.lease = Span::secs(60);
    assert_eq!(noted(&mut scene).unwrap().times.lease, Span::secs(60));
}

#[test]
fn h16_later_instance_unlists_the_armed_one_after_a_second_of_heartbeats() {
    let mut scene = armed();
    scene.meet("b", Incarnation(2));
    scene.base.env.now += Span::secs(1);
    scene.peer("b").heard = Some(scene.base.env.now - TICK);
    assert!(noted(&mut scene).is_some());
    scene.peer("b").heard = Some(scene.base.env.now);
    assert_eq!(noted(&mut scene), None);
}

#[test]
fn r13_only_a_nodes_newest_report_can_disarm_it() {
    let mut scene = armed();
    scene.beat("b").report = 5;
    scene.report("b").armed = None;
    scene.report("b").number = 4;
    assert!(noted(&mut scene).is_some());
    scene.report("b").number = 5;
    assert_eq!(noted(&mut scene), None);
}

#[test]
fn h16_later_instance_has_no_lease_until_the_armed_one_is_unlisted_for_good() {
    let mut scene = armed();
    assert!(!scene.base.view().armed_by_another_instance(&"b".into()));
    scene.meet("b", Incarnation(2));
    assert!(scene.base.view().armed_by_another_instance(&"b".into()));
    scene.coordinator().armed.clear();
    assert!(!scene.base.view().armed_by_another_instance(&"b".into()));
}

#[test]
fn h16_only_the_coordinator_vouches_for_a_daemon_instance() {
    let mut scene = armed();
    scene.base.consensus.step_down(
        &scene.base.env,
        &scene.base.members,
        "another node leads",
        &mut Outbox::new(),
    );
    assert!(scene.base.view().armed_by_another_instance(&"b".into()));
}

#[test]
fn r13_silence_proves_nothing_to_a_coordinator_whose_own_lease_has_ended() {
    let (mut scene, over) = silent();
    scene.base.env.now = over;
    let a_lease_ago = over - scene.cluster.timing.lease;
    scene.coordinator().acknowledged.insert("c".into(), a_lease_ago);
    assert!(!is_proved_reset(scene.base.view(), &"b".into()));
    scene.coordinator().acknowledged.insert("c".into(), a_lease_ago + TICK);
    assert!(is_proved_reset(scene.base.view(), &"b".into()));
}

#[test]
fn end_of_the_watchdog_wait_wakes_the_coordinator_once() {
    let (mut scene, over) = silent();
    scene.grant("g", "b", GrantState::Held);
    for (now, wakes) in [(over - TICK, Some(over)), (over, None)] {
        scene.base.env.now = now;
        scene.planner.plan_again_when_reset(scene.base.view());
        assert_eq!(scene.planner.plan_at.take(), wakes);
    }
}

#[test]
fn r13_a_node_stays_armed_for_a_coordinator_that_has_never_heard_it() {
    let mut scene = armed();
    *scene.peer("b") = Peer::new(START, 1);
    assert!(noted(&mut scene).is_some());
}

#[test]
fn r13_a_watchdog_counts_with_three_voters_or_more() {
    for (config, counts) in [("none a+ b+ | g", false), ("none a+ b+ c+ d+ | g", true)] {
        let mut scene = Scene::new(config);
        scene.report("b").armed = Some(scene.cluster.timing.lease_times());
        assert_eq!(noted(&mut scene).is_some(), counts, "{config}");

        scene.coordinator().armed = armed().next.armed;
        scene.peer("b").alive = false;
        let over = START + scene.cluster.timing.reset_bound();
        scene.base.env.now = over;
        scene.coordinator().acknowledged.values_mut().for_each(|at| *at = over);
        assert_eq!(is_proved_reset(scene.base.view(), &"b".into()), counts, "{config}");
    }
}

#[test]
fn r13_the_record_that_removes_a_watchdog_no_longer_lists_its_node_as_armed() {
    let mut scene = armed();
    scene.cluster.nodes[1].watchdog = None;
    assert_eq!(noted(&mut scene), None);
}

#[test]
fn h16_with_a_short_watchdog_timeout_an_eighth_of_it_unlists_the_armed_instance() {
    let mut scene = armed();
    scene.next.armed.get_mut(&"b".into()).unwrap().times.watchdog = Span::secs(2);
    scene.meet("b", Incarnation(2));
    scene.base.env.now += Span::millis(250);
    assert!(noted(&mut scene).is_some());
    assert!(scene.planner.plan_at > Some(scene.base.env.now));
    scene.peer("b").heard = Some(scene.base.env.now);
    assert_eq!(noted(&mut scene), None);
}
