//! `crm clear`: what an operator has fixed is retried as if it had never failed.

use crate::protocol::cluster::Lab;
use crate::protocol::common_steps::ask;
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
        assert!(record.intents.forget.is_empty() && record.needs == 0, "an old node can follow it");
    }
}
