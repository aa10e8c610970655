//! Two daemon instances under one name (R27).

use crate::protocol::cluster::Lab;
use crate::protocol::common_steps::ask;
use crm_core::data::command::Command;
use crm_core::types::id::{LinkId, LockId, NodeId};
use crm_core::types::time::{Span, Time};
use crm_core::{Input, Node, Output};

/// The laboratory's `b` becomes a clone of itself. Returns the original, which goes on sending but
/// receives nothing, as when the clone has taken its address.
fn clone_b(lab: &mut Lab) -> Node {
    let b = NodeId::new("b");
    let original = lab.machines.get_mut(&b).and_then(|machine| machine.node.take());
    lab.crash(&b);
    lab.boot(&b);
    original.expect("b runs")
}

/// Wakes an instance of `b` that is outside the laboratory, and returns what it sends to whom.
fn packets_of(node: &mut Node, now: Time) -> Vec<(NodeId, Input)> {
    let incarnation = node.status(now).incarnation;
    node.handle(now, Input::Wake);
    let mut sent = Vec::new();
    while let Some(output) = node.poll_output() {
        let Output::Send { packet, .. } = output else { continue };
        let (to, counter, packet) = (packet.to.clone(), packet.number, *packet);
        let from = "b".into();
        sent.push((to, Input::Packet { link: LinkId(0), from, incarnation, counter, packet }));
    }
    sent
}

fn run_beside(lab: &mut Lab, original: &mut Node, seconds: u64) {
    for _ in 0..seconds * 20 {
        for (to, input) in packets_of(original, lab.now) {
            lab.handle(&to, input);
        }
        lab.run(Span::millis(50));
    }
}

fn serving_on_b() -> Lab {
    let mut lab = Lab::new("none a b | db@b");
    lab.run(Span::secs(6));
    assert_eq!(lab.holders("db"), ["b"]);
    lab
}

#[test]
fn r27_clone_is_not_admitted_when_its_original_is_merely_unreachable() {
    let mut lab = serving_on_b();
    let mut original = clone_b(&mut lab);
    run_beside(&mut lab, &mut original, 5);
    for node in ["a", "b"] {
        let found = lab.status(node).duplicates;
        assert_eq!(found.len(), 1, "{node}: {:#?}", lab.log);
        assert_eq!(found[0].second.incarnation, lab.status("b").incarnation);
    }
    lab.run(Span::secs(30));
    // The clone remembers that it was refused.
    lab.restart_daemon(&"a".into());
    lab.run(Span::secs(30));
    assert!(lab.holders("db").is_empty(), "{:#?}", lab.log);
    // It does so after its own restart too.
    lab.restart_daemon(&"b".into());
    lab.run(Span::secs(30));
    assert!(lab.holders("db").is_empty(), "{:#?}", lab.log);
    ask(&mut lab, "a", 1, Command::ConfirmDead { node: "b".into() });
    lab.run(Span::secs(10));
    assert!(lab.status("a").nodes.iter().all(|node| node.voter), "{:#?}", lab.log);
    assert!(lab.status("b").duplicates.is_empty());
    assert_eq!(lab.holders("db").len(), 1, "{:#?}", lab.log);
}

#[test]
fn r27_a_refused_machine_that_is_the_last_one_serves_only_after_an_override() {
    let mut lab = serving_on_b();
    let mut original = clone_b(&mut lab);
    run_beside(&mut lab, &mut original, 5);
    lab.crash(&"a".into());
    lab.restart_daemon(&"b".into());
    lab.run(Span::secs(30));
    assert_eq!(lab.status("b").duplicates.len(), 1, "{:#?}", lab.log);

    ask(&mut lab, "b", 1, Command::OverrideQuorum { node: "a".into() });
    lab.run(Span::secs(10));
    assert_eq!(lab.holders("db"), ["b"], "{:#?}", lab.log);
}

#[test]
fn r27_a_daemon_that_meets_the_clone_first_does_not_elect_with_it() {
    let mut lab = serving_on_b();
    let mut original = clone_b(&mut lab);
    lab.restart_daemon(&"a".into());
    run_beside(&mut lab, &mut original, 30);
    assert!(lab.holders("db").is_empty(), "{:#?}", lab.log);
    assert_eq!(lab.status("a").duplicates.len(), 1);
}

#[test]
fn r27_a_restart_with_the_same_lock_is_admitted_at_once_and_another_within_the_deadtime() {
    for (lock, at_once) in [(1, true), (2, false)] {
        let mut lab = Lab::new("device a b | db@b");
        let hold = |lab: &mut Lab, lock| {
            let machine = lab.machines.get_mut(&NodeId::new("b"));
            machine.and_then(|it| it.node.as_mut()).expect("b runs").holds_lock(LockId(lock));
        };
        let admitted =
            |lab: &Lab| lab.status("a").nodes[1].incarnation == Some(lab.status("b").incarnation);
        hold(&mut lab, 1);
        lab.run(Span::secs(6));
        lab.restart_daemon(&"b".into());
        hold(&mut lab, lock);
        lab.run(Span::millis(10));
        assert_eq!(admitted(&lab), at_once);
        lab.run(Span::millis(700));
        assert!(admitted(&lab) && lab.fenced.is_empty(), "{:#?}", lab.log);
    }
}

#[test]
fn r27_a_clone_that_has_not_received_its_refusal_repeats_its_announcement() {
    let mut lab = serving_on_b();
    let mut original = clone_b(&mut lab);
    // The original keeps the address, so the clone receives nothing.
    let b = NodeId::new("b");
    let clone = lab.machines.get_mut(&b).and_then(|machine| machine.node.take());
    let mut clone = clone.expect("the clone runs");
    let rounds = |node: &mut Node| {
        let mut rounds = Vec::new();
        for step in 1..600 {
            node.handle(lab.now + Span::millis(50 * step), Input::Wake);
            while node.poll_output().is_some() {}
            rounds.extend(node.link_announcement());
        }
        rounds.dedup();
        rounds
    };
    assert_eq!(rounds(&mut clone), [1, 2, 3, 4, 5]);
    assert_eq!(rounds(&mut original), [0]);
}

#[test]
fn r27_packets_from_before_a_reboot_do_not_make_the_rebooted_node_a_duplicate() {
    let mut lab = serving_on_b();
    let b = NodeId::new("b");
    let take = |lab: &mut Lab| lab.machines.get_mut(&b).and_then(|it| it.node.take());
    // The network holds back what b sends in its last five seconds.
    let mut before = take(&mut lab).expect("b runs");
    let mut held = Vec::new();
    for _ in 0..100 {
        held.push(packets_of(&mut before, lab.now));
        lab.run(Span::millis(50));
    }
    lab.crash(&b);
    lab.run(Span::secs(5));
    lab.boot(&b);
    // It delivers them beside those of the next boot, which receives nothing yet.
    let mut after = take(&mut lab).expect("b has booted");
    for late in held {
        for (to, input) in late.into_iter().chain(packets_of(&mut after, lab.now)) {
            lab.handle(&to, input);
        }
        lab.run(Span::millis(50));
    }
    lab.machines.get_mut(&b).expect("a machine").node = Some(after);
    lab.run(Span::secs(10));
    assert!(lab.status("a").duplicates.is_empty(), "{:#?}", lab.log);
    assert_eq!(lab.status("a").nodes[1].incarnation, Some(lab.status("b").incarnation));
}
