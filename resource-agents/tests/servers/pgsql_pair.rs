//! `pgsql` with roles: two real servers that swap roles, on the loopback interface of a private
//! network.

use crm_collections::SortedSet;
use std::fs;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use crate::common::{Answer, Resource, isolated, tool, wait_for};
use crate::pgsql::{as_postgres, database, freeze, instance, pid, sql, version};

const PORTS: [(&str, &str); 2] = [("a", "5501"), ("b", "5502")];
pub(crate) const PASSWORD: &str = "very-secret";

/// A primary `a` and its standby `b`, which the agent has copied.
pub(crate) struct Pair<'a> {
    directory: &'a Path,
}

impl<'a> Pair<'a> {
    pub(crate) fn new(directory: &'a Path) -> Pair<'a> {
        let pair = Pair::without_standby(directory, "");
        pair.node("b", "a").run("start").ok();
        pair.streams("b", "a");
        pair
    }

    /// `a` runs with these further settings, and `b` has an empty directory.
    pub(crate) fn without_standby(directory: &'a Path, more: &str) -> Pair<'a> {
        tool("ip link set lo up");
        // An automatic ANALYZE would count as one more lost transaction.
        let settings = "listen_addresses='127.0.0.1'\nwal_log_hints=on\nwal_retrieve_retry_interval=500ms\n\
                        wal_keep_size=256MB\nautovacuum=off\npassword_encryption='scram-sha-256'";
        let datadir = database(directory, "a", &format!("{settings}\n{more}"));
        let rules = "local all postgres trust\nhost all all 127.0.0.1/32 scram-sha-256\n\
                     host replication all 127.0.0.1/32 scram-sha-256\n";
        fs::write(datadir.join("pg_hba.conf"), rules).expect("rules");
        fs::create_dir(directory.join("b")).expect("directory");
        let passfile = directory.join("passfile");
        fs::write(&passfile, format!("*:*:*:replicator:{PASSWORD}\n")).expect("passwords");
        fs::set_permissions(&passfile, fs::Permissions::from_mode(0o600)).expect("mode");
        tool(&format!("chown postgres {} {}", directory.join("b").display(), passfile.display()));
        tool(&format!("chmod 700 {}", directory.join("b").display()));
        let pair = Pair { directory };
        pair.node("a", "a").run("start").ok();
        for statement in [
            format!("CREATE ROLE replicator LOGIN REPLICATION PASSWORD '{PASSWORD}'").as_str(),
            match version() {
                15.. => "GRANT pg_monitor, pg_checkpoint TO replicator",
                _ => "ALTER ROLE replicator SUPERUSER",
            },
            "GRANT EXECUTE ON FUNCTION pg_ls_dir(text, boolean, boolean), pg_stat_file(text, boolean), \
             pg_read_binary_file(text), pg_read_binary_file(text, bigint, bigint, boolean) TO replicator",
            "CREATE TABLE t (n int PRIMARY KEY)",
            "INSERT INTO t SELECT generate_series(1, 1000)",
        ] {
            pair.sql("a", statement);
        }
        // It is the primary already; its slots are made.
        pair.node("a", "a").run("promote").ok();
        pair
    }

    /// The agent on this node, as the daemon calls it while `primary` has that role.
    pub(crate) fn node(&self, name: &'static str, primary: &str) -> Resource {
        let port = PORTS.iter().find(|(node, _)| *node == name).expect("a node").1;
        instance(self.directory, name, &self.datadir(name), port)
            .with("node", name)
            .with("role_primary", primary)
            .with("peers", "a=127.0.0.1:5501 b=127.0.0.1:5502")
            .with("replicator", "replicator")
            .with("passfile", &self.directory.join("passfile").display().to_string())
    }

    pub(crate) fn datadir(&self, name: &str) -> PathBuf {
        self.directory.join(name)
    }

    pub(crate) fn sql(&self, name: &str, statement: &str) -> String {
        let port = PORTS.iter().find(|(node, _)| *node == name).expect("a node").1;
        sql(self.directory, port, statement)
    }

    #[track_caller]
    pub(crate) fn streams(&self, name: &'static str, primary: &str) {
        wait_for("a standby that streams", || {
            self.node(name, primary).run("status").ok().has_line("attribute streams yes")
        });
    }

    /// As when the machine loses power.
    pub(crate) fn kill(&self, name: &'static str, primary: &str) {
        let server = pid(&self.node(name, primary).run("status"));
        // A stopped server makes no new children and reaps none.
        // A child that has ended keeps its pid until the server ends, so the server is killed last.
        freeze(&server);
        let children = tool(&format!("pgrep -P {server}")).replace('\n', " ");
        tool(&format!("kill -9 {children} {server}"));
        wait_for("its end", || self.node(name, primary).run("status").code == 7);
    }

    pub(crate) fn rows(&self, name: &str) -> SortedSet<i32> {
        self.sql(name, "SELECT n FROM t")
            .lines()
            .map(|line| line.parse().expect("a number"))
            .collect()
    }

    fn wait_for_inserts(&self, name: &str) {
        let wanted = self.rows(name).len() + 5;
        wait_for("five more rows", || self.rows(name).len() >= wanted);
    }

    /// What `a` commits and `b` never gets.
    pub(crate) fn diverge(&self) {
        let sender = self.sql("a", "SELECT pid FROM pg_stat_replication");
        tool(&format!("kill -STOP {sender}"));
        for number in 2001..=2005 {
            self.sql("a", &format!("INSERT INTO t VALUES ({number})"));
        }
        self.kill("a", "a");
    }
}

pub(crate) fn attribute(answer: &Answer, name: &str) -> String {
    let start = format!("attribute {name} ");
    let line = answer.lines.iter().find_map(|line| line.strip_prefix(&start));
    line.unwrap_or_else(|| panic!("no {name} in {answer:#?}")).to_owned()
}

/// Inserts through whichever server takes writes, and returns what was acknowledged and the longest gap.
fn write(end: &AtomicBool) -> (SortedSet<i32>, Duration) {
    let mut acknowledged = SortedSet::new();
    let begun = Instant::now();
    let (mut last, mut gap) = (begun, Duration::ZERO);
    let to = format!(
        "host=127.0.0.1,127.0.0.1 port=5501,5502 user=writer password={PASSWORD} dbname=postgres connect_timeout=2 \
         target_session_attrs=read-write"
    );
    for number in 10_000.. {
        // A test that has failed never sets `end`.
        if end.load(Ordering::Relaxed) || begun.elapsed() > Duration::from_secs(300) {
            break;
        }
        let statement = format!("INSERT INTO t VALUES ({number})");
        let output =
            as_postgres("psql", &["-XAtqw", "-d", &to, "-c", &statement]).output().expect("psql");
        if output.status.success() {
            acknowledged.insert(number);
            gap = gap.max(last.elapsed());
            last = Instant::now();
        }
    }
    (acknowledged, gap)
}

#[test]
#[ignore = "needs postgresql: tests/run namespaces"]
fn a_switchover_under_load_loses_nothing_and_copies_nothing() {
    isolated(|directory| {
        let pair = Pair::new(directory);
        pair.sql("a", &format!("CREATE ROLE writer LOGIN PASSWORD '{PASSWORD}'"));
        pair.sql("a", "GRANT ALL ON t TO writer");
        let before =
            [pair.datadir("a"), pair.datadir("b")].map(|it| fs::metadata(it).expect("it").ino());
        let end = AtomicBool::new(false);
        let (acknowledged, gap) = std::thread::scope(|scope| {
            let writer = scope.spawn(|| write(&end));
            let mut primary = "a";
            for next in ["b", "a"] {
                pair.wait_for_inserts(primary);
                pair.node(if next == "b" { "a" } else { "b" }, primary).run("demote").ok();
                let promoted = pair.node(next, next).run("promote").ok();
                assert_eq!(attribute(&promoted, "role"), "primary");
                let old = if next == "b" { "a" } else { "b" };
                pair.node(old, next).run("start").ok();
                pair.streams(old, next);
                primary = next;
            }
            pair.wait_for_inserts(primary);
            end.store(true, Ordering::Relaxed);
            writer.join().expect("the writer")
        });
        assert!(acknowledged.len() > 10, "{}", acknowledged.len());
        assert!(acknowledged.is_subset(&pair.rows("a")), "an acknowledged row is lost");
        wait_for("the same rows", || pair.rows("a") == pair.rows("b"));
        let after =
            [pair.datadir("a"), pair.datadir("b")].map(|it| fs::metadata(it).expect("it").ino());
        assert_eq!(before, after, "something was copied");
        assert_eq!(pair.sql("a", "SELECT slot_name FROM pg_replication_slots"), "crm_b");
        assert_eq!(
            pair.sql("b", "SELECT count(*) FROM pg_replication_slots"),
            "0",
            "it would keep the log for ever"
        );
        eprintln!(
            "{} rows acknowledged over two switchovers, longest gap {gap:?}",
            acknowledged.len()
        );
        for name in ["a", "b"] {
            let settings = fs::read_to_string(pair.datadir(name).join("postgresql.auto.conf"))
                .expect("settings");
            assert!(settings.contains("passfile") && !settings.contains(PASSWORD), "{settings}");
        }
    });
}

/// Transactions that only the old primary has are listed and kept. It then rejoins without a full
/// copy.
#[test]
#[ignore = "needs postgresql: tests/run namespaces"]
fn a_killed_primary_keeps_its_lost_transactions_and_is_rewound() {
    isolated(|directory| {
        let pair = Pair::new(directory);
        pair.diverge();
        // The new primary is not there yet: that is no fault of this node.
        let early = pair.node("a", "b").run("start").code(1).because("has to be promoted first");
        assert!(early.lines.iter().any(|line| line.starts_with("attribute outside")), "{early:#?}");
        let promoted = pair.node("b", "b").run("promote").ok();
        assert_eq!(attribute(&promoted, "timeline"), "2");
        let started = pair.node("a", "b").run("start").ok();
        assert_eq!(attribute(&started, "lost"), "5", "{started:#?}");
        assert!(started.lines.iter().any(|line| line.contains("rewinding")), "{started:#?}");
        assert!(!started.lines.iter().any(|line| line.contains("a new copy")), "{started:#?}");
        let marked = directory.join("a.crm/rewinding");
        assert!(marked.exists(), "it has not proved itself yet");
        pair.streams("a", "b");
        assert!(!marked.exists(), "it streams");
        assert_eq!(pair.rows("a").len(), 1000);
        let beside: Vec<PathBuf> = fs::read_dir(directory.join("a.crm"))
            .expect("kept")
            .flatten()
            .map(|entry| entry.path())
            .collect();
        let list = beside
            .iter()
            .find(|path| path.extension().is_some_and(|it| it == "txt"))
            .expect("a list");
        assert_eq!(fs::read_to_string(list).expect("the list").lines().count(), 5);
        assert!(list.with_extension("").join("PG_VERSION").exists(), "the old data are kept");
    });
}

/// Two independent promotions get the same timeline number, which `pg_rewind` mistakes for one
/// history.
#[test]
#[ignore = "needs postgresql: tests/run namespaces"]
fn two_promotions_with_one_number_and_a_rewind_that_was_cut_off_are_copied() {
    isolated(|directory| {
        let pair = Pair::new(directory);
        pair.node("a", "a").run("stop").ok();
        pair.node("b", "b").run("promote").ok();
        pair.sql("b", "INSERT INTO t VALUES (3001)");
        pair.node("b", "b").run("stop").ok();
        // An operator starts the old primary by hand, and promotes it too.
        fs::write(pair.datadir("a").join("standby.signal"), "").expect("signal");
        pair.node("a", "a").run("start").ok();
        pair.node("a", "a").run("promote").ok();
        pair.sql("a", "INSERT INTO t VALUES (3002)");
        pair.node("a", "a").run("stop").ok();

        pair.node("b", "b").run("start").ok();
        let started = pair.node("a", "b").run("start").ok();
        let said = |text: &str| started.lines.iter().any(|line| line.contains(text));
        assert!(
            said("both have been the primary of timeline 2") && said("are kept in"),
            "{started:#?}"
        );
        pair.streams("a", "b");
        assert!(pair.rows("a").contains(&3001) && !pair.rows("a").contains(&3002));
        assert!(directory.join("a.crm/kept-1/PG_VERSION").exists(), "its row is kept");

        pair.node("a", "b").run("stop").ok();
        fs::write(directory.join("a.crm/rewinding"), "").expect("mark");
        pair.node("a", "a").run("start").code(1).because("cut off");
        let started = pair.node("a", "b").run("start").ok();
        assert!(started.lines.iter().any(|line| line.contains("was cut off")), "{started:#?}");
        pair.streams("a", "b");
        assert!(!directory.join("a.crm/rewinding").exists());
        wait_for("the end of the old data", || !directory.join("a.crm/old").exists());
    });
}

#[test]
#[ignore = "needs postgresql: tests/run namespaces"]
fn a_promotion_that_would_end_the_server_is_refused() {
    isolated(|directory| {
        let pair = Pair::new(directory);
        // The primary has higher limits than the standby, which then ends when it is promoted.
        pair.sql("a", "ALTER SYSTEM SET max_connections = 150");
        pair.node("a", "a").run("stop").ok();
        pair.node("a", "a").run("start").ok();
        if version() >= 14 {
            wait_for("a standby that stands still", || {
                let seen = pair.node("b", "a").run("status").ok();
                seen.lines.iter().any(|line| line.contains("does not replay"))
            });
            let refused = pair.node("b", "b").run("promote");
            refused.code(1).because("max_connections of at least 150");
        } else {
            // Version 13 does not pause: it exits at once.
            wait_for("the standby's end", || pair.node("b", "a").run("status").code == 7);
        }
        // A start gives the standby its primary's limit.
        pair.node("b", "a").run("start").ok();
        pair.streams("b", "a");
        assert_eq!(pair.sql("b", "SHOW max_connections"), "150");

        // Another database is never overwritten.
        pair.node("b", "a").run("stop").ok();
        tool(&format!("mv {0}/b {0}/elsewhere", directory.display()));
        let other = database(directory, "b", "");
        pair.node("b", "a").run("start").code(1).because("found another one");
        assert!(other.join("PG_VERSION").exists());
    });
}

/// Debian keeps the configuration outside of the data, where no copy and no rewind touches it.
#[test]
#[ignore = "needs postgresql: tests/run namespaces"]
fn a_cluster_of_debians_is_started_recovered_and_rewound_with_its_own_configuration() {
    isolated(|directory| {
        let pair = Pair::new(directory);
        pair.node("a", "a").run("stop").ok();
        let datadir = pair.datadir("a");
        let version = fs::read_to_string(datadir.join("PG_VERSION")).expect("a version");
        tool("mount -t tmpfs tmpfs /etc/postgresql");
        tool("mount -t tmpfs tmpfs /var/log/postgresql");
        let cluster = Path::new("/etc/postgresql").join(version.trim()).join("main");
        fs::create_dir_all(&cluster).expect("directory");
        for file in ["postgresql.conf", "pg_hba.conf", "pg_ident.conf"] {
            tool(&format!("mv {}/{file} {}", datadir.display(), cluster.display()));
        }
        let config = cluster.join("postgresql.conf");
        let own = format!(
            "data_directory = '{}'\nhba_file = '{2}/pg_hba.conf'\nident_file = '{2}/pg_ident.conf'\n{1}",
            datadir.display(),
            "cluster_name = 'main'\n",
            cluster.display()
        );
        fs::write(&config, fs::read_to_string(&config).expect("configuration") + &own).expect("it");

        // Its commits wait for the other one, by the name that the cluster knows.
        pair.node("a", "a").run("start").ok();
        pair.node("a", "a").with("role_sync", "b").run("promote").ok();
        assert_eq!(pair.sql("a", "SHOW synchronous_standby_names"), "FIRST 1 (\"b\")");
        let waits = "SELECT application_name, sync_state FROM pg_stat_replication";
        wait_for("a standby that is waited for", || pair.sql("a", waits) == "b|sync");
        pair.node("a", "a").run("promote").ok();
        pair.diverge();
        pair.node("b", "b").run("promote").ok();
        let started = pair.node("a", "b").run("start").ok();
        assert!(started.lines.iter().any(|line| line.contains("rewinding")), "{started:#?}");
        assert!(!started.lines.iter().any(|line| line.contains("a new copy")), "{started:#?}");
        pair.streams("a", "b");
        assert_eq!(pair.sql("a", "SHOW config_file"), config.display().to_string());
        assert_eq!(pair.sql("a", "SHOW cluster_name"), "main");
        assert_eq!(pair.rows("a").len(), 1000);
    });
}

/// Without its WAL, the transactions that only the old primary has cannot be listed.
#[test]
#[ignore = "needs postgresql: tests/run namespaces"]
fn an_old_primary_whose_log_of_the_fork_is_gone_keeps_its_data() {
    isolated(|directory| {
        let pair = Pair::new(directory);
        pair.node("b", "b").run("promote").ok();
        pair.sql("a", "ALTER SYSTEM SET wal_keep_size = 0");
        pair.sql("a", "ALTER SYSTEM SET max_slot_wal_keep_size = 0");
        pair.sql("a", "SELECT pg_reload_conf()");
        for number in 2001..=2003 {
            pair.sql("a", &format!("INSERT INTO t VALUES ({number})"));
            pair.sql("a", "SELECT pg_switch_wal(); CHECKPOINT");
        }
        pair.node("a", "a").run("stop").ok();
        let started = pair.node("a", "b").run("start").ok();
        pair.streams("a", "b");
        assert!(directory.join("a.crm/kept-1/PG_VERSION").exists(), "{started:#?}");
    });
}
