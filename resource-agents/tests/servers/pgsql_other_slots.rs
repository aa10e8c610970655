//! `pgsql`: the physical slots of backup tools follow the primary.

use std::fs;
use std::path::Path;

use crate::common::{isolated, tool, wait_for};
use crate::pgsql::as_postgres;
use crate::pgsql_managed_settings::optional;
use crate::pgsql_pair::{PASSWORD, Pair};

/// Only slots keep old WAL.
const LITTLE_WAL: &str = "wal_keep_size=0\nmin_wal_size=32MB\nmax_wal_size=32MB";

/// Runs a status check, and returns its warning.
fn check(pair: &Pair<'_>, name: &'static str, primary: &str) -> String {
    optional(&pair.node(name, primary).with("role_peers", "a=x b=y").run("status").ok(), "warning")
}

fn slots(pair: &Pair<'_>, name: &str) -> String {
    let query = "SELECT slot_name, restart_lsn FROM pg_replication_slots \
                 WHERE slot_name NOT IN ('crm_a', 'crm_b', 'own') ORDER BY 1";
    pair.sql(name, query)
}

fn create(pair: &Pair<'_>, name: &str, slot: &str, keeps_wal: bool) {
    pair.sql(name, &format!("SELECT pg_create_physical_replication_slot('{slot}', {keeps_wal})"));
}

#[track_caller]
fn wait_for_copies(pair: &Pair<'_>, standby: &'static str, primary: &str) {
    wait_for("the same slots on both nodes", || {
        check(pair, standby, primary);
        slots(pair, standby) == slots(pair, primary)
    });
}

/// Both servers remove the WAL that nothing keeps.
fn write_segments(pair: &Pair<'_>, primary: &str, standby: &str) {
    for _ in 0..4 {
        pair.sql(primary, "UPDATE t SET n = n WHERE n = 1; SELECT pg_switch_wal(); CHECKPOINT");
        let end = pair.sql(primary, "SELECT pg_current_wal_flush_lsn()");
        let has_all = format!("SELECT pg_last_wal_replay_lsn() >= '{end}'");
        wait_for("the replay", || pair.sql(standby, &has_all) == "t");
        pair.sql(standby, "CHECKPOINT");
    }
}

/// Streams all WAL through the slot `barman`. It fails at a gap.
#[track_caller]
fn back_up(pair: &Pair<'_>, directory: &Path, primary: &str) {
    let backup = directory.join("backup").display().to_string();
    tool(&format!("install -d -o postgres {backup}"));
    let end = pair.sql(primary, "SELECT pg_current_wal_flush_lsn()");
    let port = pair.sql(primary, "SHOW port");
    let server = format!("host=127.0.0.1 port={port} user=replicator password={PASSWORD}");
    let words = ["--no-loop", "--synchronous", "--slot=barman", "-d", &server, "-D", &backup];
    let mut receiver = as_postgres("pg_receivewal", &words).spawn().expect("pg_receivewal");
    let end_if_done = format!(
        "SELECT pg_terminate_backend(active_pid) FROM pg_replication_slots \
         WHERE slot_name = 'barman' AND restart_lsn >= '{end}'"
    );
    wait_for("a complete backup", || {
        assert_eq!(receiver.try_wait().expect("its state"), None, "the stream has ended");
        pair.sql(primary, &end_if_done) == "t"
    });
    receiver.wait().expect("its end");
}

fn pair_with<'a>(directory: &'a Path, settings: &str) -> Pair<'a> {
    let pair = Pair::without_standby(directory, settings);
    pair.node("b", "a").run("start").ok();
    pair.streams("b", "a");
    pair
}

#[test]
#[ignore = "needs postgresql: tests/run namespaces"]
fn a_tool_that_was_away_finds_its_wal_after_a_failover_and_a_switchover_back() {
    isolated(|directory| {
        let pair = pair_with(directory, LITTLE_WAL);
        create(&pair, "a", "barman", false);
        wait_for_copies(&pair, "b", "a");
        back_up(&pair, directory, "a");
        wait_for_copies(&pair, "b", "a");
        write_segments(&pair, "a", "b");
        assert!(check(&pair, "b", "a").contains("barman keep much WAL"));

        assert_eq!(check(&pair, "a", "a"), "");
        pair.diverge();
        pair.node("b", "b").run("promote").ok();
        assert_eq!(check(&pair, "b", "b"), "");
        let started = pair.node("a", "b").run("start").ok();
        assert!(!started.lines.iter().any(|line| line.contains("a new copy")), "{started:#?}");
        pair.streams("a", "b");
        wait_for_copies(&pair, "a", "b");
        write_segments(&pair, "b", "a");

        pair.node("b", "b").run("demote").ok();
        pair.node("a", "a").run("promote").ok();
        pair.node("b", "a").run("start").ok();
        pair.streams("b", "a");
        back_up(&pair, directory, "a");

        wait_for_copies(&pair, "b", "a");
        assert_eq!(check(&pair, "b", "a"), "");
        let oldest = "SELECT min(substr(name, 9)) FROM pg_ls_waldir() WHERE length(name) = 24";
        let before = pair.sql("b", oldest);
        write_segments(&pair, "a", "b");
        assert!(pair.sql("b", oldest) > before, "the standby keeps what the tool has");
    });
}

#[test]
#[ignore = "needs postgresql: tests/run namespaces"]
fn a_new_slot_survives_a_switchover_and_a_dropped_one_leaves_the_standby() {
    isolated(|directory| {
        let pair = Pair::new(directory);
        create(&pair, "a", "barman", true);
        check(&pair, "a", "a");
        pair.node("a", "a").run("prepare").ok();
        pair.node("a", "a").run("demote").ok();
        pair.node("b", "b").run("promote").ok();
        assert!(slots(&pair, "b").starts_with("barman|0/"));

        // The old primary never sees the slot on the new one.
        pair.sql("b", "SELECT pg_drop_replication_slot('barman')");
        assert_eq!(check(&pair, "b", "b"), "");
        pair.node("a", "b").run("start").ok();
        create(&pair, "a", "own", true);
        wait_for_copies(&pair, "a", "b");
        assert_eq!(pair.sql("a", "SELECT slot_name FROM pg_replication_slots"), "own");
        assert!(check(&pair, "a", "b").contains("unused replication slots own."));
    });
}

#[test]
#[ignore = "needs postgresql: tests/run namespaces"]
fn what_a_standby_cannot_keep_is_named() {
    isolated(|directory| {
        let pair = Pair::without_standby(directory, LITTLE_WAL);
        create(&pair, "a", "barman", true);
        pair.node("b", "a").run("start").ok();
        wait_for("a warning", || check(&pair, "b", "a").contains("lacks older WAL"));

        // One of its two slots is for the other node.
        pair.node("b", "a").run("stop").ok();
        let config = pair.datadir("b").join("postgresql.conf");
        let text = fs::read_to_string(&config).expect("configuration");
        fs::write(&config, text + "max_replication_slots=2\n").expect("configuration");
        pair.node("b", "a").run("start").ok();
        create(&pair, "a", "second", true);
        wait_for("a warning", || {
            check(&pair, "b", "a").contains("copy the replication slots second,")
        });

        pair.node("a", "a").run("demote").ok();
        pair.node("b", "b").run("promote").ok();
        assert!(check(&pair, "b", "b").contains("lacks the replication slots second,"));
        pair.sql("b", "SELECT pg_drop_replication_slot('barman')");
        create(&pair, "b", "second", true);
        assert_eq!(check(&pair, "b", "b"), "");
    });
}
