//! Debian's PostgreSQL with `sync: on`. It replicates over a network of its own.

use super::client::{Connector, Session};
use super::site::{Database, DatabaseSite, Scripts};
use crate::postgresql::debian::Debian;
use crate::support::{HEARTBEAT, TWO, patient};
use crm_tests::campaign::Outcome::{KeepsRunning, Stays, TakesOver};
use crm_tests::campaign::Side::{Owner, Standby};
use crm_tests::campaign::{self, Jobs, NAMES, Outcome, Replication, Side, steps};
use crm_tests::namespaces::{Laboratory, Options};
use crm_tests::postgresql::{Connection, WRITERS};
use std::time::Duration;

type Step = campaign::Step<DatabaseSite<Debian>>;

const HOME: &str = "/var/lib/postgresql";
const PSQL: &str = "runuser -u postgres -- psql -XAtq -h /run/postgresql -p 5432";
const SERVER: &str =
    "server=$(head -1 /var/lib/postgresql/main/postmaster.pid); all=$(pgrep -P $server)";

fn site() -> DatabaseSite<Debian> {
    let mut debian = Debian::install_on_disks(Options::new(TWO, 2));
    let (lab, schema) = (&debian.pair.lab, debian.pair.lab.directory.join("awkward.sql"));
    std::fs::write(&schema, include_str!("awkward.sql")).expect("written");
    debian.run("alpha", &format!("{PSQL} -v ON_ERROR_STOP=1 <{}", schema.display()));

    let protection = patient(HEARTBEAT) + &lab.fencing_yaml("5s", "300ms");
    let mut text = debian.configuration(true).replace(&debian.pair.protection_yaml(), &protection);
    text = text.replace("sync: on", "sync: on\n    timeouts: {status: 4s, stop: 8s}");
    for name in TWO {
        let [clients, own] = [0, 1].map(|link| lab.address(name, link));
        text = text.replace(&format!("{clients}, {own}"), &format!("{own}, {clients}"));
    }
    debian.manage(&text);
    DatabaseSite::new(debian)
}

impl Database for Debian {
    const GROUPS: &[&str] = &["pg", "writers"];
    const RECORD_TOLERANCE: Duration = Duration::from_secs(2);
    /// A rewind fetches the whole log, which grows to a gigabyte.
    const LINK_RATE: &str = "400mbit";

    fn steps(&self) -> Vec<Step> {
        let hang = format!("{SERVER}; kill -STOP $server $all");
        let receiver = "pkill -STOP -f 'postgres: .*walreceive[r]'";
        let mut all = vec![
            script("hang of the owner", Owner, TakesOver, &hang),
            script("hang of the standby's receiver", Standby, KeepsRunning, receiver),
            full_disk(),
            steps::migrate(),
            steps::blackout(),
        ];
        for side in [Owner, Standby] {
            all.extend([crash(side), steps::power_cut(side), steps::shutdown(side)]);
            all.push(lost_clients(side));
        }
        all
    }

    fn replication(&self) -> Replication {
        Replication::Synchronous
    }

    fn lab(&self) -> &Laboratory {
        &self.pair.lab
    }

    fn power_on(&self, node: &str) {
        Debian::power_on(self, node);
    }

    fn power_off(&self, node: &str) {
        self.pair.servers.free_memory(self.lab(), self.lab().node(node));
        self.lab().power_off(node);
    }

    fn heal(&mut self) {
        for name in TWO.iter().filter(|name| self.lab().node(name).is_up()) {
            self.lab().try_cable(name, 0, true);
            let script = format!("rm -f {HOME}/filler; pkill -CONT -f 'postgres: .*walreceive[r]'");
            self.lab().node(name).try_run("sh", &["-c", &script]);
        }
    }

    fn jobs(&self) -> Jobs {
        Jobs {
            backup: "runuser -u postgres -- pg_basebackup -D - -Ft -X none -c fast -r 30M".into(),
            bulk_load: format!(
                "{PSQL} -c \"TRUNCATE bulk; \
                 INSERT INTO bulk SELECT repeat('x', 1000) FROM generate_series(1, 20000)\""
            ),
        }
    }

    fn scripts(&self, node: &str) -> Scripts {
        let (device, disk) = (self.disks[node].device.display(), &self.lab().node(node).disk);
        let (version, programs) = (self.version(), &self.pair.servers.programs);
        Scripts {
            rows: format!("cd /; timeout 10 {PSQL} -c 'SELECT n FROM t'"),
            other_data: format!(
                "cd /; timeout 10 {PSQL} -c \"SELECT md5(kinds::text), lo_get(4711), total.sum, \
                 (SELECT count(*) FROM t) - (SELECT count(*) FROM audit) FROM kinds, total\""
            ),
            private_server: format!(
                "mount {device} /mnt; mount -t tmpfs none {HOME}; cp -a /mnt/{version} {HOME}; \
                 umount /mnt; mount --bind {}/etc-postgresql /etc/postgresql; \
                 mount -t tmpfs none /run/postgresql; cd {HOME}/{version}/main; \
                 rm -f postmaster.pid standby.signal; exec runuser -u postgres -- \
                 {programs}/postgres -D /etc/postgresql/{version}/main -c listen_addresses= \
                 -c fsync=off",
                disk.display()
            ),
            logs: vec![disk.join(format!("var-log/postgresql-{version}-main.log"))],
        }
    }

    fn writer(&self) -> Connector {
        Box::new(|| {
            let mut connection = Connection::open(WRITERS, Duration::from_secs(1))?;
            let write =
                move |row| connection.query(&format!("INSERT INTO t VALUES ({row})")).map(|_| row);
            Ok(Box::new(write) as Session)
        })
    }
}

/// The script's exit code does not count, because processes may end while it runs.
fn script(name: &str, side: Side, outcome: Outcome, text: &str) -> Step {
    let text = text.to_owned();
    Step::new(name, side, outcome, move |it, node| {
        it.site.database.lab().node(NAMES[node]).try_run("sh", &["-c", &text]);
        Ok(())
    })
}

fn crash(side: Side) -> Step {
    let kill = format!("{SERVER}; kill -9 $server $all");
    script(&format!("crash of the {side}"), side, steps::without(side), &kill).overlapping()
}

fn full_disk() -> Step {
    let fill = "fallocate -l $(($(df --output=avail . | tail -1) - 20000))K filler";
    // Enough to use up the spare segments of the log as well.
    let write = "SELECT pg_logical_emit_message(true, 'fill', ''), pg_switch_wal() \
        FROM generate_series(1, 70)";
    let text = format!("cd {HOME}; {fill}; {PSQL} -c \"{write}\"");
    script("a full disk of the owner", Owner, TakesOver, &text)
}

fn lost_clients(side: Side) -> Step {
    let outcome = if side == Owner { TakesOver } else { Stays };
    Step::new(format!("no cable to the clients of the {side}"), side, outcome, |it, node| {
        it.site.database.lab().cable(NAMES[node], 0, false);
        Ok(())
    })
}

#[test]
#[ignore = "tests/run campaign"]
fn i8_campaign_on_postgresql() {
    campaign::run("postgresql", 60, site);
}

#[test]
fn the_primary_follows_its_clients() {
    campaign::play("lost clients", site(), |it| it.take(&lost_clients(Owner)));
}

/// Its log ends with a segment, and its control file still names the earlier timeline.
#[test]
fn a_standby_that_has_rejoined_and_restarted_takes_over_after_a_switch_of_the_log() {
    let all = [steps::power_cut(Owner), crash(Standby), full_disk()];
    campaign::play("switch of the log", site(), |it| all.iter().try_for_each(|step| it.take(step)));
}
