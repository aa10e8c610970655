//! Patroni in synchronous mode, with the shortest times that its manual allows, and etcd on a third machine. It has no address
//! of its own, so clients try both nodes.

use super::{Manager, wait_primary};
use crate::setup::other;
use crm_tests::namespaces::IpmiBoards;
use crm_tests::postgresql::{PASSWORD, Pair, Servers};

pub(super) const MANAGER: Manager = Manager {
    name: "Patroni",
    addresses: &["10.77.0.1", "10.77.0.2"],
    found,
    wait_whole: |pair| {
        wait_primary(pair, |node| {
            pair.sql(node, "SELECT sync_state FROM pg_stat_replication") == "sync"
                && api(pair, node, "cluster").contains("sync_standby")
        })
    },
    switch_to: |pair, node| {
        let request =
            format!(r#"switchover -d '{{"leader": "{}", "candidate": "{node}"}}'"#, other(node));
        let answer = api(pair, other(node), &request);
        assert!(answer.contains("Successfully"), "{answer}");
    },
    boot: |pair, node| {
        pair.power_on(node);
        start(pair, node);
    },
};

fn found(pair: &mut Pair, _: &IpmiBoards) {
    let (etcd, url) =
        (pair.lab.node("etcd"), format!("http://{}:2379", pair.lab.address("etcd", 0)));
    pair.servers.as_root(etcd, &format!(
        "cd {}; etcd --enable-v2 --listen-client-urls {url} --advertise-client-urls {url} >log 2>&1 &",
        etcd.disk.display()
    ));
    pair.shell("alpha", "pg_ctl stop");
    start(pair, "alpha");
    wait_primary(pair, |node| api(pair, node, "cluster").contains("leader"));
    start(pair, "beta");
}

fn api(pair: &Pair, node: &str, request: &str) -> String {
    pair.shell(
        node,
        &format!(
            "curl -s --noproxy '*' -m 60 http://{}:8008/{request} || true",
            pair.lab.address(node, 0)
        ),
    )
}

fn start(pair: &Pair, node: &str) {
    let (own, etcd) = (pair.lab.address(node, 0), pair.lab.address("etcd", 0));
    let Servers { home, programs } = &pair.servers;
    let login = format!("{{username: replicator, password: {PASSWORD}}}");
    // Patroni would override this setting, and drop a slot that it does not know.
    let is_logical =
        !pair.shell(node, "grep -s ^wal_level=logical main/postgresql.conf || true").is_empty();
    let level = if is_logical { "logical" } else { "replica" };
    let configuration = format!(
        "scope: bench
name: {node}
restapi: {{listen: '{own}:8008', connect_address: '{own}:8008'}}
etcd: {{host: '{etcd}:2379'}}
watchdog: {{mode: 'off'}}
bootstrap:
  dcs:
    ttl: 20
    loop_wait: 1
    retry_timeout: 3
    synchronous_mode: true
    ignore_slots: [{{type: logical}}]
    postgresql: {{use_pg_rewind: true, parameters: {{wal_level: {level}}}}}
postgresql:
  listen: '{own}:5432'
  connect_address: '{own}:5432'
  data_dir: {home}/main
  bin_dir: {programs}
  pgpass: {home}/patroni.pgpass
  basebackup: {{checkpoint: fast}}
  authentication: {{superuser: {login}, replication: {login}}}
"
    );
    std::fs::write(pair.lab.node(node).disk.join("postgresql/patroni.yml"), configuration)
        .expect("patroni.yml");
    // Patroni waits until a stopped server is reaped. The first process of a node reaps nothing, so `tini` does.
    pair.shell(
        node,
        &format!(
            "env -i HOME={home} PATH=/usr/bin:/bin tini -s patroni patroni.yml >>patroni.log 2>&1 &"
        ),
    );
}
