//! The sessions of MariaDB and MySQL in a planned move.

use super::support::{TWO, WEB, bring_home, patient, with_device};
use crm_tests::namespaces::{Disk, Laboratory, Options};
use std::io::{BufRead, BufReader, Write};
use std::process::{Child, Stdio};
use std::time::Duration;

const LIMIT: Duration = Duration::from_secs(90);

/// One session of the server's own client.
struct Session(Child);

impl Session {
    fn open(lab: &Laboratory, statement: &str) -> Session {
        let mut client = lab.client("mariadb");
        client.args(["--no-defaults", "-Nn", "--skip-reconnect", "-h", WEB, "-u", "app", "shop"]);
        let child = client.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn();
        let mut session = Session(child.expect("the client"));
        assert!(session.run(statement), "{statement}");
        session
    }

    /// Whether the statement, which returns no rows, has succeeded.
    fn run(&mut self, statement: &str) -> bool {
        let _ = writeln!(self.0.stdin.as_ref().expect("input"), "{statement}; SELECT 'done';");
        let mut lines = BufReader::new(self.0.stdout.as_mut().expect("output")).lines();
        lines.next().is_some_and(|line| line.is_ok_and(|line| line == "done"))
    }
}

impl Drop for Session {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

fn sql(lab: &Laboratory, node: &str, statement: &str) -> String {
    let words = ["--no-defaults", "-NS", "/run/lock/data/db/mysqld.sock", "shop", "-e", statement];
    let done = lab.node(node).run("mariadb", &words);
    assert_eq!(done.code, 0, "{done:?}");
    done.stdout.trim().to_owned()
}

/// `server` has the parameters that choose the server's program.
fn sessions_with_work_get_their_time(mut lab: Laboratory, disk: &Disk, server: &str) {
    let group = crate::database::group(disk, "alpha")
        .replace("    resources:", "    drain: 120s\n    resources:")
        .replace("user: root", &format!("user: root, interval: 1s{server}"));
    lab.found(&patient(&with_device(&lab, &group)));
    bring_home(&lab, "database", "alpha");
    sql(&lab, "alpha", "CREATE TABLE other (number INT)");

    // Each ends its work in turn, and is then ended like the idle one.
    let mut idle = Session::open(&lab, "DO 1");
    let work = [
        ("BEGIN; INSERT INTO orders VALUES (1)", "COMMIT"),
        ("LOCK TABLES other WRITE", "UNLOCK TABLES"),
        ("DO GET_LOCK('report', 0)", "DO RELEASE_LOCK('report')"),
    ];
    let sessions = work.map(|(begin, end)| (Session::open(&lab, begin), end));
    let count = "SELECT count(*) FROM information_schema.processlist WHERE user = 'app'";

    lab.node("beta").crm(&["migrate", "database", "beta", "--no-wait"]);
    for ((mut session, end), left) in sessions.into_iter().zip(["3", "2", "1"]) {
        lab.wait("an idle session ends", LIMIT, |lab| sql(lab, "alpha", count) == left);
        lab.beats("alpha", 20);
        assert!(session.run(end), "{end}\n{}", lab.logs());
    }
    assert!(!idle.run("DO 1"));
    lab.wait("the move ends", LIMIT, |lab| lab.place("database") == Some(("beta".into(), true)));
    assert_eq!(sql(&lab, "beta", "SELECT count(*) FROM orders"), "1");
    assert!(lab.node("alpha").log().contains("connections to be cut: 0"), "{}", lab.logs());
    assert!(!lab.node("alpha").log().contains("move-step-failed"), "{}", lab.logs());

    let tells = |lab: &Laboratory, words: &str| {
        let status = lab.node("alpha").run("crm", &["status"]).stdout;
        let dry_run = lab.node("alpha").run("crm", &["standby", "beta", "--dry-run"]).stderr;
        status.contains("move-fault") && dry_run.contains(words)
    };
    assert!(!lab.node("alpha").run("crm", &["status"]).stdout.contains("move-fault"));
    // A drain that is cancelled leaves MariaDB's plugin installed. MySQL skips this comment.
    sql(&lab, "beta", "DO 0; /*M! UNINSTALL SONAME IF EXISTS 'metadata_lock_info' */");
    sql(&lab, "beta", "REVOKE SELECT, INSERT ON *.* FROM root@localhost");
    lab.wait("the locks are missed", LIMIT, |lab| tells(lab, "cannot see who holds a lock"));
    sql(&lab, "beta", "REVOKE PROCESS ON *.* FROM root@localhost");
    lab.wait("the privilege is missed", LIMIT, |lab| tells(lab, "lacks the privilege PROCESS"));
    sql(&lab, "beta", "ALTER USER root@localhost IDENTIFIED BY 'a password'");
    lab.wait("the login is missed", LIMIT, |lab| tells(lab, "cannot log in"));
}

#[test]
fn r43_mariadb_ends_only_idle_sessions_and_tells_when_it_could_not() {
    let lab = Laboratory::new(Options::new(TWO, 1));
    let disk = Disk::ext4(&lab.directory, 300);
    crate::database::install(&disk);
    sessions_with_work_get_their_time(lab, &disk, "");
}

#[test]
#[ignore = "needs MySQL 8: tests/run replicas"]
fn r43_mysql_8_ends_only_idle_sessions_and_tells_when_it_could_not() {
    let program = std::env::var("CRM_MYSQLD").expect("the path of MySQL's server");
    let lab = Laboratory::new(Options::new(TWO, 1));
    let disk = Disk::ext4(&lab.directory, 700);
    let initialise = format!("{program} --no-defaults --initialize-insecure");
    crate::database::install_with(&disk, &initialise);
    let server = format!(", program: {program}, options: --mysqlx=0");
    sessions_with_work_get_their_time(lab, &disk, &server);
}
