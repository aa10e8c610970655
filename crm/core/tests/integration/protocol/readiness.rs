//! I11: for how long a readiness result counts, and what a node does about a second copy.

use crate::protocol::cluster::Lab;
use crate::protocol::common_steps::{apply, ask, settled, until};
use crm_core::Input;
use crm_core::data::command::Command;
use crm_core::data::readiness::{Findings, Readiness, ReadinessFault, ReadinessInput, Subject};
use crm_core::data::status::Reason;
use crm_core::types::id::NodeId;
use crm_core::types::time::Span;

pub(super) fn enable(lab: &mut Lab, nodes: &[&str]) {
    for node in nodes {
        lab.handle(&(*node).into(), Input::Readiness(ReadinessInput::Enabled));
    }
}

/// Runs while the shells of `nodes` answer every check from what runs on their machines.
pub(super) fn checking(lab: &mut Lab, nodes: &[&str], seconds: u64) {
    for _ in 0..seconds * 4 {
        lab.run(Span::millis(250));
        for name in nodes.iter().map(|name| NodeId::new(name)) {
            let machine = &lab.machines[&name];
            let due = machine.node.as_ref().and_then(|node| node.readiness_due(lab.now, |_| true));
            let Some(order) = due else { continue };
            let probed = order.resources.iter().filter(|it| it.probe).map(|it| it.spec.id.clone());
            let running = probed.filter(|id| machine.running.contains(id.as_str())).collect();
            let (order, findings) = (Box::new(order), Findings { running, ..Findings::default() });
            lab.handle(&name, Input::Readiness(ReadinessInput::Checked { order, findings }));
        }
    }
}

pub(super) fn checked(config: &str, nodes: &[&str]) -> Lab {
    let mut lab = settled(config);
    enable(&mut lab, nodes);
    checking(&mut lab, nodes, 4);
    lab
}

/// Of the first group.
fn readiness(lab: &Lab, node: &str) -> Readiness {
    let coordinator = lab.coordinators().into_iter().find(|it| it != "-").expect("a coordinator");
    lab.status(&coordinator).groups[0].readiness[&NodeId::new(node)].clone()
}

fn start_by_hand(lab: &mut Lab, node: &str, things: &[&str]) {
    let running = &mut lab.machines.get_mut(&node.into()).expect("a machine").running;
    running.extend(things.iter().map(ToString::to_string));
    lab.done.clear();
}

fn stop_by_hand(lab: &mut Lab, node: &str, thing: &str) {
    lab.machines.get_mut(&node.into()).expect("a machine").running.remove(thing);
}

const PAIR: &[&str] = &["a", "b"];
const TRIO: &[&str] = &["a", "b", "c"];

#[test]
fn i11_a_pass_counts_for_a_minute_and_a_missing_result_becomes_a_fault_after_another() {
    let mut lab = checked("device a b | db@a", PAIR);
    for _ in 0..130 {
        checking(&mut lab, PAIR, 1);
        assert!(readiness(&lab, "b").is_ready(), "a node that answers is never pending");
    }
    checking(&mut lab, &["a"], 61);
    assert_eq!(readiness(&lab, "b"), Readiness::Pending);
    checking(&mut lab, &["a"], 61);
    assert_eq!(readiness(&lab, "b").obstacle(), Some(&ReadinessFault::Overdue));
    checking(&mut lab, PAIR, 2);
    assert!(readiness(&lab, "b").is_ready());
}

#[test]
fn i11_a_changed_group_is_pending_until_it_is_checked_and_a_node_without_checks_is_never_ready() {
    let mut lab = checked("device a b c | db@a:of=x", PAIR);
    assert!(readiness(&lab, "b").is_ready());
    assert_eq!(readiness(&lab, "c"), Readiness::Unsupported);
    apply(&mut lab, "a", 1, "device a b c | db@a:of=x,y");
    lab.run(Span::secs(2));
    assert_eq!(readiness(&lab, "b"), Readiness::Pending);
    let node = lab.machines[&NodeId::new("b")].node.as_ref().expect("its daemon");
    let due = node.readiness_due(lab.now, |_| true).map(|order| order.subject);
    assert_eq!(due, Some(Subject::Group("db".into())));
}

#[test]
fn i2_a_second_copy_is_stopped_in_reverse_order_but_not_in_maintenance() {
    let mut lab = checked("device a b | db@a:of=disk,server", PAIR);
    start_by_hand(&mut lab, "b", &["disk", "server"]);
    checking(&mut lab, PAIR, 60);
    assert_eq!(lab.done, ["stop server on b", "stop disk on b"]);
    assert!(readiness(&lab, "b").is_ready());

    ask(&mut lab, "a", 1, Command::Maintenance { on: true, lasts: None });
    lab.run(Span::secs(1));
    start_by_hand(&mut lab, "b", &["server"]);
    checking(&mut lab, PAIR, 60);
    assert_eq!(lab.done, [""; 0]);
    let resource = Some("server".into());
    assert_eq!(readiness(&lab, "b").faults(), [ReadinessFault::SecondCopy { resource }]);
}

#[test]
fn what_another_group_runs_here_is_no_second_copy() {
    let mut lab = checked("device a b | one@a:of=shared,own two@b:of=shared", PAIR);
    checking(&mut lab, PAIR, 60);
    assert!(readiness(&lab, "b").is_ready());
    start_by_hand(&mut lab, "b", &["own"]);
    checking(&mut lab, PAIR, 60);
    assert_eq!(lab.done, ["stop own on b"]);
}

#[test]
fn the_survivor_of_a_pair_keeps_a_copy_of_the_group_that_it_is_about_to_get() {
    let mut lab = checked("none a b | db@a:of=data", PAIR);
    lab.crash(&"a".into());
    lab.run(Span::secs(3));
    start_by_hand(&mut lab, "b", &["data"]);
    checking(&mut lab, &["b"], 60);
    assert_eq!(lab.done, [""; 0]);
    let node = lab.machines[&NodeId::new("b")].node.as_ref().expect("its daemon");
    assert!(matches!(node.unready_here(&"db".into()), Some(ReadinessFault::SecondCopy { .. })));
}

#[test]
fn a_copy_that_a_check_sees_or_another_unit_may_require_is_only_reported() {
    for (groups, copy) in
        [("db@a:of=checked", "checked"), ("db@a:of=unit1 web@b:of=unit2", "unit1")]
    {
        let mut lab = checked(&format!("device a b | {groups}"), PAIR);
        start_by_hand(&mut lab, "b", &[copy]);
        checking(&mut lab, PAIR, 60);
        assert_eq!(lab.done, [""; 0]);
        let resource = Some(copy.into());
        assert_eq!(readiness(&lab, "b").faults(), [ReadinessFault::SecondCopy { resource }]);
    }
    let mut lab = checked("device a b | db@a:of=unit1 web@b:of=other", PAIR);
    start_by_hand(&mut lab, "b", &["unit1"]);
    checking(&mut lab, PAIR, 60);
    assert_eq!(lab.done, ["stop unit1 on b"]);
}

#[test]
fn i1_a_takeover_goes_to_the_node_with_a_reported_copy() {
    let mut lab = checked("device a b c | db@a,b,c:of=checked", TRIO);
    start_by_hand(&mut lab, "c", &["checked"]);
    checking(&mut lab, TRIO, 60);
    lab.crash(&"a".into());
    checking(&mut lab, &["b", "c"], 20);
    assert_eq!(lab.done, ["start checked on c"]);
}

/// A `check` that sees the owner's server looks the same, and its report ends with that server.
#[test]
fn i1_a_takeover_waits_while_a_third_node_reports_a_copy() {
    let mut lab = checked("device a b c | db@a,b,c:of=checked", TRIO);
    ask(&mut lab, "a", 1, Command::Standby { node: "c".into() });
    lab.run(Span::secs(1));
    start_by_hand(&mut lab, "c", &["checked"]);
    checking(&mut lab, TRIO, 60);
    lab.crash(&"a".into());
    checking(&mut lab, &["b", "c"], 20);
    assert_eq!(lab.done, [""; 0]);
    let status = lab.status(&lab.coordinators().into_iter().next().expect("a coordinator"));
    let reasons = &status.groups[0].reasons.0;
    assert!(
        matches!(&reasons[..], [Reason::OtherCopy(it)] if it.node.as_str() == "c"),
        "{reasons:?}"
    );
    stop_by_hand(&mut lab, "c", "checked");
    checking(&mut lab, &["b", "c"], 5);
    assert_eq!(lab.done, ["start checked on b"]);
}

#[test]
fn i1_a_reported_copy_on_a_silent_node_is_shown_and_gets_it_fenced_before_a_move() {
    let mut lab = checked("device a b c | db@a,b,c:of=checked", TRIO);
    start_by_hand(&mut lab, "c", &["checked"]);
    checking(&mut lab, TRIO, 60);
    ["a", "b"].into_iter().for_each(|node| lab.cut(node, "c"));
    checking(&mut lab, PAIR, 30);
    assert!(lab.fenced.is_empty(), "it holds nothing up yet");
    assert_eq!(readiness(&lab, "c").faults(), [ReadinessFault::SecondCopy { resource: None }]);

    lab.fence_fails = true;
    ask(&mut lab, "a", 1, Command::Standby { node: "a".into() });
    checking(&mut lab, PAIR, 20);
    assert_eq!(lab.done, ["stop checked on a"]);
    lab.fence_fails = false;
    checking(&mut lab, PAIR, 40);
    assert_eq!(lab.fenced, ["c".into()]);
    assert_eq!(lab.holders("checked"), ["b"]);
}

#[test]
fn a_reported_copy_outlasts_an_edit_and_a_status_check_that_fails() {
    let mut lab = checked("device a b | db@a:of=checked", PAIR);
    start_by_hand(&mut lab, "b", &["checked"]);
    checking(&mut lab, PAIR, 60);
    apply(&mut lab, "a", 1, "device a b | db@a,b:of=checked");
    lab.run(Span::secs(3));
    assert!(readiness(&lab, "b").has_copy());

    let node = lab.machines[&NodeId::new("b")].node.as_ref().expect("its daemon");
    let order = node.readiness_due(lab.now, |it| matches!(it, Subject::Group(_)));
    let order = Box::new(order.expect("a check is due"));
    let findings = Findings { unclear: vec!["checked".into()], ..Findings::default() };
    lab.handle(&"b".into(), Input::Readiness(ReadinessInput::Checked { order, findings }));
    lab.run(Span::secs(1));
    assert!(readiness(&lab, "b").has_copy());

    stop_by_hand(&mut lab, "b", "checked");
    checking(&mut lab, PAIR, 10);
    assert!(readiness(&lab, "b").is_ready());
    assert!(lab.record().second_copies.is_empty());
}

#[test]
fn an_owner_restarts_its_group_although_a_standby_reports_a_copy() {
    let mut lab = checked("device a b | db@a:of=checked", PAIR);
    start_by_hand(&mut lab, "b", &["checked"]);
    checking(&mut lab, PAIR, 60);
    stop_by_hand(&mut lab, "a", "checked");
    checking(&mut lab, PAIR, 20);
    assert_eq!(lab.done.last().map(String::as_str), Some("start checked on a"));
}

#[test]
fn validate_is_told_the_mount_points_of_the_earlier_resources() {
    let mut lab = settled("device a b | db@a:of=data#rw,unit-my\\x2dlogs.mount,server");
    enable(&mut lab, PAIR);
    lab.run(Span::secs(2));
    let node = lab.machines[&NodeId::new("b")].node.as_ref().expect("its daemon");
    let order = node.readiness_due(lab.now, |it| matches!(it, Subject::Group(_))).expect("due");
    let mounts: Vec<String> =
        order.resources.iter().map(|it| it.absent.mount_points.join(" ")).collect();
    assert_eq!(mounts, ["", "/data", "/data /unit/my-logs"]);
}

#[test]
fn the_owner_announces_its_address_again_after_a_second_copy_was_removed() {
    for (owner, other) in [("a", "b"), ("b", "c")] {
        let mut lab = checked(&format!("stateless a b c | web@{owner}:of=port"), TRIO);
        start_by_hand(&mut lab, other, &["port"]);
        let (group, resource, what) = ("web".into(), "port".into(), "address".into());
        lab.handle(&other.into(), Input::Changed { group, resource, what });
        checking(&mut lab, TRIO, 3);
        assert_eq!(lab.done, [format!("stop port on {other}"), format!("start port on {owner}")]);
    }
}

#[test]
fn a_node_that_was_just_fenced_has_no_second_copy() {
    let mut lab = checked("device a b c | g@c", &["a", "b", "c"]);
    let coordinator = lab.coordinators().pop_first().expect("a coordinator");
    ask(&mut lab, &coordinator, 1, Command::Fence { node: "c".into() });
    until(&mut lab, |lab| lab.record().owner(&"g".into()) != Some(&"c".into()));
    assert_eq!(lab.status(&coordinator).groups[0].readiness.get(&NodeId::new("c")), None);
}
