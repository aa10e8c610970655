//! A node returns when the others have made more changes than a record remembers (H35).

use crate::protocol::cluster::Lab;
use crate::protocol::common_steps::ask;
use crm_core::data::command::Command;
use crm_core::data::record::HISTORY_MAX;
use crm_core::types::id::NodeId;
use crm_core::types::time::Span;
use crm_core::{Input, Shutdown};

/// A running cluster in which only an operator can prove a node dead.
fn cluster(nodes: &str) -> Lab {
    let mut lab = Lab::new(&format!("device {nodes} | web@a"));
    lab.run(Span::secs(5));
    lab.fence_fails = true;
    lab
}

fn tell(lab: &mut Lab, node: &str, command: Command) {
    let request = lab.replies.len() as u64 + 1;
    ask(lab, node, request, command);
    lab.run(Span::secs(1));
}

fn crash(lab: &mut Lab, nodes: &[&str]) {
    nodes.iter().for_each(|node| lab.crash(&NodeId::new(node)));
    lab.run(Span::secs(20));
}

fn boot(lab: &mut Lab, nodes: &[&str]) {
    nodes.iter().for_each(|node| lab.boot(&NodeId::new(node)));
    lab.run(Span::secs(30));
}

fn confirm_dead(lab: &mut Lab, on: &str, nodes: &[&str]) {
    nodes.iter().for_each(|node| tell(lab, on, Command::ConfirmDead { node: NodeId::new(node) }));
    lab.run(Span::secs(20));
}

fn override_quorum(lab: &mut Lab, on: &str, nodes: &[&str]) {
    for node in nodes {
        tell(lab, on, Command::OverrideQuorum { node: NodeId::new(node) });
    }
    lab.run(Span::secs(20));
}

/// Makes changes until the record names no ancestor from before this call.
fn outgrow_the_history(lab: &mut Lab, on: &str) {
    let before = lab.status(on).stamp;
    for _ in 0..=HISTORY_MAX {
        tell(lab, on, Command::Restart { group: "web".into() });
    }
    assert!(lab.record().history[0].0 > before, "{:?}", lab.replies);
}

/// Checks which nodes have given way, and that all others have a vote.
#[track_caller]
fn assert_diverged(lab: &Lab, expected: &[&str]) {
    for (name, machine) in &lab.machines {
        let has_given_way = machine.disk.fork.is_some();
        let votes = lab.record().voters.contains_key(name);
        let is_expected = expected.contains(&name.as_str());
        assert_eq!((has_given_way, votes), (is_expected, !is_expected), "{name}: {:#?}", lab.log);
    }
    assert_eq!(lab.holders("web").len(), 1, "{:#?}", lab.log);
}

#[test]
fn h35_a_confirmed_half_joins_because_the_other_half_had_all_its_changes() {
    for (nodes, dead) in [("a b", &["a"][..]), ("a b c d", &["c", "d"])] {
        let mut lab = cluster(nodes);
        crash(&mut lab, dead);
        confirm_dead(&mut lab, "b", dead);
        outgrow_the_history(&mut lab, "b");
        boot(&mut lab, dead);
        assert_diverged(&lab, &[]);
    }
}

#[test]
fn h35_a_node_that_left_joins_although_its_peer_needed_a_confirmation_to_start() {
    let mut lab = cluster("a b");
    lab.handle(&"b".into(), Input::Shutdown { how: Shutdown::Leave });
    lab.run(Span::secs(5));
    crash(&mut lab, &["a", "b"]);
    boot(&mut lab, &["a"]);
    confirm_dead(&mut lab, "a", &["b"]);
    outgrow_the_history(&mut lab, "a");
    boot(&mut lab, &["b"]);
    assert_diverged(&lab, &[]);
}

#[test]
fn h35_a_node_joins_after_any_number_of_changes_by_a_quorum() {
    let mut lab = cluster("a b c");
    lab.fence_fails = false;
    crash(&mut lab, &["c"]);
    outgrow_the_history(&mut lab, "a");
    boot(&mut lab, &["c"]);
    assert_diverged(&lab, &[]);
}

#[test]
fn h35_a_node_that_ran_alone_gives_way() {
    let mut lab = cluster("a b");
    lab.fence_fails = false;
    crash(&mut lab, &["b"]);
    tell(&mut lab, "a", Command::Restart { group: "web".into() });
    crash(&mut lab, &["a"]);

    boot(&mut lab, &["b"]);
    confirm_dead(&mut lab, "b", &["a"]);
    outgrow_the_history(&mut lab, "b");
    boot(&mut lab, &["a"]);
    assert_diverged(&lab, &["a"]);
    assert!(lab.twice.is_empty(), "I1: {:?}", lab.twice);
}

#[test]
fn h35_an_overridden_majority_gives_way_except_for_the_witness() {
    for (third, expected) in [("c", &["a", "c"][..]), ("witness", &["a"])] {
        let mut lab = cluster(&format!("a b {third}"));
        crash(&mut lab, &["b"]);
        tell(&mut lab, "a", Command::Restart { group: "web".into() });
        crash(&mut lab, &["a", third]);

        boot(&mut lab, &["b"]);
        override_quorum(&mut lab, "b", &["a", third]);
        outgrow_the_history(&mut lab, "b");
        boot(&mut lab, &[third]);
        boot(&mut lab, &["a"]);
        let has_given_way = |node: &&str| lab.machines[&NodeId::new(node)].disk.fork.is_some();
        assert_eq!(Vec::from_iter(["a", "b", third].into_iter().filter(has_given_way)), expected);
        assert_eq!(lab.holders("web"), ["b"], "{:#?}", lab.log);
        assert!(lab.twice.is_empty(), "I1: {:?}", lab.twice);
    }
}

#[test]
fn h35_of_two_nodes_that_confirmed_each_other_dead_the_older_gives_way() {
    let mut lab = cluster("a b");
    lab.cut("a", "b");
    lab.run(Span::secs(10));
    confirm_dead(&mut lab, "a", &["b"]);
    confirm_dead(&mut lab, "b", &["a"]);
    let is_a_newer = lab.status("a").stamp > lab.status("b").stamp;
    let (newer, older) = if is_a_newer { ("a", "b") } else { ("b", "a") };
    crash(&mut lab, &[older]);
    outgrow_the_history(&mut lab, newer);

    lab.cut.clear();
    boot(&mut lab, &[older]);
    assert_diverged(&lab, &[older]);
}
