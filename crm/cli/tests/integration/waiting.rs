//! Commands that wait for their outcome, those that do not, and those that go on and on.

use crate::support::{Machine, PATIENCE, said};
use std::io::{BufRead, BufReader, Read};
use std::time::Instant;

const ONE: &str = "  web: {resources: [ocf:test:switch]}\n";
const REFUSED: i32 = 3;
const TIMED_OUT: i32 = 4;

fn up() -> Machine {
    let machine = Machine::start(ONE);
    machine.wait_for("web", "running");
    machine
}

#[test]
fn a_command_waits_until_the_change_is_carried_out() {
    let machine = up();
    machine.write("hold-stop", "");
    let mut stop = machine.spawn(&["stop", "web"]);
    machine.wait_for("web", "stopping");
    assert!(!stop.has_ended(), "the group is not down yet");
    machine.remove("hold-stop");
    let output = stop.output();
    assert!(output.status.success(), "{}", said(&output));
    assert_eq!(String::from_utf8_lossy(&output.stdout), "group web is stopped\n");
    assert!(!machine.home.join("up-web").exists(), "it is down when the command says so");

    let output = machine.crm(&["start", "web"]);
    assert!(output.status.success(), "{}", said(&output));
    assert_eq!(String::from_utf8_lossy(&output.stdout), "group web runs on alpha\n");
    assert!(machine.home.join("up-web").exists(), "it is up when the command says so");
}

#[test]
fn progress_goes_to_standard_error() {
    let machine = up();
    machine.write("hold-stop", "");
    let mut stop = machine.spawn(&["stop", "web"]);
    let errors = stop.child().stderr.take().expect("a pipe");
    let mut lines = BufReader::new(errors).lines();
    assert_eq!(lines.next().expect("a line").expect("text"), "  group web is stopping");
    machine.remove("hold-stop");
    assert_eq!(lines.next().expect("a line").expect("text"), "  web: stopped");
    let output = stop.output();
    assert_eq!(String::from_utf8_lossy(&output.stdout), "group web is stopped\n");
}

#[test]
fn no_wait_returns_when_the_change_is_committed() {
    let machine = up();
    machine.write("hold-stop", "");
    let output = machine.crm(&["stop", "web", "--no-wait"]);
    assert!(output.status.success(), "{}", said(&output));
    assert!(machine.home.join("up-web").exists(), "the stop cannot have ended");
    machine.wait_for("web", "stopping");
    machine.remove("hold-stop");
    machine.wait_for("web", "stopped");
}

#[test]
fn a_timeout_ends_the_waiting_and_not_the_change() {
    let machine = up();
    machine.write("hold-stop", "");
    let output = machine.crm(&["stop", "web", "--timeout", "1"]);
    assert_eq!(output.status.code(), Some(TIMED_OUT), "{}", said(&output));
    let told = String::from_utf8_lossy(&output.stderr);
    for words in ["after 1 s: group web is stopping", "is committed and goes on", "`crm why web`"] {
        assert!(told.contains(words), "{words}: {told}");
    }
    assert!(output.stdout.is_empty(), "nothing is said to be done: {}", said(&output));
    machine.remove("hold-stop");
    machine.wait_for("web", "stopped");
}

#[test]
fn failed_start_ends_the_wait_with_the_agents_error() {
    let machine = up();
    assert!(machine.crm(&["stop", "web"]).status.success());
    machine.write("broken", "");
    let output = machine.crm(&["start", "web"]);
    assert_eq!(output.status.code(), Some(1), "{}", said(&output));
    let told = String::from_utf8_lossy(&output.stderr);
    assert!(told.contains("group web runs nowhere"), "{told}");
    machine.remove("broken");
    assert!(machine.crm(&["clear", "web"]).status.success());
    machine.wait_for("web", "running");
}

#[test]
fn a_watched_status_is_drawn_again_and_shows_what_changed() {
    let machine = up();
    let mut watch = machine.spawn(&["status", "--watch"]);
    let output = watch.child().stdout.take().expect("a pipe");
    let mut lines = BufReader::new(output).lines();
    let mut next_state = || {
        let begun = Instant::now();
        loop {
            let line = lines.next().expect("it goes on").expect("text");
            let mut words = line.split_whitespace();
            if words.next() == Some("web") {
                return words.next().unwrap_or_default().to_owned();
            }
            assert!(begun.elapsed() < PATIENCE, "the group is not drawn");
        }
    };
    assert_eq!(next_state(), "running");
    assert_eq!(next_state(), "running");
    assert!(machine.crm(&["stop", "web"]).status.success());
    let begun = Instant::now();
    while next_state() != "stopped" {
        assert!(begun.elapsed() < PATIENCE, "the stop is never drawn");
    }
    assert!(!watch.has_ended());
}

#[test]
fn closed_pipe_ends_a_watch_quietly() {
    let machine = up();
    for arguments in [&["status", "--watch"][..], &["events", "--follow"]] {
        let mut watch = machine.spawn(arguments);
        let mut first = [0; 1];
        let output = watch.child().stdout.as_mut().expect("a pipe");
        output.read_exact(&mut first).expect("it prints");
        drop(watch.child().stdout.take());
        // Whatever happens next is printed, and nobody reads it.
        assert!(machine.crm(&["restart", "web"]).status.success());
        let output = watch.output();
        assert!(output.stderr.is_empty(), "{arguments:?}: {}", said(&output));
    }
}

/// Nothing would come of the waiting, and a migrate that is kept would move the group whenever the maintenance ends.
#[test]
fn commands_refuse_to_wait_during_maintenance() {
    let machine = up();
    assert!(machine.crm(&["maintenance", "on", "--for", "1h"]).status.success());
    for command in [
        &["stop", "web"][..],
        &["restart", "web"],
        &["migrate", "web"],
        &["standby", "alpha"],
        &["stop", "--all"],
    ] {
        let output = machine.crm(command);
        assert_eq!(output.status.code(), Some(REFUSED), "{command:?}: {}", said(&output));
        let told = said(&output);
        assert!(told.contains("maintenance is on"), "{command:?}: {told}");
        assert!(told.contains("`crm maintenance off`"), "{command:?}: {told}");
    }
    // It runs already: there is nothing to wait for.
    assert!(machine.crm(&["start", "web"]).status.success());
    let status = said(&machine.crm(&["status"]));
    assert!(status.contains("it ends in 60 min"), "{status}");
    assert!(machine.crm(&["stop", "web", "--no-wait"]).status.success());
    assert!(machine.home.join("up-web").exists());
    assert!(machine.crm(&["maintenance", "off"]).status.success());
    machine.wait_for("web", "stopped");
}

/// Nobody else is there who could remember when it began.
#[test]
fn daemon_restart_does_not_extend_maintenance() {
    let mut machine = up();
    assert!(machine.crm(&["maintenance", "on", "--for", "100s"]).status.success());
    // Only now has it surely begun.
    std::thread::sleep(std::time::Duration::from_secs(3));
    for _ in 0..2 {
        assert!(machine.crm(&["keep"]).status.success());
        machine.start_again();
    }
    machine.wait("the word of the record", |machine| {
        said(&machine.crm(&["status"])).contains("it ends in ")
    });
    let status = said(&machine.crm(&["status"]));
    let left = status.split("ends in ").nth(1).and_then(|text| text.split(" s").next());
    let left: u64 = left.and_then(|text| text.parse().ok()).unwrap_or_else(|| panic!("{status}"));
    assert!((1..=97).contains(&left), "{status}");
}

/// The daemon is ended for an upgrade, again and again.
#[test]
fn keep_and_leave_report_that_the_daemon_exits() {
    for command in ["keep", "leave"] {
        let mut machine = up();
        for _ in 0..3 {
            let output = machine.crm(&[command]);
            assert!(output.status.success(), "{command}: {}", said(&output));
            assert_eq!(String::from_utf8_lossy(&output.stdout), "the daemon is exiting\n");
            machine.start_again();
        }
    }
}

#[test]
fn the_progress_of_a_slow_start_is_shown_on_the_other_node_without_secrets() {
    use std::io::{BufRead, BufReader};
    let web = "  web:\n    resources:\n      - ocf:test:switch: {password: hunter2}\n";
    let (alpha, beta) = Machine::pair(web, true);
    alpha.wait_for("web", "running  alpha");
    beta.write("progress", "progress replaying the log with hunter2\n");
    beta.write("hold-start", "");
    let mut moving = alpha.spawn(&["migrate", "--yes", "--timeout", "60", "web", "beta"]);
    let step = "switch: replaying the log with ***";
    let mut lines = BufReader::new(moving.child().stderr.take().expect("a pipe")).lines();
    assert!(lines.any(|line| line.expect("text") == format!("  web: starting on beta, {step}")));
    alpha.wait_for("web", step);
    beta.remove("hold-start");
    assert!(moving.output().status.success());
    assert!(!said(&alpha.crm(&["status"])).contains(step));
}

#[test]
fn options_without_effect_are_accepted_and_not_offered() {
    let machine = Machine::start("  web: {resources: [ocf:test:switch]}\n");
    assert!(
        machine.crm(&["online", "alpha", "-y", "--no-wait", "--timeout", "3"]).status.success()
    );
    let offered = ["online", "fence", "start", "promote", "stop"].map(|command| {
        let help = said(&machine.crm(&[command, "--help"]));
        (help.contains("--yes"), help.contains("--no-wait"))
    });
    assert_eq!(
        offered,
        [(false, false), (true, false), (false, true), (false, true), (true, true)]
    );
}
