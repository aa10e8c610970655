//! A primary whose connections are used up, or whose catalog is locked, keeps the agent from checking it.

use crm_tests::namespaces::Options;
use crm_tests::postgresql::{LIMIT, Pair, WRITERS, ask};

const INSERT: &str = "INSERT INTO t VALUES (0)";

/// Three of the ten connections are reserved for superusers.
fn with_ten_connections() -> Pair {
    let mut pair = Pair::without_database(Options::new(&["alpha", "beta"], 1));
    pair.install("--data-checksums");
    pair.shell("alpha", "echo max_connections=10 >>main/postgresql.conf; pg_ctl restart -l log");
    pair.found(&pair.protection_yaml(), &[]);
    pair.init();
    pair
}

/// Starts superuser sessions on the primary, and does not wait for them.
fn start_sessions(pair: &Pair, count: u32, statement: &str) {
    let session = format!("psql -X -c '{statement}' </dev/null >/dev/null 2>&1 &");
    pair.shell("alpha", &format!("for n in $(seq {count}); do {session} done"));
}

/// From another database, which a lock does not block.
fn end_sessions(pair: &Pair) {
    let end = "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE wait_event = 'PgSleep'";
    pair.shell("alpha", &format!("psql -X -d template1 -c \"{end}\""));
}

#[test]
fn a_hanging_standby_is_given_up_although_waiting_commits_hold_every_connection() {
    let pair = with_ten_connections();
    let receiver = pair.sql("beta", "SELECT pid FROM pg_stat_wal_receiver");
    pair.shell("beta", &format!("kill -STOP {receiver}"));
    pair.lab.wait("a superuser is refused", LIMIT, |_| {
        start_sessions(&pair, 12, INSERT);
        pair.shell("alpha", "psql -X -c '' || echo refused") == "refused"
    });

    pair.lab.wait("a commit", LIMIT, |lab| ask(lab, WRITERS, INSERT).is_ok());
    pair.shell("beta", &format!("kill -CONT {receiver} || true"));
    assert_eq!(pair.wait_for_standby(), ("alpha", "beta"));
}

#[test]
fn it_is_reported_when_only_the_connections_for_superusers_are_left() {
    const WARNING: &str = "all 7 connections for ordinary roles are in use";
    let pair = with_ten_connections();
    start_sessions(&pair, 7, "SELECT pg_sleep(600)");
    pair.wait_for_output("alpha", &["status"], WARNING);
    assert!(ask(&pair.lab, WRITERS, INSERT).is_err());

    end_sessions(&pair);
    pair.lab.wait("the warning ends", LIMIT, |lab| {
        !lab.node("alpha").run("crm", &["status"]).stdout.contains(WARNING)
    });
    ask(&pair.lab, WRITERS, INSERT).expect("a commit");
}

#[test]
fn a_lock_on_the_catalog_is_reported_and_stops_no_server() {
    let pair = Pair::new(&[]);
    let servers =
        || ["alpha", "beta"].map(|name| pair.shell(name, "head -n 1 main/postmaster.pid"));
    let before = servers();
    // The lock reaches the standby with the next commit. It blocks only this database.
    start_sessions(&pair, 1, "LOCK pg_catalog.pg_proc; SELECT pg_sleep(600)");
    pair.lab.wait("both servers report the lock", LIMIT, |lab| {
        pair.shell("alpha", "psql -X -d template1 -c 'SELECT txid_current()' -c CHECKPOINT");
        let status = lab.node("alpha").run("crm", &["status"]).stdout;
        let reports = |name: &str| {
            status.contains(&format!("on {name} has a fault: it rejects the status query"))
        };
        reports("alpha") && reports("beta")
    });

    end_sessions(&pair);
    assert_eq!(pair.wait_for_standby(), ("alpha", "beta"));
    assert_eq!(servers(), before);
}
