//! `pgsql`: a server that refuses the agent is degraded, and one that cannot begin a session has failed.

use std::fs;
use std::path::Path;

use crate::common::{Resource, isolated, tool, wait_for};
use crate::pgsql::{client, database, instance, pid, sql, version};
use crate::pgsql_managed_settings::optional;

const PORT: &str = "5501";

/// A running server that authenticates the agent's role by this method.
fn server(directory: &Path, method: &str) -> Resource {
    tool("mount -t tmpfs tmpfs /dev/shm");
    let settings = "dynamic_shared_memory_type=posix\nmax_connections=5\n\
                    password_encryption='scram-sha-256'";
    let datadir = database(directory, "one", settings);
    let rules = format!("local all agent {method}\nlocal all postgres peer\n");
    fs::write(datadir.join("pg_hba.conf"), rules).expect("rules");
    fs::write(datadir.join("pg_ident.conf"), "agents postgres agent\n").expect("map");
    let passfile = directory.join("passfile").display().to_string();
    fs::write(&passfile, "*:*:*:agent:right\n").expect("password");
    tool(&format!("chown postgres {passfile}"));
    tool(&format!("chmod 600 {passfile}"));

    let server = instance(directory, "one", &datadir, PORT);
    server.run("start").ok();
    sql(directory, PORT, "CREATE ROLE agent LOGIN SUPERUSER PASSWORD 'right'");
    let server = server.with("login", "agent").with("passfile", &passfile);
    assert_eq!(optional(&server.run("status").ok(), "degraded"), "");
    server
}

#[track_caller]
fn stays_degraded(server: &Resource, text: &str) {
    wait_for(text, || optional(&server.run("status").ok(), "degraded").contains(text));
}

fn refusals_are_no_failure(directory: &Path, server: &Resource) {
    stays_degraded(&server.clone().with("login", "unlisted"), "pg_hba.conf");
    stays_degraded(&server.clone().with("database", "none"), "does not exist");
    stays_degraded(&server.clone().with("database", "template0"), "not currently accepting");
    sql(directory, PORT, "ALTER ROLE agent SET session_preload_libraries = 'misspelt'");
    stays_degraded(server, "misspelt");
    sql(directory, PORT, "ALTER ROLE agent RESET ALL; ALTER ROLE agent NOLOGIN");
    stays_degraded(server, "not permitted to log in");
    sql(directory, PORT, "ALTER ROLE agent LOGIN");

    // A client can lose the last connection to a status check, so more of them follow.
    let mut clients = Vec::new();
    wait_for("a full server", || {
        clients.push(client(directory, "psql", PORT, &["-c", "SELECT pg_sleep(600)"]));
        optional(&server.run("status").ok(), "degraded").contains("too many clients")
    });
    server.run("stop").ok();
    for mut client in clients {
        client.wait().expect("its end");
    }
    server.run("start").ok();
}

fn faults_are_a_failure(directory: &Path, server: &Resource) {
    let map = directory.join("one/global/pg_filenode.map").display().to_string();
    tool(&format!("chmod 000 {map}"));
    server.run("status").code(1).because("cannot begin a session");
    tool(&format!("chmod 600 {map}"));
    let before = pid(&server.run("status").ok());

    // Earlier versions need no such memory for a login.
    if version() >= 15 {
        tool("find /dev/shm -type f -delete");
        server.run("status").code(1).because("shared memory");
        server.run("stop").ok();
        assert_ne!(pid(&server.run("start").ok()), before);
        assert_eq!(optional(&server.run("status").ok(), "degraded"), "");
    }
}

#[test]
#[ignore = "needs postgresql: tests/run namespaces"]
fn with_peer_authentication_only_a_broken_server_has_failed() {
    isolated(|directory| {
        let server = server(directory, "peer map=agents");
        refusals_are_no_failure(directory, &server);
        faults_are_a_failure(directory, &server);
    });
}

#[test]
#[ignore = "needs postgresql: tests/run namespaces"]
fn with_a_password_only_a_broken_server_has_failed() {
    isolated(|directory| {
        let server = server(directory, "scram-sha-256");
        sql(directory, PORT, "ALTER ROLE agent PASSWORD 'other'");
        stays_degraded(&server, "password authentication failed");
        sql(directory, PORT, "ALTER ROLE agent PASSWORD 'right'");
        refusals_are_no_failure(directory, &server);
        faults_are_a_failure(directory, &server);
    });
}
