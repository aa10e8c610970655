//! The state of a node as placement receives it.

use super::fixture::{EARLIER, START, Scene, TICK};
use crate::data::record::GrantState;
use crate::placement::NodeSituation::{self, Awaited, Joining, Lost, Online};
use crate::planning::moves::placement_input::situations;
use crate::types::time::{Span, Time};

fn b_at(scene: &mut Scene, now: Time) -> NodeSituation {
    scene.base.env.now = now;
    situations(scene.base.view(), &scene.next, &scene.cluster)[&"b".into()]
}

/// `b` is reachable, and has not reported yet.
fn unreported() -> Scene {
    let mut scene = Scene::new("device a b c | g");
    scene.peer("b").report = None;
    scene
}

#[test]
fn a_report_under_an_earlier_coordinator_makes_no_node_online() {
    let mut scene = Scene::new("device a b c | g");
    let later = START + Span::secs(60);
    assert_eq!(b_at(&mut scene, later), Online);
    scene.report("b").applied = EARLIER;
    assert_eq!(b_at(&mut scene, later), Joining);
}

#[test]
fn a_report_is_awaited_for_initdead_after_the_start() {
    let mut scene = unreported();
    let over = START + scene.cluster.timing.initdead;
    assert_eq!(b_at(&mut scene, over - TICK), Awaited);
    assert_eq!(b_at(&mut scene, over), Joining);
}

#[test]
fn a_report_is_awaited_for_the_dead_time_after_an_election() {
    let mut scene = unreported();
    let elected = START + Span::secs(60);
    scene.coordinator().elected = elected;
    let over = elected + scene.cluster.timing.deadtime;
    assert_eq!(b_at(&mut scene, over - TICK), Awaited);
    assert_eq!(b_at(&mut scene, over), Joining);
}

#[test]
fn a_node_that_was_never_heard_is_lost_at_once_if_it_owns_a_group() {
    let mut scene = unreported();
    scene.peer("b").alive = false;
    scene.peer("b").heard = None;
    scene.grant("g", "c", GrantState::Held);
    assert_eq!(b_at(&mut scene, START), Awaited);
    scene.grant("g", "b", GrantState::Held);
    assert_eq!(b_at(&mut scene, START), Lost);
}
