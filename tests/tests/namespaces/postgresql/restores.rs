//! Backups are restored into the pair, or are started beside it.

use crm_core::data::replication::Data;
use crm_tests::namespaces::FenceMode;
use crm_tests::postgresql::{LIMIT, PASSWORD, Pair};

fn rows(pair: &Pair, name: &str) -> String {
    pair.sql(name, "SELECT string_agg(n::text, ' ' ORDER BY n) FROM t")
}

/// Backs up the node's own server into the directory `backup`.
fn back_up(pair: &Pair, name: &str) {
    let source = format!("host={} user=replicator password={PASSWORD}", pair.lab.address(name, 0));
    pair.shell(name, &format!("pg_basebackup -c fast -D backup -d '{source}'"));
}

/// Commits a row, and waits until the primary has reported that the standby has it.
fn commit(pair: &Pair, primary: &str, number: u32) {
    pair.sql(primary, &format!("INSERT INTO t VALUES ({number})"));
    let position = pair.sql(primary, "SELECT pg_current_wal_lsn() - '0/0'").parse().ok();
    pair.lab.wait("the primary reports the commit", LIMIT, |_| {
        let copy = pair.service().copies.remove(&primary.into()).unwrap_or_default();
        let lag = copy.standbys.values().find_map(|standby| standby.lag_bytes);
        copy.position.zip(lag).map(|(at, lag)| at.0 - lag) >= position
    });
}

#[test]
fn r29_no_other_replica_counts_as_the_standby_and_a_restored_standby_is_not_promoted() {
    let pair = Pair::new(&["sync: required"]);
    let awaited = || pair.sql("alpha", "SHOW synchronous_standby_names");
    let receive = |name: &str| {
        let source = format!(
            "host={} user=replicator password={PASSWORD} application_name={name}",
            pair.lab.address("alpha", 0)
        );
        let command = format!("pg_receivewal --synchronous -D wal-{name} -d '{source}'");
        pair.shell("beta", &format!("mkdir wal-{name}; {command} >/dev/null 2>&1 &"));
    };
    // A backup of the standby runs beside it, and a log receiver uses the node's name.
    back_up(&pair, "beta");
    pair.shell("beta", "cp -a backup clone; pg_ctl start -D clone -l clone.log -o '-p 5440'");
    receive("beta");
    let streaming = "SELECT count(*) FROM pg_stat_replication WHERE state = 'streaming'";
    pair.lab.wait("three replicas stream", LIMIT, |_| pair.sql("alpha", streaming) == "3");
    let counted = "SELECT string_agg(slot_name, ' '), count(*) FROM pg_stat_replication \
        LEFT JOIN pg_replication_slots ON pid = active_pid WHERE sync_priority > 0";
    assert_eq!(pair.sql("alpha", counted), "crm_beta|1");
    pair.shell("beta", "pg_ctl stop -D clone");

    // A replica that copies the current name makes the cluster replace that name.
    let copied = awaited();
    receive(copied.split('"').nth(1).expect("a name"));
    pair.lab.wait("the standby has a new name", LIMIT, |_| {
        awaited() != copied && pair.sql("alpha", counted) == "crm_beta|1"
    });
    pair.wait_for_standby();

    commit(&pair, "alpha", 1);
    pair.lab.beats("alpha", 3);
    pair.lab.set_fencing(FenceMode::Fails);
    pair.lab.power_off("alpha");
    // The server stops last, or the daemon could start it again on the newer data.
    pair.shell("beta", "mv main newer; mv backup main; pg_ctl stop -D newer -m immediate || true");
    pair.lab.set_fencing(FenceMode::Works);
    pair.wait_for_output("beta", &["why", "pg"], "was acknowledged in its name");
    pair.wait_for_output("beta", &["status"], "service pg has no primary");
    assert_eq!(pair.sql("beta", "SELECT pg_is_in_recovery()"), "t");
}

#[test]
fn r30_a_restored_primary_stays_closed_until_the_operator_chooses_either_copy() {
    let pair = Pair::new(&[]);
    let crm = |args: &[&str]| pair.lab.node("alpha").crm(args);
    let wait_closed = || {
        pair.lab.wait("no node has the role", LIMIT, |_| {
            pair.service()
                .ledger
                .is_some_and(|ledger| ledger.vacancy().and(ledger.rollback()).is_some())
        });
    };
    // The service is stopped for the restore, and the operator goes back to the standby's data.
    back_up(&pair, "alpha");
    pair.sql("alpha", "INSERT INTO t VALUES (1)");
    crm(&["stop", "pg"]);
    pair.shell("alpha", "rm -r main");
    // This report is out of date when the service starts, and must not cause a failover.
    pair.lab.wait("the empty directory is seen", LIMIT, |_| {
        pair.service().copies.get(&"alpha".into()).is_some_and(|copy| copy.data == Data::Empty)
    });
    pair.shell("alpha", "mv backup main");
    crm(&["start", "pg", "--no-wait"]);
    wait_closed();
    for name in ["alpha", "beta"] {
        pair.wait_for_output("alpha", &["why", "pg"], &format!("`crm service promote pg {name}`"));
    }
    // The first start on a backup renames this file.
    pair.shell("alpha", "test -e main/backup_label");
    crm(&["service", "promote", "pg", "beta", "--yes"]);
    assert_eq!(pair.wait_for_standby(), ("beta", "alpha"));
    assert_eq!(rows(&pair, "beta"), "1");

    // A recovery during maintenance begins a later timeline, and the operator keeps its result.
    back_up(&pair, "beta");
    commit(&pair, "beta", 2);
    crm(&["maintenance", "on"]);
    // `rm -r` could fail, because a check of the disk may still be using a file in the directory.
    pair.shell(
        "beta",
        "pg_ctl stop; mv main replaced; mv backup main; touch main/recovery.signal; \
        pg_ctl start -l log -o '-c restore_command=false'",
    );
    pair.lab.wait("the recovered server is seen", LIMIT, |_| {
        pair.service().ledger.and_then(|ledger| ledger.rollback()).is_some_and(|it| it.diverged)
    });
    crm(&["maintenance", "off"]);
    wait_closed();
    crm(&["service", "promote", "pg", "beta", "--yes"]);
    assert_eq!(pair.wait_for_standby(), ("beta", "alpha"));
    assert_eq!([rows(&pair, "alpha"), rows(&pair, "beta")], ["1", "1"]);
    pair.shell("alpha", "test -e main.crm/kept-2/PG_VERSION");
}
