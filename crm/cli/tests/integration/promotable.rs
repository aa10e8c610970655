//! An OCF agent with roles under real daemons. The agent is a stand-in that keeps its role in a file.

use crate::support::{Machine, said};

/// It gives no score while `stale` exists, and neither demotes nor stops while `deaf` exists.
const AGENT: &str = r#"#!/bin/sh
cd "$OCF_ROOT/.."
case $1 in start | promote | demote | stop) printf '%s ' $1 >>calls;; esac
case $1 in
start) [ "$OCF_RESKEY_colour $(crm_node -n)" = "red $(uname -n)" ] && echo 0 >role;;
notify) crm_attribute -n told -v $OCF_RESKEY_CRM_meta_notify_type-$OCF_RESKEY_CRM_meta_notify_operation;;
promote) [ "$(crm_attribute -n told -G -q)" = pre-promote ] && echo 8 >role;;
demote) [ -e deaf ] || echo 0 >role;;
stop) [ -e deaf ] || rm -f role;;
monitor)
    if [ -e stale ]; then crm_master -D; else $HA_SBIN_DIR/crm_master -l reboot -v 10; fi
    exit $(cat role || echo 7);;
*) exit 3;;
esac
"#;

/// The group runs on alpha.
fn pair(copies: &str) -> (Machine, Machine) {
    let (alpha, beta) = Machine::pair("  web: {resources: [ocf:test:switch]}\n", false);
    for machine in [&alpha, &beta] {
        machine.program("ocf/resource.d/test/roles", AGENT);
    }
    let group = format!(
        "  db:\n    prefer: [alpha]\n    resources:\n      \
         - promotable: {{agent: ocf:test:roles, copies: {copies}, colour: red, timeouts: {{start: 12s}}}}\n"
    );
    alpha.write("etc/cluster.yaml", &(read(&alpha, "etc/cluster.yaml") + &group));
    succeed(&alpha, &["apply", "--yes"]);
    alpha.wait_for("db", "running  alpha");
    (alpha, beta)
}

fn read(machine: &Machine, file: &str) -> String {
    std::fs::read_to_string(machine.home.join(file)).unwrap_or_default()
}

fn succeed(machine: &Machine, words: &[&str]) {
    let output = machine.crm(words);
    assert!(output.status.success(), "{}", said(&output));
}

#[test]
fn a_move_leaves_a_replica_and_a_copy_without_a_score_is_not_promoted() {
    let (alpha, beta) = pair("each-node");
    succeed(&alpha, &["migrate", "db", "beta"]);
    assert_eq!(read(&beta, "calls"), "start promote ");
    alpha.write("stale", "");
    let refused = said(&alpha.crm(&["migrate", "db", "alpha"]));
    assert!(refused.contains("no promotion score"), "{refused}");
    beta.wait("its promotion", |beta| read(beta, "role") == "8\n");
    assert_eq!(read(&alpha, "calls"), "start promote demote ");
    assert_eq!([read(&alpha, "role"), read(&beta, "role")], ["0\n", "8\n"]);
}

#[test]
fn the_only_copy_is_stopped_for_a_move_and_a_stop_without_effect_fails() {
    let (alpha, beta) = pair("one");
    succeed(&alpha, &["migrate", "db", "beta"]);
    beta.write("deaf", "");
    assert!(!alpha.crm(&["migrate", "db", "alpha"]).status.success());
    alpha.wait_for("db", "stop failed");
    assert_eq!(read(&alpha, "calls"), "start promote demote stop ");
    beta.remove("deaf");
    succeed(&alpha, &["clear", "db"]);
}

#[test]
fn check_refuses_an_agent_that_compares_copies_between_nodes() {
    let machine = Machine::start("  web: {resources: [ocf:test:switch]}\n");
    let config = read(&machine, "etc/cluster.yaml");
    for (parameters, wanted) in [
        ("agent: ocf:heartbeat:pgsqlms, copies: each-node", "compares the copies"),
        ("agent: vip, copies: one", "ocf:PROVIDER:NAME"),
        ("agent: ocf:test:switch", "needs `copies`"),
    ] {
        machine.write(
            "etc/cluster.yaml",
            &format!("{config}  db: {{resources: [{{promotable: {{{parameters}}}}}]}}\n"),
        );
        let output = machine.crm(&["check"]);
        assert!(!output.status.success() && said(&output).contains(wanted), "{}", said(&output));
    }
}
