//! `crm confirm-dead`, with and without `--override-quorum`, for a node that is only cut off.

use super::support::{THREE, WEB, pids, wait_whole, web_group, with_device};
use crm_api::{Client, Reply, Request};
use crm_core::data::command::{Command, Outcome};
use crm_core::data::status::{NodeState, Warning};
use crm_tests::namespaces::{Laboratory, Options};
use std::time::Duration;

const LIMIT: Duration = Duration::from_secs(40);

/// Alpha serves, and every device reports "on".
fn gamma_is_cut_off() -> Laboratory {
    let mut lab = Laboratory::new(Options::new(THREE, 1));
    let config = with_device(&lab, &web_group("web", "alpha", WEB, 80));
    lab.found(&config.replace("agent: command,", "agent: command, check: /bin/true,"));
    wait_whole(&lab);
    lab.wait_running("web", "alpha");

    lab.isolate("gamma", 0, true);
    lab.wait("gamma has lost the others", LIMIT, |lab| {
        let status = lab.node("gamma").status();
        !status.quorum && status.nodes.iter().filter(|it| it.silent_for.is_some()).count() == 2
    });
    lab
}

/// Returns what the command has printed as errors and warnings.
fn confirm(lab: &Laboratory, node: &str, options: &[&str], code: i32) -> String {
    let words = ["confirm-dead", node, "--override-quorum", "--i-am-certain", node];
    let done = lab.node("gamma").run("crm", &[&words, options].concat());
    assert_eq!(done.code, code, "{}{}", done.stdout, done.stderr);
    done.stderr
}

#[test]
fn r37_an_override_is_refused_while_a_device_reports_on_and_can_switch_the_node_off() {
    let lab = gamma_is_cut_off();
    let refusal = confirm(&lab, "alpha", &[], 3);
    assert!(refusal.contains("the power is on") && refusal.contains("--switch-off"), "{refusal}");
    assert!(lab.fenced().is_empty());

    confirm(&lab, "beta", &["--switch-off"], 5);
    confirm(&lab, "alpha", &["--switch-off"], 0);
    assert_eq!(lab.fenced(), ["beta", "alpha"]);
    lab.wait("gamma serves", LIMIT, |lab| lab.node("gamma").has_address(WEB));
}

#[test]
fn r20_the_daemon_refuses_a_plain_confirmation_while_a_device_reports_on() {
    let lab = gamma_is_cut_off();
    let alpha = lab.node("alpha");
    lab.wait("alpha has lost gamma", LIMIT, |_| {
        alpha.status().nodes.iter().any(|it| it.state == NodeState::Lost)
    });

    let mut client = Client::connect(alpha.disk.join("run/crm.sock")).expect("connected");
    let command = Command::ConfirmDead { node: "gamma".into() };
    let reply = client.request(Request::Command(command.into())).expect("answered");
    assert!(matches!(reply, Reply::Outcome(Outcome::Refused { .. })), "{reply:?}");

    // A minority that cannot go on must not switch the serving node off.
    let words = ["confirm-dead", "alpha", "--i-am-certain", "alpha", "--switch-off"];
    assert_eq!(lab.node("gamma").run("crm", &words).code, 3);
    assert!(lab.fenced().is_empty());

    let words = ["confirm-dead", "gamma", "--i-am-certain", "gamma"];
    let done = alpha.run("crm", &words);
    assert!(done.code == 3 && done.stderr.contains("the power is on"), "{}", done.stderr);
    alpha.crm(&[&words[..], &["--ignore-device"]].concat());
}

#[test]
fn r20_a_node_that_sends_with_another_key_is_not_confirmed_dead() {
    let mut lab = gamma_is_cut_off();
    lab.node_mut("gamma").kill_daemon();
    std::fs::remove_file(lab.node("gamma").etc("authkeys")).expect("removed");
    lab.node("gamma").crm(&["keygen"]);
    lab.node_mut("gamma").start_daemon(&[]);
    lab.isolate("gamma", 0, false);

    let rejected = Warning::PacketsRejected { node: "alpha".into() };
    lab.wait("gamma rejects alpha", LIMIT, |lab| {
        lab.node("gamma").status().warning_details.contains(&rejected)
    });
    let refusal = confirm(&lab, "alpha", &["--ignore-device"], 3);
    assert!(refusal.contains("still sends packets"), "{refusal}");
}

/// Both sides have served and gamma goes on. Also returns the processes of its server.
fn after_a_divergence() -> (Laboratory, Vec<String>) {
    let lab = gamma_is_cut_off();
    confirm(&lab, "alpha", &["--ignore-device"], 5);
    confirm(&lab, "beta", &["--ignore-device"], 0);
    lab.node("alpha").crm(&["standby", "beta"]);
    lab.wait("gamma serves too", LIMIT, |lab| pids(lab, "gamma", "lab-web").len() == 1);
    let server = pids(&lab, "gamma", "lab-web");
    assert!(lab.node("alpha").has_address(WEB));

    lab.isolate("gamma", 0, false);
    lab.wait("alpha has stopped, and says why", LIMIT, |lab| {
        let status = lab.node("alpha").run("crm", &["status", "--json"]).stdout;
        status.contains("histories-diverged") && !lab.node("alpha").has_address(WEB)
    });
    assert!(pids(&lab, "alpha", "lab-web").is_empty());
    (lab, server)
}

#[test]
fn h35_the_overridden_side_stops_when_the_network_heals_and_can_join_again() {
    let (mut lab, server) = after_a_divergence();
    lab.wait("gamma sends the operator to alpha", LIMIT, |lab| {
        lab.node("gamma").run("crm", &["status"]).stdout.contains("run `crm status` on alpha")
    });

    for name in ["alpha", "beta"] {
        lab.node_mut(name).kill_daemon();
        let state = lab.node(name).disk.join("state");
        std::fs::remove_dir_all(&state)
            .and_then(|()| std::fs::create_dir(&state))
            .expect("emptied");
        lab.node(name).crm(&["join", &lab.address("gamma", 0)]);
        lab.node_mut(name).start_daemon(&[]);
    }
    wait_whole(&lab);
    assert_eq!(pids(&lab, "gamma", "lab-web"), server, "{}", lab.logs());
}

#[test]
fn h35_the_stopped_side_says_how_to_take_over_when_the_serving_side_dies() {
    let (lab, _) = after_a_divergence();
    // One heartbeat shows it to alpha, which serves the same group. beta needs gamma's record.
    lab.wait("beta knows of the divergence too", LIMIT, |lab| {
        lab.node("beta").run("crm", &["status", "--json"]).stdout.contains("histories-diverged")
    });
    lab.power_off("gamma");
    for name in ["alpha", "beta"] {
        lab.wait("the status names the command", LIMIT, |lab| {
            lab.node(name).run("crm", &["status"]).stdout.contains("`crm confirm-dead gamma`")
        });
    }
    assert!(!lab.node("alpha").has_address(WEB));

    // R20: each refuses until the other's heartbeat says that it has lost gamma too.
    for name in ["alpha", "beta"] {
        lab.wait("gamma is lost", LIMIT, |lab| {
            lab.node(name).status().nodes.iter().any(|it| it.state == NodeState::Lost)
        });
    }
    for name in ["alpha", "beta"] {
        lab.beats(name, 3);
    }
    let words = ["confirm-dead", "gamma", "--i-am-certain", "gamma", "--ignore-device"];
    let codes = ["alpha", "beta"].map(|name| lab.node(name).run("crm", &words).code);
    assert_eq!(codes, [5, 0], "{}", lab.logs());
    lab.wait_running("web", "alpha");
}
