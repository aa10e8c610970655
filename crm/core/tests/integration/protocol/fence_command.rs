//! An operator fences the node that coordinates.

use crate::protocol::cluster::Lab;
use crate::protocol::common_steps::{ask, once, settled, until};
use crm_core::FenceResult;
use crm_core::data::command::{Command, Outcome};
use crm_core::types::time::Span;

/// Returns the node that coordinates and runs the group, and another voter.
fn serving_on_the_coordinator(config: &str) -> (Lab, String, &'static str) {
    let mut lab = settled(&format!("{config} | g"));
    let leader = lab.coordinators().pop_first().expect("a coordinator");
    let to = Some(leader.as_str().into());
    ask(&mut lab, &leader, 1, Command::Migrate { group: "g".into(), to });
    until(&mut lab, |lab| lab.holders("g") == [leader.clone()]);
    lab.run(Span::secs(1));
    lab.replies.clear();
    let other = if leader == "a" { "b" } else { "a" };
    (lab, leader, other)
}

#[track_caller]
fn fences(mut lab: Lab, target: &str, on: &str) {
    ask(&mut lab, on, 2, Command::Fence { node: target.into() });
    lab.run(Span::secs(15));
    assert!(matches!(lab.replies[..], [(_, _, Outcome::Done { .. })]), "{:#?}", lab.log);
    assert!(lab.fenced.iter().all(|node| node.as_str() == target), "{:#?}", lab.log);
    let holders = lab.holders("g");
    assert!(holders.len() == 1 && holders != [target], "{:#?}", lab.log);
    once(&lab);
}

#[test]
fn the_coordinator_is_fenced_although_it_cannot_stop_its_group() {
    for config in ["device a b", "device a b witness", "device a b c"] {
        let (mut lab, leader, other) = serving_on_the_coordinator(config);
        lab.stop_fails = Some(leader.as_str().into());
        fences(lab, &leader, other);
    }
}

#[test]
fn the_coordinator_is_fenced_from_a_node_without_a_vote() {
    let (lab, leader, _) = serving_on_the_coordinator("device a b c d-");
    fences(lab, &leader, "d");
}

#[test]
fn a_coordinator_that_hangs_is_fenced_without_the_tolerated_pause() {
    for config in ["device P=60 a b", "device P=60 a b c"] {
        let (mut lab, leader, other) = serving_on_the_coordinator(config);
        lab.off_reads_as = Some(FenceResult::Off);
        lab.freeze(&leader);
        fences(lab, &leader, other);
    }
}

#[test]
fn the_coordinator_keeps_its_role_if_it_has_no_device_or_is_to_fence_itself() {
    for (config, on_itself) in [("none a b", false), ("device a b", true)] {
        let (mut lab, leader, other) = serving_on_the_coordinator(config);
        let before = lab.record().stamp;
        let on = if on_itself { leader.as_str() } else { other };
        ask(&mut lab, on, 2, Command::Fence { node: leader.as_str().into() });
        lab.run(Span::secs(5));
        assert!(matches!(lab.replies[..], [(_, _, Outcome::Refused { .. })]), "{:#?}", lab.log);
        assert_eq!(lab.record().stamp, before);
    }
}
