//! MariaDB and Redis with their packaged settings.

use super::client::{Connector, Session};
use super::protocols;
use super::replica_steps::{
    self, PROMPTLY, Step, crash, damage, just_after_a_break, restart, stop_and_start,
};
use super::servers::{Break, Damage, Kind, REDIS_AT};
use super::site::{Database, DatabaseSite, Scripts};
use crate::support::{Agent, TWO};
use crm_collections::SortedMap;
use crm_core::model::SyncMode;
use crm_tests::campaign::Side::{Owner, Standby};
use crm_tests::campaign::{self, Jobs, Replication, steps};
use crm_tests::namespaces::{Disk, Laboratory, Options};
use std::time::Duration;

pub(super) struct Replicas {
    pub(super) lab: Laboratory,
    pub(super) kind: Kind,
    pub(super) is_synchronous: bool,
    /// The disks of a Redis whose power cuts lose the page cache.
    pub(super) disks: SortedMap<&'static str, Disk>,
    /// The replica whose link is broken.
    broken: Option<(&'static str, Break)>,
}

impl Replicas {
    pub(super) fn site(kind: Kind, sync: SyncMode) -> DatabaseSite<Self> {
        Replicas::installed(kind, sync, Options::new(TWO, 1), "").serving()
    }

    /// `settings` are added to those of Redis.
    pub(super) fn installed(kind: Kind, sync: SyncMode, options: Options, settings: &str) -> Self {
        let lab = kind.install(options, Agent::BuiltIn(sync), settings);
        let (is_synchronous, disks) = (sync == SyncMode::On, SortedMap::new());
        Replicas { lab, kind, is_synchronous, disks, broken: None }
    }

    pub(super) fn serving(self) -> DatabaseSite<Self> {
        self.lab.node("alpha").crm(&["service", "init", "db"]);
        self.lab.wait_running("writers", "alpha");
        self.kind.add_awkward_data(&self.lab, "alpha");
        // The plug-ins reach a replica only with a copy.
        if self.kind == Kind::Mariadb {
            self.lab.node("alpha").crm(&["service", "rejoin", "db", "beta", "--yes"]);
        }
        DatabaseSite::new(self)
    }

    pub(super) fn disconnect(&mut self, replica: &'static str, how: Break) {
        self.kind.disconnect(&self.lab, replica, how);
        self.broken = Some((replica, how));
    }
}

impl Database for Replicas {
    const GROUPS: &[&str] = &["db", "writers"];
    const RECORD_TOLERANCE: Duration = Duration::from_secs(5);
    const LINK_RATE: &str = "20mbit";

    fn steps(&self) -> Vec<Step> {
        replica_steps::table(self.is_synchronous)
    }

    fn replication(&self) -> Replication {
        let unlogged = Duration::from_secs(self.kind.either(0, 2));
        match self.is_synchronous {
            true => Replication::Synchronous,
            false => Replication::Asynchronous { unlogged },
        }
    }

    fn lab(&self) -> &Laboratory {
        &self.lab
    }

    fn power_on(&self, node: &str) {
        self.lab.power_on(node);
        self.kind.mount_disk(&self.lab, node);
        if let Some(disk) = self.disks.get(node) {
            self.lab.node(node).script(&format!("mount {} {REDIS_AT}", disk.device.display()));
        }
    }

    fn heal(&mut self) {
        if let Some((replica, how)) = self.broken.take() {
            self.kind.reconnect(&self.lab, replica, how);
        }
    }

    fn jobs(&self) -> Jobs {
        let client = self.kind.client();
        match self.kind {
            Kind::Mariadb => Jobs {
                backup: "mariadb-dump --no-defaults -S /run/lock/mysqld/socket --force \
                    --single-transaction --databases shop | { sleep 2; cat; }"
                    .to_owned(),
                // Through the application's account, which cannot write to a replica.
                bulk_load: format!(
                    "for row in 1 2 3 4 5; do \
                     printf \"REPLACE INTO bulk VALUES ($row, '%01000000d');\\n\" 0; done | \
                     {client} -u app shop --init-command='CREATE TABLE IF NOT EXISTS bulk \
                     (number INT PRIMARY KEY, data LONGBLOB)'"
                ),
            },
            Kind::Redis => Jobs {
                backup: format!("{client} --rdb /run/lock/backup.rdb; rm /run/lock/backup.rdb"),
                bulk_load: format!("head -c 4M /dev/urandom | {client} -e -x SET bulk"),
            },
        }
    }

    fn scripts(&self, node: &str) -> Scripts {
        let (client, disk) = (self.kind.client(), &self.lab.node(node).disk);
        let (folder, at) = self.kind.either(("mysql", "/run/lock/mysql"), ("redis", REDIS_AT));
        let files = disk.join(folder);
        let copy =
            format!("mkdir -p {at}; mount -t tmpfs none {at}; cp -a {}/. {at}", files.display());
        match self.kind {
            Kind::Mariadb => Scripts {
                rows: format!("timeout 10 {client} -e 'SELECT * FROM shop.orders'"),
                // A restart empties the MEMORY tables, and the first read of each logs that.
                other_data: format!(
                    "timeout 10 {client} shop -e 'DO (SELECT COUNT(*) FROM in_memory, `e``f`); \
                     CHECKSUM TABLE kinds, texts, large, squeezed, sparse, parts, elsewhere, past, \
                     merged, aria, plain'"
                ),
                private_server: format!(
                    "{copy}; install -d -o mysql /run/lock/mysqld; exec mariadbd \
                     --defaults-file={at}/my.cnf --user=mysql --datadir={at}/data \
                     --socket=/run/lock/mysqld/socket --skip-slave-start"
                ),
                logs: vec![files.join("error.log")],
            },
            Kind::Redis => Scripts {
                rows: format!("timeout 10 {client} -e SMEMBERS orders"),
                other_data: format!(
                    "printf 'XPENDING jobs workers\\nPEXPIRETIME session\\nFCALL_RO seven 0\\n\
                     SELECT 5\\nHLEN wide\\nKEYS *key\\n' | timeout 10 {client} -e --no-raw"
                ),
                private_server: format!(
                    "{copy}; mkdir /run/lock/redis; \
                     [ -e {at}/appendonlydir/*.manifest ] && log=yes || log=no; \
                     exec {} {at}/redis.conf --unixsocket /run/lock/redis/redis.sock \
                     --appendonly $log --daemonize no --logfile '' --pidfile ''",
                    self.kind.program()
                ),
                logs: vec![files.join("redis-server.log")],
            },
        }
    }

    fn writer(&self) -> Connector {
        let kind = self.kind;
        Box::new(move || {
            let stream = protocols::connect(kind)?;
            Ok(Box::new(move |row| protocols::write(kind, &stream, row).map(|()| row)) as Session)
        })
    }

    fn reader(&self) -> Option<Connector> {
        let connect = || {
            let stream = protocols::connect(Kind::Mariadb)?;
            Ok(Box::new(move |_| protocols::newest_row(&stream)) as Session)
        };
        (self.kind == Kind::Mariadb).then(|| Box::new(connect) as Connector)
    }
}

#[test]
#[ignore = "tests/run campaign"]
fn i8_campaign_on_mariadb() {
    campaign::run("mariadb", 60, || Replicas::site(Kind::Mariadb, SyncMode::Off));
}

#[test]
#[ignore = "tests/run campaign"]
fn i8_campaign_on_synchronous_mariadb() {
    campaign::run("mariadb-sync", 60, || Replicas::site(Kind::Mariadb, SyncMode::On));
}

#[test]
#[ignore = "tests/run campaign"]
fn i8_campaign_on_redis() {
    campaign::run("redis", 60, || Replicas::site(Kind::Redis, SyncMode::Off));
}

#[test]
fn commits_that_wait_for_a_mariadb_replica_are_an_outage() {
    let site = Replicas::site(Kind::Mariadb, SyncMode::On);
    campaign::play("waiting commits", site, |it| it.take(&replica_steps::pulled_plug()));
}

fn play(name: &str, kind: Kind, all: &[Step]) {
    let site = Replicas::site(kind, SyncMode::Off);
    campaign::play(name, site, |it| all.iter().try_for_each(|step| it.take(step)));
}

#[test]
#[ignore = "takes a minute: tests/run replicas"]
fn i8_a_shutdown_does_not_promote_a_replica_whose_link_has_just_broken() {
    let step = just_after_a_break(&[Break::Silent], steps::shutdown(Owner));
    play("shutdown after a break", Kind::Redis, &[step]);
}

#[test]
#[ignore = "takes minutes: tests/run replicas"]
fn i8_a_redis_primary_that_has_lost_data_does_not_overwrite_its_replica() {
    let all = [
        damage(Owner, Damage::Restore),
        damage(Owner, Damage::Wipe),
        stop_and_start(),
        just_after_a_break(&[Break::Silent], steps::standby(Owner)),
    ];
    play("damaged primary", Kind::Redis, &all);
}

#[test]
#[ignore = "takes minutes: tests/run replicas"]
fn i8_a_mariadb_copy_that_differs_counts_only_after_a_new_copy() {
    let all = [
        just_after_a_break(&[Break::Silent], crash(Owner)),
        steps::migrate(),
        damage(Standby, Damage::Restore),
        damage(Owner, Damage::Restore),
        stop_and_start(),
    ];
    play("different copies", Kind::Mariadb, &all);
}

#[test]
#[ignore = "takes a minute: tests/run replicas"]
fn redis_survives_config_rewrite_and_reports_refused_writes() {
    campaign::play("CONFIG REWRITE", Replicas::site(Kind::Redis, SyncMode::Off), |it| {
        for node in TWO {
            let answer = Kind::Redis.ask(&it.site.database.lab, node, "CONFIG REWRITE");
            assert_eq!(answer.as_deref(), Some("OK\n"));
        }
        // The file on beta now names alpha as its primary.
        it.take(&steps::migrate())?;
        it.take(&restart())?;

        Kind::Redis.ask(&it.site.database.lab, "beta", "CONFIG SET maxmemory 1").expect("a limit");
        it.wait_at_most(PROMPTLY, "it is reported", |it| it.status(1).to_string().contains("OOM"))
    });
}
