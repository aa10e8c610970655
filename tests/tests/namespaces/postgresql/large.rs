//! A large database under pgbench. The bench's section `postgresql-large` times the same steps.

use crm_tests::postgresql::LargePair;

#[test]
#[ignore = "writes a database of 300 MB: tests/run postgresql"]
fn a_busy_database_is_copied_and_its_old_primary_is_rewound_on_a_mostly_full_disk() {
    let mut large = LargePair::new(300);
    large.first_copy();
    large.fill_primary_disk();
    let directory = large.pair.shell("alpha", "stat -c %i main");

    large.lose_primary();
    large.rejoin();

    let pair = &large.pair;
    assert_eq!(pair.shell("alpha", "stat -c %i main"), directory, "it was copied, not rewound");
    assert!(pair.service().copies[&"alpha".into()].lost > 0);
    assert_ne!(pair.shell("alpha", "ls -d main.crm/lost-*.wal"), "", "the lost WAL is kept");
}
