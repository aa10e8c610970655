//! R22: an owner starts nothing beside a copy that another reachable node may have.

use crate::protocol::cluster::Lab;
use crate::protocol::common_steps::{ask, logged, once, settled, until};
use crm_collections::SortedSet;
use crm_core::data::command::Command;
use crm_core::data::packet::{Message, Packet};
use crm_core::data::preview::{Impact, Scenario};
use crm_core::types::time::Span;
use crm_core::{Input, Shutdown};

fn set_running(lab: &mut Lab, node: &str, group: &str, runs: bool) {
    let running = &mut lab.machines.get_mut(&node.into()).expect("a machine").running;
    if runs {
        running.insert(group.to_owned());
    } else {
        running.remove(group);
    }
}

/// Every machine boots. On one of them `db` was started before the daemon, and its stop is slow.
fn boot_all_with_a_copy(lab: &mut Lab, on: &str, order: &[&str]) {
    order.iter().for_each(|node| lab.crash(&(*node).into()));
    set_running(lab, on, "db", true);
    lab.stop_takes = Span::secs(4);
    for node in order {
        lab.boot(&(*node).into());
        lab.run(Span::millis(30));
    }
}

#[test]
fn r22_a_grant_from_before_the_boot_waits_for_the_stop_of_a_known_copy() {
    let mut seen = SortedSet::new();
    for nodes in ["a b", "a b c"] {
        let names: Vec<&str> = nodes.split(' ').collect();
        for (owner, copy) in [("a", "b"), ("b", "a"), ("b", "c"), ("c", "b"), ("c", "a")] {
            if !names.contains(&owner) || !names.contains(&copy) {
                continue;
            }
            // The other nodes run this release, or the previous one.
            for older in [false, true] {
                let mut lab = Lab::new(&format!("device {nodes} | db@{owner}"));
                let others = names.iter().filter(|node| older && **node != owner);
                lab.former = others.map(|node| (*node).into()).collect();
                lab.run(Span::secs(5));
                assert_eq!(lab.holders("db"), [owner]);
                boot_all_with_a_copy(&mut lab, copy, &names);
                lab.run(Span::secs(3));
                assert_eq!(lab.holders("db"), [copy], "{}", lab.log.join("\n"));
                assert_eq!(logged(&lab, "start-waits"), 1, "{}", lab.log.join("\n"));
                let coordinator = lab.coordinators().into_iter().next().expect("a coordinator");
                let reason = lab.status(&coordinator).groups[0].reason.clone();
                assert!(reason.contains(&format!("node {copy} has stopped its copy")), "{reason}");
                lab.run(Span::secs(3));
                assert_eq!(lab.holders("db"), [owner], "{}", lab.log.join("\n"));
                once(&lab);
                seen.insert((coordinator == owner, coordinator == copy, older));
            }
        }
    }
    assert_eq!(seen.len(), 6, "the owner, the copy's node and a third one coordinate: {seen:?}");
}

#[test]
fn r22_a_new_grant_waits_for_a_node_that_is_heard_and_has_not_reported_yet() {
    let mut lab = settled("device a b | db@a");
    for node in ["b", "a"] {
        lab.handle(&node.into(), Input::Shutdown { how: Shutdown::Leave });
        lab.run(Span::secs(5));
    }
    assert!(lab.record().grants.is_empty(), "{:?}", lab.record().grants);
    boot_all_with_a_copy(&mut lab, "b", &["b", "a"]);
    lab.run(Span::secs(10));
    assert_eq!(lab.holders("db"), ["a"], "{}", lab.log.join("\n"));
    once(&lab);
}

#[test]
fn r22_a_restart_in_place_waits_for_a_copy_that_was_started_during_maintenance() {
    for (owner, copy) in [("a", "b"), ("b", "a")] {
        let mut lab = settled(&format!("device a b | db@{owner}"));
        ask(&mut lab, "a", 1, Command::Maintenance { on: true, lasts: None });
        lab.run(Span::secs(1));
        set_running(&mut lab, owner, "db", false);
        set_running(&mut lab, copy, "db", true);
        lab.restart_daemon(&copy.into());
        lab.run(Span::secs(12));
        lab.stop_takes = Span::secs(1);
        lab.stop_fails = Some(copy.into());
        ask(&mut lab, "a", 2, Command::Maintenance { on: false, lasts: None });
        lab.run(Span::secs(5));
        assert_eq!(lab.holders("db"), [copy], "{}", lab.log.join("\n"));
        set_running(&mut lab, copy, "db", false);
        until(&mut lab, |lab| lab.holders("db") == [owner]);
        once(&lab);
    }
}

/// Node c cannot stop its copy and falls silent, and then the other daemons restart.
#[test]
fn r22_a_known_copy_holds_up_the_start_until_its_silent_node_is_proved_dead() {
    for fencing in ["none", "device"] {
        let mut lab = Lab::new(&format!("{fencing} a b c | db@a"));
        lab.run(Span::secs(5));
        (lab.stop_fails, lab.fence_fails) = (Some("c".into()), true);
        boot_all_with_a_copy(&mut lab, "c", &["a", "b", "c"]);
        lab.run(Span::secs(10));
        for node in ["a", "b"] {
            lab.cut(node, "c");
        }
        lab.run(Span::secs(10));
        for node in ["a", "b"] {
            lab.restart_daemon(&node.into());
        }
        lab.run(Span::secs(60));
        assert_eq!(lab.holders("db"), ["c"], "{}", lab.log.join("\n"));

        lab.fence_fails = false;
        if fencing == "none" {
            lab.crash(&"c".into());
            ask(&mut lab, "a", 1, Command::ConfirmDead { node: "c".into() });
        }
        until(&mut lab, |lab| lab.holders("db") == ["a"]);
        once(&lab);
    }
}

#[test]
fn r22_a_node_that_never_reports_delays_the_first_start_by_initdead_and_no_repair() {
    let mut lab = settled("device a b c | db@a");
    lab.loses = Some(|from, packet: &Packet| {
        from.as_str() == "c" && matches!(packet.message, Message::Report(_))
    });
    for node in ["a", "b", "c"] {
        lab.crash(&node.into());
        lab.boot(&node.into());
    }
    let took = until(&mut lab, |lab| lab.holders("db") == ["a"]);
    assert!(took > Span::secs(2) && took < Span::secs(4), "{took}\n{}", lab.log.join("\n"));
    lab.restart_daemon(&"c".into());
    lab.run(Span::millis(600));
    set_running(&mut lab, "a", "db", false);
    let changed = Input::Changed { group: "db".into(), resource: "r".into(), what: String::new() };
    lab.handle(&"a".into(), changed);
    let took = until(&mut lab, |lab| lab.holders("db") == ["a"]);
    assert!(took < Span::millis(200), "{took}\n{}", lab.log.join("\n"));
}

#[test]
fn r22_a_copy_that_was_started_during_a_maintenance_is_stopped_before_the_owner_starts() {
    for (owner, copy) in [("a", "b"), ("b", "a"), ("b", "c"), ("c", "b"), ("c", "a"), ("a", "c")] {
        let mut lab = settled(&format!("device a b c | db@{owner}"));
        ask(&mut lab, "a", 1, Command::Maintenance { on: true, lasts: None });
        lab.run(Span::secs(1));
        set_running(&mut lab, owner, "db", false);
        set_running(&mut lab, copy, "db", true);
        lab.stop_takes = Span::secs(4);
        lab.run(Span::secs(30));
        ask(&mut lab, "a", 2, Command::Maintenance { on: false, lasts: None });
        lab.run(Span::secs(20));
        assert_eq!(lab.holders("db"), [owner], "{}", lab.log.join("\n"));
        once(&lab);
    }
}

#[test]
fn i12_a_preview_does_not_take_an_unchecked_group_on_a_booted_node_for_a_restart() {
    let mut lab = settled("device a b c | db@a");
    lab.crash(&"c".into());
    lab.run(Span::secs(5));
    lab.hanging_calls.insert("c".into());
    lab.boot(&"c".into());
    lab.run(Span::secs(3));

    let effects = |command| {
        let coordinator = lab.machines[&"b".into()].node.clone().expect("a node");
        let preview = coordinator.dry_run(Scenario::Command(command));
        assert_eq!(preview.refusal, None);
        Vec::from_iter(preview.groups.iter().map(|change| change.effect))
    };
    assert_eq!(effects(Command::Restart { group: "db".into() }), [Impact::Restarts]);
    assert_eq!(effects(Command::Online { node: "c".into() }), []);
}
