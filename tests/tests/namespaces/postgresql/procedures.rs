//! The manual's procedures with the real tools: pgBackRest, `pg_upgrade` and Patroni.

use super::debian::Debian;
use crate::support::{TWO, say};
use crm_collections::SortedSet;
use crm_tests::namespaces::Options;
use crm_tests::postgresql::{LIMIT, Load, PASSWORD, WRITERS, Written, ask};
use std::fs;
use std::time::Instant;

const RESTORE: &str = include_str!("../../../../docs/how-to/restore-postgresql.md");
const UPGRADE: &str = include_str!("../../../../docs/how-to/upgrade-postgresql.md");
const MIGRATE: &str = include_str!("../../../../docs/how-to/migrate-from-patroni.md");

/// The acknowledged rows that this node's server lacks.
fn missing(debian: &Debian, name: &str, written: &Written) -> Written {
    let rows = debian.sql(name, "SELECT n FROM t");
    let rows: SortedSet<u64> = rows.lines().map(|row| row.parse().expect("a number")).collect();
    written.iter().filter(|(n, _)| !rows.contains(n)).map(|(n, at)| (*n, *at)).collect()
}

/// Ends the load, and checks that nothing is lost.
fn end(debian: &Debian, load: Load) -> Written {
    let (written, lost) = load.end(&debian.pair.lab, WRITERS);
    assert!(lost.is_empty(), "acknowledged and lost: {lost:?}");
    written
}

/// Kills the primary's server under load, and waits until the pair is whole with swapped roles.
fn fail_over(debian: &Debian, load: &Load) {
    let pair = &debian.pair;
    let (primary, standby) = pair.wait_for_standby();
    load.wait_for(&pair.lab, 200);
    pair.servers.kill(pair.lab.node(primary));
    pair.lab.wait_running("pg", standby);
    load.wait_for(&pair.lab, 200);
    assert_eq!(pair.wait_for_standby(), (standby, primary));
}

/// Waits until `crm status` reports no problems. As an operator would, it first removes the unacknowledged
/// transactions that a failover has left.
fn wait_healthy(debian: &Debian) {
    for name in TWO {
        debian.run(name, "rm -rf /var/lib/postgresql/*/main.crm/lost-*");
    }
    let status = || debian.pair.lab.node("alpha").run("crm", &["status", "--check"]);
    let begun = Instant::now();
    while status().code != 0 {
        assert!(begun.elapsed() < LIMIT, "{}\n{}", status().stdout, debian.pair.lab.logs());
        debian.pair.lab.beats("alpha", 1);
    }
}

#[test]
#[ignore = "needs pgbackrest: tests/run postgresql"]
fn pgbackrest_restores_to_a_moment_after_two_failovers_and_creates_a_standby() {
    let mut debian = Debian::managed();
    debian.configure_pgbackrest(
        RESTORE.split("```").nth(1).expect("a file").trim_start_matches("ini"),
    );
    debian.follow(RESTORE, "Back up");
    assert_eq!(debian.pair.wait_for_standby(), ("alpha", "beta"));

    let load = Load::start(&debian.pair.lab, &[WRITERS]);
    load.wait_for(&debian.pair.lab, 200);
    debian.pair.lab.power_off("alpha");
    debian.pair.wait_alone("beta");
    debian.boot("alpha");
    fail_over(&debian, &load);
    // This also shows that the WAL which the former primaries had not archived is archived now.
    wait_healthy(&debian);
    // The restore is made on the node that is the standby by then.
    debian.run("alpha", "crm migrate pg beta");
    assert_eq!(debian.pair.wait_for_standby(), ("beta", "alpha"));
    load.wait_for(&debian.pair.lab, 200);
    let before = Instant::now();
    let moment = debian.sql("beta", "SELECT clock_timestamp()");
    debian.sql("beta", "DELETE FROM t");
    load.wait_for(&debian.pair.lab, 100);
    let (written, _) = load.end(&debian.pair.lab, WRITERS);

    debian.follow(&RESTORE.replace("2026-03-01 12:00:00+00", &moment), "Restore");
    assert_eq!(debian.pair.wait_for_standby(), ("alpha", "beta"));
    for name in TWO {
        let missing = missing(&debian, name, &written);
        assert!(
            missing.len() >= 50 && missing.values().all(|at| *at > before),
            "{name}: {missing:?}"
        );
    }
    let restored: Written = written.into_iter().filter(|(_, at)| *at <= before).collect();
    say(format!("all {} rows from before the target are on both nodes", restored.len()));
    wait_healthy(&debian);

    // The backup is four timelines old, so this standby needs the whole archive.
    let line = RESTORE.lines().find(|line| line.starts_with("    copy_command:")).expect("a line");
    let file = debian.pair.lab.node("alpha").etc("cluster.yaml");
    let text = debian.configuration(true).replace("    sync: on", &format!("    sync: on\n{line}"));
    fs::write(file, text).expect("cluster.yaml");
    debian.follow(RESTORE, "Create standbys from the backup");
    // A primary that dies before the change has reached it is restarted in place (R35).
    debian.pair.lab.wait("both servers have the change", LIMIT, |lab| {
        lab.view().is_some_and(|status| status.rollouts.is_empty())
    });
    assert_eq!(debian.pair.wait_for_standby(), ("alpha", "beta"));
    debian
        .run("beta", "grep 'restore command end: completed' /var/log/pgbackrest/main-restore.log");
    let load = Load::start(&debian.pair.lab, &[WRITERS]);
    fail_over(&debian, &load);
    end(&debian, load);
    assert_eq!(missing(&debian, "beta", &restored), Written::new());
    wait_healthy(&debian);
}

#[test]
#[ignore = "needs PostgreSQL 17 from conda-forge: tests/run postgresql"]
fn pg_upgrade_keeps_every_row_and_the_cluster_rebuilds_the_standby() {
    let debian = Debian::managed();
    let system = || debian.pair.service().ledger.expect("a ledger").system;
    let (old_system, load) = (system(), Load::start(&debian.pair.lab, &[WRITERS]));
    fail_over(&debian, &load);
    debian.run("alpha", "crm migrate pg alpha");
    assert_eq!(debian.pair.wait_for_standby(), ("alpha", "beta"));
    wait_healthy(&debian);

    debian.install_version("17");
    debian.follow(UPGRADE, "A major version");
    assert_eq!(debian.pair.wait_for_standby(), ("alpha", "beta"));
    assert_ne!(system(), old_system);
    for name in TWO {
        assert!(debian.sql(name, "SHOW server_version").starts_with("17."));
        debian.run(name, "ln -sfn 17/main /var/lib/postgresql/main");
    }
    fail_over(&debian, &load);
    say(format!("{} inserts acknowledged, none lost", end(&debian, load).len()));
    wait_healthy(&debian);
}

#[test]
#[ignore = "needs patroni, python3-etcd, etcd-server and tini: tests/run postgresql"]
fn a_running_patroni_pair_is_taken_over_without_a_restart() {
    let mut debian =
        Debian::install(Options { beside: vec!["etcd".into()], ..Options::new(TWO, 1) });
    start_patroni(&debian);
    let configuration = debian.configuration(false);
    debian.pair.lab.found(&configuration);
    let lab = &debian.pair.lab;
    fs::write(lab.node("alpha").etc("cluster.yaml"), debian.configuration(true))
        .expect("cluster.yaml");
    let started = || {
        TWO.iter()
            .map(|name| debian.sql(name, "SELECT pg_postmaster_start_time()"))
            .collect::<Vec<_>>()
    };
    let (before, load) = (started(), Load::start(lab, &["10.77.0.1", "10.77.0.2"]));
    load.wait_for(lab, 100);

    let since = Instant::now();
    debian.follow(MIGRATE, "Take over");
    assert_eq!(debian.pair.wait_for_standby(), ("alpha", "beta"));
    say(format!("the longest pause of the writes was {:.2?}", load.gap(since)));
    assert_eq!(started(), before);
    assert_eq!(debian.sql("alpha", "SELECT slot_name FROM pg_replication_slots"), "crm_beta");
    wait_healthy(&debian);

    // Each node has to work in both roles with the files that Patroni has left.
    fail_over(&debian, &load);
    fail_over(&debian, &load);
    say(format!("{} inserts acknowledged, none lost", end(&debian, load).len()));
    wait_healthy(&debian);
}

/// Patroni starts alpha's database, and makes a synchronous standby on beta.
fn start_patroni(debian: &Debian) {
    let lab = &debian.pair.lab;
    let etcd = format!("{}:2379", lab.address("etcd", 0));
    debian.run("etcd", &format!(
        "cd {}; etcd --enable-v2 --listen-client-urls http://{etcd} --advertise-client-urls http://{etcd} >log 2>&1 &",
        lab.node("etcd").disk.display()
    ));
    debian.run("alpha", "pg_ctlcluster 15 main stop");
    debian.run("beta", "find /var/lib/postgresql/15/main -mindepth 1 -delete");
    for (name, ready) in [("alpha", "Leader"), ("beta", "Sync Standby")] {
        let own = lab.address(name, 0);
        let configuration = format!(
            "scope: 15-main
name: {name}
restapi: {{listen: '{own}:8008', connect_address: '{own}:8008'}}
etcd: {{host: '{etcd}'}}
watchdog: {{mode: 'off'}}
bootstrap:
  dcs: {{loop_wait: 2, synchronous_mode: true, postgresql: {{use_pg_rewind: true}}}}
postgresql:
  listen: '*:5432'
  connect_address: '{own}:5432'
  use_unix_socket: true
  data_dir: /var/lib/postgresql/15/main
  config_dir: /etc/postgresql/15/main
  bin_dir: /usr/lib/postgresql/15/bin
  pgpass: /var/lib/postgresql/15-main.pgpass
  basebackup: {{checkpoint: fast}}
  parameters: {{unix_socket_directories: /var/run/postgresql}}
  authentication: {{superuser: {{username: postgres}}, replication: {{username: replicator, password: {PASSWORD}}}}}
"
        );
        fs::write(lab.node(name).disk.join("etc-patroni/config.yml"), configuration)
            .expect("a file");
        debian.run(name, "
            echo 'host replication replicator 10.77.0.0/16 md5' >>/etc/postgresql/15/main/pg_hba.conf
            su - postgres -c 'tini -s -- sh -c \"patroni /etc/patroni/config.yml & echo \\$! >/run/postgresql/patroni.pid; \
                exec sleep 1800\" >/var/log/postgresql/patroni.log 2>&1 &'");
        lab.wait(ready, LIMIT, |lab| {
            ask(lab, &own, "SELECT 1").is_ok()
                && lab
                    .node(name)
                    .run("env", &["-i", "patronictl", "-c", "/etc/patroni/config.yml", "list"])
                    .stdout
                    .contains(ready)
        });
    }
}
