//! Clients that can hold up a change of roles: a long query on the standby, and a logical consumer.

use crate::setup::{TWO, other};
use crm_tests::postgresql::{LIMIT, Pair};

/// Prepares the first server, before a manager takes it over.
pub(super) fn prepare(pair: &Pair) {
    pair.sql("alpha", "CREATE TABLE report (n int)");
    pair.shell("alpha", "echo wal_level=logical >>main/postgresql.conf; pg_ctl restart -l log");
}

/// Starts both on the standby's machine. When this returns, the standby's replay waits for the query.
pub(super) fn start(pair: &Pair, primary: &str) {
    let (standby, address) = (other(primary), pair.lab.address(primary, 0));
    let wait = |what: &str, node: &str, rows: &str| {
        pair.lab.wait(what, LIMIT, |_| {
            pair.sql(node, &format!("SELECT EXISTS (SELECT FROM {rows})")) == "t"
        });
    };
    pair.sql(primary, "SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots WHERE slot_name = 'consumer'");
    pair.sql(primary, "SELECT pg_create_logical_replication_slot('consumer', 'test_decoding')");
    pair.shell(standby, &format!(
        "PGPASSFILE=.pgpass pg_recvlogical -h {address} -U replicator -d postgres -S consumer --start --no-loop -f changes \
         >consumer.log 2>&1 & \
         PGAPPNAME=report psql -Xc 'SELECT pg_sleep(600), (SELECT count(*) FROM report)' >report.log 2>&1 &"
    ));
    wait(
        "the consumer streams",
        primary,
        "pg_replication_slots WHERE slot_name = 'consumer' AND active",
    );
    wait(
        "the query runs",
        standby,
        "pg_stat_activity WHERE application_name = 'report' AND wait_event = 'PgSleep'",
    );
    pair.sql(primary, "TRUNCATE report");
    wait(
        "the replay waits",
        standby,
        "pg_stat_activity WHERE backend_type = 'startup' AND wait_event_type = 'Lock'",
    );
}

/// Ends the query if it has outlasted the fault. The consumer has ended with its primary.
pub(super) fn end(pair: &Pair) {
    for node in TWO.iter().filter(|node| pair.lab.node(node).is_up()) {
        pair.shell(node, "psql -Xc \"SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE application_name = 'report'\" || true");
    }
}
