//! An operator fences the node that coordinates.

use crate::protocol::cluster::Lab;
use crate::protocol::common_steps::{ask, once, settled};
use crm_core::data::command::{Command, Outcome};
use crm_core::data::packet::Message;
use crm_core::types::time::Span;

/// Node a coordinates and runs the group.
fn led_by_a(nodes: &str) -> Lab {
    let lab = settled(&format!("device {nodes} | g@a"));
    assert_eq!(lab.coordinators(), ["a".to_owned()].into());
    assert_eq!(lab.holders("g"), ["a"]);
    lab
}

#[track_caller]
fn fences_a(mut lab: Lab, on: &str) {
    ask(&mut lab, on, 1, Command::Fence { node: "a".into() });
    lab.run(Span::secs(15));
    assert!(matches!(lab.replies[..], [(_, _, Outcome::Done { .. })]), "{:#?}", lab.log);
    assert_eq!(lab.fenced, ["a".into()]);
    assert_eq!(lab.holders("g").len(), 1, "{:#?}", lab.log);
    once(&lab);
}

#[test]
fn the_coordinator_is_fenced_from_a_node_with_or_without_a_vote() {
    for (nodes, on) in [("a b", "b"), ("a b witness", "b"), ("a b c", "c"), ("a b c d-", "d")] {
        fences_a(led_by_a(nodes), on);
    }
}

#[test]
fn the_coordinator_is_fenced_although_it_does_not_vote_for_that_and_cannot_stop() {
    let mut lab = led_by_a("a b c");
    lab.stop_fails = Some("a".into());
    lab.loses = Some(|from, packet| {
        from.as_str() == "a"
            && matches!(packet.message, Message::Vote { .. } | Message::ForwardReply { .. })
    });
    fences_a(lab, "b");
}

#[test]
fn the_coordinator_keeps_its_role_if_it_cannot_be_fenced() {
    for (fencing, on) in [("none", "b"), ("device", "a")] {
        let mut lab = settled(&format!("{fencing} a b | g@a"));
        let before = lab.record().stamp;
        ask(&mut lab, on, 1, Command::Fence { node: "a".into() });
        lab.run(Span::secs(5));
        assert!(matches!(lab.replies[..], [(_, _, Outcome::Refused { .. })]), "{:#?}", lab.log);
        assert_eq!(lab.record().stamp, before);
    }
}
