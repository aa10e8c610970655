//! R20: `crm confirm-dead` accepts no loss. A copy that may be old needs a second command.

use crate::protocol::cluster::Lab;
use crate::protocol::common_steps::{ask, once, settled};
use crate::protocol::managed_services::served;
use crm_core::data::command::{Command, ServiceStep};
use crm_core::data::record::Stored;
use crm_core::types::id::StoreId;
use crm_core::types::time::Span;
use crm_core::{Input, Shutdown};

const DATABASE: &str = "db@a,b:sync=on";
const VOLUME: &str = "db@a,b:of=copy,db";

/// Node a serves `db`, and `web`, which has no replicated data.
fn serving(nodes: &str, db: &str) -> Lab {
    let config = format!("device {nodes} | {db} web@a,b");
    let mut lab = if db.contains("sync") { served(&config) } else { settled(&config) };
    lab.run(Span::secs(10));
    assert_eq!(writers(&lab), ["a"], "{:#?}", lab.log);
    lab
}

fn writers(lab: &Lab) -> Vec<String> {
    lab.primaries("db")
}

fn leave(lab: &mut Lab, node: &str) {
    lab.handle(&node.into(), Input::Shutdown { how: Shutdown::Leave });
    lab.run(Span::secs(10));
    lab.crash(&node.into());
}

fn boot(lab: &mut Lab, node: &str) {
    lab.boot(&node.into());
    lab.run(Span::secs(10));
}

fn confirm(lab: &mut Lab, on: &str, dead: &str) {
    ask(lab, on, 10, Command::ConfirmDead { node: dead.into() });
    lab.run(Span::secs(20));
}

fn override_quorum(lab: &mut Lab, on: &str, dead: &[&str]) {
    lab.run(Span::secs(10));
    for (number, node) in (20..).zip(dead) {
        ask(lab, on, number, Command::OverrideQuorum { node: (*node).into() });
        lab.run(Span::secs(1));
    }
    lab.run(Span::secs(20));
}

/// The wait outlasts a reboot, and ends with the command that the status names.
#[track_caller]
fn assert_waits_for_consent(lab: &mut Lab, node: &str, db: &str) {
    for _ in 0..2 {
        assert_eq!(lab.holders("web"), [node], "{:#?}", lab.log);
        assert_eq!(writers(lab), [""; 0], "{:#?}", lab.log);
        lab.crash(&node.into());
        boot(lab, node);
        lab.run(Span::secs(30));
    }

    let status = lab.status(node).groups.remove(0);
    let (group, mark) = (status.id, status.stale_marks.get(&node.into()).cloned());
    let (advice, command) = match db.contains("sync") {
        true => (
            "`crm service promote db ",
            Command::Service { group, node: node.into(), step: ServiceStep::Promote },
        ),
        false => {
            ("`crm promote --stale ", Command::PromoteStale { group, node: node.into(), mark })
        }
    };
    assert!(
        status.reasons.0.iter().any(|it| it.to_string().contains(advice)),
        "{:?}",
        status.reasons
    );
    ask(lab, node, 30, command);
    lab.run(Span::secs(10));
    assert_eq!(writers(lab), [node], "{:?} {:#?}", lab.replies, lab.log);
    once(lab);
}

#[test]
fn r20_a_standby_that_was_in_sync_when_both_lost_power_needs_no_second_command() {
    for (db, overrides) in [(DATABASE, false), (VOLUME, false), (DATABASE, true), (VOLUME, true)] {
        let mut lab = serving("a b", db);
        ["a", "b"].iter().for_each(|node| lab.crash(&(*node).into()));
        boot(&mut lab, "b");
        match overrides {
            true => override_quorum(&mut lab, "b", &["a"]),
            false => confirm(&mut lab, "b", "a"),
        }
        assert_eq!(writers(&lab), ["b"], "{:#?}", lab.log);
    }
}

#[test]
fn r20_the_node_that_went_down_last_needs_no_second_command() {
    for db in [DATABASE, VOLUME] {
        let mut lab = serving("a b", db);
        leave(&mut lab, "b");
        leave(&mut lab, "a");
        lab.fence_fails = true;
        boot(&mut lab, "a");
        confirm(&mut lab, "a", "b");
        assert_eq!(writers(&lab), ["a"], "{:#?}", lab.log);
    }
}

#[test]
fn r20_a_node_that_had_left_waits_for_consent_whatever_its_role_was() {
    for db in [DATABASE, VOLUME] {
        for (left, dead) in [("b", "a"), ("a", "b")] {
            let mut lab = serving("a b", db);
            leave(&mut lab, left);
            assert_eq!(writers(&lab), [dead], "{:#?}", lab.log);
            lab.crash(&dead.into());
            boot(&mut lab, left);
            confirm(&mut lab, left, dead);
            assert_waits_for_consent(&mut lab, left, db);
        }
    }
}

#[test]
fn r37_a_minority_waits_for_consent_unless_it_has_served_all_along() {
    for db in [DATABASE, VOLUME] {
        for (survivor, dead) in [("b", ["a", "c"]), ("a", ["b", "c"])] {
            let mut lab = serving("a b c", db);
            lab.crash(&survivor.into());
            lab.run(Span::secs(30));
            dead.iter().for_each(|node| lab.crash(&(*node).into()));
            boot(&mut lab, survivor);
            override_quorum(&mut lab, survivor, &dead);
            assert_waits_for_consent(&mut lab, survivor, db);
        }

        // The command may be given on the owner, or on another survivor.
        for on in ["a", "e"] {
            let mut lab = serving("a b c d e", db);
            ["b", "c", "d"].iter().for_each(|node| lab.crash(&(*node).into()));
            lab.done.clear();
            override_quorum(&mut lab, on, &["b", "c", "d"]);
            assert!(lab.status("a").quorum, "{:#?}", lab.log);
            assert_eq!(writers(&lab), ["a"], "{:#?}", lab.log);
            assert!(!lab.record().is_stale(&"db".into(), &"a".into()), "{:#?}", lab.log);
        }
    }
}

#[test]
fn r20_the_wait_ends_when_the_primary_comes_back() {
    let mut lab = serving("a b c", DATABASE);
    ["a", "c"].iter().for_each(|node| lab.crash(&(*node).into()));
    override_quorum(&mut lab, "b", &["a", "c"]);
    assert_eq!(writers(&lab), [""; 0], "{:#?}", lab.log);

    boot(&mut lab, "a");
    boot(&mut lab, "c");
    assert_eq!(writers(&lab), ["a"], "{:#?}", lab.log);
    lab.crash(&"a".into());
    lab.run(Span::secs(30));
    assert_eq!(writers(&lab), ["b"], "{:#?}", lab.log);
}

#[test]
fn r20_the_wait_of_a_primary_ends_when_the_other_copy_returns_as_a_standby() {
    for was_promoted in [false, true] {
        let mut lab = serving("a b c", DATABASE);
        lab.crash(&"a".into());
        lab.run(Span::secs(if was_promoted { 30 } else { 0 }));
        ["b", "c"].iter().for_each(|node| lab.crash(&(*node).into()));
        boot(&mut lab, "a");
        override_quorum(&mut lab, "a", &["b", "c"]);
        assert_eq!(writers(&lab), [""; 0], "{:#?}", lab.log);

        // An operator joins the diverged node again, and leaves its database as it is.
        if was_promoted {
            lab.contact = Some("a".into());
            lab.machines.get_mut(&"b".into()).expect("a machine").disk = Stored::new(StoreId(77));
        }
        boot(&mut lab, "b");
        lab.run(Span::secs(30));
        assert_eq!(lab.status("b").coordinator, Some("a".into()), "{:#?}", lab.log);
        assert_eq!(writers(&lab), Vec::from_iter((!was_promoted).then_some("a")), "{:#?}", lab.log);
    }
}

#[test]
fn r20_the_wait_of_a_primary_ends_when_its_predecessor_returns_unchanged() {
    for (last_record, expected) in [("0/FF", vec!["b"]), ("0/100", vec![])] {
        let mut lab = serving("a b", DATABASE);
        let b = lab.machines.get_mut(&"b".into()).expect("a machine");
        b.database.timeline = Some(("2", "0/100"));
        ask(&mut lab, "a", 2, Command::Standby { node: "a".into() });
        lab.run(Span::secs(10));
        assert_eq!(writers(&lab), ["b"], "{:#?}", lab.log);

        ["b", "a"].iter().for_each(|node| leave(&mut lab, node));
        boot(&mut lab, "b");
        confirm(&mut lab, "b", "a");
        assert_eq!(writers(&lab), [""; 0], "{:#?}", lab.log);

        let a = lab.machines.get_mut(&"a".into()).expect("a machine");
        a.database.last_record = Some(last_record);
        boot(&mut lab, "a");
        lab.run(Span::secs(30));
        assert_eq!(writers(&lab), expected, "{:#?}", lab.log);
    }
}
