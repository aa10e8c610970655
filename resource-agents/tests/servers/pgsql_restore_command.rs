//! `pgsql`: a `restore_command` neither ends a standby nor holds up its promotion.

use std::fs;
use std::path::Path;

use crate::common::{isolated, tool, wait_for};
use crate::pgsql_pair::Pair;

/// The standby `b` runs the shell commands in the file `fault` before it reads the archive.
fn pair_with_an_archive(directory: &Path) -> Pair<'_> {
    let at = directory.display();
    tool(&format!("install -d -o postgres {at}/archive"));
    fs::write(directory.join("fault"), "").expect("no fault");
    let command = format!("restore_command='. {at}/fault; cp {at}/archive/%f %p'");
    let pair = Pair::without_standby(directory, "");
    pair.node("b", "a").run("start").ok();
    pair.streams("b", "a");
    pair.node("b", "a").run("stop").ok();
    let file = pair.datadir("b").join("postgresql.auto.conf");
    fs::write(&file, fs::read_to_string(&file).expect("settings") + &command).expect("settings");
    pair
}

#[test]
#[ignore = "needs postgresql: tests/run namespaces"]
fn a_standby_is_promoted_although_the_archive_host_is_dead_or_hangs() {
    isolated(|directory| {
        let pair = pair_with_an_archive(directory);
        // As ssh does.
        fs::write(directory.join("fault"), "exit 255").expect("a dead host");
        pair.node("b", "a").run("start").ok();
        pair.streams("b", "a");
        let called = directory.join("archive/called");
        let hang = format!("touch {}; sleep 600", called.display());
        fs::write(directory.join("fault"), hang).expect("a silent host");
        pair.kill("a", "a");
        wait_for("a call that hangs", || called.exists());
        pair.node("b", "b").run("promote").ok();
        assert_eq!(pair.rows("b").len(), 1000);
    });
}

#[test]
#[ignore = "needs postgresql: tests/run namespaces"]
fn a_foreign_timeline_in_the_archive_is_not_followed_and_its_number_is_not_reused() {
    isolated(|directory| {
        let pair = pair_with_an_archive(directory);
        let history = "1\t0/1000000\tno recovery target specified\n";
        fs::write(directory.join("archive/00000002.history"), history).expect("a test restore");
        pair.node("b", "a").run("start").ok();
        pair.streams("b", "a");
        pair.kill("a", "a");
        pair.node("b", "b").run("promote").ok();
        let segment = pair.sql("b", "SELECT pg_walfile_name(pg_current_wal_lsn())");
        assert!(segment.starts_with("00000003"), "{segment}");
    });
}
