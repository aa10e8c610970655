//! `pgsql`: `settings` and `hba` of a service, with two real servers.

use std::fs;
use std::path::Path;
use std::time::Duration;

use crate::common::{Answer, Resource, isolated, tool, wait_for};
use crate::pgsql::{pid, version};
use crate::pgsql_pair::{Pair, attribute};

const AGENT: &str = "local all postgres trust";
const STANDBYS: &str = "host all,replication replicator 127.0.0.1/32 scram-sha-256";

/// The agent on this node, as the daemon calls it for a service with these settings.
pub(crate) fn managed(
    pair: &Pair<'_>,
    name: &'static str,
    primary: &str,
    settings: &[&str],
) -> Resource {
    let node = pair.node(name, primary).with("role_peers", "a=127.0.0.1 b=127.0.0.1");
    node.with("role_settings", &settings.join("\n"))
}

pub(crate) fn optional(answer: &Answer, name: &str) -> String {
    let start = format!("attribute {name} ");
    answer.lines.iter().find_map(|line| line.strip_prefix(&start)).unwrap_or_default().to_owned()
}

/// A status check that finds no fault in the settings.
#[track_caller]
fn accepted(node: &Resource) -> Answer {
    let seen = node.run("status").ok();
    assert_eq!(attribute(&seen, "settings"), "checked");
    assert_eq!(optional(&seen, "settings_fault"), "", "{seen:#?}");
    seen
}

#[track_caller]
fn refused(node: &Resource, texts: &[&str]) -> Answer {
    let seen = node.run("status").ok();
    let fault = attribute(&seen, "settings_fault");
    assert!(texts.iter().all(|text| fault.contains(text)), "{fault}");
    assert_eq!(optional(&seen, "degraded"), "", "{seen:#?}");
    seen
}

#[track_caller]
pub(crate) fn streams(node: &Resource) {
    wait_for("a standby that streams", || {
        node.run("status").ok().has_line("attribute streams yes")
    });
}

fn restart(node: &Resource) -> Answer {
    node.run("stop").ok();
    node.run("start").ok()
}

fn read(file: &Path) -> String {
    fs::read_to_string(file).unwrap_or_else(|error| panic!("{}: {error}", file.display()))
}

#[test]
#[ignore = "needs postgresql: tests/run namespaces"]
fn settings_are_reloaded_reported_and_taken_back() {
    isolated(|directory| {
        let locked = if version() >= 17 { "allow_alter_system=off" } else { "" };
        let pair =
            Pair::without_standby(directory, &format!("work_mem=5MB\nwal_buffers=-1\n{locked}"));
        let a = |settings: &[&str]| managed(&pair, "a", "a", settings);
        let show = |name: &str| pair.sql("a", &format!("SHOW {name}"));
        let first = accepted(&a(&[]));
        assert_eq!(optional(&first, "pending_restart"), "");
        assert!(first.lines.iter().any(|line| line.contains("work_mem=5MB")), "{first:#?}");

        let command = r#"PGPASSWORD=hunter2 echo 'it''s' "%p" \n $HOME # = é"#;
        let archive = format!("archive_cleanup_command={command}");
        let all =
            ["work_mem=8MB", &archive, "app.mode=", "track_commit_timestamp=on", "wal_buffers=1MB"];
        let seen = accepted(&a(&all));
        assert_eq!(
            [show("work_mem"), show("archive_cleanup_command"), show("app.mode")],
            ["8MB", command, ""]
        );
        assert_eq!(attribute(&seen, "pending_restart"), "track_commit_timestamp wal_buffers");
        assert_eq!(pid(&seen), pid(&first), "the server was restarted");
        assert!(!format!("{seen:?}").contains("hunter2"), "{seen:#?}");

        // An invalid value keeps the former one, and the valid changes are applied.
        let mixed = [
            "work_mem=hunter2",
            "wrok_mem=1MB",
            "lock_timeout=7s",
            "shared_preload_libraries=absent",
            "ssl=on",
        ];
        let texts =
            ["work_mem: invalid value", "wrok_mem: unrecognized", "library absent", "server.crt"];
        let seen = refused(&a(&mixed), &texts);
        assert_eq!([show("work_mem"), show("lock_timeout")], ["8MB", "7s"]);
        assert_eq!(optional(&seen, "pending_restart"), "", "the pending changes were withdrawn");
        assert!(!format!("{seen:?}").contains("hunter2"), "{seen:#?}");

        // This value is valid, but ends every new session.
        let lockout = a(&["work_mem=8MB", "local_preload_libraries=absent"]);
        refused(&lockout, &["local_preload_libraries", "the agent could not log in"]);
        restart(&lockout);
        refused(&lockout, &["taken back"]);

        let auto = pair.datadir("a").join("postgresql.auto.conf");
        let before = read(&auto);
        fs::write(&auto, format!("{before}work_mem = '9MB'\n")).expect("as by ALTER SYSTEM");
        assert_eq!(
            attribute(&accepted(&a(&["work_mem=8MB"])), "overridden"),
            "work_mem=postgresql.auto.conf"
        );
        fs::write(&auto, before).expect("as by ALTER SYSTEM RESET");

        assert_eq!(optional(&accepted(&a(&[])), "overridden"), "");
        assert_eq!([show("work_mem"), show("lock_timeout")], ["5MB", "0"]);

        // What `crm service init` has set gives way to the service's value, and returns afterwards.
        a(&[]).run("adjust").ok();
        assert_eq!(optional(&accepted(&a(&["wal_receiver_timeout=9s"])), "overridden"), "");
        assert_eq!(show("wal_receiver_timeout"), "9s");
        accepted(&a(&[]));
        assert_eq!(show("wal_receiver_timeout"), "5s");
    });
}

#[test]
#[ignore = "needs postgresql: tests/run namespaces"]
fn a_server_that_does_not_start_with_new_settings_starts_with_the_former_ones() {
    isolated(|directory| {
        let pair = Pair::without_standby(directory, "");
        let a = |settings: &[&str]| managed(&pair, "a", "a", settings);
        restart(&a(&["max_connections=40"]));
        // Fewer than the connections that are reserved for superusers.
        let wrong = a(&["max_connections=2", "work_mem=8MB"]);
        assert_eq!(attribute(&accepted(&wrong), "pending_restart"), "max_connections");
        restart(&wrong);
        let seen = refused(
            &wrong,
            &["did not start with the new max_connections,", "superuser_reserved_connections"],
        );
        assert_eq!(attribute(&seen, "pending_restart"), "max_connections");
        assert_eq!(pair.sql("a", "SHOW work_mem"), "8MB");
        assert_eq!(pair.sql("a", "SHOW max_connections"), "40");

        // A reload accepts a certificate that is damaged.
        let file = directory.join("damaged.pem").display().to_string();
        fs::write(&file, "-----BEGIN CERTIFICATE-----\n").expect("a file");
        tool(&format!("chown postgres {file}"));
        let (cert, key) = (format!("ssl_cert_file={file}"), format!("ssl_key_file={file}"));
        let wrong = a(&["max_connections=40", "ssl=on", &cert, &key, "work_mem=6MB"]);
        refused(&a(&["max_connections=40", &key]), &["a key must have mode 0600"]);
        tool(&format!("chmod 600 {file}"));
        accepted(&wrong);
        restart(&wrong);
        refused(&wrong, &["did not start with the new ssl,"]);
        assert_eq!(pair.sql("a", "SHOW work_mem"), "6MB");

        // These arrive while the server is stopped, so no reload has tried them.
        let wrong = a(&["max_connections=50", "local_preload_libraries=absent"]);
        restart(&wrong);
        refused(&wrong, &["the agent could not log in"]);
        assert_eq!(optional(&accepted(&a(&["max_connections=50"])), "pending_restart"), "");
    });
}

#[test]
#[ignore = "needs postgresql: tests/run namespaces"]
fn a_standby_never_runs_with_lower_limits_than_its_primary() {
    isolated(|directory| {
        let pair = Pair::new(directory);
        let both = ["max_connections=50", "max_locks_per_transaction=128"];
        let (a, b) = (managed(&pair, "a", "a", &both), managed(&pair, "b", "a", &both));
        let limits = "SELECT current_setting('max_connections') || ' ' || current_setting('max_locks_per_transaction')";
        restart(&b);
        pair.streams("b", "a");
        assert_eq!(pair.sql("b", limits), "100 128");
        let seen = accepted(&b);
        for name in ["pending_restart", "lowered", "held"] {
            assert_eq!(attribute(&seen, name), "max_connections");
        }
        restart(&a);
        wait_for("the primary's new limits", || optional(&accepted(&b), "held").is_empty());
        restart(&b);
        assert_eq!([pair.sql("a", limits), pair.sql("b", limits)], ["50 128", "50 128"]);
        assert_eq!(optional(&accepted(&b), "pending_restart"), "");

        // The settings are removed, and the primary happens to restart first.
        let (a, b) = (managed(&pair, "a", "a", &[]), managed(&pair, "b", "a", &[]));
        restart(&a);
        wait_for("a standby that needs a start", || {
            let seen = b.run("status");
            seen.code == 7 || seen.has_line("attribute needs_restart yes")
        });
        b.run("start").ok();
        pair.sql("a", "INSERT INTO t VALUES (5000)");
        wait_for("a standby that replays", || pair.rows("b").contains(&5000));
    });
}

#[test]
#[ignore = "needs postgresql: tests/run namespaces"]
fn access_rules_that_lock_the_cluster_out_are_taken_back() {
    isolated(|directory| {
        let pair = Pair::without_standby(directory, "");
        let file = pair.datadir("a").join("pg_hba.conf");
        let own = read(&file);
        let a = |rules: &[&str]| managed(&pair, "a", "a", &[]).with("role_hba", &rules.join("\n"));
        accepted(&a(&[AGENT, STANDBYS]));
        let good = read(&file);
        assert_eq!(good.lines().skip(1).collect::<Vec<_>>(), [AGENT, STANDBYS]);
        for (rules, why) in [
            (
                &[AGENT, STANDBYS, "host all all all md5 ldapbindpasswd=hunter2"][..],
                "rule 3 is invalid",
            ),
            (&["local all all scram-sha-256", STANDBYS], "the agent could not log in"),
            (
                &[AGENT, "host all,replication +pg_signal_backend all md5"],
                "a standby could not log in",
            ),
            (&[AGENT, "host all all all md5"], "a standby could not log in"),
        ] {
            let seen = refused(&a(rules), &[why]);
            assert!(!format!("{seen:?}").contains("hunter2"), "{seen:#?}");
            assert_eq!(read(&file), good);
            pair.node("b", "a").run("start").ok();
            pair.streams("b", "a");
        }
        accepted(&a(&[]));
        assert_eq!(read(&file), own);
    });
}

/// `a` has Debian's layout, and `b` keeps its files in the data directory.
#[test]
#[ignore = "needs postgresql: tests/run namespaces"]
fn a_new_copy_and_a_rewound_primary_start_with_the_current_settings() {
    isolated(|directory| {
        let pair = Pair::without_standby(directory, "");
        let rules = |last: &str| format!("{AGENT}\n{STANDBYS}\nhost {last} all all reject");
        let node = |name, primary, size: &str| {
            managed(&pair, name, primary, &[&format!("shared_buffers={size}")])
                .with("role_hba", &rules(&format!("db{size}")))
        };
        let is_current = |name, primary, size: &str| {
            streams(&node(name, primary, size));
            assert_eq!(pair.sql(name, "SHOW shared_buffers"), size);
            let last = "SELECT database FROM pg_hba_file_rules ORDER BY line_number DESC LIMIT 1";
            assert_eq!(pair.sql(name, last), format!("{{db{size}}}"));
            assert_eq!(optional(&accepted(&node(name, primary, size)), "pending_restart"), "");
        };
        accepted(&node("a", "a", "17MB"));
        node("b", "a", "18MB").run("start").ok();
        is_current("b", "a", "18MB");

        node("a", "a", "18MB").run("stop").ok();
        tool("mount -t tmpfs tmpfs /etc/postgresql");
        tool("mount -t tmpfs tmpfs /var/log/postgresql");
        let (data, etc) =
            (pair.datadir("a"), Path::new("/etc/postgresql").join(format!("{}/main", version())));
        fs::create_dir_all(&etc).expect("a directory");
        for file in ["postgresql.conf", "pg_hba.conf", "pg_ident.conf"] {
            tool(&format!("mv {}/{file} {}", data.display(), etc.display()));
        }
        let config = etc.join("postgresql.conf");
        fs::write(&config, format!("data_directory = '{}'\n{}", data.display(), read(&config)))
            .expect("it");
        tool(&format!("chown postgres {}", etc.display()));
        node("a", "a", "18MB").run("start").ok();
        accepted(&node("a", "a", "18MB"));
        assert!(read(&etc.join("postgresql.crm.conf")).contains("18MB"));
        streams(&node("b", "a", "18MB"));

        for (old, new, size) in [("a", "b", "19MB"), ("b", "a", "20MB")] {
            pair.sql(old, "CHECKPOINT");
            node(new, new, size).run("promote").ok();
            pair.sql(old, "INSERT INTO t SELECT max(n) + 1 FROM t");
            pair.kill(old, old);
            let started = node(old, new, size).run("start").ok();
            let said = |text: &str| started.lines.iter().any(|line| line.contains(text));
            assert!(said("rewinding") && !said("a new copy"), "{started:#?}");
            is_current(old, new, size);
        }
    });
}

#[test]
#[ignore = "needs postgresql: tests/run namespaces"]
fn settings_that_cannot_be_checked_are_reported() {
    isolated(|directory| {
        let pair = Pair::without_standby(directory, "");
        accepted(&managed(&pair, "a", "a", &[]));
        pair.sql("a", "DROP VIEW pg_file_settings");
        let seen = managed(&pair, "a", "a", &["work_mem=8MB"]).run("status").ok();
        assert_eq!(optional(&seen, "settings"), "", "{seen:#?}");
        assert!(attribute(&seen, "degraded").contains("pg_file_settings"), "{seen:#?}");
    });
}

#[test]
#[ignore = "needs postgresql: tests/run namespaces"]
fn a_server_that_stops_answering_at_the_query_of_its_settings_is_checked_again_at_once() {
    isolated(|directory| {
        let pair = Pair::without_standby(directory, "allow_system_table_mods=on");
        assert_ne!(optional(&accepted(&managed(&pair, "a", "a", &[])), "recheck_ms"), "0");

        let hang = "CREATE OR REPLACE VIEW pg_catalog.pg_file_settings AS SELECT f.* \
            FROM pg_show_all_file_settings() f, \
            pg_sleep(60 * (current_query() LIKE '%ORDER BY seqno)%')::int)";
        pair.sql("a", hang);
        let node = managed(&pair, "a", "a", &["work_mem=8MB"]).timeout(Duration::from_secs(8));
        let seen = node.run("status").ok();
        assert!(seen.has_line("attribute recheck_ms 0"), "{seen:#?}");
    });
}
