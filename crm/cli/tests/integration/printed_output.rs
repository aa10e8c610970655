//! What the commands print for people, as files in `tests/drawings`. `INSTA_UPDATE=always` rewrites them; the
//! difference is then read and committed. Times, numbers of records and addresses are replaced.

use crate::support::{Machine, PATIENCE, normal, said};
use crm_test_support::{assert_snapshot, is_updating, matches_snapshot};
use std::path::Path;
use std::time::Instant;

const GROUPS: &str = "  web:\n    resources:\n      - ocf:test:switch\n";

const FOLDER: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/drawings");

fn compare(name: &str, seen: &str) {
    assert_snapshot(Path::new(FOLDER), name, seen);
}

/// Waits until a drawing matches its file. It is made of the status and of the history, which another thread keeps.
fn wait_for_drawing(machine: &Machine, name: &str, drawing: impl Fn() -> String) {
    // Ends before `wait` does, so that a failure shows the difference.
    let until = Instant::now() + PATIENCE / 2;
    machine.wait(name, |_| {
        let seen = drawing();
        let is_over = matches_snapshot(Path::new(FOLDER), name, &seen)
            || is_updating()
            || Instant::now() > until;
        if is_over {
            compare(name, &seen);
        }
        is_over
    });
}

fn draw(machine: &Machine, arguments: &[&str]) -> String {
    let text = normal(machine, &said(&machine.crm(arguments))).replace("\navailability:\n", "");
    // The figures of availability depend on how long each step took.
    let is_figure = |line: &&str| line.starts_with("  last ");
    text.split_inclusive('\n').filter(|line| !is_figure(line)).collect()
}

#[test]
fn status_and_why_of_a_group_in_each_of_its_states() {
    let machine = Machine::start(GROUPS);
    machine.wait_for("web", "running");
    wait_for_drawing(&machine, "status-running", || draw(&machine, &["status"]));
    wait_for_drawing(&machine, "why-running", || draw(&machine, &["why", "web"]));
    assert!(machine.crm(&["stop", "web"]).status.success());
    wait_for_drawing(&machine, "status-stopped", || draw(&machine, &["status"]));
    machine.write("broken", "");
    assert_eq!(machine.crm(&["start", "web"]).status.code(), Some(1));
    machine.wait("the next try has its time", |machine| {
        said(&machine.crm(&["status"])).contains("tries again")
    });
    wait_for_drawing(&machine, "status-failed", || draw(&machine, &["status"]));
    // The resource's last words stay until somebody looks at it again, which may be by now.
    wait_for_drawing(&machine, "why-failed", || {
        // The node's readiness check may have a result by now, too.
        let why = draw(&machine, &["why", "web"]).replace("\nreadiness:\n", "");
        let varies = |line: &str| line.starts_with("  switch ") || line.starts_with("  alpha: ");
        why.split_inclusive('\n').filter(|line| !varies(line)).collect::<String>()
    });
    compare("why-unknown", &draw(&machine, &["why", "wob"]));
    let on = machine.crm(&["maintenance", "on", "--for", "1h"]);
    assert!(on.status.success(), "{}", said(&on));
    machine.wait("the order is in the history", |machine| {
        said(&machine.crm(&["status"])).contains("has had it on")
    });
    wait_for_drawing(&machine, "maintenance", || {
        draw(&machine, &["status"]).split("\n\n").next().unwrap_or_default().to_owned()
    });
}

#[test]
fn degraded_group_is_shown_in_status_and_why() {
    let machine = Machine::start(&GROUPS.replace("switch", "switch: {interval: 1s}"));
    let reason = "volume 0 has lost its disk and is served through the peer beta";
    machine.write("degraded", &format!("attribute degraded {reason}\n"));
    machine.wait_for("web", "running");
    let deadline = Instant::now() + std::time::Duration::from_secs(30);
    let told = format!("degraded: switch: {reason}.");
    loop {
        let status = said(&machine.crm(&["status"]));
        if status.contains(&told) {
            break;
        }
        assert!(Instant::now() < deadline, "expected {told}found {status}");
        std::thread::sleep(std::time::Duration::from_millis(50));
    }
    let why = said(&machine.crm(&["why", "web"]));
    assert!(why.lines().any(|line| line.contains("running") && line.ends_with(reason)), "{why}");
}

#[test]
fn events_are_listed_in_order() {
    let machine = Machine::start(GROUPS);
    machine.wait_for("web", "running");
    assert!(machine.crm(&["stop", "web"]).status.success());
    wait_for_drawing(&machine, "events", || draw(&machine, &["events"]));
    let last = draw(&machine, &["events", "-n", "1"]);
    let all = draw(&machine, &["events"]);
    assert_eq!(all.lines().last(), last.lines().last(), "-n 1 is the last one");
}

#[test]
fn configuration_error_shows_its_position() {
    let machine = Machine::start(GROUPS);
    let text = std::fs::read_to_string(machine.home.join("etc/cluster.yaml")).expect("read");
    machine.write("bad.yaml", &text.replace("resources:", "resorces:"));
    let file = machine.home.join("bad.yaml").display().to_string();
    let output = machine.crm(&["check", &file]);
    assert!(!output.status.success());
    compare("check-error", &normal(&machine, &said(&output)));
    let fine = machine.home.join("etc/cluster.yaml").display().to_string();
    compare("check-fine", &draw(&machine, &["check", &fine]));
}

#[test]
fn missing_daemon_error_has_a_hint() {
    let machine = Machine::start(GROUPS);
    let output = machine.crm(&["--socket", "/nowhere/crm.sock", "status"]);
    assert_eq!(output.status.code(), Some(6));
    compare("no-daemon", &normal(&machine, &said(&output)));
}
