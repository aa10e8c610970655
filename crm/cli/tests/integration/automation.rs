//! The options for scripts: `apply --wait`, `--json`, `--exit-code`, `--if-needed`, and `max_outage` in `crm verify`.

use crate::support::{Machine, said};
use crm_test_support::TempDir;
use serde_json::{Value, json};
use std::process::Output;

const WEB: &str = "  web: {resources: [ocf:test:switch]}\n";

fn ends(output: &Output, code: i32) {
    assert_eq!(output.status.code(), Some(code), "{}", said(output));
}

fn parsed(output: &Output, code: i32) -> Value {
    ends(output, code);
    serde_json::from_slice(&output.stdout).expect("only JSON on the standard output")
}

fn edit(machine: &Machine, from: &str, to: &str) {
    let text = std::fs::read_to_string(machine.home.join("etc/cluster.yaml")).expect("the file");
    assert!(text.contains(from), "{text}");
    machine.write("etc/cluster.yaml", &text.replace(from, to));
}

#[test]
fn plan_and_apply_report_changes_as_json_and_by_exit_code() {
    let machine = Machine::start(WEB);
    machine.wait_for("web", "running");
    assert_eq!(parsed(&machine.crm(&["plan", "--json", "--exit-code"]), 0)["changed"], false);
    let standby = parsed(&machine.crm(&["plan", "--standby=alpha", "--json", "--exit-code"]), 7);
    assert_eq!(
        standby["moves"],
        json!([{"group": "web", "to": null, "needs_confirmation": false}])
    );

    edit(&machine, "groups:\n", "groups:\n  db: {resources: [ocf:test:switch: {id: db}]}\n");
    ends(&machine.crm(&["plan"]), 0);
    ends(&machine.crm(&["plan", "--exit-code"]), 7);
    let planned = parsed(&machine.crm(&["apply", "--dry-run", "--json", "--exit-code"]), 7);
    assert_eq!([&planned["changed"], &planned["applied"]], [true, false]);
    assert_eq!(
        [&planned["changes"][0]["group"], &planned["changes"][0]["effect"]],
        ["db", "starts"]
    );
    assert_eq!(parsed(&machine.crm(&["apply", "--yes", "--json"]), 0)["applied"], true);
    ends(&machine.crm(&["apply", "--yes", "--exit-code"]), 0);

    edit(&machine, "fencing: none", "fencing: nine");
    assert!(parsed(&machine.crm(&["plan", "--json", "--exit-code"]), 3)["error"].is_string());
}

#[test]
fn apply_waits_for_a_restart_and_fails_with_a_group_that_does_not_start() {
    let machine = Machine::start(WEB);
    machine.wait_for("web", "running");
    machine.write("hold-start", "");
    edit(&machine, "[ocf:test:switch]", "[ocf:test:switch: {id: one}]");
    ends(&machine.crm(&["apply", "--yes", "--wait", "--timeout", "2500ms"]), 4);

    // The file is in force now, and the command still reports the outcome.
    machine.write("broken", "");
    machine.remove("hold-start");
    assert!(parsed(&machine.crm(&["apply", "--yes", "--wait", "--json"]), 1)["error"].is_string());

    machine.remove("broken");
    edit(&machine, "id: one", "id: two");
    ends(&machine.crm(&["apply", "--yes", "--wait"]), 0);
    assert!(machine.home.join("up-web").exists());

    ends(&machine.crm(&["stop", "web"]), 0);
    let after = "groups:\n  app: {starts_after: web, resources: [ocf:test:switch: {id: app}]}\n";
    edit(&machine, "groups:\n", after);
    ends(&machine.crm(&["apply", "--yes", "--wait"]), 0);
}

#[test]
fn init_and_join_can_be_repeated_but_not_for_another_cluster() {
    let (alpha, mut beta) = Machine::pair(WEB, false);
    let contact = alpha.address();
    ends(&alpha.crm(&["init"]), 3);
    ends(&alpha.crm(&["init", "--if-needed"]), 0);
    ends(&alpha.crm(&["init", "--if-needed", "--cluster", "other"]), 3);
    ends(&beta.crm(&["join", &contact]), 3);
    ends(&beta.crm(&["join", "--if-needed", &contact]), 0);
    beta.kill();
    ends(&beta.crm(&["join", "--if-needed", &contact]), 0);
    ends(&beta.crm(&["join", "--if-needed", "127.0.0.1"]), 3);
}

#[test]
fn verify_fails_and_names_the_faults_that_exceed_max_outage() {
    let home = TempDir::new();
    let verify = |limit: &str, options: &[&str]| {
        let text = format!(
            "cluster: x\nnodes: {{a: {{links: [10.0.0.1]}}, b: {{links: [10.0.0.2]}}}}\nfencing: none\n\
             groups: {{web: {{prefer: a, max_outage: {limit}, resources: [vip: 10.0.0.9/24]}}}}\n"
        );
        std::fs::write(home.join("cluster.yaml"), text).expect("written");
        let mut crm = std::process::Command::new(env!("CARGO_BIN_EXE_crm"));
        crm.env("CRM_CONFIG_DIR", home.path()).env("CRM_RUN", home.path());
        crm.args(["verify", "--json", "--seeds=1"]).args(options).output().expect("crm")
    };
    let report = parsed(&verify("1s", &["--pairs=0"]), 1);
    let exceeded = report["max_outage"][0]["exceeded_by"].as_array().expect("a list");
    let ids: Vec<&str> = exceeded.iter().filter_map(|excess| excess["id"].as_str()).collect();
    assert!(
        report["kept"] == true && ids.contains(&"dies:a") && !ids.contains(&"blackout"),
        "{ids:?}"
    );

    let accepted: Vec<String> = ids.iter().map(|id| format!("--accept={id}")).collect();
    let options: Vec<&str> = accepted.iter().map(String::as_str).chain(["--pairs=0"]).collect();
    assert_eq!(parsed(&verify("1s", &options), 0)["max_outage"][0]["met"], true);
    ends(&verify("1s", &["--accept=meteor"]), 2);
    // A limit that was not tested is not met.
    assert_ne!(parsed(&verify("1h", &["--time=0"]), 1)["max_outage"][0]["untried"], 0);
}

#[test]
fn an_ignored_failure_of_a_start_is_a_problem_until_the_resource_starts() {
    let resources = "ocf:test:switch: {on_fail: ignore}, process: sleep 600";
    let machine = Machine::start(&format!("  web: {{resources: [{resources}]}}\n"));
    let is_reported = |machine: &Machine| {
        said(&machine.crm(&["status", "--json"])).contains("\"resource-failed\"")
    };
    machine.wait_for("web", "running");
    assert!(!is_reported(&machine));

    machine.crm(&["stop", "--yes", "web"]);
    machine.write("broken", "");
    machine.crm(&["start", "--yes", "web"]);
    machine.wait_for("web", "running");
    machine.wait("the problem", is_reported);
    assert!(!machine.crm(&["status", "--check"]).status.success());

    machine.remove("broken");
    assert!(machine.crm(&["clear", "web"]).status.success());
    machine.wait("the start", |it| it.home.join("up-web").exists() && !is_reported(it));
}
