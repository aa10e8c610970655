//! The first copy of a large database under pgbench, and the return of its old primary. It runs one round.
//!
//! `CRM_POSTGRESQL_MB` is the size of the database.

use crate::table::Table;
use crm_tests::postgresql::LargePair;

/// The first copy may take this many times as long as a plain `pg_basebackup`.
const GOAL: f64 = 1.1;
/// A smaller database has no goal, because the agent's fixed second outweighs the copy.
const DEFAULT_MB: u64 = 2000;

pub(crate) fn measure(_rounds: usize, table: &mut Table) {
    let size =
        std::env::var("CRM_POSTGRESQL_MB").map_or(DEFAULT_MB, |it| it.parse().expect("a number"));
    let mut large = LargePair::new(size);

    // The first run fills the caches, as the second one does for the agent.
    large.plain_copy();
    let plain = large.plain_copy();
    let first = large.first_copy();
    table.times(&format!("PostgreSQL, {size} MB: pg_basebackup"), &[plain], None);
    table.times(&format!("PostgreSQL, {size} MB: first copy"), &[first], None);
    let goal = (size >= DEFAULT_MB).then_some(GOAL);
    table.values("  first copy / pg_basebackup", &[first.div_duration_f64(plain)], "", goal);

    large.fill_primary_disk();
    large.lose_primary();
    table.times(
        &format!("PostgreSQL, {size} MB: the old primary rejoins"),
        &[large.rejoin()],
        None,
    );
}
