//! What the coordinator waits for before it grants a group or ends a grant.

use crate::protocol::cluster::Lab;
use crate::protocol::common_steps::{apply, ask, settled, until};
use crm_core::Input;
use crm_core::data::command::Command;
use crm_core::data::packet::Message;
use crm_core::types::time::Span;

fn migrate_to_a(lab: &mut Lab) {
    lab.done.clear();
    lab.stop_takes = Span::secs(1);
    ask(lab, "b", 9, Command::Migrate { group: "g".into(), to: Some("a".into()) });
}

#[test]
fn i1_copy_running_elsewhere_stops_before_the_group_is_granted() {
    let mut lab = settled("device a b c");
    lab.machines.get_mut(&"c".into()).expect("c").running.insert("g".into());
    lab.stop_takes = Span::secs(2);
    apply(&mut lab, "b", 1, "device a b c | g@a");
    lab.run(Span::secs(3));
    assert_eq!(lab.done, ["stop g on c", "start g on a"]);
}

#[test]
fn h13_a_stop_that_was_reported_before_the_grant_proves_nothing() {
    let mut lab = settled("device a b c | g@c");
    ask(&mut lab, "b", 1, Command::Stop { group: "g".into() });
    lab.run(Span::secs(1));
    lab.loses =
        Some(|from, packet| from.as_str() == "c" && matches!(packet.message, Message::Report(_)));
    ask(&mut lab, "b", 2, Command::Start { group: "g".into() });
    until(&mut lab, |lab| lab.holders("g") == ["c"]);
    migrate_to_a(&mut lab);
    lab.run(Span::secs(2));
    assert_eq!(lab.done, ["stop g on c"]);
    lab.loses = None;
    until(&mut lab, |lab| lab.holders("g") == ["a"]);
}

#[test]
fn h36_reachable_owner_stops_first_even_if_unfenced_takeover_is_allowed() {
    let mut lab = settled("stateless a b c | g@c");
    migrate_to_a(&mut lab);
    lab.run(Span::secs(2));
    assert_eq!(lab.done, ["stop g on c", "start g on a"]);
}

#[test]
fn h36_stop_and_start_do_not_take_data_from_an_unreachable_owner() {
    let mut lab = settled("none a b c | g@a");
    lab.freeze("a");
    ask(&mut lab, "b", 1, Command::Stop { group: "g".into() });
    lab.run(Span::secs(3));
    ask(&mut lab, "b", 2, Command::Start { group: "g".into() });
    lab.run(Span::secs(2));
    assert_eq!(lab.holders("g"), ["a"]);
}

#[test]
fn h36_an_owner_that_was_never_heard_counts_as_silent() {
    let mut lab = settled("stateless a b c | g@a,c");
    lab.crash(&"a".into());
    lab.restart_daemon(&"b".into());
    lab.run(Span::millis(100));
    lab.restart_daemon(&"c".into());
    lab.run(Span::secs(5));
    assert_eq!(lab.record().owner(&"g".into()), Some(&"c".into()));
}

#[test]
fn r13_the_watchdog_frees_a_group_among_more_than_three_voters() {
    let mut lab = settled("none W=2 a+ b+ c+ d+ | g@a,c");
    lab.crash(&"a".into());
    lab.run(Span::secs(14));
    assert_eq!(lab.holders("g"), ["c"]);
}

#[test]
fn h16_the_silence_of_a_node_that_reported_the_loss_of_its_watchdog_frees_nothing() {
    let mut lab = settled("none W=2 a+ b+ c+ | g@a,c");
    lab.busy_dogs.insert("a".into(), u32::MAX);
    lab.machines.get_mut(&"a".into()).expect("a").dog = None;
    lab.handle(&"a".into(), Input::WatchdogArmed { armed: false });
    lab.run(Span::millis(500));
    lab.freeze("a");
    lab.run(Span::secs(14));
    assert_eq!(lab.holders("g"), ["a"]);
}

#[test]
fn a_group_waits_for_its_absent_first_choice_until_initdead_is_over() {
    let mut lab = Lab::new("none a b c | g@a,c");
    lab.crash(&"a".into());
    // Two daemons with one seed that start at one moment split every vote.
    lab.restart_daemon(&"c".into());
    let waited = until(&mut lab, |lab| lab.holders("g") == ["c"]);
    assert!((2000..2300).contains(&waited.as_millis()), "{waited}");
}

#[test]
fn a_dropped_group_does_not_wait_for_a_dependent_whose_stop_failed() {
    let mut lab = settled("none a b c | db@a web@c:after=db");
    lab.stop_fails = Some("c".into());
    apply(&mut lab, "b", 1, "none a b c");
    lab.run(Span::secs(2));
    assert_eq!(lab.holders("web"), ["c"]);
    assert!(lab.holders("db").is_empty());
}

#[test]
fn blocked_group_tries_a_node_without_a_report_after_half_a_minute() {
    let mut lab = settled("device a b | g@a");
    lab.unplugged.insert("a".into());
    let (group, resource, what) = ("g".into(), "r".into(), "carrier".into());
    lab.handle(&"a".into(), Input::Changed { group, resource, what });
    lab.run(Span::secs(29));
    assert_eq!(lab.holders("g"), ["a"]);
    lab.run(Span::secs(2));
    assert_eq!(lab.holders("g"), ["b"]);
}
