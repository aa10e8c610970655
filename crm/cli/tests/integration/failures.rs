//! Ten staged failures, each as the person on call meets it: `crm status`, `crm why web`, `crm events`, kept in
//! `tests/drawings/failures`. Whoever knows neither the code nor the staging should be able to say from a file alone what
//! happened, why, and what to do now. The problems are compared, line by line; the rest stands there to be read.
//! `INSTA_UPDATE=always` writes the files anew.

use crate::support::{Machine, PATIENCE, me, normal, said};
use crm_test_support::{assert_file, is_updating};
use std::path::Path;
use std::time::{Duration, Instant};

const WEB: &str = "  web:\n    restarts: 1\n    resources:\n      - ocf:test:switch: {name: app, interval: 200ms}\n";

/// Waits until the problems are those of the file; in an update, until they have been the same for some seconds.
fn keep(name: &str, machine: &Machine, others: &[&Machine]) {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/drawings/failures");
    let file = folder.join(format!("{name}.txt"));
    let draw = |words: &[&str]| {
        others.iter().chain([&machine]).fold(
            said(&machine.crm(words)).replace(&me(), "root (0)"),
            |text, other| {
                text.replace(&other.address(), "ADDRESS")
                    .replace(&other.home.display().to_string(), "HOME")
            },
        )
    };
    // The files keep real times for their readers; the comparison leaves them out.
    let head = |text: &str| normal(machine, text.split("\n\n").next().unwrap_or_default());
    let problems = || head(&draw(&["status"]));
    let until = Instant::now() + PATIENCE;
    if is_updating() {
        let (mut last, mut since) = (problems(), Instant::now());
        while since.elapsed() < Duration::from_secs(4) && Instant::now() < until {
            std::thread::sleep(Duration::from_millis(200));
            let now = problems();
            if now != last {
                (last, since) = (now, Instant::now());
            }
        }
        let shown = [&["status"][..], &["why", "web"], &["events", "-n", "15"]];
        let shown = shown.map(|words| format!("$ crm {}\n{}", words.join(" "), draw(words)));
        return assert_file(&file, &shown.join("\n"));
    }
    let text = std::fs::read_to_string(&file).unwrap_or_else(|error| {
        panic!("{}: {error}; INSTA_UPDATE=always writes it", file.display())
    });
    let wanted = text.split_once('\n').map_or("", |(_, rest)| rest);
    let wanted = head(wanted);
    while problems() != wanted {
        assert!(Instant::now() < until, "wanted:\n{wanted}\nfound:\n{}", problems());
        std::thread::sleep(Duration::from_millis(100));
    }
}

fn single() -> Machine {
    let machine = Machine::start(WEB);
    machine.wait_for("web", "running");
    machine
}

/// Web runs on beta, and alpha is asked.
fn pair(fencing: bool) -> (Machine, Machine) {
    let (alpha, beta) = Machine::pair(WEB, fencing);
    assert!(alpha.crm(&["migrate", "--yes", "web", "beta"]).status.success());
    alpha.wait_for("web", "running  beta");
    alpha.wait("the move is in its history", |machine| {
        said(&machine.crm(&["why", "web"])).contains("served by beta")
    });
    (alpha, beta)
}

#[test]
fn a_service_crashed_and_was_restarted_in_place() {
    let machine = single();
    machine.remove("up-web");
    machine.wait("it was restarted", |machine| {
        said(&machine.crm(&["events"])).contains("resource-restarting")
    });
    machine.wait_for("web", "running");
    keep("crashed-and-restarted", &machine, &[]);
}

#[test]
fn a_service_does_not_start_on_any_node() {
    let (alpha, beta) = pair(true);
    alpha.write("broken", "cannot read /etc/app/app.conf: no such file");
    beta.write("broken", "cannot read /etc/app/app.conf: no such file");
    beta.remove("up-web");
    alpha.wait("both have tried", |machine| {
        said(&machine.crm(&["events"])).matches("start-failed").count() >= 2
    });
    keep("starts-nowhere", &alpha, &[&beta]);
}

#[test]
fn a_stop_failed_and_there_is_no_device() {
    let machine = single();
    machine.write("broken-stop", "");
    machine.crm(&["stop", "--timeout", "5", "web"]);
    machine.wait_for("web", "stop failed");
    assert!(machine.crm(&["start", "--no-wait", "web"]).status.success());
    keep("stop-failed", &machine, &[]);
    // Or its daemon would wait for the stop.
    machine.remove("broken-stop");
    assert!(machine.crm(&["clear", "web"]).status.success());
}

#[test]
fn a_volume_is_served_through_its_peer() {
    let (alpha, beta) = pair(true);
    beta.write(
        "degraded",
        "attribute degraded volume 0 has lost its disk and is served through the peer alpha\n",
    );
    let is_told = |machine: &Machine| said(&machine.crm(&["status"])).contains("degraded");
    alpha.wait("the other node knows it", is_told);
    keep("degraded", &alpha, &[&beta]);
    beta.write("degraded", "");
    alpha.wait("the repair is known", |machine| !is_told(machine));
}

#[test]
fn a_service_died_during_maintenance() {
    let machine = single();
    assert!(machine.crm(&["maintenance", "on", "--for", "2h"]).status.success());
    machine.remove("up-web");
    machine.wait("it is seen", |machine| {
        said(&machine.crm(&["events"])).contains("stopped-in-maintenance")
    });
    keep("died-in-maintenance", &machine, &[]);
}

#[test]
fn a_node_died_and_was_fenced() {
    let (alpha, mut beta) = pair(true);
    beta.kill();
    alpha.wait_for("web", "running  alpha");
    keep("node-died", &alpha, &[&beta]);
}

#[test]
fn a_node_is_silent_and_its_device_does_not_answer() {
    let (alpha, mut beta) = pair(true);
    alpha.write("fence-broken", "");
    beta.kill();
    alpha.wait("it was tried", |machine| said(&machine.crm(&["events"])).contains("fence-failed"));
    keep("device-does-not-answer", &alpha, &[&beta]);
}

#[test]
fn a_node_is_silent_and_nothing_can_prove_it_dead() {
    let (alpha, mut beta) = pair(false);
    beta.kill();
    alpha.wait("it is noticed", |machine| machine.crm(&["status"]).status.code() == Some(5));
    keep("nothing-proves-it-dead", &alpha, &[&beta]);
}

#[test]
fn a_node_was_left_in_standby() {
    let (alpha, beta) = pair(true);
    assert!(alpha.crm(&["standby", "--yes", "alpha"]).status.success());
    keep("forgotten-standby", &alpha, &[&beta]);
}

#[test]
fn the_other_node_was_shut_down() {
    let (alpha, beta) = pair(true);
    assert!(beta.crm(&["leave"]).status.success());
    alpha.wait_for("web", "running  alpha");
    keep("other-node-shut-down", &alpha, &[&beta]);
}

#[test]
fn two_nodes_in_the_same_exclusive_role_are_critical() {
    let services = "services:\n  cache: {observe: echo master}\n  db: {observe: echo primary}\n";
    let (alpha, beta) = Machine::pair(&format!("{WEB}{services}"), false);
    for machine in [&alpha, &beta] {
        machine.wait("both disputes are outages", |machine| {
            let status = machine.crm(&["status", "--json"]).stdout;
            let status: serde_json::Value = serde_json::from_slice(&status).expect("JSON");
            let problems = status["problems"].as_array().expect("problems").iter();
            let down = problems.filter(|problem| problem["gravity"] == "down");
            let found: Vec<_> = down.map(|it| [&it["code"], &it["details"]["role"]]).collect();
            found == [["role-disputed", "master"], ["role-disputed", "primary"]]
        });
        assert_eq!(machine.crm(&["status", "--check"]).status.code(), Some(2));
    }
}
