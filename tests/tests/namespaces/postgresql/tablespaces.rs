//! A database with a tablespace, which has the same path on every node.

use crate::support::TWO;
use crm_tests::namespaces::Options;
use crm_tests::postgresql::Pair;

#[test]
fn a_standby_with_a_tablespace_takes_a_new_copy_and_keeps_its_old_one_whole() {
    let mut pair = Pair::without_database(Options::new(TWO, 1));
    pair.install("--data-checksums");
    TWO.iter().for_each(|name| drop(pair.shell(name, "mkdir -m 700 space")));
    pair.sql("alpha", &format!("CREATE TABLESPACE s LOCATION '{}/space'", pair.servers.home));
    pair.sql("alpha", "ALTER TABLE t SET TABLESPACE s; INSERT INTO t VALUES (1)");
    let table = pair.sql("alpha", "SELECT pg_relation_filepath('t')");
    // Another major version has left its directory there.
    pair.shell("beta", "mkdir space/PG_12_201909212; touch space/PG_12_201909212/1");
    pair.found(&pair.protection_yaml(), &[]);
    pair.init();

    pair.lab.node("alpha").crm(&["service", "rejoin", "pg", "beta", "--yes"]);
    assert_eq!(pair.wait_for_standby(), ("alpha", "beta"));
    assert_eq!(pair.sql("beta", "SELECT n FROM t"), "1");
    let place = |data: &str| pair.shell("beta", &format!("realpath -e {data}/{table}"));
    assert!(place("main").contains("/space/"));
    assert!(place("main.crm/kept-1").contains("/kept-1/"));
    assert_eq!(
        pair.shell("beta", "readlink main/pg_tblspc/*"),
        format!("{}/space", pair.servers.home)
    );
    pair.shell("beta", "test -e space/PG_12_201909212/1");
}
