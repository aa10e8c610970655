//! Which node sends its heartbeats in answer to another node's.

use crate::protocol::cluster::Lab;
use crate::protocol::common_steps::settled;
use crm_core::types::id::NodeId;
use crm_core::types::time::{Span, Time};

const KEEPALIVE: Span = Span::millis(200);

/// Pairs that `b` coordinates, each with the node that asks and the node that answers.
const PAIRS: [(&str, &str, &str); 4] = [
    ("device a b | web@b", "b", "a"),
    ("device a b | web@a", "a", "b"),
    ("device a b | web@a db@b", "a", "b"),
    ("device a b", "b", "a"),
];

fn pair(config: &str) -> Lab {
    let lab = settled(config);
    assert_eq!(lab.coordinators().pop_first().as_deref(), Some("b"), "{config}");
    lab
}

fn beats(lab: &Lab, from: &str, to: &str) -> Vec<Time> {
    let (from, to) = (NodeId::new(from), NodeId::new(to));
    let between = lab.beats.iter().filter(|beat| (&beat.0, &beat.1) == (&from, &to));
    between.map(|beat| beat.2).collect()
}

#[test]
fn group_owner_gets_a_reply_to_every_heartbeat() {
    for (config, asks, answers) in PAIRS {
        for shift in [10, 90, 110, 190] {
            let mut lab = pair(config);
            lab.freeze(asks);
            lab.run(KEEPALIVE + Span::millis(shift));
            lab.thaw(asks);
            lab.run(KEEPALIVE * 2);
            lab.watching = true;
            lab.run(KEEPALIVE * 10);
            let (asked, answered) = (beats(&lab, asks, answers), beats(&lab, answers, asks));
            assert_eq!((asked.len(), answered.len()), (10, 10), "{config}, {shift}");
            let arrives = |at: &Time| *at + Span::millis(1);
            let all = asked[..9].iter().all(|at| answered.contains(&arrives(at)));
            assert!(all, "{config}, {shift}");
        }
    }
}

#[test]
fn node_keeps_its_own_interval_while_the_peer_it_replies_to_is_unreachable() {
    for (config, asks, answers) in PAIRS {
        let mut lab = pair(config);
        lab.watching = true;
        lab.run(KEEPALIVE);
        lab.freeze(asks);
        lab.run(KEEPALIVE * 4);
        let sent = beats(&lab, answers, asks);
        let gaps: Vec<Span> = sent.windows(2).map(|two| two[1].since(two[0])).collect();
        assert_eq!(gaps[..3], [Span::micros(212_500), KEEPALIVE, KEEPALIVE], "{config}");
    }
}

#[test]
fn more_followers_cause_no_more_heartbeats() {
    let mut lab = settled("device a b c d e | web@a db@c mail@d");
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
