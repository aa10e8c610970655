//! How `pgsql` makes a new copy: by a command, at a limited rate, with a separate WAL directory, and on a disk without room for two.

use std::fs;
use std::path::Path;
use std::time::{Duration, Instant};

use crate::common::{Answer, isolated, tool, wait_for};
use crate::pgsql::{as_postgres, database, programs, sql};
use crate::pgsql_pair::{Pair, attribute};

fn reports(answer: &Answer, text: &str) -> bool {
    answer.lines.iter().any(|line| line.contains(text))
}

fn run_as_postgres(program: &str, words: &[&str]) -> String {
    let output = as_postgres(program, words).output().expect("a program");
    assert!(output.status.success(), "{program}: {}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8_lossy(&output.stdout).into_owned()
}

fn back_up_a(directory: &Path) -> String {
    let at = directory.display();
    tool(&format!("install -d -o postgres -m 700 {at}/backup"));
    let (sockets, backup) = (format!("{at}/sockets"), format!("{at}/backup"));
    let source = format!("host=127.0.0.1 port=5501 user=replicator passfile={sockets}/../passfile");
    run_as_postgres("pg_basebackup", &["-N", "-c", "fast", "-d", &source, "-D", &backup]);
    backup
}

#[test]
#[ignore = "needs postgresql: tests/run namespaces"]
fn a_command_creates_the_standby_and_a_wrong_result_is_never_started() {
    isolated(|directory| {
        let (pair, at) = (Pair::without_standby(directory, ""), directory.display());
        tool(&format!("install -d -o postgres -m 700 {at}/wal-b"));
        let start = |command: &str| {
            let node = pair.node("b", "a").with("waldir", &format!("{at}/wal-b"));
            node.with("copy_command", command).run("start")
        };
        let other = database(directory, "other", "");
        for (command, reason) in [
            ("echo 'no backup exists' >&2; exit 3".to_owned(), "exit code 3: no backup exists"),
            ("true".to_owned(), "has left no database"),
            (format!("cp -a {}/. $PGDATA", other.display()), "has restored another database"),
        ] {
            start(&command).code(1).because(reason);
            assert!(!pair.datadir("b").join("global").exists());
        }
        let backup = back_up_a(directory);
        pair.sql("a", "INSERT INTO t VALUES (2001)");
        let restore = format!(
            "cp -a {backup}/. $PGDATA; echo restore_command=false >>$PGDATA/postgresql.auto.conf"
        );
        start(&restore).ok();
        pair.streams("b", "a");
        wait_for("the row", || pair.rows("b").contains(&2001));
        let restores = "SELECT setting FROM pg_file_settings WHERE name = 'restore_command'";
        assert_eq!(pair.sql("b", restores), "false");
        assert_eq!(
            fs::read_link(pair.datadir("b").join("pg_wal")).ok(),
            Some(directory.join("wal-b"))
        );

        // A backup from after the fork belongs to a history that was given up.
        pair.node("b", "b").run("promote").ok();
        tool(&format!("rm -r {backup}"));
        pair.sql("a", "INSERT INTO t VALUES (2002)");
        back_up_a(directory);
        pair.node("a", "a").run("stop").ok();
        let renew = |command: &str| {
            pair.node("a", "b").with("role_renew", "1.1").with("copy_command", command).run("start")
        };
        renew(&restore).code(1).because("not in the primary's history");
        let copy = "pg_basebackup -N -c fast -D $PGDATA -d \"$CRM_PRIMARY_CONNINFO\"";
        renew(&format!("{}/{copy}", programs().display())).ok();
        pair.streams("a", "b");
        assert!(
            directory.join("a.crm/kept-1/base").exists()
                && !directory.join("a.crm/kept-2").exists()
        );
    });
}

#[test]
#[ignore = "needs postgresql: tests/run namespaces"]
fn a_copy_keeps_to_its_rate_and_to_the_separate_wal_directory() {
    isolated(|directory| {
        let (pair, wal) = (Pair::without_standby(directory, ""), directory.join("wal-b"));
        let at = wal.display();
        // A filesystem of its own, as `mkfs` leaves it.
        fs::create_dir(&wal).expect("a mount point");
        tool(&format!("mount -t tmpfs -o uid=postgres,mode=700 wal {at}"));
        tool(&format!("mkdir -m 700 {at}/lost+found"));
        let first = pair.node("b", "a").with("waldir", &at.to_string()).with("copy_rate", "5MiB");
        fs::write(wal.join("unknown"), "").expect("a file");
        first.run("start").code(1).because("no part of this node's data");
        fs::remove_file(wal.join("unknown")).expect("the file is still there");

        let size = pair.sql("a", "SELECT sum(pg_database_size(oid)) FROM pg_database");
        let least = Duration::from_secs(size.parse::<u64>().expect("a size") / (5 << 20));
        let begun = Instant::now();
        first.run("start").ok();
        assert!(begun.elapsed() >= least, "{:?} for {size} bytes", begun.elapsed());
        pair.streams("b", "a");

        // Without the parameter, the link says where the WAL belongs.
        pair.node("b", "a").run("stop").ok();
        pair.node("b", "a").with("role_renew", "1.1").run("start").ok();
        pair.streams("b", "a");
        assert_eq!(fs::read_link(pair.datadir("b").join("pg_wal")).ok().as_ref(), Some(&wal));
        let kept = fs::canonicalize(directory.join("b.crm/kept-1/pg_wal")).expect("the old WAL");
        assert!(
            kept.starts_with(directory.join("b.crm/kept-1"))
                && kept.join("archive_status").exists()
        );
    });
}

#[test]
#[ignore = "needs postgresql: tests/run namespaces"]
fn without_room_for_two_copies_the_wal_of_lost_transactions_is_kept_and_recovers_them() {
    isolated(|directory| {
        let (pair, at) = (Pair::new(directory), directory.display());
        let backup = back_up_a(directory);
        pair.node("a", "a").run("stop").ok();
        fs::create_dir(directory.join("disk")).expect("a mount point");
        tool(&format!("mount -t tmpfs -o size=1g,mode=755 disk {at}/disk"));
        tool(&format!("mv {at}/a {at}/a.crm {at}/disk"));
        tool(&format!("ln -s disk/a {at}/a"));
        let leave_free = |mebibytes: u64| {
            let disk = nix::sys::statvfs::statvfs(&directory.join("disk")).expect("the disk");
            let used = (disk.blocks() - disk.blocks_free()) * disk.fragment_size();
            tool(&format!("mount -o remount,size={} {at}/disk", used + (mebibytes << 20)));
        };
        pair.node("a", "a").run("start").ok();
        pair.streams("b", "a");
        pair.diverge();
        pair.node("b", "b").run("promote").ok();
        leave_free(70);

        let refused = pair.node("a", "b").with("keep_lost", "data").run("start");
        refused.code(1).because("no other node has");
        let started = pair.node("a", "b").run("start").ok();
        assert_eq!(attribute(&started, "lost"), "5");
        assert!(
            reports(&started, "only their WAL") && !reports(&started, "a new copy"),
            "{started:#?}"
        );
        pair.streams("a", "b");
        pair.node("a", "b").run("export").code(1).because("only their WAL is kept");

        // The recovery that the manual describes.
        let listed = pair.node("a", "b").run("lost").ok().stdout;
        let wal =
            listed.split([' ', ',']).find(|word| word.ends_with(".wal")).expect("a directory");
        fs::write(format!("{backup}/recovery.signal"), "").expect("a signal");
        let options = format!(
            "-p 5503 -c archive_mode=off -c recovery_target_timeline=1 \
             -c restore_command='cp {wal}/%f %p || cp {at}/b/pg_wal/%f %p'"
        );
        run_as_postgres(
            "pg_ctl",
            &["start", "-D", &backup, "-l", &format!("{backup}/log"), "-o", &options],
        );
        wait_for("the lost rows", || {
            sql(directory, "5503", "SELECT count(*) FROM t WHERE n > 2000") == "5"
        });
        run_as_postgres("pg_ctl", &["stop", "-D", &backup, "-m", "immediate"]);

        // Old data that may be needed are never given up for a new copy. Those of an outdated standby are.
        pair.node("a", "b").run("stop").ok();
        leave_free(50);
        pair.node("a", "b").with("role_renew", "1.1").run("start").code(1).because("no room");
        assert!(pair.datadir("a").join("base").exists());
        tool(&format!("install -d -o postgres {at}/disk/a.crm/outdated"));
        let copied = pair.node("a", "b").run("start").ok();
        assert!(reports(&copied, "removing the old data first"), "{copied:#?}");
        pair.streams("a", "b");
        assert!(Path::new(wal).exists());
    });
}
