//! The state of a node as placement receives it.

use super::fixture::{EARLIER, Fixture, START, TICK};
use crate::data::record::GrantState;
use crate::placement::NodeSituation::{self, Awaited, Joining, Lost, Online};
use crate::planning::node_situations::situations;
use crate::types::time::{Span, Time};

fn b_at(fixture: &mut Fixture, now: Time) -> NodeSituation {
    fixture.base.env.now = now;
    situations(fixture.base.view(), &fixture.next, &fixture.cluster)[&"b".into()]
}

/// `b` is reachable, and has not reported yet.
fn unreported() -> Fixture {
    let mut fixture = Fixture::new("device a b c | g");
    fixture.peer("b").report = None;
    fixture
}

#[test]
fn a_report_under_an_earlier_coordinator_makes_no_node_online() {
    let mut fixture = Fixture::new("device a b c | g");
    let later = START + Span::secs(60);
    assert_eq!(b_at(&mut fixture, later), Online);
    fixture.report("b").applied = EARLIER;
    assert_eq!(b_at(&mut fixture, later), Joining);
}

#[test]
fn a_report_is_awaited_for_initdead_after_the_start() {
    let mut fixture = unreported();
    let over = START + fixture.cluster.timing.initdead;
    assert_eq!(b_at(&mut fixture, over - TICK), Awaited);
    assert_eq!(b_at(&mut fixture, over), Joining);
}

#[test]
fn a_report_is_awaited_for_the_dead_time_after_an_election() {
    let mut fixture = unreported();
    let elected = START + Span::secs(60);
    fixture.coordinator().elected = elected;
    let over = elected + fixture.cluster.timing.deadtime;
    assert_eq!(b_at(&mut fixture, over - TICK), Awaited);
    assert_eq!(b_at(&mut fixture, over), Joining);
}

#[test]
fn a_node_that_was_never_heard_is_lost_at_once_if_it_owns_a_group() {
    let mut fixture = unreported();
    fixture.peer("b").alive = false;
    fixture.peer("b").heard = None;
    fixture.grant("g", "c", GrantState::Held);
    assert_eq!(b_at(&mut fixture, START), Awaited);
    fixture.grant("g", "b", GrantState::Held);
    assert_eq!(b_at(&mut fixture, START), Lost);
}
