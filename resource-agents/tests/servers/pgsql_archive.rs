//! `pgsql`: the WAL archive stays complete when the primary changes while archiving is behind.

use std::fs;
use std::path::Path;

use crate::common::{isolated, tool, wait_for};
use crate::pgsql_pair::Pair;

/// The command is the one from PostgreSQL's manual, which fails for a file that the archive has.
fn archiving_pair(directory: &Path) -> Pair<'_> {
    let at = directory.display();
    tool(&format!("install -d -o postgres {at}/archive"));
    let pair = Pair::without_standby(
        directory,
        &format!(
            "archive_mode=on\narchive_command='test ! -e {at}/down && test ! -e {at}/archive/%f && cp %p {at}/archive/%f'"
        ),
    );
    pair.node("b", "a").run("start").ok();
    pair.streams("b", "a");
    pair
}

/// Completes a segment, and returns its name.
fn switch(pair: &Pair<'_>, name: &str) -> String {
    pair.sql(name, "INSERT INTO t SELECT max(n) + 1 FROM t");
    pair.sql(name, "SELECT pg_walfile_name(pg_switch_wal())")
}

fn wait_received(pair: &Pair<'_>) {
    pair.sql("a", "INSERT INTO t SELECT max(n) + 1 FROM t");
    wait_for("the same rows", || pair.rows("a") == pair.rows("b"));
}

/// The warning of this node while `b` is the primary.
fn warning(pair: &Pair<'_>, name: &'static str) -> Option<String> {
    let seen = pair.node(name, "b").run("status").ok();
    seen.lines.into_iter().find(|line| line.starts_with("attribute degraded"))
}

#[test]
#[ignore = "needs postgresql: tests/run namespaces"]
fn the_new_primary_archives_what_a_dead_one_left_and_a_duplicate_blocks_nothing() {
    isolated(|directory| {
        let pair = archiving_pair(directory);
        let is_archived = |segment: &String| directory.join("archive").join(segment).exists();
        // Without a status check, `b` does not learn that this one was archived.
        let duplicate = switch(&pair, "a");
        let done = pair.datadir("a").join(format!("pg_wal/archive_status/{duplicate}.done"));
        wait_for("an archived segment", || done.exists());
        fs::write(directory.join("down"), "").expect("an outage");
        let behind = [switch(&pair, "a"), switch(&pair, "a")];
        wait_received(&pair);
        pair.kill("a", "a");
        fs::remove_file(directory.join("down")).expect("its end");

        pair.node("b", "b").run("promote").ok();
        wait_for("an archive without a hole", || {
            warning(&pair, "b");
            behind.iter().all(is_archived)
        });
        let later = switch(&pair, "b");
        wait_for("a segment of the new timeline", || is_archived(&later));
        assert!(warning(&pair, "b").is_some(), "only `a` knows that the duplicate is archived");

        pair.node("a", "b").run("start").ok();
        pair.streams("a", "b");
        wait_for("no warning", || warning(&pair, "a").or(warning(&pair, "b")).is_none());
    });
}

#[test]
#[ignore = "needs postgresql: tests/run namespaces"]
fn segments_that_only_the_old_primary_has_survive_its_rewind_until_the_archive_is_back() {
    isolated(|directory| {
        let pair = archiving_pair(directory);
        fs::write(directory.join("down"), "").expect("an outage");
        let behind = [switch(&pair, "a"), switch(&pair, "a")];
        let wal = |node: &str, segment: &String| pair.datadir(node).join("pg_wal").join(segment);
        let content = behind.each_ref().map(|it| fs::read(wal("a", it)).expect("a segment"));
        pair.sql("a", "CHECKPOINT");
        wait_received(&pair);
        pair.sql("b", "CHECKPOINT");
        // As when the archive is behind by more than `wal_keep_size`.
        fs::remove_file(wal("b", &behind[0])).expect("the standby had it");
        pair.diverge();

        pair.node("b", "b").run("promote").ok();
        assert!(warning(&pair, "b").is_some_and(|text| text.contains(&behind[0])));
        let started = pair.node("a", "b").run("start").ok();
        assert!(started.lines.iter().any(|line| line.contains("rewinding")), "{started:#?}");
        pair.streams("a", "b");
        assert!(warning(&pair, "a").is_some());

        fs::remove_file(directory.join("down")).expect("the outage's end");
        wait_for("no warning", || warning(&pair, "a").or(warning(&pair, "b")).is_none());
        for (segment, content) in behind.iter().zip(content) {
            let archived = fs::read(directory.join("archive").join(segment)).expect("archived");
            assert!(archived == content, "{segment} differs");
        }
    });
}

#[test]
#[ignore = "needs postgresql: tests/run namespaces"]
fn a_primary_that_cannot_archive_is_degraded_until_it_can() {
    isolated(|directory| {
        let pair = archiving_pair(directory);
        let is_degraded = || {
            let seen = pair.node("a", "a").run("status").ok();
            seen.lines.iter().any(|line| line.starts_with("attribute degraded"))
        };
        fs::write(directory.join("down"), "").expect("an outage");
        switch(&pair, "a");
        assert!(!is_degraded());
        let queue = pair.datadir("a").join("pg_wal/archive_status");
        tool(&format!("find {} -name *.ready -exec touch -d -2min {{}} +", queue.display()));
        assert!(is_degraded());
        fs::remove_file(directory.join("down")).expect("its end");
        switch(&pair, "a");
        wait_for("an empty queue", || !is_degraded());
    });
}
