//! Addresses that follow a database's roles: how they change sides, and what a daemon that has not asked yet leaves alone.

use crate::protocol::cluster::Lab;
use crate::protocol::common_steps::{apply, once};
use crm_collections::SortedMap;
use crm_core::Input;
use crm_core::data::command::Outcome;
use crm_core::data::packet::RoleReport;
use crm_core::data::status::Warning;
use crm_core::types::digest::digest;
use crm_core::types::time::Span;

const ADDRESSES: &str = "writer:follow=db/primary reader:follow=db/standby";

/// What the database of a node says, as its daemon believes it.
fn tell(lab: &mut Lab, node: &str, role: Option<&str>) {
    let report = RoleReport { role: role.map(str::to_owned), attributes: SortedMap::new() };
    lab.handle(&node.into(), Input::RoleSeen { service: "db".into(), report });
}

/// The primary is on `a`, the standby on `b`, and their addresses are with them.
fn pair(nodes: &str) -> Lab {
    let mut lab = Lab::new(&format!("device {nodes} | {ADDRESSES}"));
    tell(&mut lab, "a", Some("primary"));
    tell(&mut lab, "b", Some("standby"));
    lab.run(Span::secs(5));
    assert_eq!(
        (lab.holders("writer"), lab.holders("reader")),
        (vec!["a".into()], vec!["b".into()])
    );
    lab.done.clear();
    lab
}

/// Whichever database tells its new role first, and however long the address takes to leave.
#[test]
fn an_address_leaves_a_former_primary_at_once_and_only_then_arrives_at_the_new_one() {
    for new_one_first in [false, true] {
        let mut lab = pair("a b");
        lab.stop_takes = Span::secs(2);
        if new_one_first {
            tell(&mut lab, "b", Some("primary"));
            lab.run(Span::secs(1));
            assert_eq!(lab.holders("writer"), ["a"], "two claim it: {}", lab.log.join("\n"));
        }
        tell(&mut lab, "a", Some("standby"));
        tell(&mut lab, "b", Some("primary"));
        // The stop began within a tenth of a second, and nothing else may begin before it has ended.
        lab.run(Span::millis(1900));
        assert_eq!(lab.holders("writer"), ["a"], "{}", lab.log.join("\n"));
        lab.run(Span::millis(200));
        assert_ne!(lab.holders("writer"), ["a"], "{}", lab.log.join("\n"));
        lab.run(Span::secs(3));
        once(&lab);
        let of_writer: Vec<_> = lab.done.iter().filter(|done| done.contains("writer")).collect();
        assert_eq!(of_writer, ["stop writer on a", "start writer on b"]);
        assert_eq!(lab.holders("reader"), ["a"], "{}", lab.log.join("\n"));
    }
}

/// Both machines change both their addresses, one link after the other: each time one text, the same for both.
#[test]
fn servers_get_other_addresses_by_one_text_for_all() {
    let mut lab = pair("a@10.0.0.1,10.1.0.1 b@10.0.0.2,10.1.0.2");
    for (number, nodes) in [
        (1, "a@10.5.0.1,10.1.0.1 b@10.5.0.2,10.1.0.2"),
        (2, "a@10.5.0.1,10.6.0.1 b@10.5.0.2,10.6.0.2"),
    ] {
        let text = format!("device {nodes} | {ADDRESSES}");
        apply(&mut lab, "a", number, &text);
        lab.run(Span::secs(10));
        let answer = lab.replies.last().map(|(_, _, outcome)| outcome);
        assert!(matches!(answer, Some(Outcome::Done { .. })), "{answer:?}");
        for node in ["a", "b"] {
            assert_eq!(lab.status(node).config, digest(text.as_bytes()), "{node}");
        }
    }
    assert_eq!((lab.done.len(), lab.fenced.len()), (0, 0), "{}", lab.log.join("\n"));
    tell(&mut lab, "a", Some("standby"));
    tell(&mut lab, "b", Some("primary"));
    lab.run(Span::secs(3));
    once(&lab);
    assert_eq!(
        (lab.holders("writer"), lab.holders("reader")),
        (vec!["b".into()], vec!["a".into()])
    );
}

/// The first look at a database may take long. Unknown is an answer, no answer is none.
#[test]
fn r17_a_restarted_daemon_keeps_its_address_until_it_has_asked_for_the_role() {
    for (node, address) in [("a", "writer"), ("b", "reader")] {
        for answer in [Some("primary"), Some("standby"), None] {
            let mut lab = pair("a b");
            lab.restart_daemon(&node.into());
            lab.run(Span::secs(60));
            assert_eq!(lab.done, Vec::<String>::new(), "{}", lab.log.join("\n"));
            tell(&mut lab, node, answer);
            lab.run(Span::secs(3));
            let role = if address == "writer" { "primary" } else { "standby" };
            let kept = lab.holders(address) == [node];
            assert_eq!(kept, answer == Some(role), "{node} {answer:?}: {}", lab.log.join("\n"));
        }
    }
}

#[test]
fn i7_silence_moves_no_address_to_a_node_without_its_role() {
    let mut lab = Lab::new(&format!("stateless a b | {ADDRESSES}"));
    tell(&mut lab, "a", Some("primary"));
    tell(&mut lab, "b", Some("standby"));
    lab.run(Span::secs(5));
    lab.crash(&"a".into());
    lab.run(Span::secs(10));
    assert_eq!(lab.holders("writer"), Vec::<String>::new(), "{}", lab.log.join("\n"));
    tell(&mut lab, "b", Some("primary"));
    lab.run(Span::secs(1));
    assert_eq!(lab.holders("writer"), ["b"], "{}", lab.log.join("\n"));
}

#[test]
fn a_former_coordinator_does_not_report_the_roles_that_it_remembers() {
    let mut lab = Lab::new("none a b c | writer:follow=db/primary");
    lab.run(Span::secs(5));
    let former = lab.coordinators().pop_last().expect("a coordinator");
    let others: Vec<&str> = ["a", "b", "c"].into_iter().filter(|node| *node != former).collect();
    tell(&mut lab, others[0], Some("primary"));
    lab.run(Span::secs(2));
    others.iter().for_each(|other| lab.cut(&former, other));
    lab.run(Span::secs(20));
    lab.cut.clear();
    lab.run(Span::secs(10));
    assert!(!lab.coordinators().contains(&former));
    tell(&mut lab, others[0], Some("standby"));
    tell(&mut lab, &former, Some("primary"));
    lab.run(Span::secs(2));
    let warnings = lab.status(&former).warning_details;
    assert!(!warnings.iter().any(|it| matches!(it, Warning::RoleDisputed { .. })), "{warnings:?}");
}
