//! `crm service restart`: the coordinator restarts the servers in turn, without the command line.

use super::managed_services::served;
use crate::protocol::cluster::Lab;
use crate::protocol::common_steps::{ask, logged, once, until};
use crm_core::data::command::{Command, Outcome};
use crm_core::data::replication::{RestartMethod, RestartRun};
use crm_core::types::time::Span;

/// Node a is the primary, and node c the standby.
const PAIR: &str = "device a b c | db@a,c:sync=on";
const TIMEOUT: Span = Span::secs(20);

fn restart(lab: &mut Lab, request: u64, of_primary: RestartMethod) {
    let steps = vec![RestartMethod::Standby.on(&"c".into()), of_primary.on(&"a".into())];
    ask(lab, "a", request, Command::RestartServers { group: "db".into(), steps, timeout: TIMEOUT });
}

fn run(lab: &Lab) -> Option<&RestartRun> {
    lab.record().ledgers[&"db".into()].restart_run.as_deref()
}

fn starts(lab: &Lab) -> [u32; 2] {
    ["a", "c"].map(|node| lab.machines[&node.into()].database.starts)
}

#[test]
fn each_server_restarts_once_although_the_coordinator_is_replaced() {
    let switchover = RestartMethod::Switchover("c".into());
    for (method, primary) in [(switchover, "c"), (RestartMethod::InPlace, "a")] {
        for steps_left in [2, 1] {
            let mut lab = served(PAIR);
            let expected = starts(&lab).map(|count| count + 1);
            restart(&mut lab, 2, method.clone());
            until(&mut lab, |lab| {
                run(lab).is_some_and(|run| run.steps.len() <= steps_left && run.ordered.is_some())
            });
            lab.restart_daemon(&"b".into());
            lab.run(Span::secs(25));

            assert!(run(&lab).is_some_and(|run| run.steps.is_empty()), "{:#?}", lab.log);
            assert_eq!((starts(&lab), lab.primaries("db")), (expected, vec![primary.into()]));
            once(&lab);

            lab.run(Span::secs(31));
            assert_eq!(run(&lab), None, "an older release could not read this record");
        }
    }
}

#[test]
fn the_primary_is_left_alone_if_the_standby_does_not_return_in_time() {
    let mut lab = served(PAIR);
    let before = starts(&lab);
    lab.refuses.insert("c".into());
    restart(&mut lab, 2, RestartMethod::InPlace);
    lab.run(Span::secs(2));
    restart(&mut lab, 3, RestartMethod::InPlace);
    lab.run(TIMEOUT);
    assert!(matches!(lab.replies.last(), Some((_, 3, Outcome::Refused { .. }))));
    assert!(run(&lab).is_some_and(|run| run.has_timed_out), "{:#?}", lab.log);
    assert_eq!(logged(&lab, "c does not stream yet"), 1);

    lab.refuses.clear();
    lab.run(Span::secs(60));
    assert_eq!(starts(&lab), [before[0], before[1] + 1]);
}

#[test]
fn a_maintenance_ends_the_run_for_good() {
    let mut lab = served(PAIR);
    let before = starts(&lab);
    lab.refuses.insert("c".into());
    restart(&mut lab, 2, RestartMethod::InPlace);
    for (request, on) in [(3, true), (4, false)] {
        lab.run(Span::secs(1));
        ask(&mut lab, "a", request, Command::Maintain { group: "db".into(), on, lasts: None });
    }
    lab.refuses.clear();
    lab.run(Span::secs(60));
    assert_eq!(starts(&lab), [before[0], before[1] + 1], "{:#?}", lab.log);
}
