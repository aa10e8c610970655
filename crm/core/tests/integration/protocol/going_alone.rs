//! A node asks whether another machine answers for the groups' addresses before it goes on without
//! its peer: after a boot (R16, R24), and as the idle node of `crm reboot` (R44).

use crate::protocol::cluster::Lab;
use crate::protocol::common_steps::{ask, once};
use crate::protocol::sole_voter::a_alone;
use crm_core::data::command::Command;
use crm_core::data::reboot::RebootStep;
use crm_core::data::status::Warning;
use crm_core::types::id::NodeId;
use crm_core::types::time::Span;
use crm_core::{FenceResult, Input};

const WITH_DEVICES: &str = "device a b | web@a:of=data,ip1";
const WITHOUT_DEVICES: &str = "none a b | web@a:of=data,ip1";
/// Enough for `initdead` and the longest wait for a turn to fence.
const NEXT_TURN: Span = Span::secs(20);

/// a ran alone and was confirmed dead. b serves, and its heartbeats will not reach a.
fn b_serves_behind_a_firewall(config: &str) -> Lab {
    let mut lab = a_alone(config);
    lab.boot(&"b".into());
    lab.run(Span::secs(10));
    ask(&mut lab, "b", 1, Command::ConfirmDead { node: "a".into() });
    lab.run(Span::secs(10));
    assert_eq!(lab.holders("data"), ["b"], "{:#?}", lab.log);
    lab.cut("a", "b");
    lab
}

#[track_caller]
fn assert_serves_untouched(lab: &Lab, node: &str) {
    once(lab);
    assert!(lab.fenced.is_empty(), "{:#?}", lab.log);
    assert_eq!(lab.holders("data"), [node], "{:#?}", lab.log);
}

/// Both the status and the log of that node have these words.
#[track_caller]
fn assert_explains(lab: &Lab, node: &str, words: &str) {
    let warnings = lab.status(node).warning_details;
    let explains = |it: &&Warning| matches!(it, Warning::AwaitsSuccessors { reason } if reason.contains(words));
    assert_eq!(warnings.iter().filter(explains).count(), 1, "{warnings:?}");
    assert!(lab.log.iter().any(|line| line.contains(words)), "{:#?}", lab.log);
}

#[test]
fn r16_a_node_that_boots_beside_a_serving_peer_fences_and_starts_nothing() {
    for config in [WITH_DEVICES, WITHOUT_DEVICES] {
        let mut lab = b_serves_behind_a_firewall(config);
        lab.boot(&"a".into());
        lab.run(Span::secs(60));
        assert_serves_untouched(&lab, "b");
        assert_explains(&lab, "a", "another machine answers for 10.0.1.1");

        lab.restart_daemon(&"a".into());
        lab.run(Span::secs(60));
        assert_serves_untouched(&lab, "b");

        lab.cut.clear();
        lab.run(Span::secs(20));
        assert_serves_untouched(&lab, "b");
        assert_eq!(lab.record().voters.len(), 2, "{:#?}", lab.log);
    }
}

#[test]
fn r16_a_node_that_boots_without_a_network_fences_and_starts_nothing() {
    for config in [WITH_DEVICES, WITHOUT_DEVICES, "device a b | web@a:of=data"] {
        let mut lab = b_serves_behind_a_firewall(config);
        lab.unplugged.insert("a".into());
        lab.boot(&"a".into());
        lab.run(Span::secs(60));
        assert_serves_untouched(&lab, "b");
        assert_explains(&lab, "a", "this node cannot reach its clients");
    }
}

#[test]
fn r16_a_node_goes_on_once_its_network_is_back_and_nobody_answers() {
    let mut lab = a_alone(WITH_DEVICES);
    lab.unplugged.insert("a".into());
    lab.boot(&"a".into());
    lab.run(Span::secs(20));
    assert!(lab.holders("data").is_empty());

    lab.unplugged.clear();
    lab.run(NEXT_TURN);
    assert_eq!(lab.holders("data"), ["a"], "{:#?}", lab.log);
}

#[test]
fn r16_a_node_goes_on_after_initdead_if_its_peer_is_off_or_serves_nothing() {
    for config in [WITH_DEVICES, WITHOUT_DEVICES] {
        for is_on in [false, true] {
            let mut lab = a_alone(config);
            lab.cut("a", "b");
            if is_on {
                lab.boot(&"b".into());
            }
            lab.boot(&"a".into());
            lab.run(Span::secs(3));
            assert_eq!(lab.holders("ip1"), ["a"], "{config}: {:#?}", lab.log);
        }
    }
}

#[test]
fn r16_a_restarted_daemon_is_not_held_back_by_its_own_address() {
    let mut lab = a_alone(WITH_DEVICES);
    lab.boot(&"a".into());
    lab.run(Span::secs(5));
    lab.restart_daemon(&"a".into());
    lab.run(Span::secs(3));
    assert!(lab.status("a").quorum && lab.holders("ip1") == ["a"], "{:#?}", lab.log);
}

fn set_address(lab: &mut Lab, node: &str, is_up: bool) {
    let running = &mut lab.machines.get_mut(&NodeId::new(node)).expect("a machine").running;
    match is_up {
        true => running.insert("ip1".to_owned()),
        false => running.remove("ip1"),
    };
}

#[test]
fn r16_a_node_goes_on_when_the_answers_end_but_not_for_a_short_gap() {
    let mut lab = b_serves_behind_a_firewall(WITH_DEVICES);
    lab.boot(&"a".into());
    lab.run(Span::secs(10));
    lab.freeze("b");
    set_address(&mut lab, "b", false);
    lab.run(Span::millis(900));
    set_address(&mut lab, "b", true);
    lab.run(Span::secs(10));
    assert_serves_untouched(&lab, "b");

    lab.crash(&"b".into());
    lab.run(NEXT_TURN);
    assert_eq!(lab.holders("data"), ["a"], "{:#?}", lab.log);
}

/// The address stays with b's machine, which stands for a router that answers for everything.
#[test]
fn r16_an_answer_does_not_count_if_the_peer_is_off_or_confirmed_dead() {
    for is_confirmed in [false, true] {
        let mut lab = a_alone(WITH_DEVICES);
        set_address(&mut lab, "b", true);
        lab.boot(&"a".into());
        lab.run(Span::secs(20));
        assert!(lab.holders("data").is_empty(), "{:#?}", lab.log);

        match is_confirmed {
            true => ask(&mut lab, "a", 1, Command::ConfirmDead { node: "b".into() }),
            false => lab.off_reads_as = Some(FenceResult::Off),
        }
        lab.run(Span::secs(15));
        assert_eq!(lab.holders("data"), ["a"], "{is_confirmed}: {:#?}", lab.log);
    }
}

#[test]
fn r16_the_address_of_a_reachable_owner_holds_nothing_back() {
    let mut lab = a_alone("device a b c- | web@a:of=data mail@c:only:of=ip1");
    assert_eq!(lab.holders("ip1"), ["c"]);
    lab.boot(&"a".into());
    lab.run(Span::secs(10));
    assert_eq!(lab.holders("data"), ["a"], "{:#?}", lab.log);
}

#[test]
fn r24_a_node_that_boots_starts_only_the_groups_whose_addresses_are_free() {
    let mut lab = Lab::new("stateless a b | web@b:of=app,ip1 mail@a:only:of=ip2");
    lab.run(Span::secs(5));
    lab.crash(&"a".into());
    lab.cut("a", "b");
    lab.run(Span::secs(5));
    lab.boot(&"a".into());
    lab.run(Span::secs(20));
    once(&lab);
    assert_eq!([lab.holders("app"), lab.holders("ip2")], [["b"], ["a"]], "{:#?}", lab.log);
    assert_explains(&lab, "a", "another machine answers for 10.0.1.1");

    lab.crash(&"b".into());
    lab.run(Span::secs(10));
    assert_eq!(lab.holders("app"), ["a"], "{:#?}", lab.log);
}

/// The update of b runs, and a serves.
fn b_is_updated(config: &str) -> Lab {
    let mut lab = Lab::new(config);
    for (name, machine) in lab.machines.iter_mut() {
        machine.node.as_mut().expect("a daemon").set_boot_id(name.to_string());
    }
    lab.run(Span::secs(5));
    ask(&mut lab, "a", 1, Command::Reboot { node: Some("b".into()) });
    lab.run(Span::secs(10));
    let step = lab.record().reboot.as_ref().map(|run| run.step);
    assert_eq!(step, Some(RebootStep::Updating), "{:?}\n{:#?}", lab.replies, lab.log);
    lab
}

fn end_update(lab: &mut Lab) {
    let since = lab.record().reboot.as_ref().expect("a run").since;
    lab.handle(&"b".into(), Input::RebootCommandEnded { since, error: None });
}

#[test]
fn r44_an_update_that_cuts_the_link_does_not_cost_the_serving_node() {
    let without_address = "device a b | web@a:of=data";
    let unfenced = "none a b | web@a:unsafe:of=data,ip1";
    for config in [WITH_DEVICES, without_address, unfenced] {
        for loses_network in [false, true] {
            let mut lab = b_is_updated(config);
            lab.off_reads_as = Some(FenceResult::Off);
            lab.cut("a", "b");
            lab.unplugged.extend(loses_network.then(|| "b".into()));
            end_update(&mut lab);
            lab.run(Span::secs(60));
            assert_serves_untouched(&lab, "a");
            if loses_network {
                assert_explains(&lab, "b", "this node cannot reach its clients");
            } else if config != without_address {
                assert_explains(&lab, "b", "another machine answers for 10.0.1.1");
            }
        }
    }
}

#[test]
fn r44_the_idle_node_stands_in_for_a_peer_that_is_gone() {
    let cases = [
        (WITH_DEVICES, None),
        (WITH_DEVICES, Some(FenceResult::Off)),
        ("device a b | web@a:of=data", Some(FenceResult::Off)),
        ("none a b | web@a:unsafe:of=data,ip1", None),
    ];
    for (config, reading) in cases {
        for dies_later in [false, true] {
            let mut lab = b_is_updated(config);
            lab.off_reads_as.clone_from(&reading);
            lab.cut("a", "b");
            end_update(&mut lab);
            lab.run(Span::secs(if dies_later { 20 } else { 0 }));
            lab.crash(&"a".into());
            lab.run(Span::secs(20));
            once(&lab);
            assert_eq!(lab.holders("data"), ["b"], "{config}, {dies_later}: {:#?}", lab.log);
        }
    }
}
