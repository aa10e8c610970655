//! Ordinary days on MariaDB and Redis, under the judge of availability.

use super::servers::{Kind, REDIS_AT};
use super::writer;
use crate::database_site::{Database, DatabaseSite, Scripts, Session};
use crate::support::{Agent, TWO};
use crm_core::model::SyncMode;
use crm_tests::namespaces::{Laboratory, Options};
use crm_tests::ordinary_days;

struct Replicas<const IS_ASYNCHRONOUS: bool> {
    lab: Laboratory,
    kind: Kind,
}

impl<const IS_ASYNCHRONOUS: bool> Replicas<IS_ASYNCHRONOUS> {
    fn site(kind: Kind) -> DatabaseSite<Self> {
        let sync = if IS_ASYNCHRONOUS { SyncMode::Off } else { SyncMode::On };
        let lab = kind.install(Options::new(TWO, 1), Agent::BuiltIn(sync));
        lab.node("alpha").crm(&["service", "init", "db"]);
        lab.wait_running("writers", "alpha");
        DatabaseSite::new(Replicas { lab, kind })
    }
}

impl<const IS_ASYNCHRONOUS: bool> Database for Replicas<IS_ASYNCHRONOUS> {
    const IS_ASYNCHRONOUS: bool = IS_ASYNCHRONOUS;

    fn lab(&self) -> &Laboratory {
        &self.lab
    }

    fn power_on(&self, node: &str) {
        self.lab.power_on(node);
        self.kind.mount_disk(&self.lab, node);
    }

    fn disk(&self) -> (&'static str, String) {
        let at = self.kind.either("/run/lock/mysql", REDIS_AT);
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
                     [ -e {at}/appendonlydir/*.manifest ] && log=yes || log=no; \
                     exec {} {at}/redis.conf --unixsocket /run/lock/redis/redis.sock \
                     --appendonly $log --daemonize no --logfile '' --pidfile ''",
                    self.kind.program()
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
        &["mysql/error.log", "redis/redis-server.log"]
    }
}

#[test]
#[ignore = "takes twenty minutes: tests/run replicas"]
fn i4_ordinary_days_on_mariadb() {
    ordinary_days::run("mariadb", 200, || Replicas::<true>::site(Kind::Mariadb));
}

#[test]
#[ignore = "takes twenty minutes: tests/run replicas"]
fn i4_ordinary_days_on_synchronous_mariadb() {
    ordinary_days::run("mariadb-sync", 200, || Replicas::<false>::site(Kind::Mariadb));
}

#[test]
#[ignore = "takes twenty minutes: tests/run replicas"]
fn i4_ordinary_days_on_redis() {
    ordinary_days::run("redis", 200, || Replicas::<true>::site(Kind::Redis));
}
