//! Maintenance: when it ends, and what is refused meanwhile.

use crate::protocol::cluster::Lab;
use crate::protocol::common_steps::ask;
use crm_core::data::command::{Command, Outcome};
use crm_core::types::time::{Span, Time};

const LASTS: Span = Span::secs(30);

fn begin(lab: &mut Lab, on: &str, lasts: Span) -> Time {
    ask(lab, on, 1, Command::Maintenance { on: true, lasts: Some(lasts) });
    lab.run(Span::millis(500));
    assert!(is_on(lab), "{:?}", lab.replies);
    lab.now
}

fn is_on(lab: &Lab) -> bool {
    let up = lab.machines.iter().filter(|(_, machine)| machine.node.is_some());
    up.map(|(name, _)| lab.status(name.as_str())).any(|status| status.maintenance.is_some())
}

/// How long it lasts from now on.
fn lasts(lab: &mut Lab) -> Span {
    let begun = lab.now;
    while is_on(lab) && lab.now.since(begun) < LASTS * 3 {
        lab.run(Span::millis(100));
    }
    lab.now.since(begun)
}

fn coordinator(lab: &Lab) -> String {
    lab.coordinators().into_iter().next().unwrap_or_default()
}

fn ends_in_time(lab: &mut Lab, begun: Time) {
    let whole = lab.now.since(begun) + lasts(lab);
    let late = Span::secs(2);
    assert!(whole + Span::secs(1) >= LASTS && whole <= LASTS + late, "{whole}\n{:#?}", lab.log);
}

#[test]
fn timed_maintenance_ends_on_time_under_any_coordinator() {
    let mut lab = Lab::new("device a b c | web@a");
    lab.run(Span::secs(4));
    let begun = begin(&mut lab, "a", LASTS);
    for _ in 0..2 {
        lab.run(Span::secs(4));
        let first = coordinator(&lab);
        lab.crash(&first.as_str().into());
        lab.run(Span::secs(4));
        assert_ne!(coordinator(&lab), first, "{:#?}", lab.log);
        lab.boot(&first.as_str().into());
    }
    ends_in_time(&mut lab, begun);
}

/// At the end no run of a daemon is left that saw it begin.
#[test]
fn timed_maintenance_ends_on_time_after_all_nodes_rebooted() {
    let mut lab = Lab::new("device a b c | web@a");
    lab.run(Span::secs(4));
    let begun = begin(&mut lab, "b", LASTS);
    for name in ["a", "b", "c"] {
        lab.run(Span::secs(1));
        lab.crash(&name.into());
        lab.run(Span::secs(3));
        lab.boot(&name.into());
        lab.run(Span::secs(3));
    }
    ends_in_time(&mut lab, begun);
}

#[test]
fn repeated_maintenance_command_restarts_its_timer() {
    let mut lab = Lab::new("none a b c");
    lab.run(Span::secs(4));
    begin(&mut lab, "a", LASTS);
    lab.run(Span::secs(20));
    let begun = begin(&mut lab, "c", LASTS);
    let first = coordinator(&lab);
    lab.crash(&first.as_str().into());
    ends_in_time(&mut lab, begun);
}

/// What is asked for once is meant for now.
#[test]
fn maintenance_refuses_to_move_and_to_restart_a_group_later() {
    let mut lab = Lab::new("none a b c | web@a");
    lab.run(Span::secs(4));
    begin(&mut lab, "a", Span::secs(5));
    ask(&mut lab, "b", 2, Command::Migrate { group: "web".into(), to: Some("b".into()) });
    ask(&mut lab, "b", 3, Command::Restart { group: "web".into() });
    lab.run(Span::secs(1));
    for number in [2, 3] {
        let answer = lab.replies.iter().find(|(_, request, _)| *request == number);
        let Some((_, _, Outcome::Refused { reason, hint })) = answer else {
            panic!("{:?}", lab.replies)
        };
        assert!(reason.contains("maintenance is on"), "{reason}");
        assert!(hint.contains("crm maintenance off"), "{hint}");
    }
    let before = lab.done.clone();
    lab.run(Span::secs(10));
    assert!(!is_on(&lab));
    assert_eq!((lab.holders("web"), &lab.done), (vec!["a".to_owned()], &before));
}
