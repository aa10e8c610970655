//! A new copy of a MariaDB replica, against `mariadb-backup` through a pipe with its prepare. Both
//! end with a flush, and a client writes meanwhile.

use super::servers::MARIADB;
use super::{Pair, ours};
use crate::table::{Table, median};
use std::time::{Duration, Instant};

const LIMIT: Duration = Duration::from_secs(900);
const PIPE: &str = "cd /run/lock/mysql; mkdir piped; \
    mariadb-backup --no-defaults --backup --stream=xbstream --socket=$PWD/socket 2>log \
    | mbstream -x -C piped; \
    mariadb-backup --no-defaults --prepare --target-dir=$PWD/piped 2>log; sync -f piped";

pub(crate) fn measure(rounds: usize, table: &mut Table) {
    let rows = |count: u32| {
        let columns = "seq AS n, RANDOM_BYTES(900) AS b";
        format!("CREATE TABLE large (PRIMARY KEY (n)) SELECT {columns} FROM seq_1_to_{count};")
    };
    let tables = String::from_iter((0..5000).map(|n| format!("CREATE TABLE t{n} (n INT);\n")));
    let sizes = [("150 MB", rows(150_000)), ("1.5 GB", rows(1_500_000)), ("5,000 tables", tables)];
    for (size, statements) in sizes {
        let pair = Pair::start(MARIADB, ours::MANAGER);
        let file = pair.lab.directory.join("fill.sql");
        // The first copy brings them to the replica.
        std::fs::write(&file, format!("SET sql_log_bin = 0; USE shop; {statements}"))
            .expect("a file");
        let mut fill = pair.lab.node("alpha").command("sh");
        let filled = fill.args(["-c", &pair.script(&format!("ask 'source {}'", file.display()))]);
        assert!(filled.status().is_ok_and(|it| it.success()));

        let (mut piped, mut copied, mut rejoined, mut waits) = (vec![], vec![], vec![], vec![]);
        for _ in 0..rounds {
            pair.shell("beta", "rm -rf /run/lock/mysql/data/.crm/old-*");
            pair.shell("alpha", "rm -rf /run/lock/mysql/piped; sync");
            pair.client().longest_gap(Instant::now(), || {
                let began = Instant::now();
                pair.shell("alpha", PIPE);
                piped.push(began.elapsed());
            });
            (ours::MANAGER.wait_ready)(&pair, "beta");
            waits.push(pair.client().longest_gap(Instant::now(), || {
                let began = Instant::now();
                copied.push(copy(&pair));
                (ours::MANAGER.wait_ready)(&pair, "beta");
                rejoined.push(began.elapsed());
            }));
        }
        table.times(&format!("MariaDB, {size}: a pipe"), &piped, None);
        table.times("  crm's copy", &copied, Some(median(&piped).mul_f64(1.3)));
        table.times("  from the command until the replica can take over", &rejoined, None);
        table.times("  the longest wait of a write", &waits, Some(Duration::from_secs(2)));
    }
}

/// Returns for how long the unfinished copy has existed.
fn copy(pair: &Pair) -> Duration {
    let unfinished = pair.lab.node("beta").disk.join("database/data/.crm/new");
    pair.lab.node("alpha").crm(&["service", "rejoin", "db", "beta", "--yes", "--no-wait"]);
    pair.lab.wait("the copy begins", LIMIT, |_| unfinished.exists());
    let began = Instant::now();
    pair.lab.wait("the copy ends", LIMIT, |_| !unfinished.exists());
    began.elapsed()
}
