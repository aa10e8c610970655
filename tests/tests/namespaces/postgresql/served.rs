//! The cluster reports what clients get. A client that commits through the address is the judge.

use crate::support::{TWO, say, setting, wait_possible};
use crm_collections::SortedMap;
use crm_sim::random::Random;
use crm_tests::namespaces::{Disk, FenceMode, Options};
use crm_tests::postgresql::{LIMIT, Load, Pair, WRITERS};
use serde_json::Value;
use std::time::{Duration, Instant};

/// How far the reported length of an outage may be from the client's.
const TOLERANCE: Duration = Duration::from_secs(2);

#[derive(Clone, Copy, Debug)]
enum Fault {
    PrimaryCrashes,
    PrimaryHangs,
    PrimaryLosesPower,
    PrimaryLosesClients,
    PrimaryDiskFills,
    StandbyCrashes,
    StandbyHangs,
    StandbyLosesPower,
    StandbyLosesClients,
    Switchover,
}

const FAULTS: [Fault; 10] = [
    Fault::PrimaryCrashes,
    Fault::PrimaryHangs,
    Fault::PrimaryLosesPower,
    Fault::PrimaryLosesClients,
    Fault::PrimaryDiskFills,
    Fault::StandbyCrashes,
    Fault::StandbyHangs,
    Fault::StandbyLosesPower,
    Fault::StandbyLosesClients,
    Fault::Switchover,
];

/// A pair that replicates over a network of its own.
struct Site {
    pair: Pair,
    disks: SortedMap<&'static str, Disk>,
}

impl Site {
    fn new() -> Site {
        let pair = Pair::without_database(Options::new(TWO, 2));
        let disks = TWO.iter().map(|name| {
            let folder = pair.lab.directory.join(format!("disk-{name}"));
            std::fs::create_dir(&folder).expect("a folder");
            (*name, Disk::ext4(&folder, 700))
        });
        let mut site = Site { disks: disks.collect(), pair };
        TWO.iter().for_each(|name| site.mount(name));
        site.pair.install("--data-checksums");

        let pair = &mut site.pair;
        let mut text =
            pair.configuration(&pair.protection_yaml(), &["timeouts: {status: 4s, stop: 8s}"]);
        for name in TWO {
            let [clients, own] = [0, 1].map(|link| pair.lab.address(name, link));
            text = text.replace(&format!("{clients}, {own}"), &format!("{own}, {clients}"));
        }
        pair.lab.found(&text);
        pair.init();
        site
    }

    fn mount(&self, name: &str) {
        let (device, home) = (self.disks[name].device.display(), &self.pair.servers.home);
        self.pair.servers.as_root(self.pair.lab.node(name), &format!("mount {device} {home}"));
    }

    fn boot(&mut self, name: &str) {
        self.pair.power_on(name);
        self.mount(name);
        self.pair.lab.node_mut(name).start_daemon(&[]);
    }

    /// The downtime so far of the database and of its address.
    fn reported(&self) -> [Duration; 2] {
        let printed = self.pair.lab.node("alpha").run("crm", &["status", "--json"]).stdout;
        let status: Value = serde_json::from_str(&printed).expect("a status");
        let millis = |group| status["availability"][group]["day"]["down_ms"].as_u64();
        ["pg", "writers"].map(|group| Duration::from_millis(millis(group).expect("a figure")))
    }

    /// Causes the fault, waits for the cluster's answer to it, and repairs it.
    fn suffer(&mut self, fault: Fault, load: &Load) {
        let (primary, standby) = self.pair.wait_for_standby();
        let pair = &self.pair;
        let takes_over = || pair.lab.wait_running("writers", standby);
        let hang = "server=$(head -1 main/postmaster.pid); kill -STOP $server $(pgrep -P $server)";
        match fault {
            Fault::PrimaryCrashes => {
                pair.servers.kill(pair.lab.node(primary));
                takes_over();
            }
            Fault::PrimaryHangs => {
                pair.shell(primary, &format!("{hang} || true"));
                takes_over();
            }
            Fault::PrimaryLosesPower => {
                pair.lab.power_off(primary);
                takes_over();
                self.boot(primary);
            }
            Fault::PrimaryLosesClients => {
                pair.lab.cable(primary, 0, false);
                takes_over();
                pair.lab.cable(primary, 0, true);
            }
            Fault::PrimaryDiskFills => {
                let fill = "fallocate -l $(($(df --output=avail . | tail -1) - 20000))K filler";
                // Enough to use up the spare segments of the log as well.
                let write = "SELECT pg_logical_emit_message(true, 'fill', ''), pg_switch_wal() \
                    FROM generate_series(1, 50)";
                pair.shell(primary, &format!("{fill}; psql -c \"{write}\" || true"));
                takes_over();
                pair.shell(primary, "rm filler");
            }
            Fault::StandbyCrashes => pair.servers.kill(pair.lab.node(standby)),
            Fault::StandbyHangs => {
                let receiver = pair.sql(standby, "SELECT pid FROM pg_stat_wal_receiver");
                pair.shell(standby, &format!("kill -STOP {receiver}"));
                load.wait_for(&pair.lab, 200);
                pair.shell(standby, &format!("kill -CONT {receiver} || true"));
            }
            Fault::StandbyLosesPower => {
                pair.lab.power_off(standby);
                pair.wait_alone(primary);
                self.boot(standby);
            }
            Fault::StandbyLosesClients => {
                pair.lab.cable(standby, 0, false);
                load.wait_for(&pair.lab, 600);
                pair.lab.cable(standby, 0, true);
            }
            Fault::Switchover => {
                wait_possible(&pair.lab, "pg", standby);
                pair.lab.node(standby).crm(&["migrate", "pg"]);
            }
        }
        load.wait_for(&self.pair.lab, 200);
        self.pair.wait_for_standby();
        self.pair.lab.node("alpha").crm(&["clear"]);
        self.pair.sql(self.pair.wait_for_standby().0, "CHECKPOINT");
    }

    /// No acknowledged row is lost, and every outage is reported with its length.
    fn judge(mut self, faults: impl IntoIterator<Item = Fault>) {
        let load = Load::start(&self.pair.lab, &[WRITERS]);
        load.wait_for(&self.pair.lab, 100);
        let mut wrong = Vec::new();
        for fault in faults {
            let (before, since) = (self.reported(), Instant::now());
            self.suffer(fault, &load);

            let mut gaps = load.gaps(since);
            gaps.retain(|gap| *gap > Duration::from_secs(1));
            let felt = load.gap(since).max(gaps.iter().sum());
            let after = self.reported();
            let reported =
                after[0].saturating_sub(before[0]).max(after[1].saturating_sub(before[1]));
            let line = format!("{fault:?}: no commit for {felt:.1?}, reported {reported:.1?}");
            say(&line);
            let may_pass_unseen = felt <= Duration::from_secs(3) && reported <= felt;
            if felt.abs_diff(reported) > TOLERANCE && !may_pass_unseen {
                wrong.push(format!("{line}; the client's pauses were {gaps:.1?}"));
            }
        }

        let (written, missing) = load.end(&self.pair.lab, WRITERS);
        say(format!("{} inserts acknowledged, {} lost", written.len(), missing.len()));
        assert!(missing.is_empty() && wrong.is_empty(), "lost: {missing:?}; {wrong:#?}");
    }
}

#[test]
fn the_primary_follows_its_clients() {
    let mut site = Site::new();
    let load = Load::start(&site.pair.lab, &[WRITERS]);
    site.suffer(Fault::PrimaryLosesClients, &load);
    assert_eq!(site.pair.wait_for_standby(), ("beta", "alpha"));
    assert_eq!(load.end(&site.pair.lab, WRITERS).1, [0; 0]);
}

/// Its log ends with a segment, and its control file still names the earlier timeline.
#[test]
fn a_standby_that_has_rejoined_and_restarted_takes_over_after_a_switch_of_the_log() {
    let mut site = Site::new();
    let load = Load::start(&site.pair.lab, &[WRITERS]);
    for fault in [Fault::PrimaryLosesPower, Fault::StandbyCrashes, Fault::PrimaryDiskFills] {
        site.suffer(fault, &load);
    }
    assert_eq!(load.end(&site.pair.lab, WRITERS).1, [0; 0]);
}

#[test]
fn commits_that_hang_are_an_outage_and_the_advice_ends_it() {
    let pair = Pair::new(&[]);
    let alpha = pair.lab.node("alpha");
    pair.lab.set_fencing(FenceMode::Fails);
    pair.lab.power_off("beta");

    pair.wait_for_output("alpha", &["status"], "commits wait for the standby on beta");
    pair.wait_for_output("alpha", &["status"], "`crm confirm-dead beta`");
    assert_eq!(alpha.run("crm", &["status", "--check"]).code, 2);
    let frozen = alpha.status().groups.into_iter().filter(|group| group.frozen.is_some());
    assert_eq!(Vec::from_iter(frozen.map(|group| group.id.to_string())), ["writers", "pg"]);
    alpha.crm(&["confirm-dead", "beta", "--i-am-certain", "beta"]);
    pair.lab.wait("it is served", LIMIT, |_| {
        alpha.status().groups.iter().all(|it| it.frozen.is_none())
    });
    crm_tests::postgresql::ask(&pair.lab, WRITERS, "INSERT INTO t VALUES (0)").expect("a commit");
}

#[test]
fn commits_that_wait_for_the_replay_on_the_standby_are_an_outage() {
    let pair = Pair::new(&["settings: {synchronous_commit: remote_apply}"]);
    pair.sql("beta", "SELECT pg_wal_replay_pause()");
    pair.wait_for_output("alpha", &["status"], "commits wait for the standby on beta");
}

#[test]
fn a_primary_that_does_not_listen_on_its_address_is_down() {
    let pair = Pair::new(&[]);
    let own = pair.lab.address("alpha", 0);
    pair.sql("alpha", &format!("ALTER SYSTEM SET listen_addresses = '{own}'"));
    pair.lab.node("alpha").crm(&["restart", "pg", "--yes", "--no-wait"]);
    pair.wait_for_output("beta", &["status"], &format!("refuses connections at {WRITERS}"));
    assert_eq!(pair.lab.node("beta").run("crm", &["status", "--check"]).code, 2);
}

#[test]
#[ignore = "takes two minutes; tests/run postgresql"]
fn i8_each_fault_loses_no_row_and_is_reported() {
    Site::new().judge(FAULTS);
}

#[test]
#[ignore = "a hundred faults take a quarter of an hour; tests/run postgresql"]
fn i8_soak_of_random_faults_loses_no_row_and_reports_every_outage() {
    // A client of the laboratory runs for half an hour at most.
    let mut dice = Random::new(setting("CRM_SEED", 1));
    for _ in 0..setting("CRM_CLUSTERS", 4) {
        Site::new().judge(Vec::from_iter((0..25).map(|_| FAULTS[dice.index(FAULTS.len())])));
    }
}
