//! R23, R24: what a node does for its groups while it has no quorum.

use crate::protocol::cluster::Lab;
use crate::protocol::common_steps::{ask, logged, once, settled, until};
use crm_core::data::command::Command;
use crm_core::data::packet::GroupPhase;
use crm_core::data::status::WithoutQuorum;
use crm_core::types::time::Span;
use crm_core::{Input, Shutdown};

/// Ends the group's resource on a node. Returns whether it runs there again a second later.
fn is_repaired(lab: &mut Lab, node: &str, group: &str) -> bool {
    let machine = lab.machines.get_mut(&node.into()).expect("a machine");
    assert!(machine.running.remove(group), "{group} is not on {node}\n{}", lab.log.join("\n"));
    let changed = Input::Changed { group: group.into(), resource: "r".into(), what: String::new() };
    lab.handle(&node.into(), changed);
    lab.run(Span::secs(1));
    lab.holders(group).contains(&node.to_owned())
}

/// The node's own status shows that it runs and maintains the first group.
#[track_caller]
fn says_it_serves(lab: &Lab, node: &str) {
    let group = lab.status(node).groups.remove(0);
    let seen = (group.owner.clone(), group.phase, group.without_quorum);
    let served = (Some(node.into()), GroupPhase::Running, Some(WithoutQuorum::Maintained));
    assert_eq!(seen, served, "{group:?}\n{}", lab.log.join("\n"));
}

fn reboot(lab: &mut Lab, node: &str) {
    lab.crash(&node.into());
    lab.boot(&node.into());
}

#[test]
fn r23_the_owner_repairs_while_the_other_node_is_dead_and_not_proved_so() {
    for nodes in ["stateless a b", "none a b", "device a b", "device a+ b+"] {
        for (owner, other) in [("a", "b"), ("b", "a")] {
            let mut lab = settled(&format!("{nodes} | g@{owner}"));
            lab.fence_fails = true;
            lab.crash(&other.into());
            lab.run(Span::secs(10));
            assert!(is_repaired(&mut lab, owner, "g"), "{nodes}\n{}", lab.log.join("\n"));
            says_it_serves(&lab, owner);
            lab.restart_daemon(&owner.into());
            lab.run(Span::millis(1300));
            assert!(is_repaired(&mut lab, owner, "g"), "{nodes}\n{}", lab.log.join("\n"));
            says_it_serves(&lab, owner);
            assert_eq!(logged(&lab, "taken-on-silence"), 0, "{}", lab.log.join("\n"));
            lab.boot(&other.into());
            lab.run(Span::secs(5));
            assert_eq!(lab.holders("g"), [owner]);
            once(&lab);
        }
    }
}

#[test]
fn r23_a_minority_repairs_only_what_the_majority_cannot_have_been_given() {
    for (nodes, repairs) in [
        ("none a b c", true),
        ("device a b c", true),
        ("stateless a b c", false),
        ("stateless witness a b", false),
    ] {
        let mut lab = settled(&format!("{nodes} | g@a"));
        lab.fence_fails = true;
        ["b", "c", "witness"].into_iter().for_each(|other| lab.cut("a", other));
        lab.run(Span::secs(10));
        assert_eq!(is_repaired(&mut lab, "a", "g"), repairs, "{nodes}\n{}", lab.log.join("\n"));
    }
}

#[test]
fn r23_a_restarted_daemon_repairs_nothing_where_its_watchdog_counts() {
    let mut lab = settled("none a+ b+ c+ | g@a");
    ["b", "c"].into_iter().for_each(|other| lab.cut("a", other));
    lab.restart_daemon(&"a".into());
    lab.run(Span::secs(2));
    assert!(!is_repaired(&mut lab, "a", "g"), "{}", lab.log.join("\n"));
}

#[test]
fn r23_a_group_with_data_that_was_started_by_hand_after_a_boot_is_not_repaired() {
    let mut lab = settled("none a b | g@a");
    lab.crash(&"b".into());
    lab.crash(&"a".into());
    lab.machines.get_mut(&"a".into()).expect("a machine").running.insert("g".to_owned());
    lab.boot(&"a".into());
    lab.run(Span::secs(10));
    assert!(!is_repaired(&mut lab, "a", "g"), "{}", lab.log.join("\n"));
}

#[test]
fn r23_after_a_stall_the_owner_listens_before_it_repairs() {
    let mut lab = settled("none a b | g@a");
    lab.freeze("a");
    lab.machines.get_mut(&"a".into()).expect("a machine").running.clear();
    lab.run(Span::secs(4));
    ask(&mut lab, "b", 1, Command::ConfirmDead { node: "a".into() });
    lab.run(Span::secs(12));
    assert_eq!(lab.holders("g"), ["b"]);
    lab.thaw("a");
    lab.run(Span::secs(15));
    assert_eq!(lab.holders("g"), ["b"]);
    once(&lab);
}

#[test]
fn r23_nothing_is_repaired_during_maintenance() {
    let mut lab = settled("stateless a b | g@a");
    ask(&mut lab, "a", 1, Command::Maintenance { on: true, lasts: None });
    lab.run(Span::secs(1));
    lab.crash(&"b".into());
    lab.run(Span::secs(5));
    lab.restart_daemon(&"a".into());
    lab.run(Span::secs(5));
    assert!(!is_repaired(&mut lab, "a", "g"), "{}", lab.log.join("\n"));
}

#[test]
fn r24_the_node_that_boots_alone_starts_after_initdead_and_keeps_the_group() {
    for (owner, returns) in [("a", "a"), ("a", "b"), ("b", "a"), ("b", "b")] {
        let mut lab = settled(&format!("stateless a b | web@{owner} db@{owner}:of=data"));
        let other = if returns == "a" { "b" } else { "a" };
        lab.crash(&other.into());
        reboot(&mut lab, returns);
        lab.run(Span::millis(1500));
        assert!(lab.holders("web").is_empty(), "{}", lab.log.join("\n"));
        let waits = lab.status(returns).groups[0].without_quorum;
        assert_eq!(waits, Some(WithoutQuorum::StartsIn(Span::millis(500))));
        lab.run(Span::secs(1));
        says_it_serves(&lab, returns);
        assert!(is_repaired(&mut lab, returns, "web"));
        assert!(lab.holders("data").is_empty(), "a group with data waits");
        // The next daemon does not wait for `initdead` again.
        lab.restart_daemon(&returns.into());
        lab.run(Span::millis(1300));
        says_it_serves(&lab, returns);
        lab.done.clear();
        lab.boot(&other.into());
        lab.run(Span::secs(6));
        assert_eq!(lab.done, [format!("start data on {owner}")], "{}", lab.log.join("\n"));
        assert_eq!(lab.record().owner(&"web".into()), Some(&returns.into()));
    }
}

#[test]
fn r24_the_node_that_boots_alone_respects_what_the_operator_asked_for() {
    for command in [
        Command::Stop { group: "web".into() },
        Command::Standby { node: "a".into() },
        Command::Maintenance { on: true, lasts: None },
        Command::StopCluster,
    ] {
        let mut lab = settled("stateless a b | web@a");
        ask(&mut lab, "a", 1, command.clone());
        lab.run(Span::secs(2));
        lab.crash(&"b".into());
        reboot(&mut lab, "a");
        lab.run(Span::secs(10));
        assert!(lab.holders("web").is_empty(), "{command:?}\n{}", lab.log.join("\n"));
    }
}

#[test]
fn r24_the_node_that_boots_alone_needs_the_tiebreak_address_and_the_groups_it_depends_on() {
    let mut lab = settled("stateless ping a b | db@a:of=data web@a app@a:with=db last@a:after=web");
    lab.crash(&"b".into());
    reboot(&mut lab, "a");
    lab.done.clear();
    lab.run(Span::secs(10));
    assert_eq!(lab.done, [""; 0]);
    for _ in 0..2 {
        lab.handle(&"a".into(), Input::Pinged { answered: true });
        lab.run(Span::millis(100));
    }
    assert_eq!(lab.done, ["start web on a", "start last on a"], "{}", lab.log.join("\n"));
}

#[test]
fn r24_the_node_that_left_first_starts_if_it_alone_returns() {
    let mut lab = settled("stateless a b | web@a");
    for node in ["a", "b"] {
        lab.handle(&node.into(), Input::Shutdown { how: Shutdown::Leave });
        lab.run(Span::secs(5));
    }
    reboot(&mut lab, "a");
    lab.run(Span::secs(3));
    says_it_serves(&lab, "a");
    reboot(&mut lab, "b");
    lab.run(Span::secs(10));
    assert_eq!(lab.holders("web"), ["a"], "{}", lab.log.join("\n"));
    assert_eq!(lab.record().owner(&"web".into()), Some(&"a".into()));
    once(&lab);
}

#[test]
fn r24_two_nodes_that_booted_behind_a_cut_link_end_with_one_copy() {
    let mut lab = settled("stateless a b | web@a");
    lab.cut("a", "b");
    ["a", "b"].into_iter().for_each(|node| reboot(&mut lab, node));
    lab.run(Span::secs(4));
    assert_eq!(lab.holders("web"), ["a", "b"]);
    lab.done.clear();
    lab.cut.clear();
    lab.run(Span::secs(4));
    assert_eq!(lab.done, ["stop web on a"], "{}", lab.log.join("\n"));
}

#[test]
fn r24_a_death_in_the_middle_of_a_move_leaves_the_group_on_the_survivor() {
    for (dead, survivor) in [("a", "b"), ("b", "a")] {
        let mut lab = settled("stateless a b | web@a");
        lab.stop_takes = Span::millis(300);
        ask(&mut lab, "a", 1, Command::Migrate { group: "web".into(), to: Some("b".into()) });
        lab.run(Span::millis(100));
        lab.crash(&dead.into());
        lab.run(Span::secs(2));
        says_it_serves(&lab, survivor);
        lab.boot(&dead.into());
        lab.run(Span::secs(3));
        until(&mut lab, |lab| lab.holders("web") == ["b"]);
        assert_eq!(lab.record().owner(&"web".into()), Some(&"b".into()));
    }
}

#[test]
fn r24_confirming_the_death_does_not_interrupt_a_group_that_was_taken_on_silence() {
    for reboots in [false, true] {
        let mut lab = settled("stateless a b | web@a");
        lab.crash(&"a".into());
        if reboots {
            reboot(&mut lab, "b");
        }
        lab.run(Span::secs(5));
        says_it_serves(&lab, "b");
        lab.done.clear();
        ask(&mut lab, "b", 1, Command::ConfirmDead { node: "a".into() });
        lab.run(Span::secs(5));
        assert_eq!(lab.record().owner(&"web".into()), Some(&"b".into()));
        assert_eq!(lab.done, [""; 0], "{}", lab.log.join("\n"));
    }
}
