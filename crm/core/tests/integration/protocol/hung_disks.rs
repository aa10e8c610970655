//! R45: when the owner of a frozen group may give up its disk, and what follows for its node.
//! R50: when it is fenced instead.

use crate::protocol::cluster::Lab;
use crate::protocol::common_steps::{ask, logged, once};
use crate::protocol::readiness::{checking, enable};
use crate::protocol::stale_copies::{ORDERS, migrate, notice, pair, set};
use crm_core::data::command::{Command, Outcome};
use crm_core::data::data_report::Successor;
use crm_core::data::preview::Scenario;
use crm_core::types::time::Span;

fn frozen(owner: &str, standby: &str) -> Lab {
    let mut lab = pair(owner, standby);
    lab.working_disks.insert(standby.into());
    notice(&mut lab, standby);
    set(&mut lab, owner, "frozen", "its disk hangs");
    notice(&mut lab, owner);
    lab
}

/// What the owner's agent is told ten seconds from now.
fn successor(lab: &mut Lab, owner: &str) -> Option<Successor> {
    lab.run(Span::secs(10));
    notice(lab, owner);
    lab.told[&owner.into()].successor
}

fn unset(lab: &mut Lab, node: &str, name: &str) {
    lab.data_attributes.entry(node.into()).or_default().remove(name);
}

#[test]
fn r45_there_is_no_successor_unless_a_detach_would_help() {
    type Change = fn(&mut Lab, &str, &str);
    let changes: [(&str, Change); 7] = [
        ("its disk stalls too", |lab, _, _| lab.working_disks.clear()),
        ("its disk stalls too, and a move is ordered", |lab, _, standby| {
            lab.working_disks.clear();
            migrate(lab, standby);
        }),
        ("its agent no longer answers", |lab, _, standby| {
            lab.hanging_calls.insert(standby.into());
        }),
        ("it is in standby", |lab, _, standby| {
            ask(lab, standby, 1, Command::Standby { node: standby.into() });
        }),
        ("its copy is stale", |lab, owner, _| set(lab, owner, "peers", "peer=behind")),
        ("maintenance", |lab, owner, _| {
            ask(lab, owner, 1, Command::Maintenance { on: true, lasts: None });
        }),
        ("the group has thawed", |lab, owner, _| unset(lab, owner, "frozen")),
    ];
    for (owner, standby) in ORDERS {
        for (what, change) in changes {
            let mut lab = frozen(owner, standby);
            assert_eq!(successor(&mut lab, owner), Some(Successor::Ready));
            change(&mut lab, owner, standby);
            assert_eq!(successor(&mut lab, owner), None, "{what}");
            assert!(lab.done.is_empty(), "{what}: {:?}", lab.done);
        }
    }
}

#[test]
fn r45_a_move_or_a_standby_is_an_order() {
    for (owner, standby) in ORDERS {
        let migrate = |group: &str| Command::Migrate { group: group.into(), to: None };
        for command in [migrate("db"), migrate("web"), Command::Standby { node: owner.into() }] {
            let mut lab = frozen(owner, standby);
            ask(&mut lab, standby, 1, command.clone());
            assert_eq!(successor(&mut lab, owner), Some(Successor::Ordered), "{command:?}");
            assert!(lab.done.is_empty(), "{:?}", lab.done);
        }
    }
}

#[test]
fn r45_the_checks_of_a_disk_do_not_keep_a_preview_from_ending() {
    let mut lab = frozen("a", "b");
    assert_eq!(successor(&mut lab, "a"), Some(Successor::Ready));
    let coordinator = lab.coordinators().into_iter().next().expect("a coordinator");
    let node = lab.machines[&coordinator.as_str().into()].node.clone().expect("a node");

    let command = Command::Migrate { group: "db".into(), to: None };
    let preview = node.dry_run(Scenario::Command(command));
    assert_eq!(preview.refusal, None);
}

#[test]
fn r45_a_node_that_needs_a_reboot_is_emptied_and_gets_nothing_until_then() {
    for (owner, other) in ORDERS {
        let mut lab = Lab::new(&format!(
            "device a b | db@{owner}:of=copy,server web@{owner}:auto local@{owner}:only"
        ));
        set(&mut lab, owner, "peers", "peer=current");
        enable(&mut lab, &["a", "b"]);
        checking(&mut lab, &["a", "b"], 10);
        let holders = |lab: &Lab| ["server", "web", "local"].map(|it| lab.holders(it).join(" "));
        assert_eq!(holders(&lab), [owner; 3]);

        set(&mut lab, owner, "needs_reboot", "its disk was detached");
        notice(&mut lab, owner);
        checking(&mut lab, &["a", "b"], 10);
        assert_eq!(holders(&lab), [other, other, owner], "what cannot move keeps running");
        assert_eq!(logged(&lab, "take anything over: it needs a reboot"), 1);

        // It does not matter that the agent has stopped saying so.
        unset(&mut lab, owner, "needs_reboot");
        checking(&mut lab, &["a", "b"], 120);
        ask(&mut lab, other, 1, Command::Migrate { group: "web".into(), to: Some(owner.into()) });
        checking(&mut lab, &["a", "b"], 2);
        assert!(matches!(lab.replies[0].2, Outcome::Refused { .. }), "{:?}", lab.replies);
        assert_eq!(holders(&lab), [other, other, owner]);

        lab.crash(&owner.into());
        lab.run(Span::secs(30));
        lab.boot(&owner.into());
        enable(&mut lab, &[owner]);
        checking(&mut lab, &["a", "b"], 120);
        assert_eq!(holders(&lab), [other, owner, owner]);
        once(&lab);
    }
}

#[test]
fn r50_an_owner_that_stays_suspended_is_fenced_only_if_that_helps() {
    type Change = fn(&mut Lab, &str, &str);
    let changes: [(&str, Change); 5] = [
        ("nothing", |_, _, _| {}),
        ("the standby is stale", |lab, owner, _| set(lab, owner, "peers", "peer=behind")),
        ("the owner may write alone", |lab, owner, _| set(lab, owner, "writes_alone", "yes")),
        ("the standby is out of service", |lab, _, standby| {
            ask(lab, standby, 1, Command::Standby { node: standby.into() });
        }),
        ("maintenance", |lab, owner, _| {
            ask(lab, owner, 1, Command::Maintenance { on: true, lasts: None });
        }),
    ];
    for (nodes, (owner, standby)) in
        ["device a b", "none a+ b+ c"].into_iter().flat_map(|it| ORDERS.map(|order| (it, order)))
    {
        for (what, change) in changes {
            let mut lab = Lab::new(&format!("{nodes} | db@{owner},{standby}:only:of=copy,server"));
            set(&mut lab, owner, "peers", "peer=current");
            lab.run(Span::secs(10));
            set(&mut lab, owner, "frozen", "I/O is suspended");
            change(&mut lab, owner, standby);
            notice(&mut lab, owner);
            lab.run(Span::secs(10));
            assert_eq!(lab.holders("server"), [owner], "{nodes}: {what}");

            set(&mut lab, owner, "needs_fencing", "yes");
            lab.run(Span::secs(90));
            let is_ended = !lab.fenced.is_empty() || logged(&lab, "RESET by its watchdog") > 0;
            let expected = if what == "nothing" { (true, standby) } else { (false, owner) };
            let holder = lab.holders("server").concat();
            assert_eq!((is_ended, holder.as_str()), expected, "{nodes}: {what}: {:#?}", lab.log);
        }
    }
}
