//! What proves a node dead or a group stopped, and what does not (R11, R12, R20, R21, H36).

use crate::protocol::cluster::Lab;
use crate::protocol::common_steps::{ask, once};
use crm_core::data::command::{Command, Outcome};
use crm_core::data::status::Warning;
use crm_core::types::time::Span;

/// The operator's confirmation is for one candidacy.
#[test]
fn r20_unneeded_confirm_dead_is_forgotten() {
    let mut reconnected = Lab::new("none a b | g@b");
    reconnected.run(Span::secs(4));
    assert_eq!(reconnected.holders("g"), ["b"]);
    reconnected.cut("a", "b");
    reconnected.run(Span::secs(5));
    reconnected.cut.clear();

    let mut used = 0;
    for offset in 0..250 {
        let mut lab = reconnected.clone();
        lab.run(Span::millis(offset));
        let seen = lab.replies.len();
        ask(&mut lab, "a", 1, Command::ConfirmDead { node: "b".into() });
        if lab.replies.len() > seen {
            continue; // refused: b was heard
        }
        lab.run(Span::secs(30));
        if lab.holders("g") != ["b"] {
            continue; // the word was used at once, on a node that lives: the operator's own fault
        }
        used += 1;
        lab.twice.clear();
        lab.cut("a", "b");
        lab.run(Span::secs(30));
        assert!(
            lab.holders("g").len() < 2,
            "offset {offset}: I1 by a word given long before: {}",
            lab.log.join("\n")
        );
    }
    assert!(used > 0, "the test did not reach its point");
}

/// A coordinator that has just been elected has not listened yet.
#[test]
fn r20_confirm_dead_is_refused_for_a_node_that_others_can_reach() {
    let mut lab = Lab::new("none a b c | g@c");
    lab.run(Span::secs(4));
    assert_eq!(lab.coordinators(), ["b".to_owned()].into(), "{:#?}", lab.log);
    // One link of three fails: a hears c.
    lab.cut("b", "c");
    lab.run(Span::secs(3));
    ask(&mut lab, "b", 1, Command::ConfirmDead { node: "c".into() });
    lab.run(Span::secs(10));
    once(&lab);
}

/// Where a tie-break address is set, only the side that reaches it takes on silence.
#[test]
fn h36_unfenced_takeover_waits_for_the_tiebreak_address() {
    let mut lab = Lab::new("stateless ping a b | web@a");
    lab.run(Span::secs(4));
    assert_eq!(lab.holders("web"), ["a"]);
    lab.cut("a", "b"); // nobody answers b's ping either: its cable is out
    lab.run(Span::secs(5));
    assert_eq!(lab.holders("web"), ["a"], "{:#?}", lab.log);
}

/// The command joins the running attempt, and is answered with its result.
#[test]
fn fence_command_during_a_running_fencing_gets_an_answer() {
    let mut lab = Lab::new("device a b c | g@c");
    lab.run(Span::secs(4));
    lab.fence_takes = Span::secs(3);
    lab.crash(&"c".into());
    let orders = |lab: &Lab| lab.log.iter().filter(|line| line.contains("to fence node c")).count();
    let deadline = lab.now + Span::secs(30);
    while orders(&lab) == 0 {
        assert!(lab.now < deadline, "fencing does not begin: {:#?}", lab.log);
        lab.run(Span::millis(10));
    }

    let leader = lab.coordinators().into_iter().next().unwrap_or_default();
    ask(&mut lab, &leader, 7, Command::Fence { node: "c".into() });
    lab.run(Span::secs(1));
    assert!(lab.fenced.is_empty(), "the device is still at work");
    assert!(lab.replies.is_empty(), "answered before the device: {:?}", lab.replies);

    lab.run(Span::secs(60));
    let [(_, 7, Outcome::Done { message, .. })] = lab.replies.as_slice() else {
        panic!("{:?}\n{:#?}", lab.replies, lab.log)
    };
    assert_eq!(message, "node c is off");
    assert_eq!((orders(&lab), lab.fenced.len()), (1, 1), "{:#?}", lab.log);
}

/// The machine was reset for its failed stop and is back sooner than T_out.
#[test]
fn r21_a_reset_settles_a_failed_stop() {
    let mut lab = Lab::new("none a+ b+ c+ | g@c");
    lab.run(Span::secs(6));
    lab.stop_fails = Some("c".into());
    ask(&mut lab, "b", 1, Command::Migrate { group: "g".into(), to: Some("a".into()) });
    for _ in 0..400 {
        lab.run(Span::millis(100));
        if lab.log.iter().any(|line| line.contains("RESET")) {
            break;
        }
    }
    lab.stop_fails = None;
    assert!(lab.log.iter().any(|line| line.contains("c RESET")), "{}", lab.log.join("\n"));
    lab.run(Span::secs(3));
    lab.boot(&"c".into());
    lab.run(Span::secs(120));
    assert_eq!(lab.holders("g").len(), 1, "{}", lab.log.join("\n"));
}

/// The device was down while a stop failed, so an operator has rebooted the machine by hand; the device comes up with it.
#[test]
fn r21_machine_rebooted_since_its_failed_stop_is_not_fenced_for_it() {
    for (config, owner, to) in [
        ("device a b c | g@c", "c", "a"),
        ("device a b c | g@c h@c:after=g", "c", "b"),
        ("device a b c | g@a", "a", "c"),
        ("device a b | g@b", "b", "a"),
    ] {
        for delay in [0, 300, 2000, 30_000] {
            let mut lab = Lab::new(config);
            lab.run(Span::secs(4));
            assert_eq!(lab.holders("g"), [owner]);
            lab.fence_fails = true;
            lab.machines.get_mut(&owner.into()).expect("there").stops_fail = true;
            ask(&mut lab, to, 1, Command::Migrate { group: "g".into(), to: Some(to.into()) });
            lab.run(Span::secs(8));
            let asked = format!("fence node {owner}: a stop failed there");
            assert!(lab.log.iter().any(|line| line.contains(&asked)), "{}", lab.log.join("\n"));
            lab.crash(&owner.into());
            lab.run(Span::millis(delay));
            lab.boot(&owner.into());
            lab.fence_fails = false;
            lab.run(Span::secs(60));
            let log = lab.log.join("\n");
            assert!(lab.fenced.is_empty(), "{config}, {delay} ms: {log}");
            assert_eq!(lab.holders("g"), [to], "{config}, {delay} ms: {log}");
            if delay != 300 || config.contains('c') {
                continue;
            }
            // Nor is it held against that machine for ever.
            lab.run(Span::secs(3600));
            ask(&mut lab, to, 2, Command::Migrate { group: "g".into(), to: Some(owner.into()) });
            lab.run(Span::secs(5));
            assert_eq!(lab.holders("g"), [owner], "{config}, {delay} ms");
            once(&lab);
        }
    }
}

/// Control: hands off, then a device cluster whose coordinator dies.
#[test]
fn r12_control_a_node_that_was_proved_dead_joins_again_during_maintenance() {
    let mut lab = Lab::new("device a b c | g@c");
    lab.run(Span::secs(6));
    lab.crash(&"c".into());
    lab.run(Span::millis(1200));
    ask(&mut lab, "b", 1, Command::Maintenance { on: true, lasts: None });
    lab.run(Span::secs(5));
    lab.boot(&"c".into());
    lab.run(Span::secs(30));
    let voters = lab.status("a").nodes.iter().filter(|n| n.voter).count();
    assert_eq!(voters, 3);
    ask(&mut lab, "b", 2, Command::Maintenance { on: false, lasts: None });
    lab.run(Span::secs(30));
    assert_eq!(lab.holders("g").len(), 1, "{}", lab.log.join("\n"));
}

/// With a third voter the majority decides; an isolated node takes nothing.
#[test]
fn h36_no_unfenced_takeover_where_a_witness_votes() {
    for config in ["stateless a+ b+ witness | web@a", "stateless a b witness | web@a"] {
        let mut lab = Lab::new(config);
        lab.run(Span::secs(6));
        assert_eq!(lab.holders("web"), ["a"], "{:#?}", lab.log);
        lab.cut("a", "b");
        lab.cut("b", "witness");
        lab.run(Span::secs(60));
        assert!(!lab.log.iter().any(|l| l.contains("RESET")), "{config}\n{}", lab.log.join("\n"));
        assert_eq!(lab.holders("web"), ["a"], "{config}\n{}", lab.log.join("\n"));
    }
}

/// A node whose agent is broken neither blocks the others nor is reset again and again.
#[test]
fn r21_a_broken_agent_on_a_bystander_blocks_nobody_and_resets_nothing() {
    for config in ["device a b c | g@a", "none a+ b+ c+ | g@a"] {
        let mut lab = Lab::new(config);
        lab.broken = Some("c".into());
        for _ in 0..30 {
            lab.run(Span::secs(10));
            if lab.machines[&"c".into()].node.is_none() {
                lab.boot(&"c".into());
            }
        }
        let resets = lab.log.iter().filter(|line| line.contains("RESET")).count();
        assert!(resets < 2, "{config}: {resets} resets\n{}", lab.log.join("\n"));
        assert_eq!(lab.holders("g"), ["a"], "{config}\n{}", lab.log.join("\n"));
    }
}

/// The same, with devices: the owner dies and another healthy node takes over.
#[test]
fn r11_a_broken_agent_on_a_bystander_does_not_stop_a_take_over() {
    let mut lab = Lab::new("device a b c | g@a");
    lab.broken = Some("c".into());
    lab.run(Span::secs(6));
    assert_eq!(lab.holders("g"), ["a"]);
    lab.crash(&"a".into());
    lab.run(Span::secs(120));
    assert_eq!(lab.holders("g"), ["b"], "{}", lab.log.join("\n"));
}

/// Half of four died for good: each of them needs a word of its own, and the words count together.
#[test]
fn r20_confirming_each_of_two_dead_voters_restores_quorum() {
    let mut lab = Lab::new("none a b c d | g@d");
    lab.run(Span::secs(6));
    assert_eq!(lab.holders("g"), ["d"], "{}", lab.log.join("\n"));
    lab.crash(&"c".into());
    lab.crash(&"d".into());
    lab.run(Span::secs(30));
    ask(&mut lab, "a", 1, Command::ConfirmDead { node: "c".into() });
    lab.run(Span::secs(15));
    assert_eq!(lab.replies.len(), 1, "nobody leads yet, and that is told");
    ask(&mut lab, "a", 2, Command::ConfirmDead { node: "d".into() });
    lab.run(Span::secs(30));
    once(&lab);
    assert_eq!(lab.holders("g").len(), 1, "{}", lab.log.join("\n"));
}

/// A node that waits only for an operator says so. It asks for no confirmation where none would
/// help, or where a device will do.
#[test]
fn r20_why_mentions_confirm_dead_only_where_it_decided() {
    for (config, dead, words) in [
        ("none a b | g@b", "b", "; if that machine is certainly off: `crm confirm-dead b`"),
        (
            "none a b c d | g@d",
            "c d",
            "certainly off: `crm confirm-dead c` and `crm confirm-dead d`",
        ),
        ("none a b c | g@c", "b c", ""),
        ("none a b c d | g@d", "b c d", ""),
        ("device a b | g@b", "b", ""),
    ] {
        let mut lab = Lab::new(config);
        lab.fence_takes = Span::secs(60);
        lab.run(Span::secs(6));
        assert!(
            !lab.status("a").groups[0].reason.contains("confirm-dead"),
            "{config}: all is well"
        );
        for node in dead.split(' ') {
            lab.crash(&node.into());
        }
        lab.run(Span::secs(15));
        let status = lab.status("a");
        let reason = &status.groups[0].reason;
        assert!(!status.quorum && reason.ends_with(words), "{config}, {dead} dead: {reason}");
        let told =
            status.warning_details.iter().any(|it| matches!(it, Warning::NeedsConfirmation { .. }));
        assert_eq!(told, !words.is_empty(), "{config}, {dead} dead: {:?}", status.warnings);
        assert_eq!(reason.contains("confirm-dead"), !words.is_empty(), "{config}: {reason}");
    }
}

#[test]
fn in_a_tie_even_the_coordinator_fences_only_after_the_tiebreak_address_answers() {
    let mut lab = Lab::new("device ping a b | db@b");
    lab.run(Span::secs(5));
    assert_eq!(lab.coordinators(), ["b".to_owned()].into());
    lab.cut("a", "b");
    lab.run(Span::millis(1500));
    assert!(lab.fenced.is_empty(), "{}", lab.log.join("\n"));
    lab.handle(&"b".into(), crm_core::Input::Pinged { answered: true });
    lab.run(Span::secs(5));
    assert_eq!((lab.fenced.len(), lab.holders("db")), (1, vec!["b".into()]));
}
