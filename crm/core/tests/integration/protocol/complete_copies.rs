//! R48: after a shutdown of all nodes, one with a complete copy serves without the other.

use crate::protocol::cluster::Lab;
use crate::protocol::common_steps::{apply, ask, until};
use crate::protocol::stale_copies::{ORDERS, is_stale, notice, set};
use crm_core::data::command::Command;
use crm_core::types::time::Span;
use crm_core::{Input, Shutdown};

/// Nodes c, d and e keep the quorum, and have no copy.
fn layout(owner: &str, other: &str, resources: &str) -> String {
    format!("device a b c d e | db@{owner},{other}:only:of={resources}")
}

fn serving(owner: &str, other: &str) -> Lab {
    let mut lab = Lab::new(&layout(owner, other, "copy,server"));
    for (node, peer) in [(owner, other), (other, owner)] {
        set(&mut lab, node, "peers", &format!("{peer}=current"));
        lab.working_disks.insert(node.into());
    }
    lab.run(Span::secs(5));
    notice(&mut lab, owner);
    assert_eq!(lab.holders("server"), [owner]);
    lab
}

fn shut_down(lab: &mut Lab, nodes: &[&str]) {
    for node in nodes {
        lab.handle(&(*node).into(), Input::Shutdown { how: Shutdown::Leave });
    }
    until(lab, |lab| nodes.iter().all(|node| lab.machines[&(*node).into()].node.is_none()));
    nodes.iter().for_each(|node| lab.crash(&(*node).into()));
    lab.run(Span::secs(5));
}

/// Its agent cannot tell whether the copy is the newest. Returns whether the other one is marked.
fn boot_alone(lab: &mut Lab, node: &str, other: &str) -> bool {
    lab.without_copy.insert(node.into());
    lab.boot(&node.into());
    lab.run(Span::secs(30));
    is_stale(lab, other)
}

#[test]
fn r48_the_copy_that_returns_alone_from_a_common_shutdown_becomes_the_only_valid_one() {
    for (owner, other) in ORDERS {
        let mut lab = serving(owner, other);
        shut_down(&mut lab, &[owner, other]);
        assert!(!is_stale(&lab, owner) && !is_stale(&lab, other));
        assert!(boot_alone(&mut lab, owner, other), "{:#?}", lab.log);
        assert!(!is_stale(&lab, owner));
    }
}

#[test]
fn r48_a_copy_that_has_met_no_peer_since_the_boot_counts_unless_it_lacks_data() {
    for (incomplete, counts) in [("unverified", true), ("yes", false)] {
        let mut lab = serving("a", "b");
        shut_down(&mut lab, &["a", "b"]);
        lab.data_on_standbys = true;
        set(&mut lab, "a", "incomplete", incomplete);
        assert_eq!(boot_alone(&mut lab, "a", "b"), counts, "{:#?}", lab.log);
    }
}

/// A coordinator that leaves too makes no further record.
#[test]
fn r48_the_record_that_ends_the_last_grant_names_the_complete_copy() {
    for (owner, other) in ORDERS {
        let (mut lab, db) = (serving(owner, other), "db".into());
        for node in [other, owner] {
            lab.handle(&node.into(), Input::Shutdown { how: Shutdown::Leave });
        }
        for _ in 0..5000 {
            if lab.record().owner(&db).is_some() {
                lab.run(Span::millis(1));
            }
        }
        let complete = lab.record().complete_copies.get(&db);
        assert!(complete.is_some_and(|it| it.contains(&owner.into())), "{:#?}", lab.log);
    }
}

#[test]
fn r48_a_copy_proves_nothing_if_the_group_has_run_since_its_shutdown() {
    for (owner, other) in ORDERS {
        let mut lab = serving(owner, other);
        shut_down(&mut lab, &[owner, other]);
        lab.boot(&other.into());
        until(&mut lab, |lab| lab.holders("server") == [other]);
        lab.crash(&other.into());
        assert!(!boot_alone(&mut lab, owner, other));
    }
}

#[test]
fn r48_a_copy_proves_nothing_after_a_power_cut_a_maintenance_an_edit_or_a_confirmation() {
    for case in ["power cut", "maintenance", "edit", "confirmation", "stopped"] {
        let mut lab = serving("a", "b");
        if case == "power cut" {
            ["a", "b"].iter().for_each(|node| lab.crash(&(*node).into()));
            lab.run(Span::secs(30));
        } else {
            shut_down(&mut lab, &["a", "b"]);
        }

        let commands = match case {
            "maintenance" => {
                Vec::from([true, false].map(|on| Command::Maintenance { on, lasts: None }))
            }
            "confirmation" => vec![Command::ConfirmDead { node: "b".into() }],
            "stopped" => vec![Command::Stop { group: "db".into() }],
            _ => Vec::new(),
        };
        for (number, command) in (1..).zip(commands) {
            ask(&mut lab, "c", number, command);
            lab.run(Span::secs(2));
        }
        if case == "edit" {
            apply(&mut lab, "c", 1, &layout("a", "b", "copy,script,server"));
            lab.run(Span::secs(2));
        }
        assert!(!boot_alone(&mut lab, "a", "b"), "{case}");
    }
}

#[test]
fn h24_an_owner_that_cannot_start_without_the_absent_copy_can_be_promoted() {
    let mut lab = serving("a", "b");
    let promote = || Command::PromoteStale { group: "db".into(), node: "a".into(), mark: None };
    lab.crash(&"b".into());
    ask(&mut lab, "c", 1, promote());
    lab.run(Span::secs(30));
    assert!(!is_stale(&lab, "b"), "a running group needs no promotion");

    lab.unplugged.insert("a".into());
    ask(&mut lab, "c", 2, Command::Restart { group: "db".into() });
    lab.run(Span::secs(30));
    assert_eq!(lab.record().owner(&"db".into()), Some(&"a".into()));
    ask(&mut lab, "c", 3, promote());
    until(&mut lab, |lab| is_stale(lab, "b"));
}
