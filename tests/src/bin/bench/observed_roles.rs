//! How closely two addresses follow the switchover of a database that others manage.

use crate::setup::{self, TWO, other};
use crate::table::Table;
use crm_tests::data_guard::{Gaps, Pair};
use std::time::Duration;

/// How the roles are observed, the service's keys for that, and the goal for each gap.
const CASES: [(&str, &str, Duration); 2] = [
    ("polled every 500 ms", ", interval: 500ms, events: false", Duration::from_secs(1)),
    ("from events", ", events_interval: 50ms", Duration::from_millis(200)),
];

pub(crate) fn measure(rounds: usize, table: &mut Table) {
    for (how, keys, goal) in CASES {
        let pair = Pair::new(setup::server(), keys, "");
        let switchover = |old: &&str| {
            pair.lab.wait_running("writer", old);
            pair.lab.wait_running("reader", other(old));
            pair.switchover(old, other(old))
        };
        let gaps: Vec<Gaps> = TWO.iter().cycle().take(rounds).map(switchover).collect();

        let mut row = |what: &str, gap: fn(&Gaps) -> Duration| {
            let times: Vec<Duration> = gaps.iter().map(gap).collect();
            table.times(&format!("roles {how}: {what}"), &times, Some(goal));
        };
        row("readers' address away", |gaps| gaps.reader_away);
        row("writers at the old primary", |gaps| gaps.writer_stale);
        row("writers' address away", |gaps| gaps.writer_away);
    }
}
