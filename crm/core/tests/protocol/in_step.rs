//! The coordinator sends its heartbeats in answer to those of one peer.

use crate::cluster::Lab;
use crate::steps::settled;
use crm_core::id::NodeId;
use crm_core::time::{Span, Time};

const KEEPALIVE: Span = Span::millis(200);

/// The coordinator of a pair, and its follower.
fn roles(lab: &Lab) -> (NodeId, NodeId) {
    let leads = lab.coordinators().pop_first().expect("a coordinator");
    let follows = if leads == "a" { "b" } else { "a" };
    (leads.as_str().into(), follows.into())
}

fn beats(lab: &Lab, from: &NodeId, to: &NodeId) -> Vec<Time> {
    let between = lab.beats.iter().filter(|beat| (&beat.0, &beat.1) == (from, to));
    between.map(|beat| beat.2).collect()
}

#[test]
fn the_coordinator_answers_whenever_its_follower_beats() {
    for shift in [10, 90, 110, 190] {
        let mut lab = settled("device a b");
        let (leads, follows) = roles(&lab);
        lab.freeze(follows.as_str());
        lab.run(KEEPALIVE + Span::millis(shift));
        lab.thaw(follows.as_str());
        lab.run(KEEPALIVE * 2);
        lab.watching = true;
        lab.run(KEEPALIVE * 10);
        let (asked, answered) = (beats(&lab, &follows, &leads), beats(&lab, &leads, &follows));
        assert_eq!((asked.len(), answered.len()), (10, 10), "{shift}");
        let arrives = |at: &Time| *at + Span::millis(1);
        assert!(asked[..9].iter().all(|at| answered.contains(&arrives(at))), "{shift}");
    }
}

#[test]
fn the_coordinator_keeps_its_own_pace_while_its_follower_is_silent() {
    let mut lab = settled("device a b");
    let (leads, follows) = roles(&lab);
    lab.watching = true;
    lab.run(KEEPALIVE);
    lab.freeze(follows.as_str());
    lab.run(KEEPALIVE * 4);
    let sent = beats(&lab, &leads, &follows);
    let gaps: Vec<Span> = sent.windows(2).map(|two| two[1].since(two[0])).collect();
    assert_eq!(gaps[..3], [Span::micros(212_500), KEEPALIVE, KEEPALIVE]);
}

#[test]
fn more_followers_cause_no_more_heartbeats() {
    let mut lab = settled("device a b c d e");
    // Followers that beat at the same moment would get one answer anyway.
    let leads = lab.coordinators().pop_first().expect("a coordinator");
    for follower in ["a", "b", "c", "d", "e"].into_iter().filter(|name| leads != *name) {
        lab.freeze(follower);
        lab.run(KEEPALIVE + Span::millis(30));
        lab.thaw(follower);
    }
    lab.run(KEEPALIVE * 2);
    lab.watching = true;
    lab.run(KEEPALIVE * 10);
    assert_eq!(lab.beats.len(), 5 * 4 * 10);
}
