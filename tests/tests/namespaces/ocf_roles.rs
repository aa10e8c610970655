//! Debian's unmodified OCF agents that list `promote`: observed, and as plain resources.

use super::support::{HEARTBEAT, TWO, WEB, holds, with_device};
use crm_tests::namespaces::{Laboratory, Options};
use std::time::Duration;

#[test]
fn the_address_follows_the_primary_of_an_observed_redis() {
    let mut lab = Laboratory::new(Options::new(TWO, 1));
    for (node, role) in [("alpha", "--replicaof 10.77.0.2 6379"), ("beta", "")] {
        let script = format!(
            "cd /run/lock; touch redis.conf; redis-server --daemonize yes --save '' --protected-mode no \
             --unixsocket /run/lock/redis.sock --pidfile /run/lock/redis-server.pid {role}"
        );
        assert_eq!(lab.node(node).run("sh", &["-ec", &script]).code, 0, "redis-server on {node}");
    }
    let config = format!(
        "cluster: lab\n{}{HEARTBEAT}{}services:\n\
         \x20 kv: {{agent: \"ocf:heartbeat:redis\", kind: observed, interval: 1s, rundir: /run/lock, config: /run/lock/redis.conf}}\n\
         groups:\n  writer: {{follow: kv primary, resources: [vip: {WEB}/24]}}\n",
        lab.nodes_yaml(),
        lab.fencing_yaml("5s", "300ms"),
    );
    lab.found(&config);
    lab.wait_running("writer", "beta");
    for (node, words) in [("beta", ["10.77.0.1", "6379"]), ("alpha", ["no", "one"])] {
        let command = ["-s", "/run/lock/redis.sock", "replicaof", words[0], words[1]];
        assert_eq!(lab.node(node).run("redis-cli", &command).stdout.trim(), "OK");
    }
    lab.wait("the address follows", Duration::from_secs(30), |lab| holds(lab.node("alpha"), WEB));
    assert!(!holds(lab.node("beta"), WEB));
}

#[test]
fn an_agent_that_lists_promote_runs_as_a_plain_resource() {
    let mut lab = Laboratory::new(Options::new(TWO, 1));
    let group = "  plain:\n    prefer: [alpha]\n    only_preferred: true\n    resources:\n\
        \x20     - \"ocf:heartbeat:Stateful\": {state: /run/lock/stateful}\n";
    let config = with_device(&lab, group);
    lab.found(&config);
    lab.wait_running("plain", "alpha");
    let checked = lab.node("alpha").run("crm", &["check"]);
    let printed = checked.stdout + &checked.stderr;
    assert!(checked.code == 0 && printed.contains("nothing here promotes it"), "{printed}");
    lab.wait("the status warns", Duration::from_secs(30), |lab| {
        lab.node("alpha").run("crm", &["status"]).stdout.contains("never promoted")
    });

    let file = lab.directory.join("observed.yaml");
    for (agent, warns) in [("Stateful", false), ("Dummy", true)] {
        let service =
            format!("services: {{kv: {{agent: \"ocf:heartbeat:{agent}\", kind: observed}}}}\n");
        std::fs::write(&file, config.clone() + &service).expect("written");
        let checked = lab.node("alpha").run("crm", &["check", &file.to_string_lossy()]);
        let printed = checked.stdout + &checked.stderr;
        assert_eq!((checked.code, printed.contains("never reports")), (0, warns), "{printed}");
    }
}
