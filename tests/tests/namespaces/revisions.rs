//! Edits that are checked first, kept in a history, and reverted by the cluster.

use super::support::{TWO, WEB, bring_back, bring_home, patient, pids, with_device};
use crm_tests::namespaces::{Finished, Laboratory, Options};
use std::time::Duration;

const LIMIT: Duration = Duration::from_secs(90);

/// A pair that runs `web` on alpha. The configuration ends with the group's resources.
fn pair(keys: &str) -> (Laboratory, String) {
    let mut lab = Laboratory::new(Options::new(TWO, 1));
    let group = format!(
        "  web:
    prefer: alpha
    {keys}
    resources:
      - process: {{command: sleep 7001, validate: test ! -e /run/lock/typo}}
      - vip: {WEB}/24
"
    );
    let config = patient(&with_device(&lab, &group));
    lab.found(&config);
    bring_home(&lab, "web", "alpha");
    (lab, config)
}

fn apply(lab: &Laboratory, node: &str, text: &str, options: &[&str]) -> Finished {
    let node = lab.node(node);
    let file = node.etc("new.yaml").display().to_string();
    std::fs::write(&file, text).expect("an edit");
    node.run("crm", &[&["apply", "--yes", &file], options].concat())
}

fn assert_ends(done: &Finished, code: i32, words: &str) {
    assert!(done.code == code && done.stderr.contains(words), "{words}: {done:?}");
}

#[test]
fn an_edit_that_cannot_start_is_refused_or_waits_until_it_is_forced() {
    let (lab, config) = pair("");
    let server = pids(&lab, "alpha", "sleep");
    lab.node("beta").script("ip address add 10.77.0.77/24 dev eth0");
    let typo = config.replace("sleep 7001", "slep 7001");
    for (text, words) in [
        (typo.clone(), "cannot start on alpha"),
        (config.replace(WEB, "10.77.0.250"), "is in use"),
        (config.replace(WEB, "10.78.9.100"), "cannot start on alpha"),
        (config.replace("7001,", "7001, check: {tcp: '127.0.0.1:9'},"), "its new check"),
        (format!("{config}  admin: {{resources: [vip: 10.77.0.77/24]}}\n"), "beta already has"),
    ] {
        assert_ends(&apply(&lab, "beta", &text, &["--safe"]), 3, words);
    }

    assert_ends(&apply(&lab, "beta", &typo, &["--wait"]), 1, "the change of web waits");
    assert_ends(&lab.node("beta").run("crm", &["standby", "alpha"]), 1, "--force");
    assert_eq!(pids(&lab, "alpha", "sleep"), server);
    assert_ends(&apply(&lab, "beta", &typo, &["--force"]), 0, "");
    lab.wait("the edit takes effect", LIMIT, |lab| pids(lab, "alpha", "sleep").is_empty());
}

#[test]
fn a_new_check_may_ask_a_service_that_the_same_edit_adds() {
    let (lab, config) = pair("");
    let checked = config.replace("    prefer:", "    needs: [api]\n    prefer:")
        + "checks: {api: {tcp: '127.0.0.1:8081'}}\n";
    assert_ends(&apply(&lab, "beta", &checked, &["--safe", "--dry-run"]), 3, "its new check");

    let server = "{kind: everywhere, agent: process, command: python3 -m http.server 8081}";
    let served = format!("{checked}services: {{server: {server}}}\n");
    assert_ends(&apply(&lab, "beta", &served, &["--safe", "--dry-run"]), 0, "");
}

#[test]
fn r42_the_failure_of_an_unrelated_group_reverts_no_edit() {
    let (lab, config) = pair("");
    let command = "sh -c 'test ! -e /run/lock/sick && exec tail -f /dev/null'";
    let config = format!("{config}  other: {{resources: [process: {{command: {command}}}]}}\n");
    assert_ends(&apply(&lab, "beta", &config, &["--wait"]), 0, "");

    let edit = config.replace("sleep 7001", "sleep 7002");
    std::thread::scope(|scope| {
        let applied = scope.spawn(|| apply(&lab, "beta", &edit, &["--revert-on-failure"]));
        lab.wait("the edit is in force", LIMIT, |lab| {
            lab.node("alpha").crm(&["config"]).contains("7002")
        });
        for node in TWO {
            lab.node(node).script("touch /run/lock/sick; pkill -x tail || true");
        }
        assert_ends(&applied.join().expect("the command"), 0, "");
    });
    assert_ne!(lab.place("other").map(|(_, runs)| runs), Some(true));
}

#[test]
fn a_new_resource_that_keeps_crashing_leaves_its_group_alone_also_under_the_next_daemon() {
    let (mut lab, config) = pair("");
    let server = pids(&lab, "alpha", "sleep");
    let text =
        config + "      - process: {name: exporter, command: timeout 0.5 tail -f /dev/null}\n";
    assert_ends(&apply(&lab, "beta", &text, &["--safe"]), 0, "");

    let withdrawals = |lab: &Laboratory| lab.node("alpha").log().matches("goes on without").count();
    lab.wait("the edit waits", LIMIT, |lab| lab.view().is_some_and(|it| it.groups[0].change_waits));
    lab.beats("alpha", 10);
    let earlier = withdrawals(&lab);
    lab.node_mut("alpha").kill_daemon();
    lab.node_mut("alpha").start_daemon(&[]);
    lab.wait("it is withdrawn again", LIMIT, |lab| withdrawals(lab) > earlier);
    assert_eq!(pids(&lab, "alpha", "sleep"), server);
}

#[test]
fn r36_a_failback_waits_for_a_fresh_check_of_its_target() {
    let (lab, _) = pair("failback: auto\n    failback_delay: 0s");
    let alpha = lab.node("alpha");
    alpha.crm(&["standby", "alpha"]);
    lab.wait("alpha is ready", LIMIT, |lab| {
        lab.view().is_some_and(|it| {
            it.groups[0].readiness.get(&"alpha".into()).is_some_and(|it| it.is_ready())
        })
    });

    alpha.script("touch /run/lock/typo");
    alpha.crm(&["online", "alpha"]);
    lab.wait("the check fails", LIMIT, |_| alpha.crm(&["why", "web"]).contains("command failed"));
    assert_ends(&alpha.run("crm", &["migrate", "web", "alpha"]), 1, "nothing was stopped");
    assert!(lab.node("beta").has_address(WEB));
    alpha.script("rm /run/lock/typo");
    lab.wait_running("web", "alpha");
}

#[test]
fn r42_an_edit_is_reverted_although_its_terminal_and_the_coordinator_have_died() {
    let (lab, config) = pair("");
    let crashes = config.replace("sleep 7001", "sleep x");
    assert_ends(&apply(&lab, "beta", &crashes, &["--revert-on-failure"]), 1, "was reverted");

    let coordinator = lab.view().and_then(|it| it.coordinator).expect("a coordinator");
    let survivor = if coordinator.as_str() == "alpha" { "beta" } else { "alpha" };
    let (node, hangs) = (
        lab.node(coordinator.as_str()),
        config.replace("7001,", "7002, ready_tcp: '127.0.0.1:9',"),
    );
    std::fs::write(node.etc("cluster.yaml"), &hangs).expect("an edit");
    node.script("crm apply --yes --revert-on-failure --timeout 10s >/dev/null 2>&1 &");
    let wait_for =
        |text: &str| lab.wait(text, LIMIT, |lab| lab.node(survivor).crm(&["config"]) == text);
    wait_for(&hangs);
    assert_ends(&apply(&lab, survivor, &crashes, &[]), 3, "still being watched");
    lab.power_off(coordinator.as_str());

    wait_for(&config);
    lab.wait_running("web", survivor);
    let history = lab.node(survivor).crm(&["config", "history"]);
    assert_eq!(history.matches("the cluster").count(), 2, "{history}");
}

#[test]
fn a_node_restores_a_revision_that_it_has_missed() {
    let (mut lab, config) = pair("");
    lab.power_off("beta");
    lab.wait("beta is fenced", LIMIT, |lab| lab.view().is_some_and(|it| !it.nodes[1].voter));
    let version = |number: u32| config.replace("7001", &format!("70{number:02}"));
    for number in 2..=24 {
        assert_ends(&apply(&lab, "alpha", &version(number), &[]), 0, "");
    }

    bring_back(&mut lab, "beta");
    let beta = lab.node("beta");
    lab.wait("both have the same history", LIMIT, |lab| {
        let [one, other] = ["alpha", "beta"].map(|it| lab.node(it).crm(&["config", "history"]));
        one == other && beta.run("crm", &["config", "show", "4"]).stdout == version(4)
    });
    assert!(beta.crm(&["config", "diff", "4"]).contains("resources.process.command"));
    beta.crm(&["apply", "--yes", "--revision", "4"]);
    assert_eq!(beta.crm(&["config"]), version(4));
    beta.crm(&["apply", "--yes", "--rollback"]);
    assert_eq!(beta.crm(&["config"]), version(24));
}

#[test]
fn commands_that_cannot_succeed_say_so_at_once() {
    let (lab, _) = pair("");
    let crm = |line: &str| lab.node("beta").run("crm", &Vec::from_iter(line.split(' ')));
    assert_ends(&crm("clear wbe"), 3, "there is no group wbe");
    assert_ends(&crm("check /dev/zero"), 1, "too large");
    assert_ends(&crm("drbd check /dev/zero"), 1, "too large");
    assert_ends(&crm("stop --all"), 0, "");
    assert_ends(&crm("start web"), 1, "crm start --all");
    for line in ["standby alpha", "standby beta", "start --all --no-wait"] {
        assert_ends(&crm(line), 0, "");
    }
    assert_ends(&crm("start web"), 1, "in standby");
    assert!(crm("events --since 2020-01-01").stdout.contains("crm standby alpha"));
}

#[test]
fn the_history_survives_a_restart_of_all_daemons() {
    let (mut lab, config) = pair("");
    assert_ends(&apply(&lab, "beta", &config.replace("7001", "7002"), &["--wait"]), 0, "");
    TWO.iter().for_each(|node| lab.node_mut(node).kill_daemon());
    TWO.iter().for_each(|node| lab.node_mut(node).start_daemon(&[]));
    super::support::wait_whole(&lab);
    assert!(lab.node("alpha").crm(&["config", "diff", "1", "2"]).contains("7001 -> sleep 7002"));
}

#[test]
fn an_edit_in_a_groups_maintenance_is_no_outage_and_passes_no_probation() {
    let (lab, config) = pair("");
    let alpha = lab.node("alpha");
    alpha.crm(&["maintenance", "on", "web"]);
    let crashes = config.replace("sleep 7001", "sleep x");
    assert_ends(&apply(&lab, "beta", &crashes, &["--revert-on-failure"]), 3, "would not be tried");

    let shorter = config.replace(&format!("      - vip: {WEB}/24\n"), "");
    assert_ends(&apply(&lab, "beta", &shorter, &[]), 0, "");
    lab.wait("the owner has the edit", LIMIT, |_| alpha.crm(&["config"]) == shorter);
    lab.beats("alpha", 5);
    lab.wait_running("web", "alpha");
    assert!(alpha.has_address(WEB));
}

#[test]
fn a_revision_with_a_custom_agent_is_shown_compared_and_restored() {
    let (lab, config) = pair("");
    let agent = r#"#!/bin/sh
case $1 in
meta-data) echo '{"name": "flag", "parameters": []}' ;;
start) touch /run/lock/flag ;;
status) test -e /run/lock/flag || exit 7 ;;
stop) rm -f /run/lock/flag ;;
esac
"#;
    for node in lab.nodes.values() {
        let path = node.disk.join("agents/flag").display().to_string();
        let install = r#"printf %s "$1" >"$0" && chmod +x "$0""#;
        assert_ends(&node.run("sh", &["-c", install, &path, agent]), 0, "");
    }
    let second = config + "      - flag: {}\n";
    for text in [&second, &second.replace("7001", "7002")] {
        assert_ends(&apply(&lab, "beta", text, &["--wait"]), 0, "");
    }

    let beta = lab.node("beta");
    assert_eq!(beta.crm(&["config", "show", "2"]), second);
    assert!(beta.crm(&["config", "diff", "2", "3"]).contains("7001 -> sleep 7002"));
    beta.crm(&["apply", "--yes", "--revision", "2"]);
    assert_eq!(beta.crm(&["config"]), second);
}

#[test]
fn r42_a_stopped_group_that_a_revert_brings_back_is_still_stopped() {
    let (lab, config) = pair("");
    let both = format!("{config}  admin: {{resources: [vip: 10.77.0.77/24]}}\n");
    assert_ends(&apply(&lab, "beta", &both, &["--wait"]), 0, "");
    lab.node("beta").crm(&["stop", "admin"]);

    let crashes = config.replace("sleep 7001", "sleep x");
    assert_ends(&apply(&lab, "beta", &crashes, &["--revert-on-failure"]), 1, "was reverted");
    assert!(lab.node("beta").status().groups[1].stopped_by_operator);
}
