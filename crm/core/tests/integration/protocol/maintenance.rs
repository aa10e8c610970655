//! Maintenance: when it ends, and what is refused meanwhile.

use super::managed_services::served;
use crate::protocol::cluster::Lab;
use crate::protocol::common_steps::{apply, ask, settled, until};
use crm_core::MAINTENANCE_WAIT;
use crm_core::data::command::{Command, Outcome};
use crm_core::data::packet::GroupPhase;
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

const ON: Command = Command::Maintenance { on: true, lasts: None };
const OFF: Command = Command::Maintenance { on: false, lasts: None };
const CHAIN: &str = "device a b c | db@a,b:auto:of=disk,server app@a,b:after=db other@c";

fn reply(lab: &Lab, number: u64) -> Option<&Outcome> {
    lab.replies.iter().find(|(_, request, _)| *request == number).map(|(.., outcome)| outcome)
}

/// Gives a command, and returns its message and how long that took.
fn carry_out(lab: &mut Lab, on: &str, number: u64, command: Command) -> (String, Span) {
    ask(lab, on, number, command);
    let took = until(lab, |lab| reply(lab, number).is_some());
    let Some(Outcome::Done { message, .. }) = reply(lab, number) else {
        panic!("{:?}", lab.replies)
    };
    (message.clone(), took)
}

fn interrupted(lab: &Lab) -> Vec<String> {
    lab.status(&coordinator(lab)).interrupted.iter().map(ToString::to_string).collect()
}

fn not_running(lab: &Lab) -> Vec<String> {
    let groups = lab.status(&coordinator(lab)).groups.into_iter();
    let down = groups.filter(|group| group.phase != GroupPhase::Running || group.ending);
    down.map(|group| group.id.to_string()).collect()
}

/// The start of `db` on node b never ends.
fn with_a_hanging_move() -> Lab {
    let mut lab = settled(CHAIN);
    lab.hanging_calls.insert("b".into());
    carry_out(&mut lab, "c", 1, Command::Standby { node: "a".into() });
    lab.run(Span::secs(1));
    lab
}

#[test]
fn maintenance_begins_at_once_if_nothing_is_under_way() {
    let mut lab = settled(CHAIN);
    // `app` now waits for an operator.
    carry_out(&mut lab, "a", 1, Command::Restart { group: "other".into() });
    carry_out(&mut lab, "a", 2, Command::Stop { group: "db".into() });
    carry_out(&mut lab, "a", 3, Command::Stop { group: "app".into() });
    carry_out(&mut lab, "a", 4, Command::Start { group: "app".into() });
    lab.run(Span::secs(2));

    let (message, took) = carry_out(&mut lab, "b", 5, ON);
    assert!(took < Span::millis(200) && !message.contains("DOWN"), "{took} {message}");
    assert_eq!(interrupted(&lab), [""; 0]);
}

#[test]
fn maintenance_lets_every_kind_of_step_end_whenever_it_comes() {
    let standby = || Command::Standby { node: "a".into() };
    let edit = CHAIN.replace("server", "successor") + " added@b:of=one,two";
    let steps = [
        (None, standby()),
        (None, Command::Migrate { group: "db".into(), to: Some("b".into()) }),
        (None, Command::Restart { group: "db".into() }),
        (None, Command::Apply { text: edit, base: None, options: None }),
        (Some(Command::StopCluster), Command::StartCluster),
        (Some(standby()), Command::Online { node: "a".into() }),
    ];
    for (before, step) in steps {
        let mut start = settled(CHAIN);
        start.stop_takes = Span::millis(30);
        if let Some(command) = before {
            carry_out(&mut start, "c", 1, command);
            start.run(Span::secs(2));
        }
        ask(&mut start, "c", 2, step.clone());

        for _ in 0..40 {
            let one = Command::Maintain { group: "db".into(), on: true, lasts: None };
            for command in [ON, one] {
                let mut lab = start.clone();
                let (message, took) = carry_out(&mut lab, "c", 3, command.clone());
                lab.run(Span::millis(500));
                let found = (not_running(&lab), interrupted(&lab), took < Span::secs(2));
                assert_eq!(found, (vec![], vec![], true), "{step:?} {command:?} {message}");
            }
            start.run(Span::millis(7));
        }
    }
}

#[test]
fn maintenance_lets_a_switchover_end_whenever_it_comes() {
    let mut start = served("device a b c | db@a,b:sync=on writer@a,b:follow=db/primary");
    assert_eq!(not_running(&start), [""; 0]);
    ask(&mut start, "c", 1, Command::Migrate { group: "db".into(), to: Some("b".into()) });
    for _ in 0..60 {
        let mut lab = start.clone();
        let (message, _) = carry_out(&mut lab, "c", 2, ON);
        lab.run(Span::millis(500));
        assert_eq!(not_running(&lab), [""; 0], "{message}");
        start.run(Span::millis(7));
    }
    assert_eq!(start.holders("writer"), ["b"]);
}

#[test]
fn a_hanging_start_delays_a_maintenance_only_for_a_while_and_is_named() {
    for node in ["a", "b", "c"] {
        let mut lab = with_a_hanging_move();
        let (message, took) = carry_out(&mut lab, node, 2, ON);
        assert!(took >= MAINTENANCE_WAIT && took < MAINTENANCE_WAIT + Span::secs(1), "{took}");
        assert!(message.ends_with(": app, db"), "{message}");
        assert_eq!(interrupted(&lab), ["app", "db"]);

        carry_out(&mut lab, node, 3, Command::Stop { group: "app".into() });
        assert_eq!(interrupted(&lab), ["db"]);
        carry_out(&mut lab, node, 4, OFF);
        assert_eq!(interrupted(&lab), [""; 0]);
    }
}

#[test]
fn the_maintenance_of_a_group_does_not_wait_for_other_groups() {
    let command = Command::Maintain { group: "other".into(), on: true, lasts: None };
    let (message, took) = carry_out(&mut with_a_hanging_move(), "a", 2, command);
    assert!(took < Span::millis(200) && !message.contains("DOWN"), "{took} {message}");
}

#[test]
fn a_later_maintenance_command_ends_the_wait_and_has_the_last_word() {
    for later in [ON, OFF] {
        let mut lab = with_a_hanging_move();
        ask(&mut lab, "a", 2, ON);
        lab.run(Span::secs(1));
        assert!(!is_on(&lab));

        let (_, took) = carry_out(&mut lab, "b", 3, later.clone());
        assert!(took < Span::millis(200), "{took}");
        lab.run(MAINTENANCE_WAIT);
        assert_eq!(is_on(&lab), later == ON);
        assert!(matches!(reply(&lab, 2), Some(Outcome::Done { .. })), "{:?}", lab.replies);
    }
}

#[test]
fn a_waiting_maintenance_still_prevents_the_fencing_for_a_failed_stop() {
    let mut lab = settled(CHAIN);
    (lab.stop_takes, lab.stop_fails) = (Span::secs(1), Some("a".into()));
    apply(&mut lab, "c", 1, &CHAIN.replace("server", "successor"));
    lab.run(Span::millis(200));

    let (message, took) = carry_out(&mut lab, "c", 2, ON);
    assert!(took < MAINTENANCE_WAIT && message.contains("db"), "{took} {message}");
    lab.run(Span::secs(10));
    assert!(lab.fenced.is_empty(), "{}", lab.log.join("\n"));
}

#[test]
fn the_maintenance_of_a_base_lets_a_move_end_whenever_it_comes() {
    let mut start = settled("device a b c | db@a,b app@a,b:with=db:after=db");
    ask(&mut start, "c", 1, Command::Migrate { group: "db".into(), to: Some("b".into()) });
    for _ in 0..40 {
        let mut lab = start.clone();
        let command = Command::Maintain { group: "db".into(), on: true, lasts: None };
        let (message, _) = carry_out(&mut lab, "c", 2, command);
        lab.run(Span::secs(1));
        assert_eq!(not_running(&lab), [""; 0], "{message}");
        start.run(Span::millis(3));
    }
}
