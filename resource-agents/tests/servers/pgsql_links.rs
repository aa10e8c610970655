//! `pgsql` with a data directory, a log and tablespaces that are symbolic links.

use std::fs;
use std::os::unix::fs::{lchown, symlink};
use std::path::Path;

use crate::common::{isolated, tool, wait_for};
use crate::pgsql_pair::{Pair, attribute};

/// Moves a directory elsewhere, and leaves a link of the server's user.
fn replace_by_link(path: &Path, target: &Path) {
    fs::rename(path, target).expect("moved");
    symlink(target, path).expect("a link");
    let user = nix::unistd::User::from_name("postgres").ok().flatten().expect("the user");
    lchown(path, Some(user.uid.as_raw()), None).expect("its owner");
}

#[test]
#[ignore = "needs postgresql: tests/run namespaces"]
fn lost_rows_are_kept_whatever_is_linked_and_a_copy_replaces_the_target_of_the_link() {
    isolated(|directory| {
        let (pair, at) = (Pair::without_standby(directory, ""), directory.display());
        tool(&format!("install -d -o postgres -m 700 {at}/space {at}/space-a {at}/disk"));
        pair.sql("a", &format!("CREATE TABLESPACE s LOCATION '{at}/space'"));
        pair.sql("a", "ALTER TABLE t SET TABLESPACE s");
        pair.node("a", "a").run("stop").ok();
        // Both servers share one machine, so `a` leaves the tablespace's place to `b`.
        let link =
            fs::read_dir(pair.datadir("a").join("pg_tblspc")).expect("links").flatten().next();
        let link = link.expect("a tablespace").path();
        let relink = |link: &Path, to: &str| tool(&format!("ln -sfn {at}/{to} {}", link.display()));
        tool(&format!("mv -T {at}/space {at}/space-a"));
        relink(&link, "space-a");
        replace_by_link(&pair.datadir("a").join("pg_wal"), &directory.join("wal-a"));
        replace_by_link(&pair.datadir("a"), &directory.join("disk/a"));
        fs::remove_dir_all(directory.join("a.crm")).expect("only a log");
        pair.node("a", "a").run("start").ok();
        assert_eq!(pair.sql("a", "SHOW data_directory"), format!("{at}/a"));
        // The copy is made by hand, with another place for the tablespace.
        let copy = format!(
            "runuser -u postgres -- env PGPASSFILE={at}/passfile {}/pg_basebackup -c fast -h 127.0.0.1 -p 5501 -U replicator \
             -D {at}/b -T {at}/space-a={at}/space -R",
            crate::pgsql::programs().display()
        );
        tool(&format!("install -d -o postgres -m 700 {at}/space"));
        tool(&copy);
        pair.node("b", "a").run("start").ok();
        pair.streams("b", "a");

        pair.diverge();
        pair.node("b", "b").run("promote").ok();
        assert_eq!(attribute(&pair.node("a", "b").run("start").ok(), "lost"), "5");
        pair.streams("a", "b");
        assert_eq!(pair.rows("a").len(), 1000);
        let exported = pair.node("a", "b").run("export").ok().stdout;
        assert!(exported.lines().count() == 5 && exported.contains("2005"), "{exported}");
        pair.sql("b", "INSERT INTO t VALUES (3001)");
        wait_for("a standby that the export has left alone", || pair.rows("a").contains(&3001));
        assert!(pair.datadir("a").join("standby.signal").exists());

        // A copy needs the place of a tablespace for the primary and for `a`, which one machine cannot give.
        pair.sql("b", "ALTER TABLE t SET TABLESPACE pg_default");
        pair.sql("b", "DROP TABLESPACE s");
        wait_for("no tablespace", || !link.is_symlink());
        pair.node("a", "b").run("stop").ok();
        pair.node("a", "b").with("role_renew", "1.1").run("start").ok();
        pair.streams("a", "b");
        assert!(pair.datadir("a").is_symlink(), "the data have left their disk");
        assert!(directory.join("disk/a.crm/kept-1/PG_VERSION").exists());
    });
}
