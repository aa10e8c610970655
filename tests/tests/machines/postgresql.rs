//! The pair of docs/layouts/postgresql.md on Debian's own clusters, booted by systemd, with real
//! loss of power.

use std::time::{Duration, Instant};

use crm_tests::machines::package::Package;
use crm_tests::machines::{Laboratory, Machine, Specification};

use crate::minimal_nodes::IS_READY;
use crate::pair::CLUSTER;

/// A copy, a recovery or a rewind on an emulated processor.
const LONG: Duration = Duration::from_secs(600);
const MANUAL: &str = include_str!("../../../docs/layouts/postgresql.yaml");

/// What the manual has an administrator type on both nodes. An emulated standby can need more than
/// the usual 5 s to answer.
const PREPARE: &str = "v=$(ls /etc/postgresql) && cd /etc/postgresql/$v/main && \
    pg_conftool $v main set listen_addresses '*' && \
    pg_conftool $v main set wal_receiver_timeout 30s && \
    echo 'host all,replication replicator 10.9.0.0/24 scram-sha-256' >>pg_hba.conf && \
    pg_ctlcluster $v main reload && echo manual >start.conf && systemctl daemon-reload && \
    su - postgres -c 'umask 077; echo \"*:*:*:replicator:secret\" >.pgpass'";
const PSQL: &str = "PGPASSWORD=secret /usr/lib/postgresql/*/bin/psql -XAtq \
    'host=10.9.0.100 user=replicator dbname=postgres sslmode=disable connect_timeout=10 keepalives_idle=2 tcp_user_timeout=5000'";

#[test]
#[ignore = "long: about ten minutes; tests/run machines-long"]
fn a_debian_pair_survives_a_power_cut_of_the_primary_and_of_both() {
    let mut lab = Laboratory::new().unwrap();
    let package = Package::built(&lab).unwrap();
    let mut nodes = ["alpha", "beta"].map(|name| {
        lab.machine(&Specification::postgresql(name).with_shared_disk(package.disk())).unwrap()
    });
    boot(&mut nodes);
    for node in &mut nodes {
        package.install(node, "/dev/vdb").unwrap();
        node.ok(PREPARE).unwrap();
    }
    let [alpha, beta] = &mut nodes;
    set_up(alpha, beta);
    alpha.until(IS_READY, LONG).unwrap();

    let insert = format!("{PSQL} -c \"INSERT INTO t VALUES ($n)\" && echo $n >>/run/acknowledged");
    beta.spawn(&format!("for n in $(seq 5000); do {insert}; sleep 0.5; done")).unwrap();
    wait_for_writes(beta);
    alpha.power_cut().unwrap();
    let cut = Instant::now();
    wait_for_writes(beta);
    println!("three more writes after the power cut: {:.1} s", cut.elapsed().as_secs_f32());
    alpha.power_on().unwrap();
    alpha.wait_running().unwrap();
    wait_in_sync(beta, "alpha");

    let acknowledged = beta.ok("cat /run/acknowledged").unwrap();
    nodes.iter_mut().for_each(|node| node.power_cut().unwrap());
    boot(&mut nodes);
    let [alpha, beta] = &mut nodes;
    wait_in_sync(beta, "alpha");
    beta.until("crm migrate pg alpha", LONG).unwrap();
    wait_in_sync(alpha, "beta");
    let rows = alpha.until(&format!("{PSQL} -c 'SELECT n FROM t'"), LONG).unwrap();
    let lost: Vec<&str> =
        acknowledged.lines().filter(|n| !rows.lines().any(|row| row == *n)).collect();
    assert!(lost.is_empty(), "acknowledged and lost: {lost:?}");
    println!("{} rows acknowledged, none lost", acknowledged.lines().count());
}

fn boot(nodes: &mut [Machine]) {
    nodes.iter_mut().for_each(|node| node.power_on().unwrap());
    nodes.iter_mut().for_each(|node| node.wait_running().unwrap());
}

fn set_up(alpha: &mut Machine, beta: &mut Machine) {
    let version = alpha.ok("ls /etc/postgresql").unwrap().trim().to_owned();
    beta.ok(&format!("pg_ctlcluster {version} main stop")).unwrap();
    let role = "CREATE ROLE replicator LOGIN SUPERUSER REPLICATION PASSWORD 'secret'; CREATE TABLE t (n int)";
    alpha.until(&format!("echo \"{role}\" | su - postgres -c psql"), LONG).unwrap();
    let (_, service) = MANUAL.split_once("services:").unwrap();
    let slow = "interval: 10s\n    timeouts: {status: 2m}";
    let service = crm_tests::layouts::without_uplink(service)
        .replace("192.0.2.", "10.9.0.")
        .replace("/15/", &format!("/{version}/"))
        .replace("sync: on", slow);
    let write = format!("printf '%s' '{CLUSTER}services:{service}' >/etc/crm/cluster.yaml");
    alpha.ok(&format!("{write} && crm init && systemctl start crmd")).unwrap();
    let keys = alpha.ok("cat /etc/crm/authkeys").unwrap();
    beta.ok(&format!("umask 077; printf '%s' '{keys}' >/etc/crm/authkeys")).unwrap();
    beta.ok("crm join 10.9.0.1 && systemctl start crmd && sync").unwrap();

    let first = alpha.run_within("crm service init pg --yes", LONG).unwrap();
    assert!(first.code == 3 && first.text.contains("restart the server"), "{first:?}");
    alpha.ok(&format!("pg_ctlcluster {version} main restart && sync")).unwrap();
    println!("{}", alpha.until("crm service init pg --yes --no-wait", LONG).unwrap());
    wait_in_sync(alpha, "beta");
}

fn wait_in_sync(primary: &mut Machine, standby: &str) {
    let ready = format!(
        "grep -q '{standby} *standby .*  in sync' /run/seen && ! crm status | grep 'does not vote'"
    );
    let seen =
        primary.until(&format!("sleep 2; crm service status pg | tee /run/seen; {ready}"), LONG);
    println!("{}", seen.unwrap());
}

fn wait_for_writes(node: &mut Machine) {
    let count = "cat /run/acknowledged 2>/dev/null | wc -l";
    let before: u64 = node.ok(count).unwrap().trim().parse().unwrap();
    node.until(&format!("[ $({count}) -ge {} ]", before + 3), LONG).unwrap();
}
