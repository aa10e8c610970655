//! Which failures are forgotten without an operator, and when.

use super::fixture::Scene;
use crate::data::packet::GroupPhase;
use crate::data::record::GrantState;
use crate::outbox::Outbox;
use crate::types::time::Span;

fn try_again(scene: &mut Scene) {
    scene.planner.try_again(
        scene.base.view(),
        &scene.local,
        &mut scene.next,
        &scene.cluster,
        &mut Outbox::new(),
    );
}

/// Places the groups and waits for the next try of `g`. Returns the pause, or `None` if no try is
/// to come.
fn next_try(scene: &mut Scene) -> Option<Span> {
    scene.change_grants();
    try_again(scene);
    let at = scene.planner.retry_at(&"g".into())?;
    let pause = at.since(scene.base.env.now);
    scene.base.env.now = at;
    try_again(scene);
    Some(pause)
}

#[test]
fn r21_a_new_try_forgets_neither_a_failed_stop_nor_a_block() {
    let mut scene = Scene::new("device a b c | g");
    scene.fail("g", "a");
    scene.fail("g", "b").stop_failed = true;
    let blocked = scene.fail("g", "c");
    blocked.count = 0;
    assert!(blocked.is_blocked());
    scene.next.intents.standby.insert("c".into());
    assert!(next_try(&mut scene).is_some());
    assert_eq!(scene.failed_on("g"), ["b", "c"]);
}

#[test]
fn group_with_a_candidate_node_keeps_its_failures_while_its_grant_is_delayed() {
    let mut scene = Scene::new("device a b | g");
    scene.fail("g", "a");
    scene.says("a", "g", GroupPhase::Stopping);
    assert_eq!(next_try(&mut scene), None);
    assert_eq!(scene.grant_of("g"), None);
    assert_eq!(scene.failed_on("g"), ["a"]);
}

#[test]
fn backoff_resets_after_a_minute_of_running_but_not_of_starting() {
    for (phase, pause) in [(GroupPhase::Running, 5), (GroupPhase::Starting, 10)] {
        let mut scene = Scene::new("device a | g");
        scene.fail("g", "a");
        assert_eq!(next_try(&mut scene), Some(Span::secs(5)));

        scene.grant("g", "a", GrantState::Held);
        scene.says("a", "g", phase);
        try_again(&mut scene);
        scene.base.env.now += Span::secs(60);

        scene.fail("g", "a");
        scene.says("a", "g", GroupPhase::Failed);
        scene.grant("g", "a", GrantState::Ending);
        assert_eq!(next_try(&mut scene), Some(Span::secs(pause)), "{phase:?}");
    }
}

#[test]
fn a_placement_that_changes_no_record_still_leads_to_a_retry() {
    let config = "device a | g";
    let mut scene = Scene::new(config);
    scene.commit(config, |record| {
        record.failures.entry("g".into()).or_default().entry("a".into()).or_default().count = 1;
    });
    scene.fail("g", "a");

    // Only the planner's own timer causes these plans.
    for _ in 0..2 {
        try_again(&mut scene);
        scene.change_grants();
        scene.base.env.now = scene.planner.plan_at.take().expect("another plan is scheduled");
    }
    try_again(&mut scene);
    assert!(scene.failed_on("g").is_empty());
}
