//! Which daemon instances the record lists as armed, and when their silence is a proof.

use super::fixture::{Fixture, START, TICK};
use crate::data::record::{Armed, GrantState};
use crate::membership::peer::Peer;
use crate::outbox::Outbox;
use crate::planning::voters::{is_proved_reset, note_armed, wake_up_when_reset};
use crate::planning::wake_up::WakeUp;
use crate::types::id::Incarnation;
use crate::types::time::{Span, Time};

/// The committed record says that `b` is armed.
fn armed() -> Fixture {
    let mut fixture = Fixture::new("none a+ b+ c+ | g");
    fixture.report("b").armed = Some(fixture.cluster.timing.lease_times());
    assert!(noted(&mut fixture).is_some());
    fixture.coordinator().armed = fixture.next.armed.clone();
    fixture
}

/// Returns when the coordinator is to plan again.
fn note_armed_in(fixture: &mut Fixture) -> Option<Time> {
    let (scene, next, _) = fixture.parts();
    let mut wake_up = WakeUp::default();
    note_armed(scene, next, &mut wake_up);
    wake_up.next()
}

/// The next record's entry for `b`.
fn noted(fixture: &mut Fixture) -> Option<Armed> {
    note_armed_in(fixture);
    fixture.next.armed.get(&"b".into()).copied()
}

/// `b` is armed and silent; and the end of its T_out.
fn silent() -> (Fixture, Time) {
    let mut fixture = armed();
    fixture.peer("b").alive = false;
    let over = START + fixture.cluster.timing.reset_bound();
    (fixture, over)
}

#[test]
fn r13_longer_lease_that_a_node_may_have_applied_outlives_its_configuration() {
    let mut fixture = armed();
    fixture.peer("b").report = None;
    // It came into force after `b` reported its times, and the next record reverts it.
    fixture.base.env.timing.lease = Span::secs(60);
    assert_eq!(noted(&mut fixture).unwrap().times.lease, Span::secs(60));
}

#[test]
fn h16_later_instance_unlists_the_armed_one_after_a_second_of_heartbeats() {
    let mut fixture = armed();
    fixture.meet("b", Incarnation(2));
    fixture.base.env.now += Span::secs(1);
    fixture.peer("b").heard = Some(fixture.base.env.now - TICK);
    assert!(noted(&mut fixture).is_some());
    fixture.peer("b").heard = Some(fixture.base.env.now);
    assert_eq!(noted(&mut fixture), None);
}

#[test]
fn r13_only_a_nodes_newest_report_can_disarm_it() {
    let mut fixture = armed();
    fixture.beat("b").report = 5;
    fixture.report("b").armed = None;
    fixture.report("b").number = 4;
    assert!(noted(&mut fixture).is_some());
    fixture.report("b").number = 5;
    assert_eq!(noted(&mut fixture), None);
}

#[test]
fn h16_later_instance_has_no_lease_until_the_armed_one_is_unlisted_for_good() {
    let mut fixture = armed();
    assert!(!fixture.base.view().armed_by_another_instance(&"b".into()));
    fixture.meet("b", Incarnation(2));
    assert!(fixture.base.view().armed_by_another_instance(&"b".into()));
    fixture.coordinator().armed.clear();
    assert!(!fixture.base.view().armed_by_another_instance(&"b".into()));
}

#[test]
fn h16_only_the_coordinator_vouches_for_a_daemon_instance() {
    let mut fixture = armed();
    fixture.base.consensus.step_down(
        &fixture.base.env,
        &fixture.base.members,
        "another node leads",
        &mut Outbox::new(),
    );
    assert!(fixture.base.view().armed_by_another_instance(&"b".into()));
}

#[test]
fn r13_silence_proves_nothing_to_a_coordinator_whose_own_lease_has_ended() {
    let (mut fixture, over) = silent();
    fixture.base.env.now = over;
    let a_lease_ago = over - fixture.cluster.timing.lease;
    fixture.coordinator().acknowledged.insert("c".into(), a_lease_ago);
    assert!(!is_proved_reset(fixture.base.view(), &"b".into()));
    fixture.coordinator().acknowledged.insert("c".into(), a_lease_ago + TICK);
    assert!(is_proved_reset(fixture.base.view(), &"b".into()));
}

#[test]
fn end_of_the_watchdog_wait_wakes_the_coordinator_once() {
    let (mut fixture, over) = silent();
    fixture.grant("g", "b", GrantState::Held);
    for (now, wakes) in [(over - TICK, Some(over)), (over, None)] {
        fixture.base.env.now = now;
        let mut wake_up = WakeUp::default();
        wake_up_when_reset(fixture.base.view(), &mut wake_up);
        assert_eq!(wake_up.next(), wakes);
    }
}

#[test]
fn r13_a_node_stays_armed_for_a_coordinator_that_has_never_heard_it() {
    let mut fixture = armed();
    *fixture.peer("b") = Peer::new(START, 1);
    assert!(noted(&mut fixture).is_some());
}

#[test]
fn r13_a_watchdog_counts_with_three_voters_or_more() {
    for (config, counts) in [("none a+ b+ | g", false), ("none a+ b+ c+ d+ | g", true)] {
        let mut fixture = Fixture::new(config);
        fixture.report("b").armed = Some(fixture.cluster.timing.lease_times());
        assert_eq!(noted(&mut fixture).is_some(), counts, "{config}");

        fixture.coordinator().armed = armed().next.armed;
        fixture.peer("b").alive = false;
        let over = START + fixture.cluster.timing.reset_bound();
        fixture.base.env.now = over;
        fixture.coordinator().acknowledged.values_mut().for_each(|at| *at = over);
        assert_eq!(is_proved_reset(fixture.base.view(), &"b".into()), counts, "{config}");
    }
}

#[test]
fn r13_the_record_that_removes_a_watchdog_no_longer_lists_its_node_as_armed() {
    let mut fixture = armed();
    fixture.cluster.nodes[1].watchdog = None;
    assert_eq!(noted(&mut fixture), None);
}

#[test]
fn h16_with_a_short_watchdog_timeout_an_eighth_of_it_unlists_the_armed_instance() {
    let mut fixture = armed();
    fixture.next.armed.get_mut(&"b".into()).unwrap().times.watchdog = Span::secs(2);
    fixture.meet("b", Incarnation(2));
    fixture.base.env.now += Span::millis(250);
    assert!(noted(&mut fixture).is_some());
    assert!(note_armed_in(&mut fixture) > Some(fixture.base.env.now));
    fixture.peer("b").heard = Some(fixture.base.env.now);
    assert_eq!(noted(&mut fixture), None);
}
