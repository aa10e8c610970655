//! Three servers: commits that wait for one standby, asynchronous standbys, and a preferred primary.

use crm_api::replication::can_take_over;
use crm_core::data::replication::Ledger;
use crm_core::data::status::ManagedStatus;
use crm_tests::namespaces::Options;
use crm_tests::postgresql::{LIMIT, Load, Pair, WRITERS, ask};
use serde_json::Value;

const NODES: [&str; 3] = ["alpha", "beta", "gamma"];

/// `timeout` is how long the primary keeps the connection of a standby that hangs.
fn set_up(timeout: &str, keys: &[&str]) -> Pair {
    let mut trio = Pair::without_database(Options::new(&NODES, 1));
    trio.install("--data-checksums");
    trio.shell("alpha", &format!(
        "printf '%s\\n' wal_receiver_timeout={timeout} wal_level=logical >>main/postgresql.conf; pg_ctl restart -l log"
    ));
    // No test here depends on a quick verdict about a silent node.
    trio.found(
        &trio.protection_yaml().replace("initdead: 5s", "deadtime: 3s, initdead: 10s"),
        keys,
    );
    trio.lab.wait("all nodes have reported", LIMIT, |_| trio.service().copies.len() == 3);
    trio.lab.node("alpha").crm(&["service", "init", "pg", "--yes"]);
    wait_whole(&trio, "alpha");
    trio
}

fn wait_ledger(trio: &Pair, what: &str, met: impl Fn(&ManagedStatus, &Ledger) -> bool) {
    trio.lab.wait(what, LIMIT, |_| {
        let service = trio.service();
        service.ledger.as_ref().is_some_and(|ledger| met(&service, ledger))
    });
}

fn wait_whole(trio: &Pair, primary: &str) {
    wait_ledger(trio, &format!("{primary} is the primary of two standbys"), |service, ledger| {
        let mut others = NODES.into_iter().filter(|node| *node != primary);
        ledger.primary.as_str() == primary
            && ledger.quorum.as_ref().is_none_or(|quorum| quorum.former.is_empty())
            && others.all(|node| service.is_ready(&node.into()))
            && trio.lab.node(primary).has_address(WRITERS)
    });
}

/// The codes of the problems that are more than a note.
fn problems(trio: &Pair) -> Vec<String> {
    let printed = trio.lab.node("beta").run("crm", &["status", "--json"]).stdout;
    let status: Value = serde_json::from_str(&printed).expect("a status");
    let all = status["problems"].as_array().expect("a list").iter();
    let serious = all.filter(|problem| problem["gravity"] != "note");
    serious.filter_map(|problem| Some(problem["code"].as_str()?.to_owned())).collect()
}

fn wait_problems(trio: &Pair, codes: &[&str]) {
    trio.lab.wait(&format!("the problems are {codes:?}"), LIMIT, |_| problems(trio) == codes);
}

/// Waits for this `synchronous_standby_names`. From version 17 on, logical consumers wait for all those standbys.
fn wait_setting(trio: &Pair, primary: &str, method: &str, standbys: &[&str]) {
    let has_slots =
        trio.sql(primary, "SELECT current_setting('server_version_num')::int >= 170000") == "t";
    let slots: Vec<_> =
        standbys.iter().filter(|_| has_slots).map(|node| format!("crm_{node}")).collect();
    wait_ledger(trio, &format!("commits wait for {method} of {standbys:?}"), |_, ledger| {
        let names = ledger.connection_names();
        let quoted: Vec<_> =
            standbys.iter().map(|node| format!("\"{}\"", names[&(*node).into()])).collect();
        trio.sql(primary, "SHOW synchronous_standby_names")
            == format!("{method} ({})", quoted.join(", "))
            && trio.sql(primary, "SELECT current_setting('synchronized_standby_slots', true)")
                == slots.join(", ")
    });
}

/// Suspends the process with which this standby receives the log.
fn suspend_receiver(trio: &Pair, node: &str) {
    let pid = trio.sql(node, "SELECT pid FROM pg_stat_wal_receiver");
    trio.shell(node, &format!("kill -STOP {pid}"));
}

fn apply(trio: &Pair, old: &str, new: &str) {
    let (node, file) = (trio.lab.node("beta"), trio.lab.directory.join("next.yaml"));
    std::fs::write(&file, node.crm(&["config"]).replace(old, new)).expect("a file");
    node.crm(&["apply", "--yes", &file.to_string_lossy()]);
}

fn assert_refused(trio: &Pair, args: &[&str]) {
    let done = trio.lab.node("beta").run("crm", args);
    assert_eq!(done.code, 3, "{args:?}: {}{}", done.stdout, done.stderr);
}

/// R20: an override accepts no loss, so the standby waits for the command that the status names.
fn promote_gamma(trio: &Pair) {
    trio.wait_for_output("gamma", &["status"], "`crm service promote pg gamma`");
    assert_eq!(trio.sql("gamma", "SELECT pg_is_in_recovery()"), "t");
    trio.lab.node("gamma").crm(&["service", "promote", "pg", "gamma", "--yes"]);
}

#[test]
fn r37_the_last_of_three_nodes_serves_after_an_override_and_the_others_rejoin() {
    let mut trio = set_up("5s", &[]);
    ask(&trio.lab, WRITERS, "INSERT INTO t VALUES (7)").expect("a commit");
    NODES[..2].iter().for_each(|name| trio.lab.power_off(name));
    trio.wait_for_output("gamma", &["status"], "`crm confirm-dead alpha --override-quorum`");

    let confirm = |name| {
        let words = ["confirm-dead", name, "--override-quorum", "--i-am-certain", name];
        trio.lab.node("gamma").run("crm", &words)
    };
    trio.lab.wait("alpha is noted", LIMIT, |_| confirm("alpha").code == 5);
    trio.lab.wait("gamma goes on", LIMIT, |_| {
        let done = confirm("beta");
        done.code == 0 && done.stderr.contains("must stay off: alpha, beta")
    });
    promote_gamma(&trio);
    trio.lab.wait("the row is served", LIMIT, |lab| {
        ask(lab, WRITERS, "UPDATE t SET n = 8 WHERE n = 7 RETURNING n")
            .is_ok_and(|rows| rows == ["8"])
    });

    NODES[..2].iter().for_each(|name| trio.boot(name));
    wait_whole(&trio, "gamma");
}

#[test]
#[ignore = "three servers for half a minute; tests/run postgresql"]
fn h35_of_two_primaries_after_a_false_override_one_remains() {
    let trio = set_up("5s", &[]);
    trio.lab.isolate("gamma", 0, true);
    for (name, code) in [("alpha", 5), ("beta", 0)] {
        let words =
            ["confirm-dead", name, "--override-quorum", "--ignore-device", "--i-am-certain", name];
        trio.lab.wait("it is confirmed", LIMIT, |lab| {
            lab.node("gamma").run("crm", &words).code == code
        });
    }
    promote_gamma(&trio);
    trio.lab.wait("gamma is a primary too", LIMIT, |lab| lab.node("gamma").has_address(WRITERS));
    // The client now has alpha's hardware address.
    trio.lab
        .wait("alpha commits", LIMIT, |lab| ask(lab, WRITERS, "INSERT INTO t VALUES (7)").is_ok());

    trio.lab.isolate("gamma", 0, false);
    // No process reaps the server that was started by hand.
    let has_server =
        |name: &str| trio.lab.node(name).run("pgrep", &["-x", "-r", "R,S,D", "postgres"]).code == 0;
    trio.lab.wait("the other servers have stopped", LIMIT, |lab| {
        NODES[..2].iter().all(|name| !has_server(name) && !lab.node(name).has_address(WRITERS))
    });
    assert!(has_server("gamma"));
    ask(&trio.lab, WRITERS, "INSERT INTO t VALUES (8)").expect("the client reaches gamma");
}

#[test]
#[ignore = "three servers for half a minute; tests/run postgresql"]
fn r32_a_failover_waits_for_the_only_standby_that_has_a_commit() {
    let mut trio = set_up("10min", &["wait_for: one"]);
    wait_setting(&trio, "alpha", "ANY 1", &["beta", "gamma"]);
    wait_problems(&trio, &[]);

    suspend_receiver(&trio, "beta");
    let insert = "INSERT INTO t SELECT generate_series(1, 50)";
    ask(&trio.lab, WRITERS, insert).expect("gamma acknowledges it alone");
    trio.lab.power_off("gamma");
    wait_setting(&trio, "alpha", "FIRST 1", &["beta"]);
    trio.lab.wait("no failover is possible", LIMIT, |_| {
        problems(&trio).contains(&"no-standby".to_owned())
    });

    trio.lab.power_off("alpha");
    trio.power_on("alpha");
    trio.shell("alpha", "rm -r main/*");
    trio.lab.node_mut("alpha").start_daemon(&[]);
    trio.lab
        .wait("no node is promoted", LIMIT, |_| problems(&trio).contains(&"no-primary".to_owned()));
    wait_ledger(&trio, "beta has reported its final position", |service, ledger| {
        let reported = service.copies.get(&"beta".into()).map(|copy| copy.under);
        ledger.vacancy().is_some_and(|vacancy| reported >= Some(vacancy.since))
    });
    assert_eq!(trio.sql("beta", "SELECT pg_is_in_recovery(), count(*) FROM t"), "t|0");

    trio.boot("gamma");
    wait_ledger(&trio, "a primary serves", |_, ledger| ledger.is_served());
    assert_eq!(trio.sql("gamma", "SELECT pg_is_in_recovery(), count(*) FROM t"), "f|50");
    trio.servers.kill(trio.lab.node("beta"));
    wait_whole(&trio, "gamma");
    wait_setting(&trio, "gamma", "ANY 1", &["alpha", "beta"]);

    apply(&trio, "wait_for: one", "wait_for: all");
    wait_setting(&trio, "gamma", "FIRST 2", &["alpha", "beta"]);
    wait_ledger(&trio, "each standby has every commit", |_, ledger| ledger.quorum.is_none());
}

#[test]
fn r32_the_standby_with_the_most_log_takes_over_from_a_dead_machine() {
    let trio = set_up("10min", &["sync: required", "wait_for: one"]);
    let load = Load::start(&trio.lab, &[WRITERS]);
    suspend_receiver(&trio, "beta");
    load.wait_for(&trio.lab, 100);
    trio.lab.power_off("alpha");
    wait_ledger(&trio, "gamma is promoted", |_, ledger| {
        assert_ne!(ledger.primary.as_str(), "beta");
        ledger.primary.as_str() == "gamma" && ledger.is_served()
    });
    trio.servers.kill(trio.lab.node("beta"));
    load.wait_for(&trio.lab, 100);
    assert_eq!(load.end(&trio.lab, WRITERS).1, [0; 0], "acknowledged and lost");
}

#[test]
#[ignore = "three servers for half a minute; tests/run postgresql"]
fn the_primary_fails_back_and_never_goes_to_an_excluded_standby() {
    let failback = ["prefer: alpha", "failback: auto", "failback_delay: 2s"];
    let trio =
        set_up("5s", &[&failback[..], &["asynchronous: gamma", "never_promote: gamma"]].concat());
    wait_setting(&trio, "alpha", "FIRST 1", &["beta"]);
    wait_problems(&trio, &[]);
    assert_refused(&trio, &["migrate", "pg", "gamma"]);

    suspend_receiver(&trio, "gamma");
    ask(&trio.lab, WRITERS, "INSERT INTO t VALUES (0)").expect("no commit waits for gamma");
    wait_problems(&trio, &["standby-behind"]);
    trio.servers.kill(trio.lab.node("gamma"));
    wait_problems(&trio, &[]);

    let load = Load::start(&trio.lab, &[WRITERS]);
    load.wait_for(&trio.lab, 50);
    trio.servers.kill(trio.lab.node("alpha"));
    wait_ledger(&trio, "the primary is back", |_, ledger| ledger.promotions.len() > 2);
    wait_whole(&trio, "alpha");
    load.wait_for(&trio.lab, 50);
    assert_eq!(load.end(&trio.lab, WRITERS).1, [0; 0], "acknowledged and lost");

    apply(&trio, "asynchronous: gamma", "");
    wait_setting(&trio, "alpha", "FIRST 2", &["beta", "gamma"]);
    wait_whole(&trio, "alpha");
    assert_refused(&trio, &["migrate", "pg", "gamma"]);
    let service = trio.service();
    assert!(!can_take_over(&service, &"gamma".into()));
    let promotions = service.ledger.expect("a ledger").promotions;
    let primaries: Vec<_> = promotions.iter().map(|it| it.node.as_str()).collect();
    assert_eq!(primaries, ["alpha", "beta", "alpha"]);
}
