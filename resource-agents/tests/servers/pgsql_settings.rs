//! `pgsql`: the server starts with the configuration that it had, and the agent works with any defaults.

use std::fs;
use std::io::Write;
use std::path::Path;

use crate::common::{isolated, tool, wait_for};
use crate::pgsql::{as_postgres, database, instance, pid, sql, version};
use crate::pgsql_pair::{Pair, attribute};

fn append(file: &Path, text: &str) {
    let mut opened = fs::File::options().create(true).append(true).open(file).expect("a file");
    writeln!(opened, "{text}").expect("written");
    tool(&format!("chown postgres {}", file.display()));
}

fn read(file: &Path) -> String {
    fs::read_to_string(file).unwrap_or_else(|error| panic!("{}: {error}", file.display()))
}

#[test]
#[ignore = "needs postgresql: tests/run namespaces"]
fn a_cluster_of_debians_gets_what_pg_ctlcluster_gives_it() {
    isolated(|directory| {
        for path in ["/etc/postgresql", "/var/log/postgresql", "/run"] {
            tool(&format!("mount -t tmpfs tmpfs {path}"));
        }
        let datadir = database(directory, "one", "");
        let cluster = Path::new("/etc/postgresql").join(format!("{}/main", version()));
        fs::create_dir_all(&cluster).expect("a directory");
        let base = cluster.join("postgresql.base.conf");
        append(&base, &read(&datadir.join("postgresql.conf")));
        append(&base, &format!("data_directory = '{}'", datadir.display()));
        append(
            &base,
            &format!(
                "unix_socket_directories = '{}/sockets, /run/postgresql/more'",
                directory.display()
            ),
        );
        if version() <= 14 {
            append(&base, "stats_temp_directory = '/var/run/postgresql/main.pg_stat_tmp'");
        }
        append(&cluster.join("postgresql.conf"), "include 'postgresql.base.conf'");
        append(&cluster.join("pg_hba.conf"), "local all all trust");
        append(&cluster.join("environment"), "# for archive_command\nBUCKET = 'a b'");

        let one = instance(directory, "one", &datadir, "5501");
        let server = pid(&one.run("start").ok());
        let ask = |statement| sql(directory, "5501", statement);
        assert_eq!(ask("SHOW hba_file"), format!("{}/pg_hba.conf", cluster.display()));
        let variable = "CREATE TEMP TABLE e (v text); COPY e FROM PROGRAM 'echo $BUCKET'; TABLE e";
        assert_eq!(ask(variable), "a b");
        // A container may forbid a lower score.
        if fs::write("/proc/self/oom_score_adj", "-1").is_ok() {
            assert_eq!(read(Path::new(&format!("/proc/{server}/oom_score_adj"))).trim(), "-900");
            assert_eq!(ask("SELECT pg_read_file('/proc/self/oom_score_adj', 0, 9)"), "0");
        }
        // A program that only prints a setting is no second server. This one waits for its file.
        let pipe = directory.join("pipe").display().to_string();
        tool(&format!("mkfifo {pipe}"));
        let words = ["-C", "port", "-c", &format!("config_file={pipe}"), "-D"];
        let mut reader = as_postgres("postgres", &words).arg(&datadir).spawn().expect("postgres");
        let writer = fs::File::options().write(true).open(&pipe).expect("the pipe");
        one.run("status").ok();
        drop(writer);
        reader.kill().and_then(|()| reader.wait()).expect("its end");
        ask("DO 'BEGIN RAISE LOG ''last words''; END'");
        tool(&format!("kill -9 {server}"));
        one.run("stop").ok();
        let log = format!("/var/log/postgresql/postgresql-{}-main.log", version());
        assert!(read(Path::new(&log)).contains("last words"));
    });
}

#[test]
#[ignore = "needs postgresql: tests/run namespaces"]
fn the_variables_of_a_former_unit_are_kept_and_named_without_their_values() {
    isolated(|directory| {
        let pair = Pair::without_standby(directory, "");
        let inspect = || pair.node("a", "").run("inspect").ok().stdout;
        assert!(!inspect().contains("variables"), "the agent has started this server");

        let log = pair.datadir("a").join("unit.log").display().to_string();
        for more in [None, Some(("WALG_KEY", "hunter2"))] {
            pair.node("a", "a").run("stop").ok();
            let mut start =
                as_postgres("pg_ctl", &["start", "-o", "--port=5501", "-l", &log, "-D"]);
            start
                .env_clear()
                .envs([("PATH", "/usr/sbin:/usr/bin"), ("INVOCATION_ID", "1")])
                .envs(more);
            assert!(start.arg(pair.datadir("a")).output().expect("pg_ctl").status.success());

            let found = inspect();
            assert_eq!(found.contains("variables"), more.is_some(), "{found}");
            assert_eq!(found.contains("unit: WALG_KEY;"), more.is_some(), "{found}");
            assert!(!found.contains("hunter2"), "{found}");
        }

        pair.node("a", "a").run("stop").ok();
        pair.node("a", "a").run("start").ok();
        let check = "COPY (SELECT) TO PROGRAM 'cat; test \"$WALG_KEY\" = hunter2'";
        pair.sql("a", check);

        assert!(!inspect().contains("can lose"));
        pair.sql("a", "ALTER ROLE replicator SET synchronous_commit = off");
        let found = inspect();
        assert!(found.contains("can lose the commits of role replicator, because"), "{found}");
    });
}

#[test]
#[ignore = "needs postgresql: tests/run namespaces"]
fn the_files_and_settings_of_a_former_manager_are_taken_over() {
    isolated(|directory| {
        let (pair, at) = (Pair::without_standby(directory, ""), directory.display());
        pair.node("a", "a").run("stop").ok();
        tool(&format!("install -d -o postgres {at}/etc"));
        tool(&format!("cp -p {at}/a/postgresql.conf {at}/a/pg_hba.conf {at}/etc"));
        let options = format!(
            "--config-file={at}/etc/postgresql.conf --hba_file={at}/etc/pg_hba.conf --port=5501 --max_connections=77"
        );
        let mut start =
            as_postgres("pg_ctl", &["start", "-o", &options, "-l", &format!("{at}/etc/log"), "-D"]);
        assert!(start.arg(pair.datadir("a")).output().expect("pg_ctl").status.success());

        let found = pair.node("a", "").with("port", "5509").run("inspect").ok().stdout;
        assert!(
            found.contains("set: max_connections = 77") && found.contains("`port: 5501`"),
            "{found}"
        );
        assert!(!found.contains("wal_sender_timeout"), "{found}");
        pair.node("a", "").run("adjust").ok();
        pair.node("a", "a").run("stop").ok();
        pair.node("a", "a").run("start").ok();

        // Whatever answers at the primary's address is not copied, unless it is the recorded database.
        let wrong = pair.node("b", "a").with("role_system", "1").run("start");
        wrong.code(1).because("found another one");
        assert_eq!(fs::read_dir(pair.datadir("b")).expect("a directory").count(), 0);
        let system = pair.sql("a", "SELECT system_identifier FROM pg_control_system()");
        pair.node("b", "a").with("role_system", &system).run("start").ok();
        for name in ["a", "b"] {
            assert_eq!(pair.sql(name, "SHOW config_file"), format!("{at}/etc/postgresql.conf"));
            assert_eq!(pair.sql(name, "SHOW hba_file"), format!("{at}/etc/pg_hba.conf"));
            assert_eq!(pair.sql(name, "SHOW max_connections"), "77");
            pair.sql(name, &format!("DO 'BEGIN RAISE LOG ''words of {name}''; END'"));
            pair.node(name, "a").run("stop").ok();
        }
        assert!(read(&directory.join("etc/log")).contains("words of a"));
        assert!(read(&directory.join("b.crm/server.log")).contains("words of b"));
    });
}

#[test]
#[ignore = "needs postgresql: tests/run namespaces"]
fn no_default_stops_the_agent_and_a_standby_keeps_what_is_its_own() {
    isolated(|directory| {
        let pair = Pair::without_standby(directory, "");
        let file = |node: &str, name: &str| pair.datadir(node).join(name);
        let mark = |node: &str| {
            tool(&format!("install -d -o postgres {}", file(node, "log").display()));
            for name in ["server.key", &format!("log/{node}.log")] {
                let _ = fs::remove_file(file(node, name));
                append(&file(node, name), node);
                tool(&format!("chmod 400 {}", file(node, name).display()));
            }
        };
        let keeps_its_own = |node: &str, other: &str| {
            assert_eq!(read(&file(node, "server.key")).trim(), node);
            assert!(file(node, &format!("log/{node}.log")).exists());
            assert!(!file(node, &format!("log/{other}.log")).exists());
        };
        mark("a");
        // What a point-in-time restore leaves on a primary.
        let restored = "recovery_target = 'immediate'\nrecovery_target_action = 'promote'\nrestore_command = 'false'";
        append(&file("a", "postgresql.auto.conf"), restored);
        append(&file("a", "postgresql.conf"), "recovery_target_timeline = 'current'");
        if version() >= 17 {
            append(&file("a", "postgresql.conf"), "allow_alter_system = off");
        }
        pair.sql("a", "SELECT pg_reload_conf()");
        pair.sql("a", "CREATE ROLE weak; CREATE ROLE agent SUPERUSER LOGIN");
        pair.sql(
            "a",
            "ALTER ROLE agent SET role = weak; ALTER ROLE agent SET synchronous_commit = off",
        );
        for role in ["agent", "replicator"] {
            for setting in [
                "default_transaction_isolation = serializable",
                "default_transaction_read_only = on",
                "statement_timeout = 1",
            ] {
                pair.sql("a", &format!("ALTER ROLE {role} SET {setting}"));
            }
        }
        append(&file("a", "pg_hba.conf"), "local all agent trust");
        pair.sql("a", "SELECT pg_reload_conf()");
        let node = |name, primary| {
            pair.node(name, primary).with("login", "agent").with("role_peers", "a=x b=y")
        };

        node("b", "a").run("start").ok();
        pair.streams("b", "a");
        assert_eq!(pair.sql("b", "SHOW restore_command"), "");
        assert!(!file("b", "log/a.log").exists());
        mark("b");
        node("a", "a").with("role_sync", "b").run("sync").ok();
        assert_eq!(attribute(&node("a", "a").run("status").ok(), "awaits"), "b");
        assert_eq!(attribute(&node("b", "a").run("status").ok(), "streams"), "yes");
        node("a", "a").run("sync").ok();
        // The test commits of `status` are no lost transactions.
        let sender = pair.sql("a", "SELECT pid FROM pg_stat_replication");
        tool(&format!("kill -STOP {sender}"));
        node("a", "a").run("status").ok();
        pair.diverge();

        node("b", "b").run("promote").ok();
        let started = node("a", "b").run("start").ok();
        assert_eq!(attribute(&started, "lost"), "5");
        assert!(!started.stderr.contains("a new copy"), "{started:#?}");
        pair.sql("b", "INSERT INTO t VALUES (3001)");
        wait_for("a standby on the new timeline", || pair.rows("a").contains(&3001));
        keeps_its_own("a", "b");
        pair.streams("a", "b");
        node("a", "b").run("stop").ok();
        node("a", "b").with("role_renew", "1.1").run("start").ok();
        keeps_its_own("a", "b");
    });
}
