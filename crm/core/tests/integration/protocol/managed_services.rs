//! Managed services: which node the coordinator makes the primary, and which standbys it records as in sync.

use crate::protocol::cluster::Lab;
use crate::protocol::common_steps::{apply, ask, logged, once, settled, until};
use crm_core::data::command::{Command, ServiceStep};
use crm_core::data::preview::Impact;
use crm_core::data::replication::{Ledger, SyncState};
use crm_core::model::SERVER;
use crm_core::types::id::NodeId;
use crm_core::types::time::Span;
use crm_core::{Input, Shutdown};

const PAIR: &str = "device a b c | db@a,c:sync=on";

fn step(node: &str, step: ServiceStep) -> Command {
    Command::Service { group: "db".into(), node: node.into(), step }
}

/// Node a is the primary, and node b coordinates.
pub(super) fn served(config: &str) -> Lab {
    let mut lab = settled(config);
    assert!(lab.holders("db").is_empty(), "nothing starts before the first primary is named");
    ask(&mut lab, "b", 1, step("a", ServiceStep::Init));
    lab.run(Span::secs(5));
    assert_eq!(lab.primaries("db"), ["a"], "{:#?}", lab.log);
    lab
}

fn ledger(lab: &Lab) -> &Ledger {
    &lab.record().ledgers[&"db".into()]
}

fn in_sync(lab: &Lab) -> Vec<&str> {
    ledger(lab).all(SyncState::InSync).map(NodeId::as_str).collect()
}

fn awaited_by_a(lab: &Lab) -> Vec<&str> {
    lab.machines[&"a".into()].database.awaits.iter().map(NodeId::as_str).collect()
}

/// The server on this node ends and cannot be started again.
fn break_server(lab: &mut Lab, node: &str) {
    lab.refuses.insert(node.into());
    lab.machines.get_mut(&node.into()).expect("a machine").running.clear();
    let (group, resource, what) = ("db".into(), SERVER.into(), "ended".into());
    lab.handle(&node.into(), Input::Changed { group, resource, what });
}

#[test]
fn a_standby_that_has_caught_up_is_recorded_and_announced_once() {
    let lab = served(PAIR);
    assert_eq!((in_sync(&lab), awaited_by_a(&lab)), (vec!["c"], vec!["c"]));
    assert_eq!(logged(&lab, "node a is the primary of service db"), 1);
    assert_eq!(logged(&lab, "on node c is in sync"), 1);
}

#[test]
fn the_standby_is_promoted_only_after_the_primary_is_proved_dead() {
    let mut lab = served(PAIR);
    lab.fence_takes = Span::secs(5);
    lab.cut("a", "b");
    lab.cut("a", "c");
    until(&mut lab, |lab| lab.primaries("db") == ["c"]);
    assert_eq!(lab.fenced, ["a".into()]);
    once(&lab);
}

#[test]
fn a_switchover_goes_through_a_record_without_a_primary() {
    let mut lab = served(PAIR);
    ask(&mut lab, "b", 2, Command::Migrate { group: "db".into(), to: Some("c".into()) });
    until(&mut lab, |lab| ledger(lab).vacancy().is_some());
    lab.run(Span::secs(5));
    assert_eq!(lab.primaries("db"), ["c"]);
    assert_eq!(in_sync(&lab), ["a"]);
    once(&lab);
}

#[test]
fn a_primary_that_is_wanted_back_while_it_stops_serves_again() {
    let mut lab = served(PAIR);
    ask(&mut lab, "b", 2, Command::Stop { group: "db".into() });
    lab.run(Span::millis(10));
    ask(&mut lab, "b", 3, Command::Start { group: "db".into() });
    until(&mut lab, |lab| ledger(lab).vacancy().is_some());
    until(&mut lab, |lab| lab.primaries("db") == ["a"]);
}

#[test]
fn the_primary_leaves_a_node_in_standby() {
    let mut lab = served(PAIR);
    ask(&mut lab, "b", 2, Command::Standby { node: "a".into() });
    lab.run(Span::secs(2));
    assert_eq!(lab.primaries("db"), ["c"]);
    once(&lab);
}

#[test]
fn the_successor_of_a_primary_that_shuts_down_does_not_wait_for_the_dead_time() {
    for sync in ["off", "on"] {
        let mut lab = served(&format!("device a b | db@a,b:sync={sync}"));
        lab.handle(&"a".into(), Input::Shutdown { how: Shutdown::Leave });
        until(&mut lab, |lab| ledger(lab).vacancy().is_some());

        let outage = until(&mut lab, |lab| lab.primaries("db") == ["b"]);
        assert!(outage < Span::millis(200), "{outage} with sync={sync}\n{:#?}", lab.log);
        assert_eq!(logged(&lab, "left in order"), 1);
        once(&lab);
    }
}

fn shut_down(lab: &mut Lab, node: &str) {
    lab.handle(&node.into(), Input::Shutdown { how: Shutdown::Leave });
}

/// Waits for the end of both daemons, and switches only the standby's machine on again.
#[track_caller]
fn assert_standby_returns_alone(lab: &mut Lab) {
    until(lab, |lab| ["a", "b"].iter().all(|it| lab.machines[&(*it).into()].node.is_none()));
    ["a", "b"].iter().for_each(|node| lab.crash(&(*node).into()));
    lab.boot(&"b".into());
    lab.run(Span::secs(40));
    assert_eq!(lab.primaries("db"), ["b"], "{:#?}", lab.log);
    once(lab);
}

#[test]
fn r14_a_standby_stops_after_its_primary_when_the_site_shuts_down() {
    for (sync, order) in [("on", ["a", "b"]), ("on", ["b", "a"]), ("off", ["b", "a"])] {
        let mut lab = served(&format!("device a b witness | db@a,b:sync={sync}"));
        order.iter().for_each(|node| shut_down(&mut lab, node));
        until(&mut lab, |lab| lab.holders("db").len() < 2);
        assert_eq!(lab.holders("db"), ["b"], "sync={sync}: {:#?}", lab.log);
        assert_standby_returns_alone(&mut lab);
    }
}

#[test]
fn r14_the_former_primary_returns_alone_only_if_its_successor_left_unpromoted() {
    for was_promoted in [false, true] {
        let mut lab = served("device a b c | db@a,b:sync=on");
        let b = lab.machines.get_mut(&"b".into()).expect("a machine");
        b.database.stays_standby = !was_promoted;
        shut_down(&mut lab, "a");
        until(&mut lab, |lab| ledger(lab).primary.as_str() == "b");
        until(&mut lab, |lab| !was_promoted || lab.primaries("db") == ["b"]);
        shut_down(&mut lab, "b");
        lab.run(Span::secs(10));

        ["a", "b"].iter().for_each(|node| lab.crash(&(*node).into()));
        lab.boot(&"a".into());
        lab.run(Span::secs(40));
        let expected = Vec::from_iter((!was_promoted).then_some("a"));
        assert_eq!(lab.primaries("db"), expected, "{:#?}", lab.log);
    }
}

#[test]
fn r14_a_standby_that_shuts_down_alone_waits_for_nothing() {
    let mut lab = served("device a b witness | db@a,b:sync=on");
    shut_down(&mut lab, "b");
    let took = until(&mut lab, |lab| logged(lab, "left in order") == 1);
    assert!(took < Span::millis(500), "{took}\n{:#?}", lab.log);
    until(&mut lab, |lab| awaited_by_a(lab).is_empty());
    assert_eq!(lab.primaries("db"), ["a"]);
}

#[test]
fn r14_a_standby_that_fails_during_the_shutdown_of_its_primary_stays_in_sync() {
    let mut lab = served("device a b witness | db@a,b:sync=on");
    lab.crash(&"b".into());
    shut_down(&mut lab, "a");
    assert_standby_returns_alone(&mut lab);
    assert_eq!(logged(&lab, "is not in sync"), 0, "{:#?}", lab.log);
}

#[test]
fn the_primary_stays_on_a_node_in_standby_until_its_standby_is_in_sync() {
    let mut lab = served(PAIR);
    break_server(&mut lab, "c");
    until(&mut lab, |lab| awaited_by_a(lab).is_empty());
    ask(&mut lab, "b", 2, Command::Standby { node: "a".into() });
    lab.run(Span::secs(10));
    assert_eq!(lab.primaries("db"), ["a"]);

    lab.refuses.clear();
    lab.run(Span::secs(40));
    assert_eq!(lab.primaries("db"), ["c"]);
    once(&lab);
}

#[test]
fn the_primary_stops_if_both_of_its_nodes_are_in_standby() {
    let mut lab = served(PAIR);
    ask(&mut lab, "b", 2, Command::Standby { node: "c".into() });
    ask(&mut lab, "b", 3, Command::Standby { node: "a".into() });
    until(&mut lab, |lab| lab.holders("db").is_empty());
}

#[test]
fn a_primary_without_a_standby_starts_again_after_a_stop() {
    let mut lab = served(PAIR);
    lab.crash(&"c".into());
    ask(&mut lab, "b", 2, Command::Stop { group: "db".into() });
    lab.run(Span::secs(3));
    assert!(lab.holders("db").is_empty());
    ask(&mut lab, "b", 3, Command::Start { group: "db".into() });
    lab.run(Span::secs(1));
    assert_eq!(lab.primaries("db"), ["a"]);
}

#[test]
fn the_failure_of_a_primary_is_forgotten_when_it_is_in_sync_again() {
    let mut lab = served("device a b c | db@a,b,c:sync=on");
    break_server(&mut lab, "a");
    until(&mut lab, |lab| lab.primaries("db") == ["b"] && in_sync(lab) == ["c"]);
    assert!(lab.record().failures[&"db".into()].contains_key(&"a".into()));
    lab.refuses.clear();
    until(&mut lab, |lab| lab.record().failures.is_empty());
    assert_eq!(in_sync(&lab), ["a", "c"]);
}

#[test]
fn commits_stop_waiting_for_a_lost_standby_before_the_primary_misses_it() {
    for lose in [break_server, |lab: &mut Lab, node: &str| lab.crash(&node.into())] {
        let mut lab = served(PAIR);
        lose(&mut lab, "c");
        assert!(until(&mut lab, |lab| awaited_by_a(lab).is_empty()) < Span::millis(1500));
        assert_eq!(logged(&lab, "on node c is not in sync"), 1);
    }
}

#[test]
fn a_standby_that_fell_out_of_sync_is_not_promoted() {
    let mut lab = served(PAIR);
    break_server(&mut lab, "c");
    until(&mut lab, |lab| awaited_by_a(lab).is_empty());
    lab.crash(&"a".into());
    lab.refuses.clear();
    lab.run(Span::secs(15));
    assert_eq!(lab.holders("db"), ["c"]);
    assert!(lab.primaries("db").is_empty());
}

#[test]
fn with_sync_required_the_last_standby_stays_in_the_record() {
    let mut lab = served("device a b c | db@a,b,c:sync=required");
    assert_eq!(in_sync(&lab), ["b", "c"]);
    for node in ["c", "b"] {
        break_server(&mut lab, node);
        lab.run(Span::secs(10));
        assert_eq!((in_sync(&lab), awaited_by_a(&lab)), (vec!["b"], vec!["b"]), "without {node}");
    }
}

#[test]
fn a_request_for_a_new_copy_stays_until_the_node_has_carried_it_out() {
    let mut lab = served(PAIR);
    lab.refuses.insert("c".into());
    ask(&mut lab, "b", 2, step("c", ServiceStep::Renew));
    lab.run(Span::secs(2));
    let asked = ledger(&lab).renew[&"c".into()];
    assert!(awaited_by_a(&lab).is_empty());
    lab.refuses.clear();
    until(&mut lab, |lab| in_sync(lab) == ["c"]);
    assert_eq!(lab.machines[&"c".into()].database.renewed, Some(asked));
    assert!(ledger(&lab).renew.is_empty());
}

#[test]
fn the_ledger_of_a_dropped_service_stays_until_its_servers_have_stopped() {
    let mut lab = served(PAIR);
    lab.stop_takes = Span::secs(1);
    apply(&mut lab, "b", 2, "device a b c");
    until(&mut lab, |lab| lab.record().ledgers.is_empty());
    assert!(lab.holders("db").is_empty());
}

#[test]
fn i12_a_preview_names_the_restart_of_a_primary_that_a_rollout_has_just_reached() {
    let config = "device a b c | db@a,c:sync=on vip:follow=db/primary";
    let mut lab = served(config);
    let maintain = |on| Command::Maintain { group: "vip".into(), on, lasts: None };
    ask(&mut lab, "b", 2, maintain(true));
    lab.run(Span::secs(1));

    apply(&mut lab, "b", 3, &config.replace("sync=on", "sync=on:edited"));
    until(&mut lab, |lab| lab.record().retired.contains_key(&"db".into()));
    for group in ["db", "vip"] {
        assert_eq!(lab.previewed(maintain(false), group), Some(Impact::Restarts), "{group}");
    }
}

#[test]
fn r35_the_status_shows_a_rollout_until_the_primary_has_stopped_its_earlier_definition() {
    let mut lab = served(PAIR);
    lab.stop_takes = Span::secs(1);
    let outdated = |lab: &Lab| -> Vec<NodeId> {
        lab.status("b").rollouts.into_values().flat_map(|it| it.outdated).collect()
    };
    apply(&mut lab, "b", 2, &format!("{PAIR}:edited"));
    until(&mut lab, |lab| outdated(lab) == ["a".into()]);
    lab.run(Span::secs(10));
    assert_eq!(outdated(&lab), ["a".into()], "the standby tries the change first");
    until(&mut lab, |lab| outdated(lab).is_empty());
    assert!(lab.primaries("db").is_empty(), "{:#?}", lab.log);
    until(&mut lab, |lab| lab.primaries("db") == ["a"]);
}

fn set_log_end(lab: &mut Lab, node: &str, end: &'static str) {
    lab.machines.get_mut(&node.into()).expect("a machine").database.end = Some(end);
}

#[test]
fn r30_a_restored_primary_is_not_opened_and_either_copy_can_be_chosen() {
    for (chosen, other) in [("a", "c"), ("c", "a")] {
        let mut lab = served(PAIR);
        ask(&mut lab, "b", 2, Command::Stop { group: "db".into() });
        lab.run(Span::secs(3));
        set_log_end(&mut lab, "a", "0/FF");
        ask(&mut lab, "b", 3, Command::Start { group: "db".into() });
        lab.run(Span::secs(20));
        assert!(lab.primaries("db").is_empty());
        assert_eq!(logged(&lab, "went back in time: its log ends at 0/FF"), 1, "{:#?}", lab.log);
        ask(&mut lab, "b", 4, step(chosen, ServiceStep::Promote));
        until(&mut lab, |lab| lab.primaries("db") == [chosen] && in_sync(lab) == [other]);
        assert!(lab.machines[&other.into()].database.renewed.is_some());
    }
}

#[test]
fn adopted_data_may_be_older_or_another_database_and_replace_all_other_copies() {
    for (chosen, other, system) in [("a", "c", "1"), ("a", "c", "2"), ("c", "a", "2")] {
        let mut lab = served(PAIR);
        ask(&mut lab, "b", 2, step(chosen, ServiceStep::Adopt));
        lab.run(Span::secs(2));
        assert!(
            ledger(&lab).has_opened() && ledger(&lab).renew.is_empty(),
            "the service still runs"
        );
        ask(&mut lab, "b", 3, Command::Stop { group: "db".into() });
        lab.run(Span::secs(3));
        // The command follows at once, so the node's last report still describes the former data.
        set_log_end(&mut lab, chosen, "0/FF");
        lab.machines.get_mut(&chosen.into()).expect("a machine").database.system = Some(system);
        ask(&mut lab, "b", 4, step(chosen, ServiceStep::Adopt));
        ask(&mut lab, "b", 5, Command::Start { group: "db".into() });
        until(&mut lab, |lab| lab.primaries("db") == [chosen] && in_sync(lab) == [other]);
        assert_eq!((ledger(&lab).system.as_str(), ledger(&lab).rollback()), (system, None));
        assert!(lab.machines[&other.into()].database.renewed.is_some());
    }
}

#[test]
fn r30_after_a_power_cut_the_primary_is_compared_with_its_standby() {
    for (primary_has, opens) in [("0/200", true), ("0/1FF", false)] {
        let mut lab = served(PAIR);
        let nodes = ["a", "b", "c"].map(NodeId::new);
        nodes.iter().for_each(|node| lab.crash(node));
        // The record is older than both copies.
        set_log_end(&mut lab, "a", primary_has);
        set_log_end(&mut lab, "c", "0/200");
        nodes.iter().for_each(|node| lab.boot(node));
        let mut opened = false;
        for _ in 0..2000 {
            lab.run(Span::millis(10));
            opened |= !lab.primaries("db").is_empty();
        }
        assert_eq!((opened, ledger(&lab).rollback().is_none()), (opens, opens));
    }
}

#[test]
fn r30_a_primary_that_ran_on_older_data_is_stopped_even_when_its_log_has_grown_again() {
    let mut lab = served(PAIR);
    set_log_end(&mut lab, "a", "0/FF");
    until(&mut lab, |lab| ledger(lab).rollback().is_some());
    set_log_end(&mut lab, "a", "0/900");
    lab.run(Span::secs(5));
    assert!(lab.primaries("db").is_empty());
    // The choice stays the operator's when that node dies.
    lab.crash(&"a".into());
    lab.run(Span::secs(20));
    assert!(lab.primaries("db").is_empty());
}

#[test]
fn r29_a_standby_that_lacks_what_was_acknowledged_in_its_name_is_not_in_sync() {
    let mut lab = served(PAIR);
    set_log_end(&mut lab, "c", "0/FF");
    until(&mut lab, |lab| in_sync(lab).is_empty());
    set_log_end(&mut lab, "c", "0/100");
    until(&mut lab, |lab| in_sync(lab) == ["c"]);
}

const WITH_ADDRESS: &str = "device a b c | db@a,c:sync=on rw:of=port:follow=db/primary";

fn set_carrier(lab: &mut Lab, node: &str, is_up: bool) {
    lab.unplugged.retain(|it| it.as_str() != node);
    lab.unplugged.extend((!is_up).then(|| node.into()));
    let (group, resource, what) = ("rw".into(), "port".into(), "carrier".into());
    lab.handle(&node.into(), Input::Changed { group, resource, what });
}

#[test]
fn the_primary_goes_where_its_address_can_run_unless_all_nodes_share_the_fault() {
    let mut lab = served(WITH_ADDRESS);
    ["a", "c"].into_iter().for_each(|node| set_carrier(&mut lab, node, false));
    lab.run(Span::secs(60));
    assert_eq!(lab.primaries("db"), ["a"], "{:#?}", lab.log);

    set_carrier(&mut lab, "c", true);
    lab.run(Span::secs(10));
    assert_eq!([lab.primaries("db"), lab.holders("port")], [["c"], ["c"]], "{:#?}", lab.log);
}

#[test]
fn the_primary_goes_where_its_address_can_run_even_if_a_reader_cannot_start_again() {
    let mut lab = served(&format!(
        "{WITH_ADDRESS} base:of=b ro@a:of=r:after=base:only:follow=db/standby/primary"
    ));
    ask(&mut lab, "b", 2, Command::Stop { group: "base".into() });
    set_carrier(&mut lab, "a", false);
    lab.run(Span::secs(60));
    assert_eq!([lab.primaries("db"), lab.holders("port")], [["c"], ["c"]], "{:#?}", lab.log);
}
