//! Ordinary days on MariaDB and Redis, under the judge of availability.

use super::servers::Kind;
use super::{other_than, writer};
use crate::database_site::{Database, DatabaseSite, Scripts, Session};
use crate::mariadb::make_new_copy;
use crm_tests::namespaces::Laboratory;
use crm_tests::ordinary_days;
use serde_json::Value;

struct Replicas {
    lab: Laboratory,
    kind: Kind,
}

impl Replicas {
    fn site(kind: Kind) -> DatabaseSite<Replicas> {
        let lab = kind.install();
        lab.node("alpha").crm(&["service", "init", "db"]);
        lab.wait_running("writers", "alpha");
        DatabaseSite::new(Replicas { lab, kind })
    }
}

impl Database for Replicas {
    const IS_ASYNCHRONOUS: bool = true;

    fn lab(&self) -> &Laboratory {
        &self.lab
    }

    fn power_on(&self, node: &str) {
        self.lab.power_on(node);
        self.kind.mount_disk(&self.lab, node);
    }

    fn disk(&self) -> (&'static str, String) {
        let at = self.kind.either("/run/lock/mysql", "/run/lock/redis-data");
        (self.kind.either("mysql", "redis"), at.to_owned())
    }

    fn scripts(&self) -> Scripts {
        let (client, at) = (self.kind.client(), self.disk().1);
        match self.kind {
            Kind::Mariadb => Scripts {
                backup: "mariadb-dump --no-defaults -S /run/lock/mysqld/socket \
                    --single-transaction --databases shop | { sleep 2; cat; }"
                    .to_owned(),
                // Through the application's account, which cannot write to a replica.
                bulk_load: format!(
                    "for row in 1 2 3 4 5; do \
                     printf \"REPLACE INTO bulk VALUES ($row, '%01000000d');\\n\" 0; done | \
                     {client} -u app shop --init-command='CREATE TABLE IF NOT EXISTS bulk \
                     (number INT PRIMARY KEY, data LONGBLOB)'"
                ),
                rows: format!("timeout 10 {client} -e 'SELECT * FROM shop.orders'"),
                private_server: format!(
                    "install -d -o mysql /run/lock/mysqld; exec mariadbd \
                     --defaults-file={at}/my.cnf --user=mysql --datadir={at}/data \
                     --socket=/run/lock/mysqld/socket --skip-slave-start"
                ),
            },
            Kind::Redis => Scripts {
                backup: format!("{client} --rdb /run/lock/backup.rdb; rm /run/lock/backup.rdb"),
                bulk_load: format!("head -c 4M /dev/urandom | {client} -e -x SET bulk"),
                rows: format!("timeout 10 {client} -e SMEMBERS orders"),
                private_server: format!(
                    "mkdir /run/lock/redis; \
                     exec redis-server {at}/redis.conf --unixsocket /run/lock/redis/redis.sock"
                ),
            },
        }
    }

    fn connector(&self) -> impl Fn() -> std::io::Result<Session> + Send + 'static {
        let kind = self.kind;
        move || {
            let stream = writer::connect(kind)?;
            Ok(Box::new(move |row| writer::write(kind, &stream, row)) as Session)
        }
    }

    fn logs(&self) -> &'static [&'static str] {
        &["mysql/error.log", "redis/redis.log"]
    }

    fn repair(&self, problem: &Value) -> Option<&'static str> {
        let is_asked = problem["why"].as_str()?.contains("make a new copy");
        let replica = problem["node"].as_str().filter(|_| is_asked)?;
        make_new_copy(&self.lab, other_than(replica), replica);
        Some("a new copy")
    }

    fn agent_fault(&self, status: &Value) -> Option<&'static str> {
        let mut problems = status["problems"].as_array()?.iter();
        problems.any(|it| it["code"] == "server-fault").then_some("the agent fails on a server")
    }
}

#[test]
#[ignore = "takes twenty minutes: tests/run replicas"]
fn i4_ordinary_days_on_mariadb() {
    ordinary_days::run("mariadb", 200, || Replicas::site(Kind::Mariadb));
}

#[test]
#[ignore = "takes twenty minutes: tests/run replicas"]
fn i4_ordinary_days_on_redis() {
    ordinary_days::run("redis", 200, || Replicas::site(Kind::Redis));
}
