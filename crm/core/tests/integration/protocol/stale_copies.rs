//! R33: the owner's reports decide which copies are stale, and whether a planned move may begin.

use crate::protocol::cluster::Lab;
use crate::protocol::common_steps::{apply, ask, logged, until};
use crate::protocol::readiness::{checked, checking};
use crm_core::data::command::{Command, Outcome};
use crm_core::types::time::Span;
use crm_core::{Input, Shutdown};

/// The owner and the standby. In one of the two orders, the owner is the coordinator.
pub(super) const ORDERS: [(&str, &str); 2] = [("a", "b"), ("b", "a")];

pub(super) fn pair(owner: &str, standby: &str) -> Lab {
    let order = format!("{owner},{standby}");
    let mut lab = Lab::new(&format!("device a b | db@{order}:of=copy,server web@{order}:with=db"));
    set(&mut lab, owner, "peers", &format!("{standby}.example.com=current"));
    set(&mut lab, standby, "peers", "peer=current");
    lab.run(Span::secs(5));
    assert_eq!(lab.holders("server"), [owner]);
    // The next poll is a whole interval away.
    notice(&mut lab, owner);
    lab.done.clear();
    lab
}

/// The node finds this at its next status check.
pub(super) fn set(lab: &mut Lab, node: &str, name: &str, value: &str) {
    lab.data_attributes.entry(node.into()).or_default().insert(name.into(), value.into());
}

pub(super) fn notice(lab: &mut Lab, node: &str) {
    let (group, resource) = ("db".into(), "copy".into());
    lab.handle(&node.into(), Input::Changed { group, resource, what: String::new() });
    lab.run(Span::millis(500));
}

pub(super) fn is_stale(lab: &Lab, node: &str) -> bool {
    lab.record().is_stale(&"db".into(), &node.into())
}

pub(super) fn migrate(lab: &mut Lab, to: &str) {
    ask(lab, to, 1, Command::Migrate { group: "db".into(), to: Some(to.into()) });
}

#[test]
fn r33_a_copy_that_is_behind_does_not_take_over_until_it_is_current_again() {
    for ((owner, standby), is_resynced) in
        ORDERS.into_iter().flat_map(|it| [(it, false), (it, true)])
    {
        let mut lab = pair(owner, standby);
        set(&mut lab, owner, "peers", "peer=behind");
        notice(&mut lab, owner);
        assert!(is_stale(&lab, standby));

        set(&mut lab, owner, "peers", if is_resynced { "peer=current" } else { "peer=unknown" });
        notice(&mut lab, owner);
        lab.crash(&owner.into());
        lab.run(Span::secs(30));
        assert_eq!(lab.holders("server"), Vec::from_iter(is_resynced.then_some(standby)));
    }
}

#[test]
fn r33_a_mark_outlives_the_replicated_resource_until_an_operator_removes_it() {
    let confirm = || Command::Resynced { group: "db".into(), node: "b".into() };
    let mut lab = pair("a", "b");
    set(&mut lab, "a", "peers", "peer=behind");
    notice(&mut lab, "a");
    ask(&mut lab, "a", 1, confirm());
    lab.run(Span::secs(1));
    assert!(is_stale(&lab, "b"), "the agent's report counts for more");

    let edits =
        ["db@a:only:of=copy,server", "db@a:only:of=script,server", "db@b:auto:of=script,server"];
    for (number, group) in (2..).zip(edits) {
        apply(&mut lab, "a", number, &format!("device a b | {group}"));
        lab.run(Span::secs(10));
    }
    assert_eq!(lab.holders("script"), ["a"]);

    ask(&mut lab, "a", 5, confirm());
    until(&mut lab, |lab| lab.holders("script") == ["b"]);
}

#[test]
fn r33_an_owner_that_is_cut_off_does_not_block_the_takeover() {
    for (owner, standby) in ORDERS {
        let mut lab = pair(owner, standby);
        lab.cut(owner, standby);
        set(&mut lab, owner, "peers", "peer=behind");
        notice(&mut lab, owner);
        lab.crash(&owner.into());
        until(&mut lab, |lab| lab.holders("server") == [standby]);
    }
}

#[test]
fn r33_a_move_stops_nothing_unless_a_new_check_confirms_the_target() {
    for (owner, standby) in ORDERS {
        for state in ["behind", "unknown", "current"] {
            let mut lab = pair(owner, standby);
            set(&mut lab, owner, "peers", &format!("peer={state}"));
            migrate(&mut lab, standby);
            lab.run(Span::secs(2));
            match state {
                "current" => {
                    assert_eq!([lab.holders("server"), lab.holders("web")], [[standby]; 2])
                }
                _ => assert!(lab.done.is_empty(), "{state}: {:?}", lab.done),
            }
        }
    }
}

#[test]
fn r33_a_group_returns_if_the_target_falls_behind_during_the_stop() {
    for (owner, standby) in ORDERS {
        let mut lab = pair(owner, standby);
        migrate(&mut lab, standby);
        until(&mut lab, |lab| lab.holders("server").is_empty());
        set(&mut lab, owner, "peers", "peer=behind");
        lab.run(Span::secs(3));
        assert_eq!(lab.holders("server"), [owner]);
        assert!(!lab.done.contains(&format!("start copy on {standby}")), "{:?}", lab.done);
    }
}

#[test]
fn r33_standby_waits_for_the_resync_but_a_stop_does_not() {
    for end in ["resync", "stop"] {
        let mut lab = pair("a", "b");
        set(&mut lab, "a", "peers", "peer=behind");
        ask(&mut lab, "a", 1, Command::Standby { node: "a".into() });
        lab.run(Span::secs(30));
        assert!(lab.done.is_empty(), "{:?}", lab.done);

        match end {
            "resync" => set(&mut lab, "a", "peers", "peer=current"),
            _ => ask(&mut lab, "a", 2, Command::Stop { group: "db".into() }),
        }
        lab.run(Span::secs(15));
        assert_eq!(
            lab.holders("server"),
            Vec::from_iter((end == "resync").then_some("b")),
            "{end}"
        );
    }
}

#[test]
fn r33_an_older_report_does_not_remove_the_mark_of_the_handler() {
    for (owner, standby) in ORDERS {
        let mut lab = pair(owner, standby);
        set(&mut lab, owner, "peers", "peer=unknown");
        let (node, by) = (standby.into(), owner.into());
        ask(
            &mut lab,
            owner,
            1,
            Command::MarkStale { group: "db".into(), node, by, reason: "lost".into() },
        );
        lab.run(Span::secs(15));
        assert!(is_stale(&lab, standby));
    }
}

#[test]
fn a_frozen_group_is_reported_on_every_node_and_left_alone() {
    for (owner, standby) in ORDERS {
        let mut lab = pair(owner, standby);
        let coordinator = lab.coordinators().pop_first().expect("a coordinator");
        let frozen = |lab: &Lab| lab.status(&coordinator).groups[0].frozen.clone();
        set(&mut lab, owner, "frozen", "I/O is suspended");
        notice(&mut lab, owner);
        assert_eq!(frozen(&lab), None, "a short pause is normal");
        lab.run(Span::secs(60));
        assert_eq!(frozen(&lab).as_deref(), Some("I/O is suspended"));

        lab.data_attributes.clear();
        notice(&mut lab, owner);
        assert_eq!(frozen(&lab), None);
        assert_eq!([logged(&lab, "group-frozen"), logged(&lab, "group-thawed")], [1, 1]);
        assert!(lab.done.is_empty(), "{:?}", lab.done);
    }
}

#[test]
fn r14_an_idle_node_gives_up_its_vote_when_it_leaves_during_maintenance() {
    for (owner, standby) in ORDERS {
        let mut lab = pair(owner, standby);
        ask(&mut lab, owner, 1, Command::Maintenance { on: true, lasts: None });
        lab.run(Span::secs(1));
        lab.handle(&standby.into(), Input::Shutdown { how: Shutdown::Leave });
        lab.run(Span::secs(10));
        assert!(lab.status(owner).quorum && logged(&lab, "fencing") == 0, "{:#?}", lab.log);
        assert!(lab.done.is_empty(), "{:?}", lab.done);
    }
}

#[test]
fn r33_an_owner_that_has_lost_a_disk_does_not_mark_the_only_complete_copy() {
    let mut lab = pair("a", "b");
    set(&mut lab, "a", "incomplete", "yes");
    set(&mut lab, "a", "peers", "peer=behind");
    notice(&mut lab, "a");
    let (node, by) = ("b".into(), "a".into());
    ask(
        &mut lab,
        "a",
        1,
        Command::MarkStale { group: "db".into(), node, by, reason: "lost".into() },
    );
    lab.run(Span::secs(1));
    assert!(!is_stale(&lab, "b"));
}

#[test]
fn r33_a_frozen_group_moves_only_after_it_has_thawed() {
    let mut lab = pair("a", "b");
    set(&mut lab, "a", "frozen", "its disk hangs");
    migrate(&mut lab, "b");
    lab.run(Span::secs(10));
    assert!(lab.done.is_empty(), "{:?}", lab.done);

    lab.data_attributes.entry("a".into()).or_default().remove("frozen");
    until(&mut lab, |lab| lab.holders("server") == ["b"]);
}

#[test]
fn r33_a_running_replicated_group_is_removed_only_outside_a_maintenance() {
    let edits = ["web@a,b", "db@a,b:of=copy2,server web@a,b:with=db"];
    for (on, groups) in [true, false].into_iter().flat_map(|on| edits.map(|edit| (on, edit))) {
        let mut lab = pair("a", "b");
        apply(&mut lab, "a", 3, "device a b | db@a,b:of=copy,copy2,server web@a,b:with=db");
        lab.run(Span::secs(5));
        ask(&mut lab, "a", 1, Command::Maintenance { on, lasts: None });
        lab.run(Span::secs(1));
        let text = format!("device a b | {groups}");
        ask(&mut lab, "a", 2, Command::Apply { text, base: None, options: None });
        lab.run(Span::secs(1));
        let is_refused = matches!(lab.replies.last(), Some((_, _, Outcome::Refused { .. })));
        assert_eq!(is_refused, on, "{:?}", lab.replies);
    }
}

#[test]
fn r33_a_maintenance_begins_only_after_a_removed_disk_has_stopped() {
    let mut lab = pair("a", "b");
    lab.stop_takes = Span::secs(2);
    apply(&mut lab, "a", 1, "device a b | web@a,b");
    lab.run(Span::secs(1));
    for (request, has_stopped) in [(2, false), (3, true)] {
        ask(&mut lab, "a", request, Command::Maintenance { on: true, lasts: None });
        lab.run(Span::secs(25));
        assert_eq!(lab.record().intents.maintenance.is_some(), has_stopped, "{:#?}", lab.log);
        assert!(lab.holders("copy").is_empty());
    }
}

#[test]
fn r33_a_removed_disk_gets_marks_while_its_edit_waits() {
    let mut lab = checked("device a b | db@a,b:of=copy,server", &["a", "b"]);
    apply(&mut lab, "a", 1, "device a b | db@a,b:of=typo");
    checking(&mut lab, &["a", "b"], 4);
    assert_eq!(lab.holders("copy"), ["a"]);

    for (report, is_marked) in [("peer=behind", true), ("peer=current", false)] {
        set(&mut lab, "a", "peers", report);
        notice(&mut lab, "a");
        assert_eq!(is_stale(&lab, "b"), is_marked, "{report}");
    }
}

#[test]
fn r33_an_edit_waits_if_another_group_could_use_a_stale_copy() {
    let script = "db@a:only:of=server other@a,b:of=script";
    for (edits, is_behind, is_refused) in [
        (&["other@a,b:of=script"][..], true, true),
        (&[script], true, true),
        (&["db@a:only:of=server", script], true, true),
        (&["db@a:only:of=server other@a:only:of=script"], true, false),
        (&["db@a:only:of=copy,server other@a,b:of=script"], true, false),
        (&[script], false, false),
    ] {
        let mut lab = pair("a", "b");
        set(&mut lab, "a", "peers", if is_behind { "peer=behind" } else { "peer=current" });
        notice(&mut lab, "a");
        for (number, groups) in (1..).zip(["db@a:only:of=copy,server"].iter().chain(edits)) {
            apply(&mut lab, "a", number, &format!("device a b | {groups}"));
            lab.run(Span::secs(5));
        }
        let refusals = lab.replies.iter().filter(|it| matches!(it.2, Outcome::Refused { .. }));
        assert_eq!(refusals.count(), usize::from(is_refused), "{edits:?}: {:?}", lab.replies);
    }
}

#[test]
fn r33_a_failback_waits_while_the_copies_differ_but_an_order_or_a_failure_does_not() {
    for end in ["repair", "order", "failure"] {
        let mut lab = pair("a", "b");
        set(&mut lab, "a", "differing", "peer");
        notice(&mut lab, "a");
        apply(&mut lab, "a", 2, "device a b | db@b,a:auto:of=copy,server web@b,a:with=db");
        lab.run(Span::secs(60));
        assert!(lab.done.is_empty(), "{:?}", lab.done);
        let coordinator = lab.coordinators().pop_first().expect("a coordinator");
        let status = lab.status(&coordinator).groups.remove(0);
        assert!(status.reason.contains("--force"), "{}", status.reason);
        assert!(status.move_losses.contains_key(&"b".into()));

        match end {
            "repair" => set(&mut lab, "a", "differing", ""),
            "order" => migrate(&mut lab, "b"),
            _ => lab.crash(&"a".into()),
        }
        until(&mut lab, |lab| lab.holders("server") == ["b"]);
    }
}

/// Only the owner reports that it does not wait for a stale mark.
fn pair_without_handler(owner: &str, standby: &str) -> Lab {
    let mut lab = pair(owner, standby);
    set(&mut lab, owner, "writes_alone", "yes");
    notice(&mut lab, owner);
    lab.run(Span::secs(2));
    lab
}

#[test]
fn r33_an_owner_that_writes_alone_hands_over_and_may_be_made_safe() {
    for (owner, standby) in ORDERS {
        for step in ["migrate", "shutdown", "repair"] {
            let mut lab = pair_without_handler(owner, standby);
            match step {
                "migrate" => migrate(&mut lab, standby),
                "shutdown" => lab.handle(&owner.into(), Input::Shutdown { how: Shutdown::Leave }),
                _ => {
                    set(&mut lab, owner, "writes_alone", "no");
                    notice(&mut lab, owner);
                    lab.run(Span::secs(2));
                    lab.crash(&owner.into());
                }
            }
            until(&mut lab, |lab| lab.holders("server") == [standby]);
        }
    }
}

#[test]
fn r33_after_the_failure_of_an_owner_that_writes_alone_the_group_waits() {
    for ((owner, standby), returns) in ORDERS.into_iter().flat_map(|it| [(it, false), (it, true)]) {
        let mut lab = pair_without_handler(owner, standby);
        lab.crash(&owner.into());
        lab.run(Span::secs(60));
        assert!(lab.done.is_empty() && is_stale(&lab, standby), "{:?}", lab.done);

        if returns {
            set(&mut lab, owner, "peers", "peer=unknown");
            lab.boot(&owner.into());
            until(&mut lab, |lab| lab.holders("server") == [owner]);
            assert!(!lab.told[&owner.into()].freshest, "its disk may have failed before");
            set(&mut lab, owner, "peers", "peer=current");
            until(&mut lab, |lab| !is_stale(lab, standby));
        } else {
            let mark = lab.status(standby).groups[0].stale_marks.get(&standby.into()).cloned();
            let (group, node) = ("db".into(), standby.into());
            ask(&mut lab, standby, 1, Command::PromoteStale { group, node, mark });
            until(&mut lab, |lab| lab.holders("server") == [standby]);
            assert!(is_stale(&lab, owner));
        }
    }
}

#[test]
fn r33_under_linbits_agent_only_the_failure_of_an_owner_that_writes_alone_needs_a_command() {
    for (owner, standby) in ORDERS {
        for (writes_alone, fails) in [("no", true), ("yes", false), ("yes", true)] {
            let mut lab = Lab::new(&format!("device a b | db@{owner},{standby}:of=linbit,server"));
            set(&mut lab, owner, "writes_alone", writes_alone);
            lab.run(Span::secs(20));
            match fails {
                true => lab.crash(&owner.into()),
                false => migrate(&mut lab, standby),
            }

            if fails && writes_alone == "yes" {
                lab.run(Span::secs(60));
                assert!(lab.holders("server").is_empty(), "{:#?}", lab.log);
                let mark = lab.status(standby).groups[0].stale_marks.get(&standby.into()).cloned();
                let (group, node) = ("db".into(), standby.into());
                ask(&mut lab, standby, 1, Command::PromoteStale { group, node, mark });
            }
            until(&mut lab, |lab| lab.holders("server") == [standby]);
        }
    }
}

#[test]
fn r33_an_owner_that_writes_alone_is_awaited_if_it_boots_before_it_is_fenced() {
    let mut lab = pair_without_handler("a", "b");
    set(&mut lab, "b", "awaits_peer", "yes");
    lab.data_on_standbys = true;
    notice(&mut lab, "b");
    set(&mut lab, "a", "peers", "peer=unknown");
    lab.without_copy.insert("a".into());
    lab.refuses.insert("a".into());
    lab.crash(&"a".into());
    lab.boot(&"a".into());
    lab.run(Span::secs(60));
    assert!(lab.holders("server") != ["b"] && is_stale(&lab, "b"), "{:#?}", lab.log);
}
