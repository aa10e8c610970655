//! `crm verify`, `replay` and `simulate` as an operator and a build of a configuration meet them.

use std::path::Path;
use std::process::{Command, Output};

fn crm(args: &[&str]) -> Output {
    Command::new(env!("CARGO_BIN_EXE_crm")).args(args).output().expect("runs")
}

fn said(output: &Output) -> (String, String) {
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    (text(&output.stdout), text(&output.stderr))
}

fn file(name: &str) -> String {
    let folder =
        Path::new(env!("CARGO_MANIFEST_DIR")).join("../../tests/simulation/tests/rehearsals");
    folder.join(name).display().to_string()
}

#[test]
fn h36_verify_fails_for_unsafe_failover_and_its_token_replays() {
    let unsafe_pair = file("pair-unsafe.yaml");
    let output = crm(&["verify", &unsafe_pair, "--seeds", "1", "--pairs", "0", "--json"]);
    let (json, errors) = said(&output);
    assert_eq!(output.status.code(), Some(1), "{errors}");
    let report: serde_json::Value = serde_json::from_str(&json).expect("JSON");
    assert_eq!(report["kept"], false);
    let failed = report["worst"].as_array().expect("a list").iter().find(|w| w["failed"] == true);
    let token = failed.expect("a failed run")["token"].as_str().expect("a token").to_owned();
    let replay = crm(&["replay", &token, &unsafe_pair]);
    let (timeline, errors) = said(&replay);
    assert_eq!(replay.status.code(), Some(0), "{errors}");
    assert!(timeline.contains("db IS HELD BY alpha AND beta"), "{timeline}");
    // Another file gives another timeline, and that is reported.
    let (_, errors) = said(&crm(&["replay", &token, &file("pair-none.yaml")]));
    assert!(errors.contains("found with a different file"), "{errors}");
}

#[test]
fn simulate_prints_a_timeline_and_locates_invalid_events() {
    let pair = file("pair-device.yaml");
    let output = crm(&["simulate", &pair, "--events", "1s crash alpha"]);
    let (timeline, errors) = said(&output);
    assert_eq!(output.status.code(), Some(0), "{errors}");
    assert!(timeline.contains("db runs on beta"), "{timeline}");
    let output = crm(&["simulate", &pair, "--events", "1s crash alpha; 2s boot gamma"]);
    let (_, errors) = said(&output);
    assert_eq!(output.status.code(), Some(2));
    assert!(errors.contains("line 1, column 25: there is no node `gamma`"), "{errors}");
    assert!(errors.contains("hint: nodes: alpha, beta"), "{errors}");
}

#[test]
fn invalid_tokens_and_configurations_are_refused() {
    let output = crm(&["replay", "nonsense", &file("pair-device.yaml")]);
    assert_eq!(output.status.code(), Some(2), "{:?}", said(&output));
    let output = crm(&["verify", &file("pair-device.snap")]);
    assert_eq!(output.status.code(), Some(1));
    assert!(said(&output).1.contains("crm check"), "{:?}", said(&output));
}

/// The packages and `cargo install` build only the product, and so get a core whose rules are
/// constants.
#[test]
fn the_product_is_built_without_breakable_rules() {
    let dependencies = |packages: &[&str]| {
        let tree = Command::new(env!("CARGO"))
            .args(["tree", "--offline", "--edges", "normal", "--format", "{p} {f}"])
            .args(packages)
            .output()
            .expect("cargo runs");
        assert!(tree.status.success(), "{tree:?}");
        String::from_utf8_lossy(&tree.stdout).into_owned()
    };
    assert!(dependencies(&["-p", "crm-simulation"]).contains("breakable-rules"));
    assert!(!dependencies(&["-p", "crm-cli", "-p", "crm-daemon"]).contains("breakable-rules"));
    assert!(
        !dependencies(&["-p", "crm-daemon"]).contains("crm-sim"),
        "crmd must not depend on the simulator"
    );
}

#[test]
fn a_device_time_shortens_the_wait_and_one_beyond_the_timeout_is_refused() {
    let simulate = |name: &str, time: &str| {
        let events = ["--events", "1s hang alpha 20s", "--for", "10s"];
        crm(&[&["simulate", &file(name), "--device-time", time], &events[..]].concat())
    };
    let (timeline, errors) = said(&simulate("pair-device.yaml", "300ms"));
    assert!(timeline.contains("so this node waits 4."), "{timeline}{errors}");
    for (name, time) in [("pair-device", "20s"), ("pair-device", "1us"), ("pair-none", "1s")] {
        let output = simulate(&format!("{name}.yaml"), time);
        assert_eq!(output.status.code(), Some(2), "{name} {time}");
        assert!(said(&output).1.contains("--device-time"), "{:?}", said(&output));
    }
}
