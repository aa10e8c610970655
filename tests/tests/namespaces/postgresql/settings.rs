//! `settings` and `hba` of the service, and `crm service restart`.

use crate::support::{TWO, say};
use crm_api::server_settings::reports;
use crm_tests::postgresql::{LIMIT, Load, Pair, WRITERS};
use std::io::{BufRead, BufReader};
use std::process::Stdio;
use std::time::Instant;

const RULES: &str = "hba: ['local all all trust', 'host all client 10.77.0.0/16 trust', \
    'host all,replication replicator 10.77.0.0/16 scram-sha-256']";

/// Replaces `settings` in the configuration in force. Returns the exit code and the output of `crm apply --wait`.
fn apply(pair: &Pair, settings: &str) -> (i32, String) {
    let (alpha, file) = (pair.lab.node("alpha"), pair.lab.directory.join("settings.yaml"));
    let old = alpha.crm(&["config"]);
    let line =
        old.lines().find(|line| line.trim_start().starts_with("settings:")).expect("settings");
    std::fs::write(&file, old.replace(line, &format!("    settings: {{{settings}}}")))
        .expect("a file");
    let done = alpha.run("crm", &["apply", "--yes", "--wait", &file.to_string_lossy()]);
    (done.code, done.stdout + &done.stderr)
}

fn show(pair: &Pair, name: &str) -> Vec<String> {
    TWO.iter().map(|node| pair.sql(node, &format!("SHOW {name}"))).collect()
}

fn servers(pair: &Pair) -> Vec<String> {
    TWO.iter().map(|node| pair.shell(node, "head -1 main/postmaster.pid")).collect()
}

fn wait_for_problem(pair: &Pair, code: &str, is_there: bool) {
    pair.lab.wait(&format!("the problem {code}: {is_there}"), LIMIT, |lab| {
        lab.node("alpha").run("crm", &["status", "--json"]).stdout.contains(&format!("\"{code}\""))
            == is_there
    });
}

#[test]
fn settings_reach_every_node_by_a_reload_and_their_faults_are_problems() {
    let mut pair = Pair::new(&["settings: {work_mem: 5MB}", RULES]);
    assert_eq!(show(&pair, "work_mem"), ["5MB", "5MB"]);
    let before = servers(&pair);

    let (code, said) = apply(&pair, "work_mem: 6MB, primary_conninfo: ''");
    assert!(code == 3 && said.contains("the cluster controls `primary_conninfo`"), "{said}");
    let (code, said) = apply(&pair, "work_mem: much, lock_timeout: 7s");
    assert!(code == 1 && said.contains("beta: not applied: work_mem"), "{said}");
    wait_for_problem(&pair, "settings-refused", true);
    assert_eq!(
        [show(&pair, "work_mem"), show(&pair, "lock_timeout")],
        [["5MB", "5MB"], ["7s", "7s"]]
    );

    assert_eq!(apply(&pair, "work_mem: 6MB, shared_buffers: 20MB").0, 0);
    assert_eq!(
        [show(&pair, "work_mem"), show(&pair, "lock_timeout")],
        [["6MB", "6MB"], ["0", "0"]]
    );
    wait_for_problem(&pair, "settings-refused", false);
    wait_for_problem(&pair, "pending-restart", true);
    wait_for_problem(&pair, "settings-differ", false);
    pair.shell("beta", "psql -Xq -c 'ALTER SYSTEM SET work_mem = 999' -c 'ALTER SYSTEM SET geqo = off'; pg_ctl reload");
    wait_for_problem(&pair, "settings-overridden", true);
    pair.wait_for_output(
        "alpha",
        &["service", "status", "pg"],
        "geqo differs: the default on alpha, off on beta",
    );
    assert_eq!(servers(&pair), before, "a server was restarted");

    pair.lab.power_off("beta");
    pair.wait_alone("alpha");
    assert_eq!(apply(&pair, "shared_buffers: 24MB").0, 0);
    pair.boot("beta");
    assert_eq!(pair.wait_for_standby(), ("alpha", "beta"));
    assert_eq!(show(&pair, "shared_buffers"), ["16MB", "24MB"]);
}

#[test]
#[ignore = "restarts the servers many times; tests/run postgresql"]
fn one_command_restarts_in_the_order_that_the_limits_need() {
    let pair = Pair::new(&["settings: {}"]);
    let load = Load::start(&pair.lab, &[WRITERS]);
    let restart =
        || pair.lab.node("alpha").run("crm", &["service", "restart", "pg", "--pending", "--yes"]);
    for (connections, locks, switchovers) in [("120", "64", 1), ("80", "128", 0)] {
        let promotions = || pair.service().ledger.expect("a ledger").promotions.len();
        let settings =
            format!("max_connections: {connections}, max_locks_per_transaction: {locks}");
        assert_eq!(apply(&pair, &settings).0, 0);
        let (before, since, done) = (promotions(), Instant::now(), restart());
        assert_eq!(done.code, 0, "{}{}\n{}", done.stdout, done.stderr, pair.lab.logs());
        let took = since.elapsed();
        assert_eq!(
            [show(&pair, "max_connections"), show(&pair, "max_locks_per_transaction")],
            [[connections; 2], [locks; 2]]
        );
        assert_eq!(promotions() - before, switchovers);
        assert!(reports(&pair.service()).all(|(_, report)| report.pending_restart.is_empty()));
        load.wait_for(&pair.lab, 10);
        say(format!(
            "{settings}: {took:.1?}, no write for {:.2?}\n{}",
            load.gap(since),
            done.stderr
        ));
    }

    // The standby does not start with this value, so the primary is left alone.
    assert_eq!(pair.wait_for_standby(), ("beta", "alpha"));
    let primary = servers(&pair).pop();
    let wrong =
        "max_connections: 80, max_locks_per_transaction: 128, superuser_reserved_connections: 500";
    assert_eq!(apply(&pair, wrong).0, 0);
    let done = restart();
    assert!(
        done.code == 1 && done.stderr.contains("did not start with the new superuser"),
        "{}",
        done.stderr
    );
    assert_eq!((pair.wait_for_standby(), servers(&pair).pop()), (("beta", "alpha"), primary));
    let (_, missing) = load.end(&pair.lab, WRITERS);
    assert!(missing.is_empty(), "acknowledged and lost: {missing:?}");
}

#[test]
fn a_restart_goes_on_without_its_terminal() {
    let pair = Pair::new(&["settings: {}"]);
    assert_eq!(apply(&pair, "shared_buffers: 20MB").0, 0);
    pair.lab.node("alpha").script(
        "mkfifo /run/lock/output; crm service restart pg --yes 2>/run/lock/output & \
         grep -q 'even if you interrupt' /run/lock/output && { kill -KILL $! || true; }",
    );

    pair.lab.wait("the end of the restart", LIMIT, |_| {
        let run = pair.service().ledger.and_then(|ledger| ledger.restart_run);
        run.is_some_and(|run| run.steps.is_empty())
    });
    assert_eq!(pair.wait_for_standby(), ("beta", "alpha"));
    assert_eq!(show(&pair, "shared_buffers"), ["20MB", "20MB"]);
}

#[test]
#[ignore = "restarts the servers; tests/run postgresql"]
fn the_command_follows_a_restart_through_a_restart_of_its_daemon() {
    let mut pair = Pair::new(&[]);
    let mut command = pair.lab.node("alpha").command("crm");
    command.args(["service", "restart", "pg", "--yes"]).stderr(Stdio::piped());
    let mut child = command.spawn().expect("the command");
    let mut lines = BufReader::new(child.stderr.take().expect("a pipe")).lines();
    lines.find(|line| line.as_ref().is_ok_and(|line| line.contains("now: restart the standby")));

    pair.lab.node("alpha").crm(&["keep"]);
    pair.lab.wait("the daemon ends", LIMIT, |lab| lab.node("alpha").daemon_pid().is_none());
    pair.lab.node_mut("alpha").start_daemon(&[]);

    let said = Vec::from_iter(lines.map_while(Result::ok));
    assert!(child.wait().expect("its end").success(), "{said:#?}");
    assert_eq!(pair.wait_for_standby(), ("beta", "alpha"));
}

#[test]
fn a_failing_validate_command_keeps_every_server_running() {
    let pair = Pair::new(&["validate: test ! -e /run/lock/broken"]);
    let (alpha, before) = (pair.lab.node("alpha"), servers(&pair));
    pair.lab.nodes.values().for_each(|node| node.script("touch /run/lock/broken"));
    for command in [&["restart", "pg"][..], &["service", "restart", "pg", "--yes"]] {
        let done = alpha.run("crm", command);
        assert!(
            done.code == 1 && done.stderr.contains("`validate`"),
            "{command:?}: {}",
            done.stderr
        );
    }

    let edit = alpha.crm(&["config"]).replace("    validate:", "    keep_lost: wal\n    validate:");
    std::fs::write(alpha.etc("cluster.yaml"), edit).expect("an edit");
    let done = alpha.run("crm", &["apply", "--yes", "--wait"]);
    assert!(done.code == 1 && done.stderr.contains("waits on beta"), "{}", done.stderr);
    assert_eq!(servers(&pair), before);

    pair.lab.nodes.values().for_each(|node| node.script("rm /run/lock/broken"));
    wait_for_problem(&pair, "service-outdated", false);
    pair.wait_for_standby();
    assert!(servers(&pair).iter().zip(&before).all(|(now, then)| now != then));
}
