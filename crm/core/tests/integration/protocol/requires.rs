//! R38: a group stops before a group that it requires, and starts after it.

use crate::protocol::cluster::Lab;
use crate::protocol::common_steps::{apply, ask, settled};
use crm_core::data::command::Command;
use crm_core::data::packet::Message;
use crm_core::data::preview::Impact;
use crm_core::types::time::Span;
use crm_core::{Input, Shutdown};

/// A chain of three groups. The first two share a node.
const CHAIN: &str = "device a b c | disk@a,b db@a,b:requires=disk app@c:requires=db";
const RESTART: [&str; 6] = [
    "stop app on c",
    "stop db on a",
    "stop disk on a",
    "start disk on a",
    "start db on a",
    "start app on c",
];

/// The starts and stops that follow an event.
fn after(config: &str, event: impl FnOnce(&mut Lab)) -> Vec<String> {
    let mut lab = settled(config);
    lab.stop_takes = Span::millis(300);
    lab.done.clear();
    event(&mut lab);
    lab.run(Span::secs(10));
    lab.done
}

fn disk_fails(lab: &mut Lab) {
    lab.machines
        .get_mut(&"a".into())
        .expect("a machine")
        .running
        .retain(|it| !it.starts_with("disk"));
    let (group, resource, what) = ("disk".into(), "r".into(), "ended".into());
    lab.handle(&"a".into(), Input::Changed { group, resource, what });
}

#[test]
fn r38_a_restart_of_the_base_restarts_its_dependents_on_all_nodes() {
    let restart = |lab: &mut Lab| ask(lab, "b", 1, Command::Restart { group: "disk".into() });
    assert_eq!(after(CHAIN, restart), RESTART);
}

#[test]
fn r38_a_failed_base_is_repaired_after_its_dependents_have_stopped() {
    let mut done = after(CHAIN, disk_fails);
    done.retain(|step| step != "stop disk on a");
    assert_eq!(done, [&RESTART[..2], &RESTART[3..]].concat());
}

#[test]
fn r38_a_node_without_a_quorum_keeps_the_order_of_its_own_groups() {
    let mut done = after("none a b c | disk@a db@a:requires=disk", |lab| {
        lab.crash(&"b".into());
        lab.crash(&"c".into());
        lab.run(Span::secs(5));
        disk_fails(lab);
    });
    done.retain(|step| step != "stop disk on a");
    assert_eq!(done, ["stop db on a", "start disk on a", "start db on a"]);
}

#[test]
fn r38_dependents_stay_down_while_their_base_is_stopped() {
    let stop = |lab: &mut Lab| ask(lab, "b", 1, Command::Stop { group: "disk".into() });
    assert_eq!(after(CHAIN, stop), RESTART[..3]);
}

#[test]
fn r38_a_dependent_restarts_when_its_base_fails_over_and_not_when_it_is_only_silent() {
    let groups = "a b c | disk@a,b app@c:requires=disk";
    let crash = |lab: &mut Lab| lab.crash(&"a".into());
    let done = after(&format!("device {groups}"), crash);
    assert_eq!(done.iter().filter(|step| step.contains("app")).count(), 2, "{done:?}");
    assert_eq!(done.last().map(String::as_str), Some("start app on c"));
    assert_eq!(after(&format!("none {groups}"), crash), [""; 0]);
}

#[test]
fn r38_neither_a_restart_of_a_daemon_nor_an_appended_resource_stops_a_dependent() {
    let done = after(CHAIN, |lab| {
        lab.restart_daemon(&"a".into());
        lab.run(Span::secs(5));
        apply(lab, "b", 1, &CHAIN.replace("disk@a,b", "disk@a,b:of=r,s"));
    });
    assert_eq!(done, ["start s on a"]);
}

#[test]
fn i12_a_preview_names_the_dependent_whose_maintenance_ends_while_its_base_starts() {
    for node in ["a", "c"] {
        let mut lab = settled(&format!("device a b c | disk@a:of=x,y app@{node}:requires=disk"));
        let maintain = |on| Command::Maintain { group: "app".into(), on, lasts: None };
        lab.slow_start = Some("x");
        let (stop, start) =
            (Command::Stop { group: "disk".into() }, Command::Start { group: "disk".into() });
        for (request, command) in [(1, maintain(true)), (2, stop), (3, start)] {
            ask(&mut lab, "b", request, command);
            lab.run(Span::secs(1));
        }

        assert_eq!(lab.previewed(maintain(false), "app"), Some(Impact::Restarts), "on {node}");
        ask(&mut lab, "b", 4, maintain(false));
        lab.run(Span::secs(15));
        assert!(lab.done.contains(&format!("stop app on {node}")), "{:?}", lab.done);
    }
}

#[test]
fn a_group_that_fails_during_a_restart_of_its_base_starts_after_it() {
    let done = after("device a b c | disk@a db@a:after=disk", |lab| {
        lab.stop_takes = Span::secs(2);
        ask(lab, "b", 1, Command::Restart { group: "disk".into() });
        lab.run(Span::millis(500));
        lab.stop_takes = Span::millis(10);
        lab.machines
            .get_mut(&"a".into())
            .expect("a machine")
            .running
            .retain(|it| !it.starts_with("db"));
        let (group, resource, what) = ("db".into(), "r".into(), "ended".into());
        lab.handle(&"a".into(), Input::Changed { group, resource, what });
    });
    let starts = Vec::from_iter(done.iter().filter(|step| step.starts_with("start")));
    assert_eq!(starts, ["start disk on a", "start db on a"]);
}

/// Pauses the coordinator until another node has been elected. Returns the former one.
fn replace_coordinator(lab: &mut Lab) -> String {
    let former = lab.coordinators().into_iter().next().expect("a coordinator");
    lab.freeze(&former);
    lab.run(Span::secs(8));
    lab.thaw(&former);
    lab.run(Span::secs(3));
    former
}

#[test]
fn r38_a_coordinator_that_returns_stops_nothing_for_a_report_of_its_earlier_term() {
    let mut lab = settled("none a b c | disk@c app@a:requires=disk");
    ask(&mut lab, "a", 1, Command::Stop { group: "disk".into() });
    lab.run(Span::secs(5));
    let first = replace_coordinator(&mut lab);
    ask(&mut lab, "a", 2, Command::Start { group: "disk".into() });
    lab.run(Span::secs(5));

    lab.done.clear();
    lab.loses =
        Some(|from, packet| from.as_str() == "c" && matches!(packet.message, Message::Report(_)));
    assert!((0..20).any(|_| replace_coordinator(&mut lab) == first), "{first} was not elected");
    assert_eq!(lab.holders("app"), ["a"]);
    assert!(lab.done.is_empty(), "{:?}", lab.done);
}

/// Without fencing devices, so that only an operator settles a failed stop.
const UNFENCED: &str = "none a b c | disk@a,b db@a,b:requires=disk app@c:requires=db";

/// Lets the stop of `stuck` fail after the event. Ten minutes are longer than any stop timeout.
fn with_failed_stop(config: &str, stuck: &'static str, event: impl FnOnce(&mut Lab)) -> Lab {
    let mut lab = settled(config);
    lab.failing_stop = Some(stuck);
    lab.done.clear();
    event(&mut lab);
    lab.run(Span::secs(600));
    lab
}

fn stops_of(lab: &Lab) -> Vec<&str> {
    lab.done.iter().filter_map(|step| step.strip_prefix("stop ")).collect()
}

#[test]
fn r38_a_base_waits_for_a_failed_stop_until_the_operator_clears_it() {
    let commands = [
        Command::Stop { group: "disk".into() },
        Command::Restart { group: "disk".into() },
        Command::Migrate { group: "disk".into(), to: Some("b".into()) },
        Command::Standby { node: "a".into() },
        Command::StopCluster,
    ];
    for command in commands {
        for (stuck, stopped) in [("app", &[][..]), ("db", &["app on c"])] {
            let mut lab = with_failed_stop(UNFENCED, stuck, |it| ask(it, "b", 1, command.clone()));
            assert_eq!(stops_of(&lab), stopped, "{command:?}, {stuck}");

            lab.failing_stop = None;
            ask(&mut lab, "b", 2, Command::Clear { group: Some(stuck.into()), node: None });
            lab.run(Span::secs(20));
            // The dependents may start once more, while the target of a move is checked again.
            let stops = stops_of(&lab);
            assert!(
                stops.ends_with(&["app on c", "db on a", "disk on a"]),
                "{command:?}: {stops:?}"
            );
        }
    }
}

#[test]
fn r38_the_fencing_of_a_stuck_dependent_ends_the_wait_of_its_base() {
    let lab = with_failed_stop(CHAIN, "app", |lab| {
        ask(lab, "b", 1, Command::Standby { node: "a".into() });
    });
    assert_eq!(lab.fenced, ["c".into()]);
    assert_eq!([lab.holders("disk"), lab.holders("db")], [["b"], ["b"]]);
}

#[test]
fn r38_a_leaving_node_exits_without_stopping_the_base_of_a_stuck_dependent() {
    for nodes in ["a", "a b c"] {
        let config = format!("none {nodes} | disk@a db@a:requires=disk log@a web@a:after=log");
        for (stuck, left) in [("db", &["db", "disk"][..]), ("web", &["web"])] {
            let lab = with_failed_stop(&config, stuck, |lab| {
                lab.handle(&"a".into(), Input::Shutdown { how: Shutdown::Leave });
            });
            let machine = &lab.machines[&"a".into()];
            assert_eq!(Vec::from_iter(&machine.running), left, "{nodes}");
            assert!(machine.node.is_none(), "the wait has no end");
        }
    }
}

#[test]
fn r38_a_base_that_is_dropped_with_its_dependent_waits_for_its_failed_stop() {
    let config = "none a b c | disk@a db@a:requires=disk";
    let lab = with_failed_stop(config, "db", |lab| apply(lab, "b", 1, "none a b c | other@b"));
    assert_eq!(lab.holders("disk"), ["a"]);
}
