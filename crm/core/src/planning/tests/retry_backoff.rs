//! Which failures are forgotten without an operator, and when.

use super::fixture::Fixture;
use crate::data::packet::GroupPhase;
use crate::data::record::GrantState;
use crate::types::time::Span;

fn try_again(fixture: &mut Fixture) {
    let (scene, next, planner) = fixture.parts();
    planner.try_again(scene, next);
}

/// Places the groups and waits for the next try of `g`. Returns the pause, or `None` if no try is
/// to come.
fn next_try(fixture: &mut Fixture) -> Option<Span> {
    fixture.change_grants();
    try_again(fixture);
    let at = fixture.planner.failures().retry_at(&"g".into())?;
    let pause = at.since(fixture.base.env.now);
    fixture.base.env.now = at;
    try_again(fixture);
    Some(pause)
}

#[test]
fn r21_a_new_try_forgets_neither_a_failed_stop_nor_a_block() {
    let mut fixture = Fixture::new("device a b c | g");
    fixture.fail("g", "a");
    fixture.fail("g", "b").stop_failed = true;
    let blocked = fixture.fail("g", "c");
    blocked.count = 0;
    assert!(blocked.is_blocked());
    fixture.next.intents.standby.insert("c".into());
    assert!(next_try(&mut fixture).is_some());
    assert_eq!(fixture.failed_on("g"), ["b", "c"]);
}

#[test]
fn group_with_a_candidate_node_keeps_its_failures_while_its_grant_is_delayed() {
    let mut fixture = Fixture::new("device a b | g");
    fixture.fail("g", "a");
    fixture.says("a", "g", GroupPhase::Stopping);
    assert_eq!(next_try(&mut fixture), None);
    assert_eq!(fixture.grant_of("g"), None);
    assert_eq!(fixture.failed_on("g"), ["a"]);
}

#[test]
fn backoff_resets_after_a_minute_of_running_but_not_of_starting() {
    for (phase, pause) in [(GroupPhase::Running, 5), (GroupPhase::Starting, 10)] {
        let mut fixture = Fixture::new("device a | g");
        fixture.fail("g", "a");
        assert_eq!(next_try(&mut fixture), Some(Span::secs(5)));

        fixture.grant("g", "a", GrantState::Held);
        fixture.says("a", "g", phase);
        try_again(&mut fixture);
        fixture.base.env.now += Span::secs(60);

        fixture.fail("g", "a");
        fixture.says("a", "g", GroupPhase::Failed);
        fixture.grant("g", "a", GrantState::Ending);
        assert_eq!(next_try(&mut fixture), Some(Span::secs(pause)), "{phase:?}");
    }
}

#[test]
fn a_placement_that_changes_no_record_still_leads_to_a_retry() {
    let config = "device a | g";
    let mut fixture = Fixture::new(config);
    fixture.commit(config, |record| {
        record.failures.entry("g".into()).or_default().entry("a".into()).or_default().count = 1;
    });
    fixture.fail("g", "a");

    // Only the planner's own timer causes these plans.
    for _ in 0..2 {
        try_again(&mut fixture);
        fixture.change_grants();
        fixture.base.env.now = fixture.planner.take_wake_up().expect("another plan is scheduled");
    }
    try_again(&mut fixture);
    assert!(fixture.failed_on("g").is_empty());
}
