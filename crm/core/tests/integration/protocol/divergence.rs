//! Two sides have continued apart after an operator's confirmation, and meet again (R37, H35).

use crate::protocol::cluster::Lab;
use crate::protocol::common_steps::{apply, ask};
use crm_core::data::command::{Command, Outcome};
use crm_core::data::packet::GroupPhase;
use crm_core::data::record::Stored;
use crm_core::types::id::{NodeId, StoreId};
use crm_core::types::time::Span;
use crm_core::{Input, Shutdown};

fn c_is_cut_off() -> Lab {
    let mut lab = Lab::new("device a b c | web@a");
    lab.run(Span::secs(5));
    ["a", "b"].into_iter().for_each(|node| lab.cut(node, "c"));
    lab.run(Span::secs(5));
    lab
}

/// Both a and c run the group, and each side has committed changes.
fn two_owners() -> Lab {
    let mut lab = c_is_cut_off();
    lab.fence_fails = true;
    ask(&mut lab, "a", 1, Command::Standby { node: "b".into() });
    ask(&mut lab, "c", 2, Command::OverrideQuorum { node: "a".into() });
    ask(&mut lab, "c", 3, Command::OverrideQuorum { node: "b".into() });
    lab.run(Span::secs(5));
    ask(&mut lab, "a", 4, Command::Online { node: "b".into() });
    lab.run(Span::secs(1));
    assert_eq!(lab.holders("web"), ["a", "c"]);
    lab
}

#[track_caller]
fn heals_with_owner(lab: &mut Lab, owner: &str) {
    lab.cut.clear();
    lab.run(Span::secs(10));
    assert_eq!(lab.holders("web"), [owner], "{:#?}", lab.log);
    let leading = lab.machines.keys().map(NodeId::as_str).filter(|it| lab.status(it).complete);
    assert_eq!(Vec::from_iter(leading), [owner], "{:#?}", lab.log);
}

#[test]
fn h35_the_overriding_side_keeps_serving_whichever_daemons_restart() {
    for restarted in [&[][..], &["a"], &["c"], &["a", "b"], &["a", "b", "c"]] {
        let mut lab = two_owners();
        for _ in 0..2 {
            restarted.iter().for_each(|node| lab.restart_daemon(&NodeId::new(node)));
            lab.run(Span::secs(1));
            heals_with_owner(&mut lab, "c");
        }
    }
}

/// Both a and b have given way to c, and have then rebooted out of its reach.
fn rebooted_after_giving_way() -> Lab {
    let mut lab = two_owners();
    heals_with_owner(&mut lab, "c");
    for node in ["a", "b"] {
        lab.cut(node, "c");
        lab.crash(&node.into());
        lab.boot(&node.into());
    }
    lab.run(Span::secs(60));
    assert_eq!(lab.holders("web"), ["c"], "{:#?}", lab.log);
    lab
}

#[test]
fn h35_a_side_that_has_given_way_stays_stopped_until_the_other_is_confirmed_dead() {
    let mut lab = rebooted_after_giving_way();
    lab.crash(&"c".into());
    lab.run(Span::secs(60));
    assert!(lab.holders("web").is_empty(), "{:#?}", lab.log);

    for node in ["a", "b"] {
        ask(&mut lab, node, 9, Command::ConfirmDead { node: "c".into() });
        lab.run(Span::secs(12));
    }
    assert_eq!(lab.holders("web"), ["a"], "{:#?}", lab.log);
    assert!(["a", "b"].iter().all(|node| lab.machines[&NodeId::new(node)].disk.fork.is_none()));
}

#[test]
fn h35_a_side_that_has_given_way_continues_when_the_other_joins_with_an_empty_state() {
    let mut lab = rebooted_after_giving_way();
    lab.crash(&"c".into());
    lab.machines.get_mut(&"c".into()).expect("a machine").disk = Stored::new(StoreId(99));
    lab.cut.clear();
    lab.boot(&"c".into());
    lab.run(Span::secs(20));
    assert_eq!(lab.holders("web"), ["a"], "{:#?}", lab.log);
    assert!(lab.status("a").nodes.iter().all(|node| node.voter), "{:#?}", lab.log);
}

#[test]
fn h35_the_remaining_side_serves_again_after_a_reboot() {
    let mut lab = two_owners();
    heals_with_owner(&mut lab, "c");
    lab.handle(&"c".into(), Input::Shutdown { how: Shutdown::Leave });
    lab.run(Span::secs(2));
    assert!(lab.machines[&NodeId::new("c")].node.is_none(), "it waits for no diverged node");
    lab.crash(&"c".into());
    lab.boot(&"c".into());
    heals_with_owner(&mut lab, "c");
}

#[test]
fn h35_a_diverged_node_stops_in_maintenance_too_and_leaves_at_once() {
    let mut lab = two_owners();
    ask(&mut lab, "a", 5, Command::Maintenance { on: true, lasts: None });
    lab.run(Span::secs(1));
    heals_with_owner(&mut lab, "c");

    lab.handle(&"a".into(), Input::Shutdown { how: Shutdown::Leave });
    lab.run(Span::secs(1));
    assert!(lab.machines[&NodeId::new("a")].node.is_none());
}

#[test]
fn h35_a_diverged_node_that_was_removed_meanwhile_stops() {
    let mut lab = two_owners();
    apply(&mut lab, "c", 5, "device c | web@c");
    lab.run(Span::secs(1));
    assert_eq!(lab.status("c").nodes.len(), 1, "{:?}", lab.replies);
    heals_with_owner(&mut lab, "c");
    assert_eq!(lab.status("a").groups[0].phase, GroupPhase::Unknown);
}

#[test]
fn h35_a_copy_that_does_not_stop_is_shown_and_its_node_is_fenced() {
    let mut lab = two_owners();
    lab.stop_fails = Some("a".into());
    ask(&mut lab, "c", 5, Command::Stop { group: "web".into() });
    lab.cut.clear();
    lab.run(Span::secs(5));
    let status = lab.status("c");
    let copies = Vec::from_iter(status.other_copies(&status.groups[0]));
    assert_eq!(copies, [(&"a".into(), GroupPhase::StopFailed)]);
    assert_eq!(status.groups[0].phase, GroupPhase::Unknown);

    lab.fence_fails = false;
    lab.run(Span::secs(20));
    assert_eq!(lab.fenced, ["a".into()]);
    assert_eq!(lab.status("c").groups[0].phase, GroupPhase::Stopped);
}

#[test]
fn h35_of_two_restarted_nodes_that_confirmed_each_other_dead_one_remains() {
    let mut lab = Lab::new("device a b | web@a");
    lab.run(Span::secs(5));
    lab.fence_fails = true;
    lab.cut("a", "b");
    lab.run(Span::secs(10));
    ask(&mut lab, "a", 1, Command::ConfirmDead { node: "b".into() });
    ask(&mut lab, "b", 2, Command::ConfirmDead { node: "a".into() });
    lab.run(Span::secs(5));
    assert_eq!(lab.holders("web"), ["a", "b"]);

    let newer = if lab.status("a").stamp > lab.status("b").stamp { "a" } else { "b" };
    ["a", "b"].into_iter().for_each(|node| lab.restart_daemon(&node.into()));
    heals_with_owner(&mut lab, newer);
}

#[test]
fn r37_a_minority_switches_a_node_off_only_for_an_override() {
    let mut lab = c_is_cut_off();
    ask(&mut lab, "c", 1, Command::Fence { node: "a".into() });
    lab.run(Span::secs(12));
    ask(&mut lab, "c", 2, Command::SwitchOff { node: "c".into() });
    assert!(lab.fenced.is_empty());

    lab.fence_takes = Span::secs(3);
    ask(&mut lab, "c", 3, Command::SwitchOff { node: "a".into() });
    lab.run(Span::secs(5));
    let outcomes = Vec::from_iter(lab.replies.iter().map(|reply| &reply.2));
    assert!(
        matches!(
            outcomes[..],
            [Outcome::NoQuorum { .. }, Outcome::Refused { .. }, Outcome::Done { .. }]
        ),
        "{outcomes:?}"
    );
    assert_eq!(lab.fenced, ["a".into()]);
    assert!(lab.holders("web").is_empty(), "the override itself is still needed");
}
