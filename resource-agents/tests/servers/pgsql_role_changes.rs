//! `pgsql`: other clients of the servers cannot hold up a change of roles, and a limit is no reason for one.

use std::fs;

use crate::common::{isolated, tool, wait_for};
use crate::pgsql::{as_postgres, client, freeze, version};
use crate::pgsql_managed_settings::{managed, optional};
use crate::pgsql_pair::{Pair, attribute};

#[test]
#[ignore = "needs postgresql: tests/run namespaces"]
fn a_switchover_waits_for_no_consumer_archiver_or_reader() {
    isolated(|directory| {
        // Each of them would wait for ever.
        let settings = "wal_level=logical\nwal_sender_timeout=0\nmax_standby_streaming_delay=-1\n\
                        archive_mode=on\narchive_command='sleep 600'";
        let pair = Pair::without_standby(directory, settings);
        pair.node("b", "a").run("start").ok();
        pair.streams("b", "a");
        assert!(
            pair.sql("b", "SHOW primary_conninfo")
                .contains("wal_sender_timeout=5s -c tcp_user_timeout=5s")
        );
        pair.sql("a", "CREATE TABLE r AS SELECT 1 n");
        pair.sql("a", "SELECT pg_create_logical_replication_slot('cdc', 'test_decoding')");
        let words = ["-d", "postgres", "-S", "cdc", "--start", "--no-loop", "-f", "-"];
        let mut consumer = client(directory, "pg_recvlogical", "5501", &words);
        let streaming = "SELECT count(*) FROM pg_stat_replication WHERE state = 'streaming'";
        wait_for("the consumer", || pair.sql("a", streaming) == "2");
        let frozen = tool("pgrep -x pg_recvlogical");
        freeze(frozen.trim());
        wait_for("the table", || pair.sql("b", "SELECT to_regclass('r')") == "r");
        let mut reader = client(directory, "psql", "5502", &["-c", "SELECT pg_sleep(600) FROM r"]);
        let sleeping = "SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'PgSleep'";
        wait_for("the reader", || pair.sql("b", sleeping) == "1");
        pair.sql("a", "TRUNCATE r; INSERT INTO t VALUES (2001)");

        let demoted = pair.node("a", "a").run("demote").ok();
        assert!(!demoted.stderr.contains("did not shut down in time"), "{demoted:#?}");
        let stopped = pair.node("a", "a").with("role_peers", "a=x b=y").run("status").code(7);
        attribute(&stopped, "stopped_at");
        pair.node("b", "b").run("promote").ok();
        assert!(pair.rows("b").contains(&2001));
        assert!(!reader.wait().expect("its end").success());
        let started = pair.node("a", "b").run("start").ok();
        assert!(
            !started.stderr.contains("rewinding"),
            "the standby lacked the last record: {started:#?}"
        );
        tool(&format!("kill -9 {frozen}"));
        consumer.kill().and_then(|()| consumer.wait()).expect("its end");
    });
}

#[test]
#[ignore = "needs postgresql: tests/run namespaces"]
fn an_urgent_check_and_a_promotion_each_log_in_once() {
    isolated(|directory| {
        let pair = Pair::without_standby(directory, "log_connections=on");
        let log = directory.join("b").with_extension("log");
        let standby = |primary| {
            managed(&pair, "b", primary, &[]).with("log_file", &log.display().to_string())
        };
        fs::write(&log, "").expect("a log file");
        tool(&format!("chown postgres {}", log.display()));
        standby("a").run("start").ok();
        pair.streams("b", "a");
        // A promotion that the server sleeps through would time out.
        pair.sql("b", "ALTER SYSTEM SET wal_retrieve_retry_interval = '1h'");
        pair.sql("b", "SELECT pg_reload_conf()");
        pair.node("a", "a").run("demote").ok();
        let logins = || fs::read_to_string(&log).expect("the log").matches("=crm-agent").count();
        let before = logins();

        let seen = standby("a").with("role_urgent", "yes").run("status").ok();
        assert_eq!(attribute(&seen, "role"), "standby");
        attribute(&seen, "end");
        assert_eq!((optional(&seen, "settings").as_str(), logins()), ("", before + 1));
        standby("b").run("promote").ok();
        assert_eq!(logins(), before + 2);
        assert_eq!(pair.rows("b").len(), 1000);
        if version() >= 14 {
            assert_eq!(pair.sql("b", "SELECT sum(sessions_abandoned) FROM pg_stat_database"), "0");
        }
    });
}

#[test]
#[ignore = "needs postgresql: tests/run namespaces"]
fn a_promotion_continues_when_its_sessions_are_ended() {
    isolated(|directory| {
        // The promotion lasts until this file exists.
        let release = directory.join("b").with_extension("released");
        let command = format!("until test -e {}; do sleep 0.1; done", release.display());
        let pair = Pair::without_standby(directory, &format!("recovery_end_command='{command}'"));
        pair.node("b", "a").run("start").ok();
        pair.streams("b", "a");
        pair.node("a", "a").run("demote").ok();
        std::thread::scope(|scope| {
            let promotion = scope.spawn(|| pair.node("b", "b").run("promote"));
            let end = "SELECT pg_terminate_backend(pid) FROM pg_stat_activity \
                       WHERE application_name = 'crm-agent' AND query LIKE '%pg_is_in_recovery()%'";
            for _ in 0..3 {
                wait_for("a session to end", || {
                    promotion.is_finished() || pair.sql("b", end) == "t"
                });
            }
            fs::write(&release, "").expect("the file");
            promotion.join().expect("the promotion").ok();
        });
        assert_eq!(pair.sql("b", "SELECT pg_is_in_recovery()"), "f");
    });
}

#[test]
#[ignore = "needs postgresql: tests/run namespaces"]
fn the_wraparound_guard_and_exhausted_connections_only_degrade_a_server() {
    isolated(|directory| {
        let pair = Pair::without_standby(directory, "wal_level=logical\nmax_connections=6");
        // The forgotten slot keeps autovacuum from curing it.
        pair.sql("a", "SELECT pg_create_logical_replication_slot('forgotten', 'test_decoding')");
        let oldest: u64 =
            pair.sql("a", "SELECT oldest_xid FROM pg_control_checkpoint()").parse().expect("an id");
        pair.node("a", "a").run("stop").ok();
        let next = oldest + (1 << 31) - 500_000;
        let commits = pair.datadir("a").join(format!("pg_xact/{:04X}", next >> 20));
        fs::write(&commits, vec![0; 256 * 1024]).expect("a page for the next commits");
        tool(&format!("chown postgres {}", commits.display()));
        let mut reset = as_postgres("pg_resetwal", &["-x", &next.to_string()]);
        assert!(reset.arg(pair.datadir("a")).output().expect("pg_resetwal").status.success());

        let node = |name, primary| pair.node(name, primary).with("role_peers", "a=x b=y");
        node("a", "a").run("start").ok();
        node("a", "a").run("promote").ok();
        node("b", "a").run("start").ok();
        pair.streams("b", "a");
        node("a", "a").with("role_sync", "b").run("sync").ok();
        wait_for("a standby that is listed", || {
            let seen = node("a", "a").run("status").ok();
            assert!(attribute(&seen, "degraded").contains("54000"), "{seen:#?}");
            seen.lines.iter().any(|line| line.starts_with("attribute standbys b="))
        });

        let mut sleepers = Vec::new();
        wait_for("a server without a free connection", || {
            sleepers.push(client(directory, "psql", "5501", &["-c", "SELECT pg_sleep(600)"]));
            let seen = node("a", "a").run("status").ok();
            attribute(&seen, "degraded").contains("refuses the status check")
        });
        node("a", "a").run("demote").ok();
        sleepers.iter_mut().for_each(|sleeper| drop(sleeper.wait()));
        node("b", "b").run("promote").ok();
        assert_eq!(pair.rows("b").len(), 1000);
    });
}

#[test]
#[ignore = "needs postgresql: tests/run namespaces"]
fn a_logical_slot_survives_two_changes_of_roles_or_is_warned_of() {
    isolated(|directory| {
        let pair = Pair::without_standby(directory, "wal_level=logical");
        let node = |name, primary| pair.node(name, primary).with("role_peers", "a=x b=y");
        pair.sql("a", "SELECT pg_create_logical_replication_slot('plain', 'test_decoding')");
        let found = node("a", "").run("inspect").ok().stdout;
        assert!(
            found.contains("note: a change of roles loses the logical slots plain;"),
            "{found}"
        );
        assert!(attribute(&node("a", "a").run("status").ok(), "warning").contains("plain"));
        let slots = |name, primary| {
            let lines = node(name, primary).run("status").ok().lines;
            lines
                .iter()
                .find_map(|it| Some(it.strip_prefix("attribute logical_slots ")?.to_owned()))
        };
        assert_eq!(slots("a", "a"), None, "no consumer has used it");
        pair.sql("a", "SELECT count(*) FROM pg_logical_slot_get_changes('plain', NULL, NULL)");
        assert_eq!(slots("a", "a").as_deref(), Some("plain"));
        assert_eq!(found.contains("set: sync_replication_slots = on"), version() >= 17, "{found}");
        if version() < 17 {
            return;
        }
        node("a", "").run("adjust").ok();
        pair.sql("a", "SELECT pg_drop_replication_slot('plain')");
        pair.sql(
            "a",
            "SELECT pg_create_logical_replication_slot('cdc', 'test_decoding', failover => true)",
        );
        let consume = |name| {
            pair.sql(name, "SELECT data FROM pg_logical_slot_get_changes('cdc', NULL, NULL)")
        };
        for (row, primary, standby) in [(2001, "a", "b"), (2002, "b", "a")] {
            node(standby, primary).run("start").ok();
            pair.streams(standby, primary);
            node(primary, primary).with("role_sync", standby).run("sync").ok();
            wait_for("consumers that are held back", || {
                pair.sql(primary, "SHOW synchronized_standby_slots") == format!("crm_{standby}")
            });
            let seen = node(primary, primary).run("status").ok();
            assert!(!seen.lines.iter().any(|line| line.contains("warning")), "{seen:#?}");
            // A copy lasts only once the consumer has passed the position at which the copy was made.
            wait_for("a copy of the slot", || {
                pair.sql(primary, "SELECT pg_log_standby_snapshot()");
                consume(primary);
                pair.sql(standby, "SELECT synced AND NOT temporary FROM pg_replication_slots")
                    == "t"
            });
            assert_eq!(slots(standby, primary).as_deref(), Some("cdc"));
            pair.sql(primary, &format!("INSERT INTO t VALUES ({row})"));
            node(primary, primary).run("demote").ok();
            node(standby, standby).run("promote").ok();
            node(standby, standby).run("sync").ok();
            assert!(consume(standby).contains(&format!(":{row}")), "the consumer misses a row");
        }
    });
}
