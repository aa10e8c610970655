//! A pair with a large database under pgbench, on disks of a limited size.

use super::{PASSWORD, Pair, WRITERS};
use crate::namespaces::{Disk, Options};
use crm_api::replication::can_take_over;
use std::path::PathBuf;
use std::time::{Duration, Instant};

const NODES: [&str; 2] = ["alpha", "beta"];
const LONGEST: Duration = Duration::from_secs(3600);

pub struct LargePair {
    disks: [Disk; 2],
    pub pair: Pair,
}

impl LargePair {
    /// Alpha serves a database of `size` MB, and beta has no copy yet. Each disk is a file of twice that size and 800 MB.
    #[must_use]
    pub fn new(size: u64) -> LargePair {
        let mut pair = Pair::without_database(Options::new(&NODES, 1));
        let disks = NODES.map(|name| Disk::ext4(&pair.lab.node(name).disk, 2 * size + 800));
        for (name, disk) in NODES.iter().zip(&disks) {
            mount(&pair, name, disk);
        }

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

        pair.found(&pair.protection_yaml(), &["timeouts: {status: 30s}"]);
        pair.lab.wait("both nodes have reported", LONGEST, |_| pair.service().copies.len() == 2);
        start_pgbench(&pair, "alpha", "10.77.0.1");
        LargePair { disks, pair }
    }

    /// Times a plain `pg_basebackup` to beta, and removes its result.
    pub fn plain_copy(&self) -> Duration {
        let command = format!(
            "PGPASSWORD={PASSWORD} pg_basebackup -c fast -h 10.77.0.1 -U replicator -D plain"
        );
        let took = timed(&self.pair, "beta", &command);
        timed(&self.pair, "beta", "rm -r plain; sync -f .");
        took
    }

    /// Makes beta a standby, and returns the time until its copy was in place.
    pub fn first_copy(&self) -> Duration {
        let pair = &self.pair;
        pair.lab.node("alpha").crm(&["service", "init", "pg", "--yes", "--no-wait"]);
        let begun = Instant::now();
        pair.lab.wait("the copy is in place", LONGEST, |_| {
            path(pair, "beta", "main/standby.signal").exists()
        });
        let copied = begun.elapsed();
        pair.lab
            .wait("beta is in sync", LONGEST, |_| can_take_over(&pair.service(), &"beta".into()));
        pair.wait_for_standby();
        copied
    }

    /// Fills alpha's disk to at least 70 %.
    pub fn fill_primary_disk(&self) {
        self.pair.shell(
            "alpha",
            "set -- $(df --output=used,avail . | tail -1); more=$((($1 + $2) * 7 / 10 - $1)); \
             [ $more -le 0 ] || fallocate -l ${more}K filler",
        );
    }

    /// Alpha loses power after a commit that never reaches beta. Beta takes over, and gets the load.
    pub fn lose_primary(&self) {
        let pair = &self.pair;
        let sender = pair.sql("alpha", "SELECT pid FROM pg_stat_replication");
        pair.shell("alpha", &format!("kill -STOP {sender}"));
        pair.sql("alpha", "SET synchronous_commit = local; INSERT INTO t VALUES (1)");
        pair.lab.power_off("alpha");
        pair.wait_alone("beta");
        start_pgbench(pair, "beta", WRITERS);
    }

    /// Boots alpha, and returns the time until it could take over again.
    pub fn rejoin(&mut self) -> Duration {
        let pair = &mut self.pair;
        pair.power_on("alpha");
        mount(pair, "alpha", &self.disks[0]);
        let begun = Instant::now();
        pair.lab.node_mut("alpha").start_daemon(&[]);
        pair.lab
            .wait("alpha is in sync", LONGEST, |_| can_take_over(&pair.service(), &"alpha".into()));
        begun.elapsed()
    }
}

fn mount(pair: &Pair, name: &str, disk: &Disk) {
    let command = format!("mount {} {}", disk.device.display(), pair.servers.home);
    pair.servers.as_root(pair.lab.node(name), &command);
}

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
