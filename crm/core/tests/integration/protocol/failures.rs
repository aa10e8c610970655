//! How failures come into the record, and how they leave it without an operator.

use crate::protocol::cluster::Lab;
use crate::protocol::common_steps::{ask, logged, settled, until};
use crm_core::data::command::Command;
use crm_core::data::record::Failures;
use crm_core::types::time::Span;

fn failures_on_a(lab: &Lab) -> Option<&Failures> {
    lab.record().failures.get(&"g".into())?.get(&"a".into())
}

/// Every start fails on node a, and the first failure has just been counted.
fn refused(config: &str) -> Lab {
    let mut lab = Lab::new(config);
    lab.refuses.insert("a".into());
    until(&mut lab, |lab| failures_on_a(lab).is_some());
    lab
}

#[test]
fn failure_counts_once_until_its_node_learns_that_it_was_counted() {
    let mut lab = refused("none a b c | g@a");
    lab.freeze("a");
    lab.run(Span::secs(2));
    assert_eq!(failures_on_a(&lab).map(|failures| failures.count), Some(1));
}

/// Each run of a daemon numbers its failures from 1.
#[test]
fn the_first_failure_of_a_new_run_counts_too() {
    let mut lab = refused("device a b c | g@a,c:auto");
    lab.run(Span::secs(1));
    lab.restart_daemon(&"a".into());
    lab.run(Span::secs(2));
    ask(&mut lab, "b", 1, Command::Clear { group: None, node: None });
    lab.run(Span::secs(2));
    assert_eq!(logged(&lab, "failure-counted"), 2);
    assert_eq!(lab.holders("g"), ["c"]);
}

#[test]
fn the_failure_of_a_group_that_runs_elsewhere_stays_until_it_expires() {
    let mut lab = refused("device a b c | g@a:expiry=8");
    let kept = until(&mut lab, |lab| lab.record().failures.is_empty());
    assert!((7990..8010).contains(&kept.as_millis()), "{kept}");
}

#[test]
fn r21_a_failed_stop_does_not_expire_and_ends_when_the_node_finds_the_group_stopped() {
    let mut lab = settled("none a b c | g@a,c:expiry=2");
    lab.stop_fails = Some("a".into());
    ask(&mut lab, "b", 1, Command::Standby { node: "a".into() });
    lab.run(Span::secs(5));
    assert!(failures_on_a(&lab).is_some_and(|failures| failures.stop_failed));
    lab.machines.get_mut(&"a".into()).expect("a").running.clear();
    until(&mut lab, |lab| lab.holders("g") == ["c"]);
}

#[test]
fn r21_a_stop_that_failed_for_a_missing_agent_outlasts_a_restart_of_the_daemon() {
    let mut lab = settled("none a b c | g@a,c");
    lab.without_agents = Some("a".into());
    ask(&mut lab, "b", 1, Command::Standby { node: "a".into() });
    lab.run(Span::secs(5));
    lab.restart_daemon(&"a".into());
    lab.run(Span::secs(30));
    assert!(failures_on_a(&lab).is_some_and(|failures| failures.stop_failed));
    assert_eq!(lab.holders("g"), ["a"]);

    lab.crash(&"a".into());
    lab.boot(&"a".into());
    until(&mut lab, |lab| lab.holders("g") == ["c"]);
}

#[test]
fn a_group_that_the_operator_keeps_down_is_not_tried_again() {
    for command in [
        Command::Stop { group: "g".into() },
        Command::StopCluster,
        Command::Maintenance { on: true, lasts: None },
    ] {
        let mut lab = refused("none a | g");
        lab.run(Span::secs(1));
        ask(&mut lab, "a", 1, command.clone());
        lab.run(Span::secs(10));
        assert_eq!(logged(&lab, "trying-again"), 0, "{command:?}");
    }
}

#[test]
fn the_pauses_between_tries_begin_anew_after_a_minute_of_running() {
    let mut lab = refused("none a | g");
    lab.refuses.clear();
    until(&mut lab, |lab| failures_on_a(lab).is_none());
    assert!(lab.record().failures.is_empty());
    lab.run(Span::secs(61));
    lab.refuses.insert("a".into());
    ask(&mut lab, "a", 1, Command::Restart { group: "g".into() });
    for seconds in [5, 10, 20, 40] {
        until(&mut lab, |lab| failures_on_a(lab).is_some());
        let pause = until(&mut lab, |lab| failures_on_a(lab).is_none());
        assert_eq!(pause.as_millis() / 1000, seconds);
    }
}

#[test]
fn r36_a_group_may_return_to_a_node_where_its_retry_has_worked() {
    let mut lab = settled("device a b | g@a,b:needs=s s:of=x:everywhere");
    lab.refuses.insert("b".into());
    ask(&mut lab, "a", 1, Command::Standby { node: "a".into() });
    until(&mut lab, |lab| lab.record().failures.contains_key(&"g".into()));
    lab.refuses.clear();
    until(&mut lab, |lab| lab.holders("g") == ["b"]);

    ask(&mut lab, "a", 2, Command::Online { node: "a".into() });
    lab.run(Span::secs(2));
    ask(&mut lab, "a", 3, Command::Migrate { group: "g".into(), to: Some("a".into()) });
    lab.run(Span::secs(2));

    lab.done.clear();
    ask(&mut lab, "a", 4, Command::Restart { group: "s".into() });
    lab.run(Span::secs(10));
    lab.done.retain(|step| step.starts_with("stop"));
    assert_eq!(lab.done, ["stop x on b", "stop g on a", "stop x on a"]);
}
