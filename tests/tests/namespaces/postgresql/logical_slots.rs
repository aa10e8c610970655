//! A planned move does not drop a logical slot that is in use. A failover does.

use crm_tests::namespaces::Options;
use crm_tests::postgresql::{LIMIT, Pair};

use crate::support::TWO;

/// Makes a slot, and reads from it until the cluster knows that it is in use.
fn consume_new_slot(pair: &Pair, primary: &str, name: &str) {
    let create = format!("SELECT pg_create_logical_replication_slot('{name}', 'test_decoding')");
    pair.sql(primary, &create);
    pair.lab.wait("the slot is in use", LIMIT, |_| {
        pair.sql(
            primary,
            &format!("SELECT FROM pg_logical_slot_get_changes('{name}', NULL, NULL)"),
        );
        pair.service().copies.get(&primary.into()).is_some_and(|it| it.logical_slots == [name])
    });
}

#[test]
fn a_planned_move_needs_force_to_drop_a_slot_that_is_in_use() {
    let mut pair = Pair::without_database(Options::new(TWO, 1));
    pair.install("--data-checksums");
    pair.shell("alpha", "echo wal_level=logical >>main/postgresql.conf; pg_ctl restart -l log");
    pair.found(&pair.protection_yaml().replace("initdead: 5s", "deadtime: 3s, initdead: 10s"), &[]);
    pair.init();

    pair.sql("alpha", "SELECT pg_create_logical_replication_slot('abandoned', 'test_decoding')");
    pair.wait_for_output("alpha", &["status"], "abandoned");
    pair.lab.node("alpha").crm(&["migrate", "pg", "beta"]);
    assert_eq!(pair.wait_for_standby(), ("beta", "alpha"));

    consume_new_slot(&pair, "beta", "cdc");
    let commands: [&[&str]; 3] =
        [&["migrate", "pg"], &["standby", "beta"], &["reboot", "beta", "--yes"]];
    for command in commands {
        let done = pair.lab.node("alpha").run("crm", command);
        assert!(done.code == 3 && done.stderr.contains("logical slots cdc"), "{done:?}");
    }
    assert_eq!(pair.wait_for_standby(), ("beta", "alpha"));
    pair.lab.node("alpha").crm(&["migrate", "pg", "--force"]);
    assert_eq!(pair.wait_for_standby(), ("alpha", "beta"));

    consume_new_slot(&pair, "alpha", "later");
    pair.lab.power_off("alpha");
    pair.wait_alone("beta");
}
