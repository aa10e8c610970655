//! R47: on a node in standby or one that shuts down, the last good copy keeps serving.

use crate::protocol::cluster::Lab;
use crate::protocol::common_steps::{ask, logged, once, until};
use crate::protocol::managed_services::served;
use crate::protocol::stale_copies::{ORDERS, notice, pair, set};
use crm_core::data::command::{Command, ServiceStep};
use crm_core::types::time::Span;
use crm_core::{Input, Shutdown};

fn standby(lab: &mut Lab, number: u64, asked: &str, node: &str) {
    ask(lab, asked, number, Command::Standby { node: node.into() });
    lab.run(Span::secs(2));
}

fn shut_down(lab: &mut Lab, node: &str) {
    lab.handle(&node.into(), Input::Shutdown { how: Shutdown::Leave });
}

fn has_left(lab: &Lab, node: &str) -> bool {
    lab.machines[&node.into()].node.is_none()
}

/// Shuts the machine down, and leaves it off.
fn power_off(lab: &mut Lab, node: &str) {
    shut_down(lab, node);
    until(lab, |lab| has_left(lab, node));
    lab.crash(&node.into());
}

// ---------------------------------------------------------------- a replicated disk

/// The owner has written without the other copy.
fn resyncing(owner: &str, other: &str) -> Lab {
    let mut lab = pair(owner, other);
    set(&mut lab, owner, "peers", "peer=behind");
    notice(&mut lab, owner);
    lab
}

fn end_resync(lab: &mut Lab, owner: &str, other: &str) {
    set(lab, owner, "peers", "peer=current");
    until(lab, |lab| lab.holders("server") == [other] && lab.holders("web") == [other]);
    assert!(lab.fenced.is_empty(), "{:#?}", lab.log);
    once(lab);
}

/// Returns after how many seconds the node has left, while the resync advances for `seconds`.
fn resync_until_left(lab: &mut Lab, owner: &str, seconds: u64) -> Option<u64> {
    (1..=seconds).find(|second| {
        set(lab, owner, "resync_progress", &format!("left_bytes={}", 9000 - second));
        lab.run(Span::secs(1));
        has_left(lab, owner)
    })
}

#[test]
fn r47_an_owner_in_standby_serves_while_the_other_node_reboots() {
    for (owner, other) in ORDERS {
        for standby_comes_first in [true, false] {
            let mut lab = resyncing(owner, other);
            if standby_comes_first {
                standby(&mut lab, 1, owner, owner);
            }
            power_off(&mut lab, other);
            standby(&mut lab, 2, owner, owner);
            lab.run(Span::secs(60));
            lab.boot(&other.into());
            lab.run(Span::secs(20));
            assert!(lab.done.is_empty(), "{:?}", lab.done);
            end_resync(&mut lab, owner, other);
        }
    }
}

#[test]
fn r47_the_last_good_copy_serves_again_after_its_node_in_standby_has_rebooted() {
    for (owner, other) in ORDERS {
        let mut lab = resyncing(owner, other);
        standby(&mut lab, 1, owner, owner);
        power_off(&mut lab, owner);
        lab.run(Span::secs(5));
        lab.boot(&owner.into());
        until(&mut lab, |lab| lab.holders("server") == [owner] && lab.holders("web") == [owner]);
        end_resync(&mut lab, owner, other);
    }
}

#[test]
fn r47_a_group_returns_to_a_node_in_standby_only_if_it_has_never_run_elsewhere() {
    for ((owner, other), has_arrived) in ORDERS.into_iter().flat_map(|it| [(it, true), (it, false)])
    {
        let mut lab = pair(owner, other);
        lab.refuses.extend((!has_arrived).then(|| other.into()));
        standby(&mut lab, 1, owner, owner);
        lab.run(Span::secs(10));
        power_off(&mut lab, other);
        lab.run(Span::secs(30));
        assert_eq!(lab.holders("server"), Vec::from_iter((!has_arrived).then_some(owner)));
    }
}

#[test]
fn r47_a_standby_of_every_node_stops_the_group_until_one_of_them_is_online() {
    let mut lab = resyncing("a", "b");
    standby(&mut lab, 1, "a", "b");
    standby(&mut lab, 2, "a", "a");
    lab.run(Span::secs(30));
    assert!(lab.holders("server").is_empty());

    ask(&mut lab, "a", 3, Command::Online { node: "b".into() });
    until(&mut lab, |lab| lab.holders("server") == ["a"]);
    end_resync(&mut lab, "a", "b");
}

#[test]
fn r47_a_shutdown_does_not_wait_for_a_node_that_is_away_leaves_or_is_in_standby() {
    for (owner, other) in ORDERS {
        for case in ["away", "leaves first", "leaves next", "standby"] {
            let mut lab = resyncing(owner, other);
            match case {
                "away" => power_off(&mut lab, other),
                "leaves first" => shut_down(&mut lab, other),
                "standby" => standby(&mut lab, 1, owner, other),
                _ => {}
            }
            shut_down(&mut lab, owner);
            if case == "leaves next" {
                assert_eq!(resync_until_left(&mut lab, owner, 5), None);
                shut_down(&mut lab, other);
            }
            assert!(resync_until_left(&mut lab, owner, 5).is_some(), "{case}: {:#?}", lab.log);
            assert!(lab.holders("server").is_empty() && lab.fenced.is_empty(), "{case}");
        }
    }
}

#[test]
fn r47_a_shutdown_waits_for_a_resync_that_makes_progress() {
    for (owner, other) in ORDERS {
        let mut lab = resyncing(owner, other);
        shut_down(&mut lab, owner);
        assert_eq!(resync_until_left(&mut lab, owner, 220), None);
        assert!(lab.done.is_empty(), "{:?}", lab.done);
        assert_eq!(logged(&lab, "shutdown-waits"), 1);

        end_resync(&mut lab, owner, other);
        until(&mut lab, |lab| logged(lab, "left in order") == 1);
    }
}

#[test]
fn r47_a_shutdown_gives_up_on_a_resync_that_stalls_or_takes_too_long() {
    for (owner, other) in ORDERS {
        let mut lab = resyncing(owner, other);
        shut_down(&mut lab, owner);
        let mut stalled = lab.clone();
        let waited = until(&mut stalled, |lab| has_left(lab, owner));
        assert!((30..33).contains(&(waited.as_millis() / 1000)), "{waited}");
        let waited = resync_until_left(&mut lab, owner, 300);
        assert!((Some(240)..Some(243)).contains(&waited), "{waited:?}");

        for lab in [stalled, lab] {
            assert_eq!(logged(&lab, "left in order"), 1, "{:#?}", lab.log);
            assert!(lab.holders("server").is_empty());
        }
    }
}

#[test]
fn r47_a_shutdown_stops_a_group_whose_target_is_never_confirmed() {
    let mut lab = pair("a", "b");
    set(&mut lab, "a", "peers", "peer=unknown");
    shut_down(&mut lab, "a");
    until(&mut lab, |lab| has_left(lab, "a"));
    assert_eq!(logged(&lab, "left in order"), 1, "{:#?}", lab.log);
}

// ---------------------------------------------------------------- a managed service

const PRIMARY_END: &str = "0/9000100";

fn set_log_end(lab: &mut Lab, node: &str, end: &'static str) {
    let database = &mut lab.machines.get_mut(&node.into()).expect("a machine").database;
    (database.end, database.flushed) = (Some(end), Some(end));
}

/// Node a is the primary. The standby on node c has been away, and is far behind.
fn lagging(sync: &str) -> Lab {
    let mut lab = served(&format!("device a b c | db@a,c:sync={sync} rw:of=ip:follow=db/primary"));
    power_off(&mut lab, "c");
    set_log_end(&mut lab, "a", PRIMARY_END);
    lab.machines.get_mut(&"a".into()).expect("a machine").database.last_record = Some("0/90000FF");
    lab.run(Span::secs(10));
    lab.boot(&"c".into());
    lab.run(Span::secs(10));
    assert!(lab.record().ledgers[&"db".into()].standbys.is_empty());
    lab.done.clear();
    lab
}

fn is_served_by(lab: &Lab, node: &str) -> bool {
    lab.primaries("db") == [node] && lab.holders("ip") == [node]
}

#[test]
fn r47_a_primary_in_standby_serves_through_the_reboot_of_either_node() {
    for (sync, rebooted) in [("on", "a"), ("on", "c"), ("off", "a"), ("off", "c")] {
        let mut lab = lagging(sync);
        standby(&mut lab, 2, "b", "a");
        power_off(&mut lab, rebooted);
        lab.run(Span::secs(30));
        assert_eq!(lab.done.is_empty(), rebooted == "c", "{:?}", lab.done);

        lab.boot(&rebooted.into());
        lab.run(Span::secs(20));
        assert!(is_served_by(&lab, "a"), "{sync} {rebooted}: {:#?}", lab.log);
        set_log_end(&mut lab, "c", PRIMARY_END);
        until(&mut lab, |lab| is_served_by(lab, "c"));
        once(&lab);
    }
}

#[test]
fn r47_a_shutdown_waits_for_a_standby_that_fetches_the_log() {
    for sync in ["on", "off"] {
        let mut lab = lagging(sync);
        shut_down(&mut lab, "a");
        for end in ["0/200", "0/300", "0/400"] {
            lab.run(Span::secs(20));
            set_log_end(&mut lab, "c", end);
        }
        assert!(is_served_by(&lab, "a") && lab.done.is_empty(), "{:#?}", lab.log);

        set_log_end(&mut lab, "c", PRIMARY_END);
        until(&mut lab, |lab| is_served_by(lab, "c") && has_left(lab, "a"));
        once(&lab);
    }
}

#[test]
fn r47_a_shutdown_waits_for_the_standby_that_crm_reboot_has_just_stopped() {
    for sync in ["on", "off"] {
        let mut lab =
            served(&format!("device a b c | db@a,c:sync={sync} rw:of=ip:follow=db/primary"));
        for (name, machine) in lab.machines.iter_mut() {
            machine.node.as_mut().expect("a daemon").set_boot_id(name.to_string());
        }
        ask(&mut lab, "b", 2, Command::Reboot { node: Some("c".into()) });
        until(&mut lab, |lab| lab.record().intents.standby.contains(&"c".into()));
        set_log_end(&mut lab, "a", PRIMARY_END);
        lab.machines.get_mut(&"a".into()).expect("a machine").database.last_record =
            Some("0/90000FF");
        lab.run(Span::secs(2));

        shut_down(&mut lab, "a");
        lab.run(Span::secs(10));
        assert!(is_served_by(&lab, "a"), "{sync}: {:#?}", lab.log);
        set_log_end(&mut lab, "c", PRIMARY_END);
        until(&mut lab, |lab| is_served_by(lab, "c") && has_left(lab, "a"));
        once(&lab);
    }
}

#[test]
fn r47_a_shutdown_does_not_wait_for_a_standby_that_cannot_start() {
    let mut lab = lagging("on");
    lab.refuses.insert("c".into());
    lab.crash(&"c".into());
    lab.boot(&"c".into());
    lab.run(Span::secs(10));
    shut_down(&mut lab, "a");
    assert!(until(&mut lab, |lab| has_left(lab, "a")) < Span::secs(3));
}

#[test]
fn i8_a_standby_that_the_ledger_lacks_takes_over_only_with_the_last_record_of_the_primary() {
    let cases =
        [("0/90000FF", false, false), (PRIMARY_END, true, false), (PRIMARY_END, false, true)];
    for (sync, (end, has_diverged, takes_over)) in
        ["on", "off"].into_iter().flat_map(|sync| cases.map(|case| (sync, case)))
    {
        let mut lab = lagging(sync);
        shut_down(&mut lab, "a");
        until(&mut lab, |lab| lab.holders("ip").is_empty());
        if has_diverged {
            let step = ServiceStep::Renew;
            ask(&mut lab, "b", 2, Command::Service { group: "db".into(), node: "c".into(), step });
        }
        until(&mut lab, |lab| has_left(lab, "a"));
        lab.run(Span::secs(5));

        // The report of the primary has gone with its node.
        set_log_end(&mut lab, "c", end);
        lab.run(Span::secs(20));
        let (ledgers, reason) = (&lab.record().ledgers, &lab.status("b").groups[0].reason);
        assert_eq!(is_served_by(&lab, "c"), takes_over, "{sync} {end}: {reason}\n{ledgers:?}");
    }
}

#[test]
fn i8_the_end_of_the_log_proves_nothing_once_the_primary_has_served_again() {
    let mut lab = lagging("on");
    power_off(&mut lab, "a");
    lab.boot(&"a".into());
    until(&mut lab, |lab| is_served_by(lab, "a"));
    lab.crash(&"a".into());
    set_log_end(&mut lab, "c", PRIMARY_END);
    lab.run(Span::secs(30));
    assert!(lab.primaries("db").is_empty());
}

#[test]
fn r21_a_failed_stop_gets_its_node_fenced_only_when_another_can_take_over() {
    for ((owner, other), is_stale) in ORDERS.into_iter().flat_map(|it| [(it, true), (it, false)]) {
        let mut lab = if is_stale { resyncing(owner, other) } else { pair(owner, other) };
        if !is_stale {
            standby(&mut lab, 1, owner, other);
        }
        lab.failing_stop = Some("web");
        ask(&mut lab, owner, 2, Command::Restart { group: "web".into() });
        lab.run(Span::secs(90));
        assert!(lab.fenced.is_empty() && lab.holders("server") == [owner], "{:#?}", lab.log);

        set(&mut lab, owner, "peers", "peer=current");
        ask(&mut lab, owner, 3, Command::Online { node: other.into() });
        until(&mut lab, |lab| lab.holders("server") == [other]);
        assert_eq!(lab.fenced, [owner.into()]);
    }
}

#[test]
fn r47_the_former_primary_serves_again_if_its_successor_leaves_before_the_promotion() {
    let mut lab = served("device a b | db@a,b:sync=on rw:of=ip:follow=db/primary");
    // The former primary coordinates.
    power_off(&mut lab, "b");
    lab.boot(&"b".into());
    lab.run(Span::secs(20));

    ask(&mut lab, "a", 2, Command::Migrate { group: "db".into(), to: Some("b".into()) });
    while lab.record().owner(&"db".into()) != Some(&"b".into()) {
        lab.run(Span::millis(1));
    }
    lab.refuses.insert("b".into());
    power_off(&mut lab, "b");
    until(&mut lab, |lab| is_served_by(lab, "a"));
    once(&lab);
}
