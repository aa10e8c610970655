//! `pgsql`: a primary reports for how long its commits have waited for the standby.

use std::thread::sleep;
use std::time::{Duration, Instant};

use crate::common::{isolated, wait_for};
use crate::pgsql_managed_settings::{managed, optional};
use crate::pgsql_pair::{Pair, attribute};

#[test]
#[ignore = "needs postgresql: tests/run namespaces"]
fn commits_do_not_count_as_waiting_before_the_standby_is_gone() {
    isolated(|directory| {
        let pair = Pair::new(directory);
        let primary = managed(&pair, "a", "a", &[]).with("role_sync", "b");
        primary.run("promote").ok();
        primary.run("status").ok();
        // The interval between two checks, in which the standby confirms the test write.
        sleep(Duration::from_millis(1500));

        let gone = Instant::now();
        pair.kill("b", "a");
        wait_for("no standby", || pair.sql("a", "SELECT count(*) FROM pg_stat_replication") == "0");
        wait_for("waiting commits", || !optional(&primary.run("status").ok(), "frozen").is_empty());

        let reported: u128 = attribute(&primary.run("status").ok(), "frozen_ms").parse().unwrap();
        let real = gone.elapsed().as_millis();
        assert!(reported <= real, "reported {reported} ms, but the standby left {real} ms ago");
    });
}
