//! Nobody but the replica that has asked gets a byte of a copy.

use super::{LIMIT, Pair};
use crate::support::{Agent, THREE, pids, wait_whole};
use crm_core::model::SyncMode;
use crm_tests::namespaces::{Laboratory, Options};

const SCRIPT: &str = include_str!("copy_port.py");

/// Returns alpha's answer, and the datagrams that the node has sent.
fn ask(lab: &Laboratory, node: &str) -> (String, String) {
    let done = lab.node(node).run("python3", &["-c", SCRIPT, "ask", "alpha"]);
    let (answer, datagrams) = done.stdout.split_once('\n').expect(&done.stderr);
    (answer.to_owned(), datagrams.to_owned())
}

fn fetch(lab: &Laboratory, datagrams: &str) -> String {
    let mut client = lab.client("python3");
    client.args(["-c", SCRIPT, "fetch", &lab.address("alpha", 0)]).args(datagrams.lines());
    let done = client.output().expect("the client");
    assert!(done.status.success(), "{done:?}");
    String::from_utf8_lossy(&done.stdout).trim().to_owned()
}

#[test]
#[ignore = "takes a minute: tests/run replicas"]
fn an_outside_node_a_client_without_the_key_and_a_replay_get_no_byte() {
    let mut pair = Pair::installed(Options::new(THREE, 1), Agent::BuiltIn(SyncMode::On), "");
    pair.lab.node("alpha").crm(&["service", "init", "db"]);
    pair.wait_standby("beta");
    // Its routine check would open the port too.
    pair.lab.node("beta").crm(&["standby", "beta", "--yes"]);
    pair.lab.wait("nothing listens", LIMIT, |lab| {
        pids(lab, "beta", "mariadbd").is_empty() && fetch(lab, "") == "closed"
    });
    let lab = &mut pair.lab;

    let (answer, _) = ask(lab, "gamma");
    assert!(answer.contains("not both nodes of the service"), "{answer}");
    assert_eq!(fetch(lab, ""), "closed");

    let (answer, recorded) = ask(lab, "beta");
    assert!(answer.contains("listening"), "{answer}");
    assert_eq!(fetch(lab, ""), "0 bytes");
    assert_eq!(fetch(lab, &recorded), "closed");

    // A new daemon does not know the request, but the key is still missing.
    lab.node_mut("alpha").kill_daemon();
    lab.node_mut("alpha").start_daemon(&[]);
    wait_whole(lab);
    assert_eq!(fetch(lab, &recorded), "0 bytes");
}
