//! Setting up, switching over, stopping and upgrading.

use super::traffic::Traffic;
use crate::support::{TWO, wait_possible};
use crm_tests::namespaces::{Options, crm_program};
use crm_tests::postgresql::{LIMIT, PASSWORD, Pair};

fn refused(pair: &Pair, name: &str, args: &[&str]) -> String {
    let done = pair.lab.node(name).run("crm", args);
    assert_eq!(done.code, 3, "{}{}", done.stdout, done.stderr);
    done.stderr
}

fn server(pair: &Pair, name: &str) -> String {
    pair.shell(name, "head -1 main/postmaster.pid")
}

fn wait_stopped(pair: &Pair, name: &str) {
    pair.lab.wait("the server stops", LIMIT, |_| {
        !pair.shell(name, "ls main").contains("postmaster.pid")
    });
}

#[test]
fn init_checks_both_sides_and_takes_the_running_server_over() {
    let mut pair = Pair::without_database(Options::new(TWO, 1));
    // Without checksums, which version 18 makes by default, a setting needs a restart.
    pair.install("$(initdb --help | grep -o -e --no-data-checksums)");
    // The package makes a database on every machine.
    pair.servers.initdb(pair.lab.node("beta"), "");
    pair.shell("beta", "cp .pgpass right; echo '*:*:*:*:wrong' >.pgpass");
    pair.found(&pair.protection_yaml().replace("initdead: 5s", "deadtime: 4s, initdead: 12s"), &[]);
    pair.wait_for_output("alpha", &["status"], "`crm service init pg`");
    pair.wait_for_output("alpha", &["service", "status", "pg"], "password authentication failed");
    let said = refused(&pair, "alpha", &["service", "init", "pg"]);
    assert!(said.contains("wal_log_hints = on") && said.contains("--yes"), "{said}");
    let said = refused(&pair, "alpha", &["service", "init", "pg", "--yes"]);
    assert!(
        said.contains("alpha: restart the server") && said.contains("beta: cannot log in"),
        "{said}"
    );
    pair.shell("beta", "cat right >.pgpass");
    pair.shell("alpha", "pg_ctl restart -l log");
    let first = server(&pair, "alpha");
    pair.lab.wait("beta logs in", LIMIT, |_| {
        pair.service().copies.values().all(|it| it.unfit.is_none())
    });
    pair.init();
    pair.shell("beta", "test -e main.crm/kept-1/PG_VERSION");
    pair.wait_for_output("beta", &["why", "pg"], "sync on, max_lag 16.0 MiB, max_lag_age 30s");

    let (second, ledger) = (server(&pair, "beta"), pair.service().ledger.expect("a ledger"));
    for name in TWO {
        pair.lab.node_mut(name).upgrade(&crm_program());
        assert_eq!(pair.wait_for_standby(), ("alpha", "beta"));
        let seen = pair.lab.node(name).run("ps", &["axeww"]).stdout + &pair.lab.node(name).log();
        assert!(!seen.contains(PASSWORD), "{seen}");
    }
    assert_eq!([server(&pair, "alpha"), server(&pair, "beta")], [first, second]);

    pair.lab.node("beta").crm(&["stop", "pg"]);
    TWO.iter().for_each(|name| wait_stopped(&pair, name));
    pair.lab.node("beta").crm(&["start", "pg"]);
    assert_eq!(pair.wait_for_standby(), ("alpha", "beta"));
    assert_eq!(pair.service().ledger.expect("a ledger").promotions, ledger.promotions);

    refused(&pair, "beta", &["service", "rejoin", "pg", "alpha", "--yes"]);
    pair.lab.node("alpha").crm(&["service", "rejoin", "pg", "beta", "--yes"]);
    pair.shell("beta", "test -e main.crm/kept-2/PG_VERSION");
    pair.wait_for_standby();
    pair.lab.node("alpha").crm(&["leave"]);
    pair.wait_alone("beta");
    wait_stopped(&pair, "alpha");
    assert!(pair.lab.fenced().is_empty());
}

#[test]
fn a_switchover_copies_nothing_and_is_refused_while_the_standby_lags() {
    let pair = Pair::new(&["max_lag_age: 3s"]);
    let mut traffic = Traffic::start(&pair);
    // A copy or a rewind would remove this file.
    TWO.iter().for_each(|name| drop(pair.shell(name, &format!("touch main/{name}"))));
    for roles in [("beta", "alpha"), ("alpha", "beta")] {
        wait_possible(&pair.lab, "pg", roles.0);
        let preview = pair.lab.node("alpha").crm(&["migrate", "pg", "--dry-run"]);
        assert!(preview.contains(&format!("whose primary goes to {}", roles.0)), "{preview}");
        pair.lab.node("alpha").crm(&["migrate", "pg"]);
        assert_eq!(pair.wait_for_standby(), roles);
        traffic.goes_on(&pair, "switchover");
    }
    TWO.iter().for_each(|name| drop(pair.shell(name, &format!("rm main/{name}"))));

    pair.sql("beta", "SELECT pg_wal_replay_pause()");
    pair.wait_alone("alpha");
    let said = refused(&pair, "alpha", &["migrate", "pg"]);
    assert!(said.contains("`max_lag_age` allows 3s"), "{said}");
    pair.sql("beta", "SELECT pg_wal_replay_resume()");
    assert_eq!(pair.wait_for_standby(), ("alpha", "beta"));

    // Both are standbys. The record knows whose data count.
    pair.lab.node("alpha").crm(&["stop", "pg"]);
    pair.shell("alpha", "touch main/standby.signal");
    pair.lab.node("alpha").crm(&["start", "pg"]);
    assert_eq!(pair.wait_for_standby(), ("alpha", "beta"));
    traffic.judge(&pair);
}

#[test]
fn a_standby_that_streams_is_not_restarted_between_two_distant_status_checks() {
    let pair = Pair::new(&["interval: 12s"]);
    let first = server(&pair, "beta");
    // After a change, the pauses between the checks double until they reach the interval, within 30 s.
    pair.lab.beats("beta", 150);
    assert_eq!(server(&pair, "beta"), first, "{}", pair.lab.logs());
}
