//! The order of an edit's stops and starts (R34), edits that wait, and rollbacks.

use crate::protocol::cluster::Lab;
use crate::protocol::common_steps::{apply, ask, once, settled};
use crate::protocol::readiness::{checked, checking};
use crm_core::data::command::{Command, Outcome};
use crm_core::data::packet::Message;
use crm_core::data::preview::{Impact, Scenario};
use crm_core::types::time::Span;
use crm_core::{Input, Shutdown};

const NODES: [&str; 3] = ["a", "b", "c"];

/// Group `g` runs `x` and `old` on node a, and its edit to `x` and `typo` waits.
fn waiting_edit() -> Lab {
    let mut lab = checked("device a b c | g@a,b:of=x,old", &NODES);
    apply(&mut lab, "b", 1, "device a b c | g@a,b:of=x,typo");
    checking(&mut lab, &NODES, 4);
    assert_eq!(lab.holders("old"), ["a"]);
    assert_eq!(lab.record().last_ran.len(), 1);
    lab
}

#[test]
fn a_group_whose_edit_waits_survives_a_takeover_and_then_takes_the_repair() {
    let mut lab = waiting_edit();
    lab.crash(&"a".into());
    checking(&mut lab, &NODES[1..], 20);
    assert_eq!([lab.holders("x"), lab.holders("old")], [["b"], ["b"]], "{:#?}", lab.log);
    assert!(lab.status("b").groups[0].change_waits);

    apply(&mut lab, "b", 2, "device a b c | g@a,b:of=x,new");
    checking(&mut lab, &NODES[1..], 4);
    assert_eq!(lab.holders("new"), ["b"]);
    assert!(lab.holders("old").is_empty());
    assert!(lab.record().last_ran.is_empty() && lab.record().retired.is_empty());
    once(&lab);
}

#[test]
fn a_group_whose_edit_waits_survives_a_clean_shutdown() {
    let mut lab = waiting_edit();
    lab.handle(&"a".into(), Input::Shutdown { how: Shutdown::Leave });
    checking(&mut lab, &NODES[1..], 10);
    assert_eq!(lab.holders("old"), ["b"], "{:#?}", lab.log);
    once(&lab);
}

#[test]
fn a_group_whose_edit_waits_survives_a_stop_and_a_start() {
    let mut lab = waiting_edit();
    ask(&mut lab, "b", 2, Command::Stop { group: "g".into() });
    checking(&mut lab, &NODES, 4);
    assert!(lab.holders("old").is_empty());
    ask(&mut lab, "b", 3, Command::Start { group: "g".into() });
    checking(&mut lab, &NODES, 4);
    assert_eq!(lab.holders("old").len(), 1, "{:#?}", lab.log);
}

#[test]
fn i1_the_last_definition_is_given_up_when_another_group_gets_its_resource() {
    let mut lab = waiting_edit();
    apply(&mut lab, "b", 2, "device a b c | g@a,b:of=x,typo h@c:of=old");
    checking(&mut lab, &NODES, 4);
    assert_eq!(lab.holders("old"), ["a"]);

    ask(&mut lab, "b", 3, Command::Stop { group: "g".into() });
    checking(&mut lab, &NODES, 4);
    ask(&mut lab, "b", 4, Command::Start { group: "g".into() });
    checking(&mut lab, &NODES, 10);
    assert_eq!(lab.holders("old"), ["c"], "{:#?}", lab.log);
    once(&lab);
}

#[test]
fn r34_groups_that_both_lose_and_gain_stop_before_either_starts() {
    let mut lab = settled("device a b c | g@a:of=x h@b:of=y,top");
    lab.stop_takes = Span::secs(2);
    lab.done.clear();
    apply(&mut lab, "b", 1, "device a b c | g@a:of=v h@b:of=w,top");
    lab.run(Span::secs(10));

    assert_eq!(
        actions(&lab),
        ["stop", "stop", "stop", "start", "start", "start"],
        "{:?}",
        lab.done
    );
    assert!(lab.record().handovers.is_empty());
}

#[test]
fn r34_a_start_that_waits_does_not_cancel_one_check_after_another() {
    let mut lab = settled("device a b c | g@a:of=x h@b:of=y");
    lab.hanging_calls.insert("a".into());
    apply(&mut lab, "b", 1, "device a b c | g@a:of=v h@b:of=port1,w");
    lab.run(Span::secs(5));
    assert!(lab.holders("y").is_empty() && lab.holders("port1").is_empty(), "{:#?}", lab.log);

    lab.cancelled_calls = 0;
    let (group, resource) = ("h".into(), "port1".into());
    lab.handle(&"b".into(), Input::Changed { group, resource, what: String::new() });
    lab.run(Span::secs(2));
    assert_eq!(lab.cancelled_calls, 0);
}

#[test]
fn r34_a_group_waits_for_the_stop_of_a_silent_owner() {
    let mut lab = settled("device a b c | g@a:of=x h@b:of=y");
    lab.fence_fails = true;
    lab.cut("a", "b");
    lab.cut("a", "c");
    lab.run(Span::secs(3));
    apply(&mut lab, "b", 1, "device a b c | g@a:of=v h@b:of=w");
    lab.run(Span::secs(5));
    assert!(lab.holders("y") == ["b"] && lab.holders("w").is_empty(), "{:#?}", lab.log);

    lab.cut.clear();
    lab.run(Span::secs(10));
    assert_eq!([lab.holders("v"), lab.holders("w")], [["a"], ["b"]], "{:#?}", lab.log);
}

#[test]
fn r34_a_group_keeps_its_old_definition_while_the_edit_of_another_fails_its_checks() {
    let mut lab = checked("device a b c | g@a:of=x h@b,c:of=y", &NODES);
    lab.done.clear();
    apply(&mut lab, "b", 1, "device a b c | g@a:of=typo h@b,c:of=w");
    checking(&mut lab, &NODES, 4);
    assert!(lab.done.is_empty(), "{:?}", lab.done);

    // It is still repaired, and taken over.
    lab.machines.get_mut(&"b".into()).expect("a machine").running.remove("y");
    checking(&mut lab, &NODES, 15);
    assert_eq!(lab.holders("y"), ["b"], "{:#?}", lab.log);
    lab.crash(&"b".into());
    checking(&mut lab, &["a", "c"], 20);
    assert_eq!([lab.holders("x"), lab.holders("y")], [["a"], ["c"]], "{:#?}", lab.log);

    lab.done.clear();
    apply(&mut lab, "a", 2, "device a b c | g@a:of=v h@b,c:of=w");
    checking(&mut lab, &["a", "c"], 6);
    assert_eq!(actions(&lab), ["stop", "stop", "start", "start"], "{:#?}", lab.log);
    let record = lab.record();
    assert!(record.handovers.is_empty() && record.last_ran.is_empty() && record.retired.is_empty());
}

#[test]
fn r34_a_group_keeps_running_during_the_maintenance_of_another() {
    let mut lab = checked("device a b c | g@a:of=x h@b:of=y", &NODES);
    ask(&mut lab, "b", 1, Command::Maintain { group: "g".into(), on: true, lasts: None });
    lab.run(Span::secs(1));
    lab.done.clear();
    apply(&mut lab, "b", 2, "device a b c | g@a:of=v h@b:of=unit1");
    checking(&mut lab, &NODES, 4);
    assert!(lab.done.is_empty(), "{:?}", lab.done);

    ask(&mut lab, "b", 3, Command::Maintain { group: "g".into(), on: false, lasts: None });
    checking(&mut lab, &NODES, 4);
    assert_eq!(actions(&lab), ["stop", "stop", "start", "start"], "{:#?}", lab.log);
}

fn actions(lab: &Lab) -> Vec<&str> {
    lab.done.iter().filter_map(|call| call.split(' ').next()).collect()
}

#[test]
fn r34_all_that_is_removed_stops_before_anything_starts_across_agents_and_services() {
    // Each with the number of stops and starts.
    let edits = [
        ("g@a:of=k,x h@b:of=y", "g@a:of=k h@b:of=y,unit1", 1, 1),
        ("g@a:of=x#1 h@b:of=y#2", "g@a:of=v#2 h@b:of=w#1", 2, 2),
        ("g@a:of=k,x h@b:of=y", "g@a:of=k h@b:of=y,port1", 1, 1),
        ("g@a:of=k,x", "g@a:of=k s:of=unit1:everywhere", 1, 3),
        ("g@a:of=x", "g@a:of=v:needs=s s:of=unit1:everywhere", 1, 4),
        ("g@a:of=k s:of=x:everywhere", "g@a:of=k,unit1", 3, 1),
        ("s:of=unit1:everywhere", "g@a:of=unit1", 3, 1),
        ("s:of=x:everywhere", "s@a:of=unit1", 3, 1),
        ("s:of=x#1:everywhere", "g@a:of=unit1 t:of=v#2:everywhere", 3, 4),
        ("s:of=x:everywhere", "t:of=unit1:everywhere", 3, 3),
    ];
    for (old, new, stops, starts) in edits {
        let mut lab = checked(&format!("device a b c | {old}"), &NODES);
        lab.stop_takes = Span::secs(2);
        lab.done.clear();
        apply(&mut lab, "b", 1, &format!("device a b c | {new}"));
        checking(&mut lab, &NODES, 1);
        assert!(!actions(&lab).contains(&"start"), "{new}: {:?}", lab.done);

        checking(&mut lab, &NODES, 10);
        let mut actions = actions(&lab);
        if !old.contains('@') && new.contains("everywhere") {
            // Between services, the order holds on each node.
            actions.sort_by_key(|action| *action == "start");
        }
        let expected = [vec!["stop"; stops], vec!["start"; starts]].concat();
        assert_eq!(actions, expected, "{new}: {:#?}", lab.log);
        assert!(lab.record().handovers.is_empty(), "{new}");
    }
}

#[test]
fn r34_an_added_service_waits_for_a_removed_one_only_on_its_own_node() {
    let mut lab = checked("device a b c | s:of=x#1:everywhere", &NODES);
    apply(&mut lab, "b", 1, "device a b c | t:of=v#2:everywhere u:of=w#3:everywhere");
    checking(&mut lab, &NODES, 3);
    assert_eq!(lab.holders("x").len(), 2, "{:#?}", lab.log);
    assert_eq!(lab.holders("v"), lab.holders("w"), "{:#?}", lab.log);

    checking(&mut lab, &NODES, 40);
    assert_eq!([lab.holders("v"), lab.holders("w")], [NODES; 2], "{:#?}", lab.log);
}

#[test]
fn r34_a_group_that_the_edit_does_not_touch_does_not_wait() {
    let mut lab = settled("device a b c | g@a:of=k,x h@b:of=y other@c,b:of=z");
    ask(&mut lab, "b", 1, Command::Maintain { group: "g".into(), on: true, lasts: None });
    lab.run(Span::secs(1));
    apply(&mut lab, "b", 2, "device a b c | g@a:of=k h@b:of=y,unit1 other@c,b:of=z");
    lab.run(Span::secs(2));
    lab.crash(&"c".into());
    lab.run(Span::secs(20));
    assert!(lab.holders("unit1").is_empty() && lab.holders("z") == ["b"], "{:#?}", lab.log);
}

#[test]
fn r34_a_removed_service_is_awaited_on_a_silent_node_but_not_on_a_dead_one() {
    let mut lab = settled("device a b c | k@c:of=z s:of=x:everywhere");
    lab.fence_fails = true;
    lab.crash(&"c".into());
    lab.run(Span::secs(10));
    apply(&mut lab, "b", 1, "device a b c | k@c:of=z g@a:of=unit1");
    lab.run(Span::secs(5));
    assert!(lab.holders("unit1").is_empty(), "{:#?}", lab.log);

    lab.fence_fails = false;
    lab.run(Span::secs(60));
    assert_eq!(lab.holders("unit1"), ["a"], "{:#?}", lab.log);
}

#[test]
fn r35_a_group_stays_while_the_rollout_that_repairs_its_need_awaits_a_first_start() {
    let new = "device a b | g@b:needs=t t:of=v#2:everywhere u:of=w#3:everywhere";
    for (edit, node) in [(new.to_owned(), "b"), (new.replace("of=w", "of=typo"), "a")] {
        let mut lab = settled("device a b | g@b s:of=typo#1:everywhere");
        lab.slow_start = Some("w");
        apply(&mut lab, "b", 1, &edit);
        lab.run(Span::secs(30));
        assert_eq!(lab.holders("g"), [node], "{:#?}", lab.log);
        assert!(lab.holders("v").contains(&node.to_owned()), "{:#?}", lab.log);
    }
}

#[test]
fn i12_a_preview_names_the_restart_for_an_edit_that_the_owner_has_not_reported_yet() {
    let mut lab = settled("device a b c | g@a:of=x h@b:of=y");
    let coordinator = lab.coordinators().pop_first().expect("a coordinator");
    let (group, edit) = match coordinator.as_str() {
        "a" => ("h", "device a b c | g@a:of=x h@b:of=new"),
        _ => ("g", "device a b c | g@a:of=new h@b:of=y"),
    };
    let maintain = |on| Command::Maintain { group: group.into(), on, lasts: None };
    ask(&mut lab, "b", 1, maintain(true));
    lab.run(Span::secs(1));

    lab.loses = Some(|_, packet| matches!(packet.message, Message::Report(_)));
    apply(&mut lab, "b", 2, edit);
    lab.run(Span::millis(300));
    let node = lab.machines[&coordinator.as_str().into()].node.clone().expect("a node");
    let preview = node.dry_run(Scenario::Command(maintain(false)));
    assert_eq!(Vec::from_iter(preview.groups.iter().map(|it| it.effect)), [Impact::Restarts]);
}

/// Groups `g` and `h` run mounts with the options `1` and `2`, and `g` is in maintenance.
fn two_mounts_and_a_maintenance() -> Lab {
    let mut lab = settled("device a b c | g@a:of=x#1 h@b:of=y#2");
    ask(&mut lab, "b", 1, Command::Maintain { group: "g".into(), on: true, lasts: None });
    lab.run(Span::secs(1));
    lab.done.clear();
    lab
}

#[test]
fn r34_an_earlier_change_in_place_that_is_postponed_does_not_hold_up_a_later_edit() {
    let mut lab = two_mounts_and_a_maintenance();
    apply(&mut lab, "b", 2, "device a b c | g@a:of=x#3 h@b:of=y#2");
    lab.run(Span::secs(1));
    apply(&mut lab, "b", 3, "device a b c | g@a:of=x#3 h@b:of=w#1");
    lab.run(Span::secs(4));
    assert_eq!(lab.holders("w"), ["b"], "{:#?}", lab.log);
}

#[test]
fn i1_a_group_that_takes_over_a_setting_keeps_running_until_the_other_has_stopped() {
    let mut lab = two_mounts_and_a_maintenance();
    apply(&mut lab, "b", 2, "device a b c | g@a:of=v#3 h@b:of=w#1-changed");
    lab.run(Span::secs(4));
    assert!(lab.done.is_empty(), "{:?}", lab.done);

    ask(&mut lab, "b", 3, Command::Maintain { group: "g".into(), on: false, lasts: None });
    lab.run(Span::secs(6));
    assert_eq!([lab.holders("v"), lab.holders("w")], [["a"], ["b"]], "{:#?}", lab.log);
}

#[test]
fn i1_a_resource_that_leaves_a_group_in_maintenance_is_awaited_however_it_is_written() {
    let mut lab = settled("device a b c | g@a:of=k#0,x#1 h@b:of=y#2");
    ask(&mut lab, "b", 1, Command::Maintain { group: "g".into(), on: true, lasts: None });
    lab.run(Span::secs(1));
    apply(&mut lab, "b", 2, "device a b c | g@a:of=k#0 h@b:of=w#one");
    lab.run(Span::secs(4));
    assert!(lab.holders("w").is_empty() && lab.holders("y") == ["b"], "{:#?}", lab.log);

    ask(&mut lab, "b", 3, Command::Maintain { group: "g".into(), on: false, lasts: None });
    lab.run(Span::secs(6));
    assert_eq!(lab.holders("w"), ["b"], "{:#?}", lab.log);
}

#[test]
fn i1_a_disk_is_not_mounted_while_another_group_may_have_it_under_another_name() {
    let mut lab = settled("device a b c | g@a:of=mount1#sda h@b:of=mount2#sdb");
    ask(&mut lab, "b", 1, Command::Maintain { group: "g".into(), on: true, lasts: None });
    lab.run(Span::secs(1));
    lab.done.clear();
    apply(&mut lab, "b", 3, "device a b c | g@a:of=mount1#sdc h@b:of=mount2#sdb");
    lab.run(Span::secs(4));
    apply(&mut lab, "b", 4, "device a b c | g@a:of=mount1#sdc h@b:of=mount3#alias");
    lab.run(Span::secs(4));
    assert!(lab.done.is_empty(), "{:?}", lab.done);

    ask(&mut lab, "b", 5, Command::Maintain { group: "g".into(), on: false, lasts: None });
    lab.run(Span::secs(6));
    assert_eq!(lab.holders("mount3"), ["b"], "{:#?}", lab.log);
}

#[test]
fn i1_a_disk_that_moves_to_another_agent_under_another_name_is_unmounted_first() {
    let mut lab = settled("device a b c | g@a:of=x,ocf1#sda h@b:of=y");
    ask(&mut lab, "b", 1, Command::Maintain { group: "g".into(), on: true, lasts: None });
    for (number, unrelated) in [(2, ""), (3, " other@c:of=unit")] {
        lab.run(Span::secs(1));
        let config = format!("device a b c | g@a:of=x h@b:of=y,mount2#alias{unrelated}");
        apply(&mut lab, "b", number, &config);
        lab.run(Span::secs(4));
        assert!(lab.holders("mount2").is_empty(), "{:?}", lab.done);
    }

    ask(&mut lab, "b", 4, Command::Maintain { group: "g".into(), on: false, lasts: None });
    lab.run(Span::secs(6));
    assert_eq!(lab.holders("mount2"), ["b"], "{:#?}", lab.log);
}

#[test]
fn r34_two_groups_that_keep_their_disks_may_change_the_agent_in_one_edit() {
    let mut lab = settled("device a b c | g@a:of=ocf1#sda h@b:of=ocf2#sdb");
    apply(&mut lab, "b", 1, "device a b c | g@a:of=mount1#sda h@b:of=mount2#sdb");
    lab.run(Span::secs(4));
    assert_eq!([lab.holders("mount1"), lab.holders("mount2")], [["a"], ["b"]], "{:?}", lab.replies);
}

#[test]
fn r34_a_typo_does_not_hold_up_its_own_correction() {
    let mut lab = checked("device a b c | g@a:of=x h@b:of=y", &NODES);
    let steps = [("typo", "y", ["x", "y"]), ("typo", "w", ["x", "y"]), ("v", "w", ["v", "w"])];
    for (number, (g, h, runs)) in (1..).zip(steps) {
        apply(&mut lab, "b", number, &format!("device a b c | g@a:of={g} h@b:of={h}"));
        checking(&mut lab, &NODES, 4);
        assert_eq!(runs.map(|it| lab.holders(it)), [["a"], ["b"]], "{:#?}", lab.log);
    }
}

#[test]
fn r34_a_group_stops_waiting_when_an_edit_takes_the_gained_resource_away_again() {
    let mut lab = settled("device a b c | g@a:of=x h@b:of=y");
    ask(&mut lab, "b", 1, Command::Maintain { group: "g".into(), on: true, lasts: None });
    lab.run(Span::secs(1));
    apply(&mut lab, "b", 2, "device a b c | g@a:of=v h@b:of=y,w");
    lab.run(Span::secs(4));
    assert!(lab.holders("w").is_empty());

    apply(&mut lab, "b", 3, "device a b c | g@a:of=v h@b:of=y");
    lab.run(Span::secs(4));
    ask(&mut lab, "b", 4, Command::Restart { group: "h".into() });
    lab.done.clear();
    lab.run(Span::secs(4));
    assert_eq!(lab.done, ["stop y on b", "start y on b"], "{:#?}", lab.log);
}

#[test]
fn a_stop_returns_with_an_earlier_revision_but_not_with_the_name_alone() {
    let first = "device a b c | g@a web@b";
    for (last, copies) in [(first, 0), ("device a b c | g@c web@b", 1)] {
        let mut lab = settled(first);
        ask(&mut lab, "b", 1, Command::Stop { group: "g".into() });
        for (number, text) in (2..).zip(["device a b c | web@b", "device a b c | web@c", last]) {
            lab.run(Span::secs(4));
            apply(&mut lab, "b", number, text);
        }
        lab.run(Span::secs(4));
        assert!(lab.replies.iter().all(|reply| matches!(reply.2, Outcome::Done { .. })));
        assert_eq!(lab.holders("g").len(), copies, "{last}");
    }
}

#[test]
fn a_working_group_joins_a_new_base_only_when_that_has_started() {
    let mut lab = settled("device a b c | base@a:of=x,y app@b:of=unit1");
    lab.stop_takes = Span::secs(3);
    apply(&mut lab, "b", 1, "device a b c | base@a:of=v app@b:of=unit1:with=base");
    lab.run(Span::secs(5));
    assert_eq!(lab.holders("unit1"), ["b"], "{:?}", lab.done);

    lab.run(Span::secs(10));
    assert_eq!([lab.holders("v"), lab.holders("unit1")], [["a"], ["a"]], "{:#?}", lab.log);
}
