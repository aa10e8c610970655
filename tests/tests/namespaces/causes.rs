//! `crm status` names the true cause of a fault on every node, and the command that it advises works.

use super::support::{THREE, TWO, bring_back, bring_home, wait_whole, with_device, without_device};
use crm_tests::namespaces::{Laboratory, Options};
use serde_json::Value;
use std::os::unix::fs::PermissionsExt;
use std::time::Duration;

const LIMIT: Duration = Duration::from_secs(60);

/// `/run/lock/ACTION` is shell code that runs before that action.
const AGENT: &str = r#"#!/bin/sh
[ ! -e "/run/lock/$1" ] || . "/run/lock/$1"
case "$1" in
start) : >/run/lock/runs ;;
stop) rm -f /run/lock/runs ;;
status) [ -e /run/lock/runs ] || exit 7 ;;
*) exit 3 ;;
esac
"#;

/// The group `db` runs on alpha. `keys` are those of its resource.
fn serving(
    names: &[&str],
    links: u8,
    config: fn(&Laboratory, &str) -> String,
    keys: &str,
) -> Laboratory {
    let mut lab = Laboratory::new(Options::new(names, links));
    for node in lab.nodes.values() {
        let path = node.disk.join("agents/service");
        std::fs::write(&path, AGENT).expect("the agent");
        std::fs::set_permissions(&path, std::fs::Permissions::from_mode(0o755)).expect("its mode");
    }
    let group = format!("  db: {{prefer: [alpha], resources: [service: {{{keys}}}]}}\n");
    lab.found(&config(&lab, &group));
    wait_whole(&lab);
    bring_home(&lab, "db", "alpha");
    lab
}

fn shell(lab: &Laboratory, node: &str, script: &str) -> String {
    let done = lab.node(node).run("sh", &["-ec", script]);
    assert_eq!(done.code, 0, "{script}: {}", done.stderr);
    done.stdout
}

fn status(lab: &Laboratory, node: &str) -> Value {
    serde_json::from_str(&lab.node(node).run("crm", &["status", "--json"]).stdout)
        .unwrap_or_default()
}

fn find(lab: &Laboratory, node: &str, code: &str) -> Option<Value> {
    status(lab, node)["problems"].as_array()?.iter().find(|it| it["code"] == code).cloned()
}

/// Waits until the node reports a problem with this code whose `why` has these words.
fn reported(lab: &Laboratory, node: &str, code: &str, words: &str) -> Value {
    let mut found = None;
    lab.wait(&format!("{node} reports {code} with {words:?}"), LIMIT, |lab| {
        found = find(lab, node, code).filter(|problem| text(problem, "why").contains(words));
        found.is_some()
    });
    found.expect("found")
}

fn wait_gone(lab: &Laboratory, node: &str, code: &str) {
    lab.wait(&format!("{code} is over on {node}"), LIMIT, |lab| find(lab, node, code).is_none());
}

fn text<'a>(problem: &'a Value, field: &str) -> &'a str {
    problem[field].as_str().unwrap_or_default()
}

/// The command in the problem's advice that begins with these words.
fn advised<'a>(problem: &'a Value, start: &str) -> &'a str {
    let mut commands = text(problem, "next").split('`').skip(1).step_by(2);
    commands.find(|command| command.starts_with(start)).unwrap_or_else(|| panic!("{problem}"))
}

#[test]
fn a_node_that_is_cut_off_by_its_own_fault_says_so_first_and_blames_no_other() {
    let lab = serving(TWO, 2, without_device, "");
    shell(&lab, "beta", "ip link set eth1 down");
    let fault = reported(&lab, "alpha", "link-fault", "eth1");
    assert_eq!(fault["node"], "beta");
    let address = lab.address("beta", 0);
    shell(&lab, "beta", "ip -4 address flush dev eth0");
    lab.wait("beta has no quorum", LIMIT, |lab| find(lab, "beta", "no-quorum").is_some());
    reported(&lab, "beta", "node-isolated", &address);
    let problems = &status(&lab, "beta")["problems"];
    assert_eq!([&problems[0]["code"], &problems[0]["gravity"]], ["node-isolated", "down"]);
    assert!(!problems.to_string().contains("confirm-dead"), "{problems}");
    shell(&lab, "beta", advised(&fault, "ip link"));
    shell(&lab, "beta", &format!("ip address add {address}/24 dev eth0"));
    wait_whole(&lab);
    TWO.iter().for_each(|node| wait_gone(&lab, node, "link-fault"));
}

#[test]
fn a_node_that_was_fenced_for_a_failed_stop_is_shown_so_and_as_off() {
    let mut lab = serving(TWO, 1, with_device, "");
    let stop = "echo 'ERROR: /data is busy'; echo giving up; exit 1";
    shell(&lab, "alpha", &format!("echo \"{stop}\" >/run/lock/stop"));
    lab.node("beta").crm(&["migrate", "db", "beta", "--no-wait"]);
    let off = reported(&lab, "beta", "node-off", "a stop failed");
    assert!(!text(&off, "next").contains("hardware"), "{off}");
    let devices = &status(&lab, "beta")["devices"];
    assert!(devices[0]["node"] == "alpha" && devices[0]["on"] != true, "{devices}");
    bring_back(&mut lab, "alpha");
    for node in TWO {
        assert_eq!(reported(&lab, node, "node-restarted", "stop")["node"], "alpha");
    }
}

#[test]
fn a_failed_start_shows_its_first_error_a_full_filesystem_and_its_whole_output() {
    let lab = serving(TWO, 1, without_device, "");
    let start = "echo starting; echo 'FATAL: no journal'; seq 9; exit 1";
    shell(&lab, "beta", &format!("echo \"{start}\" >/run/lock/start"));
    let fill = "mkdir /run/lock/data; mount -t tmpfs -o size=64k data /run/lock/data
        head -c 64k /dev/zero >/run/lock/data/fill";
    shell(&lab, "beta", fill);
    lab.node("alpha").run("crm", &["migrate", "db", "beta"]);
    let problem = reported(&lab, "alpha", "no-other-node", "FATAL: no journal; ");
    let why = text(&problem, "why");
    assert!(why.contains("filesystem /run/lock/data is full"), "{why}");
    let output = shell(&lab, "beta", &format!("cat {}", why.rsplit(' ').next().expect("a path")));
    assert!(output.starts_with("starting\n") && output.ends_with("9\n"), "{output}");
    shell(&lab, "beta", "rm /run/lock/start");
    shell(&lab, "alpha", advised(&problem, "crm clear"));
    wait_gone(&lab, "alpha", "no-other-node");
}

#[test]
fn every_node_reports_an_edited_file_and_none_shows_the_group_where_it_is_not() {
    let lab = serving(THREE, 1, without_device, "");
    let file = lab.node("gamma").etc("cluster.yaml").display().to_string();
    shell(&lab, "gamma", &format!("echo '# edited' >>{file}"));
    for node in THREE {
        assert_eq!(reported(&lab, node, "config-not-applied", "")["node"], "gamma");
        let why = lab.node(node).crm(&["why", "db"]);
        assert!(why.contains("STATE ON alpha"), "{why}");
    }
    let problem = reported(&lab, "beta", "config-not-applied", "");
    advised(&problem, "crm apply");
    shell(&lab, "gamma", &advised(&problem, "crm config").replace("/etc/crm/cluster.yaml", &file));
    THREE.iter().for_each(|node| wait_gone(&lab, node, "config-not-applied"));
}

#[test]
fn a_resource_that_is_left_broken_is_a_problem_until_it_is_cleared() {
    for (policy, code) in [("block", "group-down"), ("ignore", "resource-failed")] {
        let lab = serving(TWO, 1, without_device, &format!("on_fail: {policy}, interval: 200ms"));
        shell(&lab, "alpha", "rm /run/lock/runs");
        let problem = reported(&lab, "beta", code, "is not running");
        shell(&lab, "beta", advised(&problem, "crm clear"));
        lab.wait("it runs again", LIMIT, |lab| {
            lab.node("alpha").run("test", &["-e", "/run/lock/runs"]).code == 0
        });
        wait_gone(&lab, "beta", code);
    }
}

#[test]
fn a_silent_node_is_told_from_a_dead_one_and_from_this_node_s_firewall() {
    let mut lab = serving(TWO, 1, without_device, "");
    let drop = "nft 'add table inet f; add chain inet f i { type filter hook input priority 0; }
        add rule inet f i meta l4proto udp drop'";
    shell(&lab, "beta", drop);
    reported(&lab, "beta", "heartbeats-dropped", "");
    let problems = &status(&lab, "beta")["problems"];
    assert_eq!(problems[0]["details"]["from"][0], "alpha", "{problems}");
    assert!(!problems.to_string().contains("confirm-dead"), "{problems}");
    lab.node_mut("alpha").kill_daemon();
    reported(&lab, "beta", "node-silent", "still answers ping");
    shell(&lab, "alpha", "ip link set eth0 down");
    reported(&lab, "beta", "node-silent", "does not answer ping");
}

#[test]
fn a_file_that_cannot_be_rewritten_is_reported_and_its_edit_undoes_nothing_in_silence() {
    let lab = serving(TWO, 1, without_device, "");
    let file = lab.node("beta").etc("cluster.yaml").display().to_string();
    let apply = |script: &str| {
        let edit = format!("crm config | sed '{script}' >/run/lock/new");
        shell(&lab, "alpha", &format!("{edit}; crm apply --yes /run/lock/new 2>&1"))
    };
    shell(&lab, "beta", "mkdir $CRM_STATE/applying");
    assert!(!apply("s/db: {/db: {restarts: 5, /").contains("undoes"));
    for node in TWO {
        assert_eq!(reported(&lab, node, "config-not-written", "")["node"], "beta");
    }
    shell(&lab, "beta", "rmdir $CRM_STATE/applying");
    wait_gone(&lab, "alpha", "config-not-written");
    shell(&lab, "beta", &format!("grep 'restarts: 5' {file}"));

    // An edit that waits while another one is applied is outdated too.
    shell(&lab, "beta", &format!("sed -i 's/db: {{/db: {{priority: 7, /' {file}"));
    apply("s/restarts: 5/restarts: 6/");
    lab.wait("beta has the edit", LIMIT, |lab| {
        lab.node("beta").crm(&["config"]).contains("restarts: 6")
    });
    let refused = lab.node("beta").run("crm", &["apply", "--yes", "--safe"]);
    assert!(refused.code == 3 && refused.stderr.contains("db.restarts"), "{refused:?}");

    shell(&lab, "beta", &format!("sed -i 's/restarts: 5/restarts: 6/' {file}"));
    lab.node("beta").crm(&["apply", "--yes", "--safe"]);
    assert!(apply("s/priority: 7, //").contains("note: this undoes"));
}
