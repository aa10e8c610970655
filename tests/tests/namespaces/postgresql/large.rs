//! Measures a large database under pgbench: its first copy, and the return of an old primary whose disk is 70 % full.
//!
//! `CRM_POSTGRESQL_MB` is the size of the database (default 300). Each node's disk is a file of twice that size and 800 MB.

use crate::support::{TWO, say};
use crm_api::replication::can_take_over;
use crm_tests::namespaces::{Disk, Options};
use crm_tests::postgresql::{PASSWORD, Pair, WRITERS};
use std::path::PathBuf;
use std::time::{Duration, Instant};

const LONGEST: Duration = Duration::from_secs(3600);
/// The first copy may take this many times as long as a plain `pg_basebackup`.
const GOAL: f64 = 1.1;
/// In a smaller database, the agent's fixed second outweighs the copy.
const GOAL_FROM_MB: u64 = 2000;

fn path(pair: &Pair, name: &str, file: &str) -> PathBuf {
    format!("/proc/{}/root{}/{file}", pair.lab.process_of(name), pair.servers.home).into()
}

/// Runs a command that may take longer than the laboratory allows.
fn timed(pair: &Pair, name: &str, command: &str) -> Duration {
    let begun = Instant::now();
    pair.shell(
        name,
        &format!("rm -f ended; (set +e; {command}; echo $? >code; mv code ended) >output 2>&1 &"),
    );
    pair.lab.wait(command, LONGEST, |_| path(pair, name, "ended").exists());
    let took = begun.elapsed();
    assert_eq!(pair.shell(name, "cat ended"), "0", "{}", pair.shell(name, "tail output"));
    took
}

/// A fixed rate gives both copies the same load.
fn start_pgbench(pair: &Pair, name: &str, host: &str) {
    let command = format!(
        "PGPASSWORD={PASSWORD} pgbench -n -c 4 -R 200 -T 3600 -h {host} -U replicator postgres"
    );
    pair.shell(name, &format!("{command} >pgbench.log 2>&1 &"));
}

#[test]
#[ignore = "a measurement: tests/run postgresql"]
fn the_first_copy_is_as_fast_as_pg_basebackup_and_an_old_primary_rejoins_on_a_full_disk() {
    let size: u64 =
        std::env::var("CRM_POSTGRESQL_MB").map_or(300, |it| it.parse().expect("a number"));
    let mut pair = Pair::machines(Options::new(TWO, 1));
    let disks = ["alpha", "beta"].map(|name| Disk::ext4(&pair.lab.node(name).disk, 2 * size + 800));
    let mount = |pair: &Pair, at: usize| {
        let command = format!("mount {} {}", disks[at].device.display(), pair.servers.home);
        pair.servers.as_root(pair.lab.node(TWO[at]), &command);
    };
    (0..2).for_each(|at| mount(&pair, at));
    pair.install("--data-checksums --wal-segsize=16");
    pair.sql(
        "alpha",
        &format!("ALTER SYSTEM SET max_wal_size = '{}MB'", (size / 5).clamp(96, 1024)),
    );
    pair.shell("alpha", "pg_ctl reload");
    // One unit of pgbench's scale is 15 MB.
    timed(
        &pair,
        "alpha",
        &format!("pgbench -i -I dtGvp -s {} postgres && psql -c CHECKPOINT", size.div_ceil(15)),
    );
    say(format!(
        "database: {}",
        pair.sql("alpha", "SELECT pg_size_pretty(pg_database_size('postgres'))")
    ));
    pair.found(&pair.devices(), &["timeouts: {status: 30s}"]);
    pair.lab.wait("both nodes have reported", LONGEST, |_| pair.service().copies.len() == 2);
    start_pgbench(&pair, "alpha", "10.77.0.1");

    // The first run fills the caches, as the second one does for the agent.
    let plain = [(); 2].map(|()| {
        let took = timed(
            &pair,
            "beta",
            &format!(
                "PGPASSWORD={PASSWORD} pg_basebackup -c fast -h 10.77.0.1 -U replicator -D plain"
            ),
        );
        timed(&pair, "beta", "rm -r plain; sync -f .");
        took
    });
    pair.lab.node("alpha").crm(&["service", "init", "pg", "--yes", "--no-wait"]);
    let begun = Instant::now();
    pair.lab.wait("the copy is in place", LONGEST, |_| {
        path(&pair, "beta", "main/standby.signal").exists()
    });
    let copied = begun.elapsed();
    pair.lab.wait("beta is in sync", LONGEST, |_| can_take_over(&pair.service(), &"beta".into()));
    let ratio = copied.div_duration_f64(plain[1]);
    say(format!(
        "pg_basebackup: {plain:.1?}; first copy: {copied:.1?}, {ratio:.2} times the second; in sync after {:.1?}",
        begun.elapsed()
    ));
    pair.wait_whole();

    let full = || pair.shell("alpha", "df --output=pcent . | tail -1");
    pair.shell(
        "alpha",
        "set -- $(df --output=used,avail . | tail -1); more=$((($1 + $2) * 7 / 10 - $1)); \
        [ $more -le 0 ] || fallocate -l ${more}K filler",
    );
    let (was_full, directory) = (full(), pair.shell("alpha", "stat -c %i main"));
    // This commit never reaches the standby.
    let sender = pair.sql("alpha", "SELECT pid FROM pg_stat_replication");
    pair.shell("alpha", &format!("kill -STOP {sender}"));
    pair.sql("alpha", "SET synchronous_commit = local; INSERT INTO t VALUES (1)");
    pair.lab.power_off("alpha");
    pair.wait_alone("beta");
    start_pgbench(&pair, "beta", WRITERS);
    pair.power_on("alpha");
    mount(&pair, 0);
    let begun = Instant::now();
    pair.lab.node_mut("alpha").start_daemon(&[]);
    pair.lab.wait("alpha is in sync", LONGEST, |_| can_take_over(&pair.service(), &"alpha".into()));
    let kept = pair.shell("alpha", "du -sh main.crm/lost-*.wal");
    say(format!("rejoin on a disk that is {was_full} full: {:.1?}; kept: {kept}", begun.elapsed()));
    assert_eq!(pair.shell("alpha", "stat -c %i main"), directory, "it was copied, not rewound");
    assert!(pair.service().copies[&"alpha".into()].lost > 0);
    assert!(ratio <= GOAL || size < GOAL_FROM_MB, "the first copy took {ratio:.2} times as long");
}
