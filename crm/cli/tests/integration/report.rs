//! `crm report` with two real daemons; the archive is unpacked by tar.

use crate::support::{Machine, said};
use crm_collections::SortedMap;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::Command;

/// The files of a new report by their paths.
pub(crate) fn report(machine: &Machine, name: &str, timeout: &str) -> SortedMap<String, String> {
    let (archive, unpacked) =
        (machine.home.join(format!("{name}.tar.gz")), machine.home.join(name));
    let made = machine.crm(&["report", "--timeout", timeout, archive.to_str().expect("UTF-8")]);
    assert!(made.status.success(), "{}", said(&made));
    assert_eq!(archive.metadata().expect("it exists").permissions().mode() & 0o777, 0o600);
    std::fs::create_dir(&unpacked).expect("a directory");
    let mut tar = Command::new("tar");
    tar.args(["--strip-components=1", "-xvzf"]).arg(&archive).current_dir(&unpacked);
    let listed = tar.output().expect("tar");
    assert!(listed.status.success(), "{}", said(&listed));
    let read = |path: &str| {
        let (_, path) = path.split_once('/').expect("one directory");
        (path.to_owned(), std::fs::read_to_string(unpacked.join(Path::new(path))).expect("text"))
    };
    String::from_utf8_lossy(&listed.stdout).lines().map(read).collect()
}

#[test]
fn a_report_has_all_nodes_and_no_secret_and_names_what_it_lacks() {
    let groups =
        "  web: {prefer: beta, resources: [ocf:test:switch: {password: SECRET-in-force}]}\n";
    let (mut alpha, mut beta) = Machine::pair(groups, false);
    alpha.wait_for("web", "running");
    // Only beta has this file, which takes many chunks. Both secrets get into beta's log and the history.
    let filler: String =
        (0..2000).map(|number| format!("key{number}: /välue/{number}\n")).collect();
    beta.write("etc/cluster.yaml", &format!("token: SECRET-unapplied # SECRET-comment\n{filler}"));
    for secret in ["SECRET-unapplied", "SECRET-in-force"] {
        beta.crm(&["stop", secret]);
        alpha.wait("the event", |alpha| said(&alpha.crm(&["events"])).contains(secret));
    }

    let files = report(&alpha, "both", "60s");
    let keys = std::fs::read_to_string(alpha.home.join("etc/authkeys")).expect("keys");
    let key = keys.split_whitespace().last().expect("a key");
    for (name, text) in &files {
        // The history is alpha's copy, and alpha cannot know what was never applied.
        let is_history = name.starts_with("events.");
        let text = if is_history { text.replace("SECRET-unapplied", "") } else { text.clone() };
        assert!(!text.contains("SECRET") && !text.contains(key), "{name}: {text}");
    }
    for node in ["alpha", "beta"] {
        let file = |name: &str| &files[&format!("nodes/{node}/{name}")];
        let status: serde_json::Value = serde_json::from_str(file("status.json")).expect("JSON");
        assert_eq!(status["node"], node);
        assert!(file("in-force.yaml").contains("password: \"***\""));
        assert!(file("crmd.log").contains(node) && file("versions.txt").contains("kernel: "));
        assert!(files["events.jsonl"].contains(&format!("\"on\":\"{node}\"")));
    }
    assert_eq!(files["nodes/beta/crmd.log"].matches("crm stop ***").count(), 2);
    assert!(files["nodes/beta/cluster.yaml"].contains("/välue/1999"));

    beta.kill();
    alpha.wait("no quorum", |alpha| alpha.crm(&["status"]).status.code() == Some(5));
    let files = report(&alpha, "alone", "5s");
    assert!(files["README.txt"].contains("beta: NOT REACHED"), "{}", files["README.txt"]);
    assert!(files.contains_key("status.txt") && files.contains_key("nodes/alpha/in-force.yaml"));
    assert!(files["events.jsonl"].contains("\"on\":\"beta\""));

    alpha.kill();
    let files = report(&alpha, "no-daemon", "5s");
    assert!(files["README.txt"].contains("beta: NOT REACHED"), "{}", files["README.txt"]);
    assert!(files["nodes/alpha/in-force.yaml"].contains("cluster: shop"));
    assert!(files["events.txt"].contains("web"));
}
