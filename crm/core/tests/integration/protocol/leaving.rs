//! Leaving in order, alone and all together, and stopping the whole cluster (R14, R15).

use crate::protocol::cluster::Lab;
use crate::protocol::common_steps::{ask, logged, until};
use crm_core::data::command::Command;
use crm_core::data::packet::{Message, Packet};
use crm_core::data::status::Warning;
use crm_core::types::id::NodeId;
use crm_core::types::time::Span;
use crm_core::{Input, Shutdown};

/// One lost packet does not turn a clean leave into a fence.
#[test]
fn r14_a_leave_survives_the_loss_of_one_report() {
    fn report_of_c(from: &NodeId, packet: &Packet) -> bool {
        from.as_str() == "c" && matches!(packet.message, Message::Report(_))
    }
    let mut lab = Lab::new("device a b c | g@c");
    lab.run(Span::secs(4));
    assert_eq!(lab.holders("g"), ["c"]);
    lab.loses = Some(report_of_c);
    lab.handle(&"c".into(), Input::Shutdown { how: Shutdown::Leave });
    lab.loses = None;
    lab.run(Span::secs(10));
    assert!(lab.machines[&"c".into()].node.is_none(), "still leaving\n{}", lab.log.join("\n"));
    assert!(lab.log.iter().any(|line| line.contains("left in order")), "{:#?}", lab.log);
}

#[test]
fn r14_a_coordinator_that_has_left_is_replaced_without_a_dead_time() {
    for config in ["device a b | g@a", "device a b c | g@a"] {
        let mut lab = Lab::new(config);
        lab.run(Span::secs(6));
        let former = NodeId::new(&lab.coordinators().pop_last().expect("a coordinator"));
        lab.handle(&former, Input::Shutdown { how: Shutdown::Leave });
        let has_left = (0..1000).any(|_| {
            lab.run(Span::millis(10));
            lab.machines[&former].node.is_none()
        });
        lab.run(Span::millis(200));
        let now = lab.coordinators();
        assert!(has_left && now.len() == 1 && !now.contains(former.as_str()), "{:#?}", lab.log);
    }
}

/// Nor does it leave as one on which nothing runs.
#[test]
fn r14_a_daemon_that_cannot_read_its_configuration_does_not_leave_at_once() {
    let mut lab = Lab::new("device a b c | g@c");
    lab.run(Span::secs(4));
    assert_eq!(lab.holders("g"), ["c"]);
    lab.cut("a", "c");
    lab.cut("b", "c");
    lab.fence_takes = Span::secs(1000);
    if let Some(machine) = lab.machines.get_mut(&"c".into())
        && let Some(record) = &mut machine.disk.record
    {
        record.config = crm_core::data::record::ConfigText::new("");
    }
    lab.restart_daemon(&"c".into());
    lab.run(Span::secs(1));
    lab.handle(&"c".into(), Input::Shutdown { how: Shutdown::Leave });
    lab.run(Span::secs(5));
    assert!(lab.machines[&"c".into()].node.is_some(), "{}", lab.log.join("\n"));
    lab.run(Span::secs(60));
    assert!(lab.machines[&"c".into()].node.is_none(), "every wait has an end");
    assert!(lab.log.iter().any(|l| l.contains("the others must fence this node")));
}

/// Its device reports after this time.
fn only_voter_leaves_while_b_is_fenced(config: &str, told: Span) -> Lab {
    let mut lab = Lab::founded(config);
    lab.run(Span::secs(1));
    lab.fence_takes = told;
    lab.handle(&"a".into(), Input::Shutdown { how: Shutdown::Leave });
    ask(&mut lab, "a", 1, Command::Fence { node: "b".into() });
    lab
}

fn boot_who_is_off(lab: &mut Lab) {
    for name in ["a", "b"].map(NodeId::new) {
        if lab.machines[&name].node.is_none() {
            lab.boot(&name);
        }
    }
}

/// The only voter leaves while the node that is to vote is being fenced. If that vote were the only
/// one left, nobody could stand again: the node that has the record does not vote, and the voter
/// does not have it (R4).
#[test]
fn r14_leaving_node_does_not_hand_over_to_a_voter_just_proved_dead() {
    for (off, told) in (0..24)
        .map(|n| Span::millis(100 * n))
        .flat_map(|off| [30, 200, 500].map(|later| (off, off + Span::millis(later))))
    {
        let mut lab = only_voter_leaves_while_b_is_fenced("device a b | web@a", told);
        lab.run(off);
        lab.crash(&"b".into());
        lab.run(Span::secs(80));
        boot_who_is_off(&mut lab);
        lab.run(Span::secs(20));
        let case = format!("off after {off}, told after {told}\n{}", lab.log.join("\n"));
        assert_ne!(lab.coordinators(), ["-".to_owned()].into(), "nobody can stand: {case}");
        assert_eq!(lab.holders("web").len(), 1, "{case}");
    }
}

/// The same, and the joiner's daemon restarts just before it is cut off: the proof, about its earlier run, commits its
/// vote and is over with that, and it is heard.
#[test]
fn r14_leaving_node_does_not_hand_over_to_a_voter_without_a_record_of_its_vote() {
    for kill in [900, 1000, 1050, 1150, 1250] {
        for (gap, shot) in [(50, 10), (50, 100), (300, 30), (300, 200), (600, 10), (600, 100)] {
            let told = Span::millis(kill + gap + shot);
            let mut lab = only_voter_leaves_while_b_is_fenced("device a b", told);
            lab.run(Span::millis(kill));
            if let Some(machine) = lab.machines.get_mut(&"b".into()) {
                machine.node = None;
            }
            lab.run(Span::millis(gap));
            lab.restart_daemon(&"b".into());
            lab.run(Span::secs(80));
            boot_who_is_off(&mut lab);
            lab.run(Span::secs(60));
            let case = format!("{kill}, {gap}, {shot} ms\n{}", lab.log.join("\n"));
            assert_ne!(lab.coordinators(), ["-".to_owned()].into(), "nobody can stand: {case}");
        }
    }
}

/// The whole cluster is shut down at once.
#[test]
fn r14_all_leave_at_once_and_nobody_waits_for_the_others() {
    for config in
        ["none a+ b+ c+ | g@c h@a i@b", "device a b | g@a h@b", "device a b c | g@c h@a i@b"]
    {
        let mut lab = Lab::new(config);
        lab.run(Span::secs(6));
        let names: Vec<NodeId> = lab.machines.keys().cloned().collect();
        for name in &names {
            lab.handle(name, Input::Shutdown { how: Shutdown::Leave });
        }
        lab.run(Span::secs(10));
        let left: Vec<_> =
            lab.machines.iter().filter(|(_, m)| m.node.is_some()).map(|(n, _)| n).collect();
        assert!(left.is_empty(), "{config}: {left:?} still here\n{}", lab.log.join("\n"));
        assert!(!lab.log.iter().any(|line| line.contains("RESET")));
        assert!(lab.machines.values().all(|m| m.dog.is_none()), "{config}: left armed");
    }
}

fn has_left(lab: &Lab, node: &str) -> bool {
    lab.machines[&node.into()].node.is_none()
}

/// The stop takes longer than a lease, so an owner without a quorum would be reset.
#[test]
fn r14_the_shutdown_of_a_site_resets_no_owner() {
    // Who shuts down first, and how many milliseconds later the others.
    let sites = [("a+ b+ witness", &[0, 5, 20, 50, 300, 3000][..]), ("a+ b+ c+", &[0])];
    for (nodes, delays) in sites {
        for (delay, owner) in delays.iter().flat_map(|it| [(*it, "a"), (*it, "b")]) {
            let mut lab = Lab::new(&format!("none {nodes} | g@{owner}"));
            lab.run(Span::secs(6));
            lab.stop_takes = Span::secs(18);
            let others = ["a", "b", "c"].into_iter().filter(|it| nodes.contains(&format!("{it}+")));
            let others = Vec::from_iter(others.filter(|it| *it != owner));

            for node in &others {
                lab.handle(&(*node).into(), Input::Shutdown { how: Shutdown::Leave });
            }
            lab.run(Span::millis(delay));
            lab.handle(&owner.into(), Input::Shutdown { how: Shutdown::Leave });
            until(&mut lab, |lab| others.iter().chain([&owner]).all(|it| has_left(lab, it)));

            let case = format!("{nodes}, {owner} after {delay} ms: {:#?}", lab.log);
            assert_eq!(logged(&lab, "RESET"), 0, "{case}");
            assert_eq!(logged(&lab, "left in order"), others.len() + 1, "{case}");
            assert!(lab.machines[&owner.into()].dog.is_none(), "{case}");
        }
    }
}

#[test]
fn r14_a_leaving_owner_lets_a_node_that_stays_coordinate() {
    let mut lab = Lab::new("device a b c witness | g@a");
    lab.run(Span::secs(6));
    assert_eq!(lab.coordinators(), ["b".to_owned()].into());
    lab.stop_takes = Span::secs(10);
    lab.handle(&"a".into(), Input::Shutdown { how: Shutdown::Leave });
    lab.crash(&"b".into());
    until(&mut lab, |lab| lab.coordinators().iter().any(|it| it == "a" || it == "c"));
    assert!(!lab.coordinators().contains("a"), "{:#?}", lab.log);
}

/// A witness may leave like everybody else.
#[test]
fn r14_a_witness_leaves_at_once() {
    let mut lab = Lab::new("device a b witness | web@a");
    lab.run(Span::secs(6));
    lab.handle(&"witness".into(), Input::Shutdown { how: Shutdown::Leave });
    lab.run(Span::secs(10));
    assert!(lab.machines[&"witness".into()].node.is_none(), "{}", lab.log.join("\n"));
}

/// A leave whose answer is unknown is asked for again.
#[test]
fn r14_a_leave_survives_a_change_of_coordinator() {
    for after in 0..12 {
        let mut lab = Lab::new("device a b c | g@c");
        lab.run(Span::secs(4));
        assert_eq!(lab.coordinators(), ["b".to_owned()].into());
        lab.handle(&"c".into(), Input::Shutdown { how: Shutdown::Leave });
        lab.run(Span::millis(after));
        lab.crash(&"b".into());
        lab.run(Span::secs(14));
        assert!(lab.machines[&"c".into()].node.is_none(), "{after} ms\n{}", lab.log.join("\n"));
    }
}

/// B6 for pairs, and with devices.
#[test]
fn r14_both_of_a_pair_leave_at_once() {
    for config in
        ["device a b | g@a h@b", "none a+ b+ witness | g@a h@b", "device a b c | g@c h@a i@b"]
    {
        let mut lab = Lab::new(config);
        lab.run(Span::secs(6));
        for name in ["a", "b", "c"] {
            lab.handle(&name.into(), Input::Shutdown { how: Shutdown::Leave });
        }
        lab.run(Span::secs(10));
        let left: Vec<_> = ["a", "b", "c"]
            .iter()
            .filter(|n| lab.machines.get(&NodeId::new(n)).is_some_and(|m| m.node.is_some()))
            .collect();
        assert!(left.is_empty(), "{config}: {left:?} still here\n{}", lab.log.join("\n"));
        assert!(lab.fenced.is_empty(), "{config}: {:?}", lab.fenced);
    }
}

/// Stop all, then all leave, then all boot: everything stays down until it is started (R15).
#[test]
fn r15_control_stop_all_leave_boot_start() {
    for config in ["device a b | g@a h@b", "none a+ b+ c+ | g@a h@b", "none a+ b+ witness | g@a"] {
        let mut lab = Lab::new(config);
        lab.run(Span::secs(6));
        ask(&mut lab, "a", 1, Command::StopCluster);
        lab.run(Span::secs(3));
        assert!(lab.holders("g").is_empty());
        let names: Vec<NodeId> = lab.machines.keys().cloned().collect();
        for name in &names {
            lab.handle(name, Input::Shutdown { how: Shutdown::Leave });
        }
        lab.run(Span::secs(200));
        assert!(
            lab.machines.values().all(|m| m.node.is_none()),
            "{config}\n{}",
            lab.log.join("\n")
        );
        assert!(lab.machines.values().all(|m| m.dog.is_none()), "{config}");
        for name in &names {
            lab.boot(name);
        }
        lab.run(Span::secs(10));
        assert!(lab.holders("g").is_empty());
        ask(&mut lab, "a", 2, Command::StartCluster);
        lab.run(Span::secs(10));
        assert_eq!(lab.holders("g"), ["a"], "{config}\n{}", lab.log.join("\n"));
        assert!(lab.fenced.is_empty());
    }
}

/// Leaves during maintenance: nothing is moved; the daemon ends and what runs stays or moves.
#[test]
fn r14_a_leave_during_maintenance_ends() {
    for config in ["device a b c | g@c", "none a+ b+ c+ | g@c"] {
        let mut lab = Lab::new(config);
        lab.run(Span::secs(6));
        ask(&mut lab, "a", 1, Command::Maintenance { on: true, lasts: None });
        lab.run(Span::secs(1));
        lab.handle(&"c".into(), Input::Shutdown { how: Shutdown::Leave });
        lab.run(Span::secs(120));
        let resets = lab.log.iter().filter(|l| l.contains("RESET")).count();
        assert_eq!(resets, 0, "{config}\n{}", lab.log.join("\n"));
        assert!(
            lab.log.iter().any(|l| l.contains("left during maintenance")),
            "{config}\n{}",
            lab.log.join("\n")
        );
    }
}

/// The one that stayed burns down while the other is away in order. Nothing but `crm confirm-dead`
/// can help, and it does.
#[test]
fn r20_node_that_left_a_pair_cleanly_continues_after_confirm_dead() {
    let mut lab = Lab::new("device a b | web@a");
    lab.run(Span::secs(4));
    lab.handle(&"b".into(), Input::Shutdown { how: Shutdown::Leave });
    lab.run(Span::secs(5));
    assert!(lab.log.iter().any(|line| line.contains("left in order")), "{:#?}", lab.log);
    lab.crash(&"a".into());
    lab.crash(&"b".into());
    lab.boot(&"b".into());
    lab.run(Span::secs(20));
    assert_eq!(lab.coordinators(), ["-".to_owned()].into(), "{}", lab.log.join("\n"));
    assert!(lab.fenced.is_empty(), "a node that boots shoots nobody");
    let warnings = lab.status("b").warning_details;
    assert!(
        warnings
            .iter()
            .any(|it| matches!(it, Warning::NeedsConfirmation { nodes } if *nodes == ["a".into()])),
        "{warnings:?}"
    );
    let why = &lab.status("b").groups[0].reason;
    assert!(why.ends_with("if that machine is certainly off: `crm confirm-dead a`"), "{why}");
    ask(&mut lab, "b", 1, Command::ConfirmDead { node: "a".into() });
    lab.run(Span::secs(20));
    assert_eq!(lab.holders("web"), ["b"], "{:?}\n{}", lab.replies, lab.log.join("\n"));
    // It comes back after all, and follows.
    lab.boot(&"a".into());
    lab.run(Span::secs(20));
    assert_eq!(lab.coordinators(), ["b".to_owned()].into(), "{}", lab.log.join("\n"));
    assert_eq!(lab.holders("web"), ["b"], "{}", lab.log.join("\n"));
    assert_eq!(lab.status("b").nodes.iter().filter(|node| node.voter).count(), 2);
}

/// Two nodes only follow as yet, and the only voter is confirmed dead. A node succeeds it only if
/// every other possible successor votes for that node or is confirmed dead too.
#[test]
fn r20_two_nodes_confirming_the_only_voter_dead_do_not_both_succeed_it() {
    for (cut, told, successors) in
        [(false, "b", 1), (false, "b c", 1), (true, "b", 0), (true, "b c", 0)]
    {
        let mut lab = Lab::founded("device a b c | web@a");
        let has = |lab: &Lab, name: &str| lab.machines[&NodeId::new(name)].disk.record.is_some();
        while !(has(&lab, "b") && has(&lab, "c")) {
            lab.run(Span::millis(10));
        }
        lab.run(Span::millis(100));
        let record = lab.machines[&NodeId::new("b")].disk.record.clone().unwrap_or_default();
        assert_eq!(record.voters.len(), 1, "{:?}", record.voters);
        lab.crash(&"a".into());
        if cut {
            lab.cut("b", "c");
        }
        lab.run(Span::secs(20));
        for node in told.split(' ') {
            ask(&mut lab, node, 1, Command::ConfirmDead { node: "a".into() });
            lab.run(Span::millis(if cut { 0 } else { 50 }));
        }
        lab.run(Span::secs(20));
        assert!(lab.twice.is_empty(), "{:?}\n{}", lab.twice, lab.log.join("\n"));
        let holders = lab.holders("web").len();
        assert_eq!(holders, successors, "cut {cut}, told {told}: {}", lab.log.join("\n"));
        if cut {
            let why = lab.status("b").groups[0].reason.clone();
            assert!(why.ends_with("`crm confirm-dead a` and `crm confirm-dead c`"), "{why}");
        }
    }
}

/// The only voter gave another its vote while this one was away, and they committed changes.
#[test]
fn r20_absent_node_does_not_succeed_a_voter_that_had_added_another_voter() {
    for cut in [false, true] {
        let mut lab = Lab::new("none a b c- | web@c");
        lab.run(Span::secs(4));
        lab.handle(&"b".into(), Input::Shutdown { how: Shutdown::Leave });
        lab.run(Span::secs(5));
        lab.crash(&"b".into());
        crate::protocol::common_steps::apply(&mut lab, "a", 1, "none a b c | web@c");
        lab.run(Span::secs(30));
        let record = lab.machines[&NodeId::new("c")].disk.record.clone().unwrap_or_default();
        assert_eq!(record.voters.keys().map(NodeId::as_str).collect::<Vec<_>>(), ["a", "c"]);
        lab.crash(&"a".into());
        if cut {
            lab.cut("b", "c");
        }
        lab.boot(&"b".into());
        lab.run(Span::secs(20));
        ask(&mut lab, "b", 1, Command::ConfirmDead { node: "a".into() });
        lab.run(Span::secs(5));
        ask(&mut lab, "c", 1, Command::ConfirmDead { node: "a".into() });
        lab.run(Span::secs(20));
        let one = if cut { ["-", "c"].map(str::to_owned).into() } else { ["c".to_owned()].into() };
        assert_eq!(lab.coordinators(), one, "{}", lab.log.join("\n"));
        assert_eq!(lab.holders("web"), ["c"], "{}", lab.log.join("\n"));
        assert!(!lab.log.iter().any(|line| line.contains("fork:")), "{}", lab.log.join("\n"));
    }
}

/// The same with a node that this one's record does not know at all: it speaks with the key, of a newer record.
#[test]
fn r20_confirm_dead_is_refused_while_an_unknown_node_has_a_newer_record() {
    let mut lab = Lab::new("none a b c- | web@a");
    lab.run(Span::secs(4));
    crate::protocol::common_steps::apply(&mut lab, "a", 1, "none a b | web@a");
    lab.run(Span::secs(2));
    lab.crash(&"c".into());
    lab.handle(&"b".into(), Input::Shutdown { how: Shutdown::Leave });
    lab.run(Span::secs(5));
    if let Some(machine) = lab.machines.get_mut(&"c".into()) {
        machine.disk = crm_core::data::record::Stored::new(crm_core::types::id::StoreId(99));
    }
    lab.boot(&"c".into());
    crate::protocol::common_steps::apply(&mut lab, "a", 2, "none a b c | web@c");
    lab.run(Span::secs(30));
    let record = lab.machines[&NodeId::new("c")].disk.record.clone().unwrap_or_default();
    assert_eq!(record.voters.keys().map(NodeId::as_str).collect::<Vec<_>>(), ["a", "c"]);
    lab.crash(&"a".into());
    lab.boot(&"b".into());
    lab.run(Span::secs(20));
    ask(&mut lab, "b", 3, Command::ConfirmDead { node: "a".into() });
    lab.run(Span::secs(5));
    let told = format!("{:?}", lab.replies.last());
    assert!(
        told.contains("node c, which this node does not know, has a newer cluster state"),
        "{told}"
    );
    ask(&mut lab, "c", 4, Command::ConfirmDead { node: "a".into() });
    lab.run(Span::secs(20));
    assert!(!lab.log.iter().any(|line| line.contains("fork:")), "{}", lab.log.join("\n"));
    assert_eq!(lab.holders("web"), ["c"], "{}", lab.log.join("\n"));
    assert!(!lab.coordinators().contains("b"), "{}", lab.log.join("\n"));
}

/// H35: the one that was rightly called dead comes back with changes that it made while the other was away, whatever
/// their number: away in order, so without a vote, or fenced, so with one in its own record.
#[test]
fn h35_node_confirmed_dead_does_not_merge_its_own_changes_on_return() {
    for (fenced, changes) in [false, true].into_iter().flat_map(|f| (1..5).map(move |c| (f, c))) {
        let mut lab = Lab::new("device a b | web@a");
        lab.run(Span::secs(4));
        if fenced {
            lab.crash(&"b".into());
        } else {
            lab.handle(&"b".into(), Input::Shutdown { how: Shutdown::Leave });
        }
        lab.run(Span::secs(5));
        for change in 0..changes {
            ask(&mut lab, "a", change, Command::Restart { group: "web".into() });
            lab.run(Span::secs(2));
        }
        lab.crash(&"a".into());
        lab.crash(&"b".into());
        lab.boot(&"b".into());
        lab.run(Span::secs(20));
        ask(&mut lab, "b", 9, Command::ConfirmDead { node: "a".into() });
        lab.run(Span::secs(20));
        assert_eq!(lab.holders("web"), ["b"], "{:?}\n{}", lab.replies, lab.log.join("\n"));
        lab.boot(&"a".into());
        lab.run(Span::secs(20));
        let told = format!("{fenced} {changes}: {}", lab.log.join("\n"));
        assert!(lab.twice.is_empty(), "I1: {:?} {told}", lab.twice);
        assert_eq!(lab.holders("web"), ["b"], "{told}");
        assert!(lab.log.iter().any(|line| line.contains("a fork: ")), "{told}");
        assert_eq!(lab.status("b").coordinator, Some("b".into()), "{told}");
    }
}
