//! Where commits can be lost, the operator is warned, and the data are kept.

use crm_collections::SortedSet;
use crm_tests::postgresql::{LIMIT, Load, Pair, WRITERS, ask};

/// The numbers in the rows that `crm service lost` exports.
fn exported(pair: &Pair, name: &str) -> SortedSet<u64> {
    let rows = pair.lab.node(name).crm(&["service", "lost", "pg", name, "--export"]);
    let number = |line| serde_json::from_str::<serde_json::Value>(line).ok()?["row"]["n"].as_u64();
    rows.lines().map(|line| number(line).unwrap_or_else(|| panic!("no row: {line}"))).collect()
}

#[test]
fn without_sync_the_missing_rows_are_those_that_the_old_primary_exports() {
    let mut pair = Pair::new(&["sync: off", "max_lag_age: 10m"]);
    let load = Load::start(&pair.lab, &[WRITERS]);
    let mut named = SortedSet::new();
    for (primary, standby) in [("alpha", "beta"), ("beta", "alpha")] {
        load.wait_for(&pair.lab, 700);
        let sender = pair.sql(primary, "SELECT pid FROM pg_stat_replication");
        pair.shell(primary, &format!("kill -STOP {sender}"));
        load.wait_for(&pair.lab, 30);
        pair.lab.power_off(primary);
        pair.wait_alone(standby);
        pair.boot(primary);
        assert_eq!(pair.wait_for_standby(), (standby, primary));
        let rows = exported(&pair, primary);
        pair.wait_for_output(
            standby,
            &["status"],
            &format!("transactions of service pg are only on {primary}"),
        );
        pair.wait_for_output(primary, &["service", "lost", "pg"], "desc: COMMIT");
        named.extend(rows);
    }
    load.wait_for(&pair.lab, 3000_usize.saturating_sub(load.count()));
    let (written, missing) = load.end(&pair.lab, WRITERS);
    // A commit whose answer never reached its client is kept too.
    named.retain(|number| written.contains_key(number));
    assert!(missing.len() >= 40, "{missing:?}");
    assert_eq!(named.into_iter().collect::<Vec<_>>(), missing);
}

#[test]
#[ignore = "takes a minute: tests/run replicas"]
fn i8_without_sync_a_planned_move_loses_nothing() {
    let mut pair = Pair::new(&["sync: off", "max_lag_age: 10m", "timeouts: {stop: 20s}"]);
    let load = Load::start(&pair.lab, &[WRITERS]);
    let crm = |words: &[&str]| pair.lab.node("alpha").crm(words);
    load.wait_for(&pair.lab, 30);
    crm(&["standby", "alpha"]);
    // Until then, the role would return to alpha as its first choice.
    pair.wait_alone("beta");
    crm(&["online", "alpha"]);
    assert_eq!(pair.wait_for_standby(), ("beta", "alpha"));

    // Both servers still report a connection, but no WAL arrives.
    let nft = |rules: &str| assert_eq!(pair.lab.node("alpha").run("nft", &[rules]).code, 0);
    nft("table ip fault { chain in { type filter hook input priority 0; \
         iifname != lo meta l4proto tcp drop; }; }");
    load.wait_for(&pair.lab, 30);
    crm(&["standby", "beta", "--yes", "--no-wait"]);
    pair.wait_for_output("beta", &["why", "pg"], "until the standby of pg on alpha has caught up");
    pair.lab.beats("alpha", 20);
    load.wait_for(&pair.lab, 30);

    // A shutdown cannot wait.
    let daemon = pair.lab.node("beta").daemon_pid().expect("a daemon").to_string();
    pair.lab.node("beta").run("kill", &[&daemon]);
    pair.lab.wait("the daemon ends", LIMIT, |lab| lab.node("beta").daemon_pid().is_none());
    pair.lab.beats("alpha", 20);
    nft("delete table ip fault");
    crm(&["online", "beta"]);
    pair.lab.node_mut("beta").start_daemon(&[]);
    pair.wait_for_standby();
    assert_eq!(load.end(&pair.lab, WRITERS).1, [0; 0]);
}

#[test]
fn a_copy_that_lacks_commits_is_promoted_only_by_the_operator() {
    let mut pair = Pair::new(&[]);
    pair.lab.node("alpha").crm(&["standby", "beta"]);
    // The command ends when beta is empty. The check also judges whether readers are served.
    pair.lab.wait_running("readers", "alpha");
    pair.wait_for_output("alpha", &["status"], "service pg has no standby that can take over");
    assert_eq!(pair.lab.node("alpha").run("crm", &["status", "--check"]).code, 1);
    pair.wait_for_output("alpha", &["status"], "no synchronous standby");
    pair.sql("alpha", "INSERT INTO t VALUES (1)");
    pair.lab.power_off("alpha");
    // A node in standby switches nothing off, and this device cannot be asked.
    pair.wait_for_output("beta", &["status"], "crm confirm-dead alpha");
    pair.lab.node("beta").crm(&["confirm-dead", "alpha", "--i-am-certain", "alpha"]);
    pair.wait_for_output("beta", &["status"], "service pg has no primary");
    pair.lab.node("beta").crm(&["online", "beta", "--no-wait"]);
    pair.wait_for_output("beta", &["why", "pg"], "may lack acknowledged commits");
    pair.lab.wait("beta's server answers", LIMIT, |_| {
        pair.shell("beta", "if pg_isready -q; then echo ready; fi") == "ready"
    });
    assert_eq!(pair.sql("beta", "SELECT pg_is_in_recovery()"), "t");
    assert_eq!(pair.lab.node("beta").run("crm", &["service", "promote", "pg", "beta"]).code, 3);
    pair.lab.node("beta").crm(&["service", "promote", "pg", "beta", "--yes"]);
    pair.wait_alone("beta");

    // Init opens the old primary at boot.
    pair.power_on("alpha");
    pair.shell("alpha", "rm -f main/postmaster.pid .s.PGSQL.*; pg_ctl start -l log");
    pair.lab.node_mut("alpha").start_daemon(&[]);
    assert_eq!(pair.wait_for_standby(), ("beta", "alpha"));
    assert_eq!(exported(&pair, "alpha"), [1].into());

    // A rewind was cut off, and has left a ruin.
    pair.lab.power_off("alpha");
    pair.wait_alone("beta");
    pair.power_on("alpha");
    pair.shell("alpha", "touch main.crm/rewinding; rm -r main/base");
    pair.lab.node_mut("alpha").start_daemon(&[]);
    assert_eq!(pair.wait_for_standby(), ("beta", "alpha"));

    // The cluster promotes alpha, and somebody promotes beta by hand: both are on timeline 3.
    pair.lab.power_off("beta");
    pair.wait_alone("alpha");
    pair.power_on("beta");
    pair.shell("beta", "rm -f main/postmaster.pid .s.PGSQL.*; touch main/standby.signal; \
        pg_ctl start -l log -o '-c primary_conninfo= -c synchronous_standby_names='; pg_ctl promote; \
        psql -c 'INSERT INTO t VALUES (2)'; test -e main/pg_wal/00000003.history");
    pair.lab.node_mut("beta").start_daemon(&[]);
    assert_eq!(pair.wait_for_standby(), ("alpha", "beta"));
    assert_eq!(pair.sql("beta", "SELECT count(*) FROM t"), "0");
    pair.wait_for_output("beta", &["service", "lost", "pg"], "kept-1");
}

#[test]
fn with_sync_required_commits_wait_and_a_cancelled_one_raises_an_alarm() {
    let mut pair = Pair::new(&["sync: required"]);
    // The agent reads the log of a server that it has started itself.
    pair.lab.node("alpha").crm(&["migrate", "pg"]);
    assert_eq!(pair.wait_for_standby(), ("beta", "alpha"));
    pair.lab.power_off("alpha");
    pair.wait_for_output("beta", &["status"], "writes to service pg hang");
    assert!(ask(&pair.lab, WRITERS, "INSERT INTO t VALUES (1)").is_err());
    let cancel = "SELECT pg_cancel_backend(pid) FROM pg_stat_activity WHERE wait_event = 'SyncRep' AND usename = 'client'";
    assert_eq!(pair.sql("beta", cancel), "t");
    pair.wait_for_output(
        "beta",
        &["status"],
        "1 commits of service pg were acknowledged without the standby",
    );
    // The operator goes on without the standby, and then asks for it again.
    let file = pair.lab.directory.join("next.yaml");
    let required = pair.lab.node("beta").crm(&["config"]);
    let name = &pair.service().ledger.expect("a ledger").connection_names()[&"alpha".into()];
    for (mode, names) in [("on", String::new()), ("required", format!("FIRST 1 (\"{name}\")"))] {
        std::fs::write(&file, required.replace("required", mode)).expect("a file");
        pair.lab.node("beta").crm(&["apply", "--yes", &file.to_string_lossy()]);
        pair.lab.wait("the server follows", LIMIT, |_| {
            pair.sql("beta", "SHOW synchronous_standby_names") == names
        });
    }
    pair.boot("alpha");
    pair.lab
        .wait("commits go on", LIMIT, |lab| ask(lab, WRITERS, "INSERT INTO t VALUES (2)").is_ok());
}

#[test]
fn with_sync_required_a_promotion_waits_for_no_checkpoint_and_its_commits_wait() {
    let pair = Pair::new(&["sync: required"]);
    let query = "SELECT pid FROM pg_stat_activity WHERE backend_type = 'checkpointer'";
    let checkpointer = pair.sql("beta", query);
    pair.shell("beta", &format!("kill -STOP {checkpointer}"));

    pair.lab.power_off("alpha");
    pair.lab.wait_running("pg", "beta");
    pair.shell("beta", "psql -c 'INSERT INTO t VALUES (1)' >/dev/null 2>&1 &");
    pair.lab.wait("the commit waits", LIMIT, |_| {
        pair.sql("beta", "SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'SyncRep'")
            == "1"
    });
    pair.shell("beta", &format!("kill -CONT {checkpointer}"));
}
