//! `crm clear`: what an operator has fixed is retried as if it had never failed.

use crate::protocol::cluster::Lab;
use crate::protocol::common_steps::{ask, settled};
use crm_core::Input;
use crm_core::data::command::Command;
use crm_core::types::id::NodeId;
use crm_core::types::time::Span;

/// It ends by itself on this node, and the kernel says so.
fn falls(lab: &mut Lab, node: &str) {
    let node = NodeId::new(node);
    let machine = lab.machines.get_mut(&node).expect("a machine");
    assert!(machine.running.remove("web"), "{}", lab.log.join("\n"));
    let what = "it has ended".to_owned();
    lab.handle(&node, Input::Changed { group: "web".into(), resource: "r".into(), what });
    lab.run(Span::secs(2));
}

#[test]
fn a_clear_forgets_the_restarts_that_were_used_up() {
    for cleared in [false, true] {
        let mut lab = Lab::new("device a b c | web@a");
        lab.run(Span::secs(4));
        for _ in 0..3 {
            falls(&mut lab, "a");
            assert_eq!(lab.holders("web"), ["a"], "restarted in place");
        }
        if cleared {
            ask(&mut lab, "b", 1, Command::Clear { group: Some("web".into()), node: None });
            lab.run(Span::secs(2));
        }
        falls(&mut lab, "a");
        let expected = if cleared { "a" } else { "b" };
        assert_eq!(lab.holders("web"), [expected], "{}", lab.log.join("\n"));
        let record = lab.machines[&NodeId::new("c")].disk.record.clone().expect("a record");
        assert!(record.intents.forget.is_empty());
    }
}

/// Where `front` runs in the end, if a move of these groups had to wait for a slow restart.
fn after_a_waiting_move(moved: &[&str], clear: Command) -> Vec<String> {
    let mut lab = settled("device a b c | front@a side@a:with=front reports@a:with=front");
    lab.stop_takes = Span::secs(10);
    ask(&mut lab, "b", 1, Command::Restart { group: "reports".into() });
    lab.run(Span::secs(1));
    lab.stop_takes = Span::millis(20);
    for (number, group) in (2..).zip(moved) {
        let command = Command::Migrate { group: (*group).into(), to: Some("b".into()) };
        ask(&mut lab, "b", number, command);
        lab.run(Span::secs(1));
    }
    assert_eq!(lab.holders("front"), ["a"], "the move waits");

    ask(&mut lab, "b", 9, clear);
    lab.run(Span::secs(30));
    lab.holders("front")
}

#[test]
fn a_clear_of_the_group_calls_off_its_waiting_move() {
    let clear = || Command::Clear { group: Some("front".into()), node: None };
    assert_eq!(after_a_waiting_move(&["front"], clear()), ["a"]);
    assert_eq!(after_a_waiting_move(&["front", "side"], clear()), ["a"]);
}

#[test]
fn a_clear_of_all_groups_or_of_one_node_leaves_a_waiting_move() {
    let all = Command::Clear { group: None, node: None };
    let on_one_node = Command::Clear { group: Some("front".into()), node: Some("b".into()) };
    for clear in [all, on_one_node] {
        assert_eq!(after_a_waiting_move(&["front"], clear), ["b"]);
    }
}

#[test]
fn a_clear_after_a_failed_stop_lets_the_move_go_on() {
    let mut lab = settled("none a b c | web@a");
    lab.failing_stop = Some("web");
    ask(&mut lab, "b", 1, Command::Migrate { group: "web".into(), to: Some("b".into()) });
    lab.run(Span::secs(5));
    lab.failing_stop = None;
    ask(&mut lab, "b", 2, Command::Clear { group: Some("web".into()), node: None });
    lab.run(Span::secs(5));
    assert_eq!(lab.holders("web"), ["b"]);
}
