//! Nodes that cannot join, for various reasons. Both sides report why, and the node joins once that
//! is fixed.

use super::support::{HEARTBEAT, TWO, wait_logged, wait_whole};
use crm_tests::namespaces::{Laboratory, Options};
use std::time::Duration;

const PATIENCE: Duration = Duration::from_secs(60);

fn config(lab: &Laboratory, names: &[&str]) -> String {
    let names: Vec<String> = names.iter().map(ToString::to_string).collect();
    format!("cluster: lab\n{}{HEARTBEAT}fencing: none\n", lab.nodes_yaml_of(&names))
}

/// Alpha runs by itself; its configuration has these nodes.
fn alpha_alone(names: &[&str]) -> Laboratory {
    alpha_with(|lab| config(lab, names))
}

fn alpha_with(config: impl Fn(&Laboratory) -> String) -> Laboratory {
    let mut lab = Laboratory::new(Options::new(TWO, 1));
    std::fs::write(lab.node("alpha").etc("cluster.yaml"), config(&lab)).expect("a file");
    lab.node("alpha").crm(&["init"]);
    lab.node_mut("alpha").start_daemon(&[]);
    lab.wait("alpha leads", PATIENCE, |lab| lab.node("alpha").status().quorum);
    lab
}

fn copy_keys(lab: &Laboratory) {
    let keys = lab.node("alpha").etc("authkeys");
    std::fs::copy(keys, lab.node("beta").etc("authkeys")).expect("authkeys");
}

/// What `crm join` says on beta, which goes on with whatever it says.
fn join(lab: &Laboratory) -> String {
    let done = lab.node("beta").run("crm", &["join", &lab.address("alpha", 0)]);
    assert_eq!(done.code, 0, "{}{}", done.stdout, done.stderr);
    done.stdout + &done.stderr
}

fn wait_told(lab: &Laboratory, node: &str, words: &str) {
    lab.wait(&format!("{node} says: {words}"), PATIENCE, |lab| {
        lab.node(node).status().warnings.iter().any(|warning| warning.contains(words))
    });
}

#[test]
fn unlisted_node_is_warned_and_admitted_by_an_apply() {
    let mut lab = alpha_alone(&["alpha"]);
    copy_keys(&lab);
    let said = join(&lab);
    assert!(said.contains("node alpha answers") && said.contains("add this node"), "{said}");
    lab.node_mut("beta").start_daemon(&[]);
    wait_told(&lab, "beta", "this node, beta, is not in the configuration");
    wait_told(&lab, "alpha", "node beta has the key of this cluster");
    wait_logged(&lab, "beta", "this node, beta, is not in the configuration");
    std::fs::write(lab.node("alpha").etc("cluster.yaml"), config(&lab, TWO)).expect("a file");
    lab.node("alpha").crm(&["apply", "--yes"]);
    wait_whole(&lab);
}

/// The cluster has one form of its host name, and `uname -n` another.
#[test]
fn a_node_takes_the_name_that_the_cluster_has_for_its_machine() {
    let mut lab = alpha_alone(TWO);
    copy_keys(&lab);
    join(&lab);
    lab.node_mut("beta").daemon_environment = vec![("CRM_NODE", "Beta.example.com")];
    lab.node_mut("beta").start_daemon(&[]);
    wait_whole(&lab);
    assert!(lab.node("beta").log().contains("calls this node beta"), "{}", lab.logs());
    // And keeps it.
    lab.node_mut("beta").kill_daemon();
    lab.node_mut("beta").start_daemon(&[]);
    wait_whole(&lab);
}

#[test]
fn a_node_with_another_key_is_told_so_and_gets_in_with_the_right_one() {
    let mut lab = alpha_alone(TWO);
    lab.node("beta").crm(&["keygen"]);
    join(&lab);
    lab.node_mut("beta").start_daemon(&[]);
    wait_told(&lab, "beta", "sends with a key that this node does not have");
    wait_told(&lab, "alpha", "node beta (10.77.0.2) sends with a key that this node does not have");
    copy_keys(&lab);
    wait_whole(&lab);
    let warnings = lab.node("alpha").status().warnings;
    assert!(!warnings.iter().any(|warning| warning.contains("a key that")), "{warnings:?}");
}

#[test]
fn a_node_that_is_configured_at_another_address_is_told_so() {
    let mut lab = alpha_with(|lab| config(lab, TWO).replace("10.77.0.2", "10.77.0.77"));
    copy_keys(&lab);
    join(&lab);
    lab.node_mut("beta").start_daemon(&[]);
    wait_told(&lab, "alpha", "node beta sends from 10.77.0.2, which is not among its `links`");
    wait_told(&lab, "beta", "cluster.yaml there has the address of this machine");
    std::fs::write(lab.node("alpha").etc("cluster.yaml"), config(&lab, TWO)).expect("a file");
    lab.node("alpha").crm(&["apply", "--yes"]);
    wait_whole(&lab);
}

/// Two clusters of one name would run the same groups.
#[test]
fn a_second_init_is_refused_while_the_first_cluster_is_heard() {
    let mut lab = alpha_alone(TWO);
    std::fs::write(lab.node("beta").etc("cluster.yaml"), config(&lab, TWO)).expect("a file");
    for with_its_keys in [false, true] {
        if with_its_keys {
            copy_keys(&lab);
        }
        let done = lab.node("beta").run("crm", &["init"]);
        assert_eq!(done.code, 3, "{}{}", done.stdout, done.stderr);
        assert!(done.stderr.contains("has a cluster already"), "{}", done.stderr);
        assert!(done.stderr.contains("crm join"), "{}", done.stderr);
    }
    // Behind a cut cable nobody hears of it; afterwards both sides say so.
    std::fs::remove_file(lab.node("beta").etc("authkeys")).expect("the copied keys");
    lab.cable("beta", 0, false);
    lab.node("beta").crm(&["init"]);
    lab.node_mut("beta").start_daemon(&[]);
    lab.cable("beta", 0, true);
    for (node, other) in [("alpha", "beta"), ("beta", "alpha")] {
        wait_told(&lab, node, &format!("node {other} ("));
        wait_told(&lab, node, "If `crm init` was run there too");
    }
}

#[test]
fn two_nodes_that_ask_each_other_are_told_that_nobody_has_a_cluster() {
    let mut lab = Laboratory::new(Options::new(TWO, 1));
    lab.node("alpha").crm(&["keygen"]);
    copy_keys(&lab);
    for (node, other) in [("alpha", "beta"), ("beta", "alpha")] {
        lab.node(node).crm(&["join", &lab.address(other, 0)]);
    }
    for node in TWO {
        lab.node_mut(node).start_daemon(&[]);
    }
    for node in TWO {
        wait_told(&lab, node, "belongs to no cluster either");
    }
}
