//! `pgsql`: a primary reports for how long its commits have waited for the standby.

use std::thread::sleep;
use std::time::{Duration, Instant};

use crate::common::{Answer, isolated, tool, wait_for};
use crate::pgsql::{client, freeze};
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

#[test]
#[ignore = "needs postgresql: tests/run namespaces"]
fn commits_count_as_waiting_when_they_hold_every_connection() {
    isolated(|directory| {
        let pair = Pair::without_standby(directory, "max_connections=6\nwal_sender_timeout=0");
        pair.node("b", "a").run("start").ok();
        pair.streams("b", "a");
        let primary = managed(&pair, "a", "a", &[]).with("role_sync", "b");
        primary.run("promote").ok();
        let status = || primary.run("status").ok();
        let is_refused = |seen: &Answer| !optional(seen, "query").is_empty();
        let waited = |seen: &Answer| optional(seen, "frozen_ms").parse::<u64>().ok();

        let receiver = pair.sql("b", "SELECT pid FROM pg_stat_wal_receiver");
        freeze(&receiver);
        wait_for("waiting commits", || waited(&status()).is_some());

        // These clients keep their connections after their commits.
        let (mut clients, mut before) = (Vec::new(), waited(&status()));
        let mut refusals = 0;
        wait_for("three refused checks", || {
            let insert = format!("INSERT INTO t VALUES (-{})", clients.len());
            let words = ["-c", &insert, "-c", "SELECT pg_sleep(600)"];
            clients.push(client(directory, "psql", "5501", &words));
            let seen = status();
            assert!(waited(&seen) > before, "the wait of {before:?} ms has ended: {seen:#?}");
            before = waited(&seen);
            refusals += u8::from(is_refused(&seen));
            refusals == 3
        });

        tool(&format!("kill -CONT {receiver}"));
        wait_for("a full server whose commits do not wait", || {
            clients.push(client(directory, "psql", "5501", &["-c", "SELECT pg_sleep(600)"]));
            let seen = status();
            is_refused(&seen) && waited(&seen).is_none()
        });
        primary.run("stop").ok();
        clients.iter_mut().for_each(|client| drop(client.wait()));
    });
}

#[test]
#[ignore = "needs postgresql: tests/run namespaces"]
fn a_session_that_waits_for_the_replay_counts_too() {
    isolated(|directory| {
        let pair = Pair::new(directory);
        let primary = managed(&pair, "a", "a", &[]).with("role_sync", "b");
        primary.run("promote").ok();
        let is_frozen = || !optional(&primary.run("status").ok(), "frozen").is_empty();

        pair.sql("b", "SELECT pg_wal_replay_pause()");
        let insert = "SET synchronous_commit = remote_apply; INSERT INTO t VALUES (-1)";
        let mut client = client(directory, "psql", "5501", &["-c", insert]);
        wait_for("a waiting commit", is_frozen);

        pair.sql("b", "SELECT pg_wal_replay_resume()");
        assert!(client.wait().unwrap().success());
        wait_for("the end of the wait", || !is_frozen());
    });
}
