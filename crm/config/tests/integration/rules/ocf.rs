//! OCF agents without Pacemaker.

use crate::rules::{NODES, errors, warnings};
use crm_config::parse;

#[test]
fn an_ocf_agent_is_managed_only_with_sync_off() {
    let text = |keys: &str| {
        format!("{NODES}fencing: none\nservices: {{kv: {{agent: ocf:heartbeat:{keys}}}}}\n")
    };
    let read = |keys: &str| {
        let cluster = parse(&format!("cluster: x\n{}", text(keys))).unwrap();
        cluster.managed().count()
    };
    assert_eq!(read("redis"), 0);
    assert_eq!(read("redis, sync: off"), 1);
    let loses_writes = |keys| warnings(&text(keys)).concat().contains("can lose acknowledged");
    assert!(loses_writes("Stateful, sync: off") && !loses_writes("redis, sync: off"));
    assert!(
        errors(&text("Stateful, sync: off, max_lag: 1MiB")).concat().contains("cannot be limited")
    );
    assert_eq!(read("redis, sync: off, max_lag: 1MiB"), 1);
    assert_eq!(read("mysql, sync: off"), 1);
    for refused in ["galera, sync: off", "mariadb, sync: off"] {
        assert!(errors(&text(refused)).concat().contains("cannot run the managed service"));
    }
}

#[test]
fn instance_names_are_unique_and_agents_that_need_pacemaker_are_named() {
    let text = |one: &str, other: &str| {
        format!(
            "{NODES}fencing: none\ngroups: {{a: {{resources: [{one}]}}, b: {{resources: [{other}]}}}}\n"
        )
    };
    let named = "ocf:heartbeat:Dummy: {ocf_instance: one}";
    assert!(errors(&text(named, named)).concat().contains("instance name `one` twice"));

    let cluster = parse(&format!("cluster: x\n{}", text(named, "ocf:heartbeat:pingd"))).unwrap();
    assert_eq!(cluster.groups[0].resources[0].id.as_str(), "one");
    assert_eq!(
        cluster.risks.iter().filter(|it| it.what.contains("only with Pacemaker")).count(),
        1
    );
}

#[test]
fn a_managed_mariadb_waits_for_one_standby_only() {
    let text = |keys: &str| {
        let nodes = NODES.replace("}}\n", "}, c: {links: [10.0.0.3, 10.1.0.3]}}\n");
        format!("{nodes}fencing: none\nservices: {{db: {{agent: mysql, datadir: /d, {keys}}}}}\n")
    };
    for keys in ["nodes: [a, b]", "sync: off"] {
        let cluster = parse(&format!("cluster: x\n{}", text(keys))).unwrap();
        assert_eq!(cluster.managed().count(), 1, "{keys}");
    }
    assert!(errors(&text("sync: required")).concat().contains("with `sync: required`"));
}
