//! An added agent, from `crm agents test` to a cluster in which only one node has it.

use crate::support::{Machine, said};
use crm_test_support::TempDir;
use std::fs;
use std::process::Command;

const EXAMPLE: &str =
    concat!(env!("CARGO_MANIFEST_DIR"), "/../../resource-agents/examples/timestamp");

#[test]
fn the_example_agent_passes_the_conformance_suite() {
    let home = TempDir::new();
    let directory = home.join("example");
    let parameter = format!("directory={}", directory.display());
    let mut crm = Command::new(env!("CARGO_BIN_EXE_crm"));
    crm.env("CRM_AGENTS_DIR", EXAMPLE.trim_end_matches("timestamp"));
    let tested = crm.args(["agents", "test", "timestamp", &parameter]).output().unwrap();
    assert!(tested.status.success(), "{}", said(&tested));
}

#[test]
fn meta_data_are_committed_without_a_restart_and_count_on_a_node_without_the_agent() {
    let (alpha, beta) = Machine::pair("  web: {resources: [ocf:test:switch]}\n", false);
    let read = |machine: &Machine, file: &str| fs::read_to_string(machine.home.join(file)).unwrap();
    let base = read(&alpha, "etc/cluster.yaml");
    let directory = alpha.home.join("clock").display().to_string();
    let group = |name: &str, value: &str| {
        format!(
            "  {name}: {{prefer: alpha, only_preferred: true, resources: [timestamp: {value}]}}\n"
        )
    };
    let apply = |machine: &Machine, text: &str| {
        machine.write("new.yaml", text);
        let applied =
            machine.crm(&["apply", "--yes", machine.home.join("new.yaml").to_str().unwrap()]);
        (applied.status.success(), said(&applied))
    };
    let accept = |machine: &Machine, text: &str| {
        let (accepted, output) = apply(machine, text);
        assert!(accepted, "{output}");
        for node in [&alpha, &beta] {
            node.wait("the file follows", |node| read(node, "etc/cluster.yaml") == text);
        }
        output
    };

    // First the agent prints no meta-data, as if an earlier release had applied the text.
    let example = fs::read_to_string(EXAMPLE).unwrap();
    alpha.program("agents/timestamp", &example.replace("meta-data) meta_data ;;", ""));
    let long_form = base.clone() + &group("clock", &format!("{{directory: {directory}}}"));
    accept(&alpha, &long_form);
    alpha.wait_for("clock", "running");
    let pid = read(&alpha, "clock/pid");

    alpha.program("agents/timestamp", &example);
    let output = accept(&alpha, &long_form);
    assert!(output.contains("agent timestamp"), "the same text is applied again: {output}");
    let short_form = base + &group("clock", &directory);
    accept(&alpha, &short_form);
    assert_eq!(beta.crm(&["config"]).stdout, short_form.as_bytes());

    for wrong in [format!("{directory}/"), "{directory: /other, every: often}".to_owned()] {
        let (accepted, output) = apply(&beta, &(short_form.clone() + &group("second", &wrong)));
        assert!(!accepted && (output.contains("both use") || output.contains("often")), "{output}");
    }
    accept(&beta, &(short_form + "# Edited on beta.\n"));
    for command in [&["check"][..], &["plan"]] {
        let output = beta.crm(command);
        assert!(output.status.success(), "{command:?}: {}", said(&output));
    }
    for node in [&alpha, &beta] {
        node.wait("no unapplied edits", |node| {
            said(&node.crm(&["status", "--json"])).contains("\"draft_differs\": null")
        });
    }
    alpha.wait_for("clock", "running");
    assert_eq!(read(&alpha, "clock/pid"), pid, "it was restarted");
}
