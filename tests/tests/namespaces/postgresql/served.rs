//! The cluster reports an outage whenever clients cannot commit.

use crm_tests::namespaces::FenceMode;
use crm_tests::postgresql::{LIMIT, Pair, WRITERS};

#[test]
fn commits_that_hang_are_an_outage_and_the_advice_ends_it() {
    let pair = Pair::new(&[]);
    let alpha = pair.lab.node("alpha");
    pair.lab.set_fencing(FenceMode::Fails);
    pair.lab.power_off("beta");

    pair.wait_for_output("alpha", &["status"], "commits wait for the standby on beta");
    pair.wait_for_output("alpha", &["status"], "`crm confirm-dead beta`");
    assert_eq!(alpha.run("crm", &["status", "--check"]).code, 2);
    let frozen = alpha.status().groups.into_iter().filter(|group| group.frozen.is_some());
    assert_eq!(Vec::from_iter(frozen.map(|group| group.id.to_string())), ["writers", "pg"]);
    alpha.crm(&["confirm-dead", "beta", "--i-am-certain", "beta"]);
    pair.lab.wait("it is served", LIMIT, |_| {
        alpha.status().groups.iter().all(|it| it.frozen.is_none())
    });
    crm_tests::postgresql::ask(&pair.lab, WRITERS, "INSERT INTO t VALUES (0)").expect("a commit");
}

#[test]
fn commits_that_wait_for_the_replay_on_the_standby_are_an_outage() {
    let pair = Pair::new(&["settings: {synchronous_commit: remote_apply}"]);
    pair.sql("beta", "SELECT pg_wal_replay_pause()");
    pair.wait_for_output("alpha", &["status"], "commits wait for the standby on beta");
}

#[test]
fn a_primary_that_does_not_listen_on_its_address_is_down() {
    let pair = Pair::new(&[]);
    let own = pair.lab.address("alpha", 0);
    pair.sql("alpha", &format!("ALTER SYSTEM SET listen_addresses = '{own}'"));
    pair.lab.node("alpha").crm(&["restart", "pg", "--yes", "--no-wait"]);
    pair.wait_for_output("beta", &["status"], &format!("refuses connections at {WRITERS}"));
    assert_eq!(pair.lab.node("beta").run("crm", &["status", "--check"]).code, 2);
}
