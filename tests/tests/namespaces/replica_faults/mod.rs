//! Faults and commands on MariaDB and Redis, while a client writes.
//!
//! The judge compares the client's acknowledgements with the rows in the servers. On MariaDB, a
//! row that another session has read counts as acknowledged.
//!
//! - Only the primary's death may lose rows, and only those that the replica had not shown before.
//!   With `sync: on`, nothing may.
//! - A replica that is known to be disconnected is never promoted, and then no row is lost.
//! - But the log of a Redis primary that dies may lack its last two seconds.
//! - A connected replica does take over.
//! - A copy that was wiped or restored from a backup costs no row that the other one has shown.
//! - While the status is clean, both copies have the same rows.

mod mixed_pair;
mod ordinary_days;
mod power_cuts;
mod servers;
mod writer;

use super::support::{Agent, TWO, WEB, holds, pids, say, setting, wait_whole};
use crm_collections::SortedSet;
use crm_core::data::status::ManagedStatus;
use crm_core::model::SyncMode;
use crm_tests::namespaces::{Laboratory, Options};
use crm_tests::random::{Draw, Rng};
use servers::{Break, Damage, Kind};
use std::time::{Duration, Instant};
use writer::Writer;

const LIMIT: Duration = Duration::from_secs(150);
/// Less than the minute that the servers need by themselves to reconnect, or to notice a silent link.
const PROMPTLY: Duration = Duration::from_secs(45);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Step {
    Migrate,
    Standby,
    Shutdown,
    Restart,
    StopAndStart,
    Crash,
    PowerCut,
    // The remaining steps are drawn only while the replica is connected.
    RollingRestart,
    ReplicaCrash,
    ReplicaPowerCut,
    /// Both machines lose their power, so that no running replica takes over.
    DamagePrimary(Damage),
    DamageReplica(Damage),
}

/// How many of the [`STEPS`] are also drawn while the link is broken.
const WITH_BROKEN_LINK: usize = 7;
const STEPS: [Step; 14] = {
    use Step::*;
    [
        Migrate,
        Standby,
        Shutdown,
        Restart,
        StopAndStart,
        Crash,
        PowerCut,
        RollingRestart,
        ReplicaCrash,
        ReplicaPowerCut,
        DamagePrimary(Damage::Wipe),
        DamagePrimary(Damage::Restore),
        DamageReplica(Damage::Wipe),
        DamageReplica(Damage::Restore),
    ]
};

/// The state of the replication when a step begins.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Link {
    Connected,
    /// The cluster may not have noticed yet.
    JustBroken(Break),
    KnownBroken(Break),
}

struct Trial {
    writer: Writer,
    lab: Laboratory,
    kind: Kind,
    is_synchronous: bool,
    /// The rows whose loss the judge has accepted.
    lost: SortedSet<u64>,
}

impl Trial {
    fn new(kind: Kind) -> Trial {
        let trial = Trial::with(kind, Options::new(TWO, 1), Agent::BuiltIn(SyncMode::Off));
        trial.back_up();
        trial
    }

    fn with(kind: Kind, options: Options, agent: Agent) -> Trial {
        Trial::on(kind.install(options, agent), kind, agent)
    }

    fn on(lab: Laboratory, kind: Kind, agent: Agent) -> Trial {
        lab.node("alpha").crm(&["service", "init", "db"]);
        let (writer, is_synchronous) =
            (Writer::start(&lab, kind), agent == Agent::BuiltIn(SyncMode::On));
        Trial { writer, lab, kind, is_synchronous, lost: SortedSet::new() }
    }

    /// Backs up both copies, and waits until the backups are noticeably old.
    fn back_up(&self) {
        let (_, replica) = self.wait_writes();
        self.wait_replica(replica, LIMIT);
        TWO.iter().for_each(|node| self.kind.back_up(&self.lab, node));

        let position = || self.service().copies.get(&replica.into())?.data_position;
        for _ in 0..3 {
            let before = position();
            self.wait("the data position rises", LIMIT, |_| position() > before);
        }
    }

    /// Polls slowly, because most conditions start a program.
    fn wait(&self, what: &str, limit: Duration, mut met: impl FnMut(&Laboratory) -> bool) {
        self.lab.wait(what, limit, |lab| {
            let is_met = met(lab);
            if !is_met {
                std::thread::sleep(Duration::from_millis(250));
            }
            is_met
        });
    }

    fn service(&self) -> ManagedStatus {
        self.lab.view().and_then(|mut status| status.services.pop()?.managed).unwrap_or_default()
    }

    /// Whether the cluster lists the node as a standby; `None` if the cluster does not answer.
    fn counts(&self, node: &str) -> Option<bool> {
        self.service().ledger.map(|ledger| ledger.standing(&node.into()).is_some())
    }

    fn warns_of_standby(&self, node: &str) -> bool {
        let status = self.lab.node(node).run("crm", &["status", "--json"]).stdout;
        ["no-standby", "standby-behind", "server-fault"].iter().any(|code| status.contains(code))
    }

    /// Waits for new acknowledgements. Returns the node that has the address, and the other one.
    fn wait_writes(&self) -> (&'static str, &'static str) {
        let (before, mut holder) = (self.writer.count(), None);
        self.wait("the client writes", LIMIT, |lab| {
            if self.writer.count() >= before + 5 {
                holder = TWO.iter().position(|node| holds(lab.node(node), WEB));
            }
            holder.is_some()
        });
        holder.map(|at| (TWO[at], TWO[1 - at])).expect("a primary")
    }

    fn expected(&self) -> SortedSet<u64> {
        let mut rows = self.writer.acknowledged();
        rows.extend(self.writer.read());
        &rows - &self.lost
    }

    /// Waits until the replica counts and receives new rows. Returns the rows that it has shown.
    fn wait_replica(&self, replica: &str, limit: Duration) -> SortedSet<u64> {
        let expected = self.expected();
        self.wait("the replica counts and has every row", limit, |lab| {
            self.expect_no_extra_rows(replica);
            self.counts(replica) == Some(true)
                && self.service().copies.get(&replica.into()).is_some_and(|copy| copy.streams)
                && self.kind.rows(lab, replica).is_some_and(|rows| expected.is_subset(&rows))
        });
        expected
    }

    /// A replica may lag while the status is clean, but it has no row that the primary lacks.
    fn expect_no_extra_rows(&self, replica: &str) {
        let is_clean = || self.counts(replica) == Some(true) && !self.warns_of_standby(replica);
        if is_clean()
            && let Some(own) = self.kind.rows(&self.lab, replica)
            && let Some(all) = self.kind.rows(&self.lab, other_than(replica))
        {
            let extra = &own - &all;
            assert!(extra.is_empty() || !is_clean(), "only on {replica}: {extra:?}");
        }
    }

    /// Waits until the status is clean and the copies are equal.
    fn wait_equal_copies(&self, primary: &str, replica: &str) {
        self.wait("the status is clean", LIMIT, |_| {
            let copy = self.service().copies.remove(&replica.into()).unwrap_or_default();
            copy.streams && self.counts(replica) == Some(true) && !self.warns_of_standby(primary)
        });

        let all = self.kind.rows(&self.lab, primary).expect("the rows");
        self.wait("the replica has every row of the primary", PROMPTLY, |lab| {
            self.expect_no_extra_rows(replica);
            self.kind.rows(lab, replica).is_some_and(|rows| all.is_subset(&rows))
        });
    }

    fn power_off_replica(&mut self, replica: &str) {
        self.lab.power_off(replica);
        self.wait("the replica is given up", LIMIT, |_| self.counts(replica) == Some(false));
    }

    fn damage_primary(&mut self, primary: &str, replica: &str, how: Damage) {
        TWO.iter().for_each(|node| self.lab.power_off(node));
        self.kind.damage(&self.lab, primary, how);
        for node in TWO {
            self.lab.power_on(node);
            self.kind.mount_disk(&self.lab, node);
        }
        TWO.iter().for_each(|node| self.lab.node_mut(node).start_daemon(&[]));
        wait_whole(&self.lab);

        // If the data may have been restored on purpose, the cluster waits for an operator's choice.
        self.wait("the replica's data count", LIMIT, |lab| {
            let Some(ledger) = self.service().ledger else { return false };
            if self.kind == Kind::Mariadb
                && ledger.rollback().is_some()
                && ledger.vacancy().is_some()
            {
                let promote = ["service", "promote", "db", replica, "--yes", "--no-wait"];
                lab.node(replica).run("crm", &promote);
            }
            ledger.primary.as_str() == replica
        });
    }

    /// Waits until the replica has the role, or has had its chance to get it.
    fn wait_election(&self, replica: &str) {
        self.wait("the election", LIMIT, |_| {
            let ManagedStatus { ledger, copies, .. } = self.service();
            ledger.zip(copies.get(&replica.into())).is_some_and(|(ledger, copy)| {
                ledger.primary.as_str() == replica || ledger.is_final(copy)
            })
        });
        self.lab.beats(replica, 5);
    }

    fn boot(&mut self, node: &str) {
        self.lab.power_on(node);
        self.kind.mount_disk(&self.lab, node);
        self.lab.node_mut(node).start_daemon(&[]);
        wait_whole(&self.lab);
    }

    fn crash(&self, node: &str) {
        self.lab.node(node).run("kill", &["-9", &pids(&self.lab, node, self.kind.program())[0]]);
    }

    fn carry_out(&mut self, step: Step, link: Link, primary: &str, replica: &str) {
        let node = self.lab.node(primary);
        match step {
            // It is refused, or fails, if the replica is disconnected.
            Step::Migrate => _ = node.run("crm", &["migrate", "db", replica]),
            Step::Restart => _ = node.crm(&["restart", "db"]),
            Step::RollingRestart => _ = node.crm(&["service", "restart", "db", "--yes"]),
            Step::StopAndStart => {
                node.crm(&["stop", "db", "--yes"]);
                node.crm(&["start", "db", "--no-wait"]);
            }
            Step::Standby => {
                node.crm(&["standby", primary, "--yes", "--no-wait"]);
                if link == Link::Connected {
                    self.wait_election(replica);
                } else {
                    self.lab.beats(primary, 30);
                    assert_eq!(self.wait_writes().0, primary, "it serves until the link works");
                }
                node.crm(&["online", primary, "--no-wait"]);
            }
            Step::Shutdown | Step::PowerCut => {
                if step == Step::Shutdown {
                    node.run("kill", &[&node.daemon_pid().expect("a daemon").to_string()]);
                    self.wait("the daemon ends", LIMIT, |_| node.daemon_pid().is_none());
                }
                self.lab.power_off(primary);
                self.wait_election(replica);
                self.boot(primary);
            }
            Step::Crash => self.crash(primary),
            Step::ReplicaCrash => {
                self.crash(replica);
                self.lab.beats(primary, 10);
            }
            Step::ReplicaPowerCut => {
                self.power_off_replica(replica);
                self.boot(replica);
            }
            Step::DamagePrimary(how) => self.damage_primary(primary, replica, how),
            Step::DamageReplica(how) => {
                self.power_off_replica(replica);
                self.kind.damage(&self.lab, replica, how);
                self.boot(replica);
            }
        }
    }

    /// Takes one step from a healthy state, and judges its result.
    fn take(&mut self, step: Step, link: Link) {
        let (begun, (primary, replica)) = (Instant::now(), self.wait_writes());
        let replicated = self.wait_replica(replica, LIMIT);
        self.wait("the status does not warn", PROMPTLY, |_| !self.warns_of_standby(primary));
        if let Link::JustBroken(how) | Link::KnownBroken(how) = link {
            self.kind.disconnect(&self.lab, replica, how);
            match self.is_synchronous {
                // A commit now waits for the replica.
                true => self.lab.beats(primary, 5),
                false => _ = self.wait_writes(),
            }
        }
        let is_known = matches!(link, Link::KnownBroken(_));
        if is_known {
            self.wait("the cluster notices", PROMPTLY, |_| self.counts(replica) == Some(false));
            self.wait("the status warns", PROMPTLY, |_| self.warns_of_standby(primary));
        }

        let what = format!("{:?}: {step:?} with {link:?}", self.kind);
        say(format!("{what}, primary {primary}"));
        let last_row = self.writer.acknowledged().iter().max().copied().unwrap_or(0);
        self.carry_out(step, link, primary, replica);
        let ((serving, other), expected) = (self.wait_writes(), self.expected());
        let missing = &expected - &self.kind.rows(&self.lab, serving).expect("the rows");

        let dies = matches!(step, Step::Crash | Step::PowerCut | Step::DamagePrimary(_));
        let is_excused = |row: &u64| {
            let is_unlogged =
                self.kind == Kind::Redis && row + writer::ROWS_IN_TWO_SECONDS > last_row;
            dies && !self.is_synchronous
                && (if serving == replica { !is_known } else { is_unlogged })
                && !replicated.contains(row)
        };
        assert!(missing.iter().all(is_excused), "{what} lost {missing:?}\n{}", self.lab.logs());
        let moves = dies || matches!(step, Step::Migrate | Step::Standby | Step::Shutdown);
        if is_known || (moves && link == Link::Connected) {
            assert_eq!(
                serving,
                if is_known { primary } else { replica },
                "{what}\n{}",
                self.lab.logs()
            );
        }
        assert!(self.kind == Kind::Redis || !self.writer.read().is_empty(), "no row was read");
        self.lost.extend(&missing);

        if let Link::JustBroken(how) | Link::KnownBroken(how) = link {
            self.kind.reconnect(&self.lab, replica, how);
        }
        if (step, link) == (Step::Restart, Link::Connected) {
            self.wait_replica(other, PROMPTLY);
        }
        self.wait_equal_copies(serving, other);
        if matches!(
            step,
            Step::DamagePrimary(Damage::Restore) | Step::DamageReplica(Damage::Restore)
        ) {
            self.back_up();
        }
        let (lost, all, took) = (missing.len(), expected.len(), begun.elapsed());
        say(format!("  {serving} serves, {lost} of {all} rows lost, {took:.0?}"));
    }
}

fn other_than(node: &str) -> &'static str {
    if node == TWO[0] { TWO[1] } else { TWO[0] }
}

/// Draws from `all` while the link works, and else from the first `with_broken_link` of them.
fn random_steps(mut trial: Trial, all: &[Step], with_broken_link: usize) {
    let mut rng = Rng::with_seed(setting("CRM_SEED", 1));
    for _ in 0..setting("CRM_FAULTS", 100) {
        let how = *rng.pick(&[Break::Silent, Break::Reconnecting, Break::Misconfigured]);
        let link = *rng.pick(&[
            Link::Connected,
            Link::Connected,
            Link::JustBroken(how),
            Link::KnownBroken(how),
        ]);
        let steps = if link == Link::Connected { all } else { &all[..with_broken_link] };
        trial.take(*rng.pick(steps), link);
    }
}

#[test]
#[ignore = "takes half an hour: tests/run replicas"]
fn i8_random_faults_and_commands_on_mariadb() {
    random_steps(Trial::new(Kind::Mariadb), &STEPS, WITH_BROKEN_LINK);
}

#[test]
#[ignore = "takes half an hour: tests/run replicas"]
fn i8_random_faults_lose_no_row_of_a_synchronous_mariadb() {
    use Step::{Crash, PowerCut, ReplicaCrash, ReplicaPowerCut};
    let trial = Trial::with(Kind::Mariadb, Options::new(TWO, 1), Agent::BuiltIn(SyncMode::On));
    random_steps(trial, &[Crash, PowerCut, ReplicaCrash, ReplicaPowerCut], 2);
}

#[test]
#[ignore = "takes half an hour: tests/run replicas"]
fn i8_random_faults_and_commands_on_redis() {
    random_steps(Trial::new(Kind::Redis), &STEPS, WITH_BROKEN_LINK);
}

#[test]
#[ignore = "takes a minute: tests/run replicas"]
fn i8_a_shutdown_does_not_promote_a_replica_whose_link_has_just_broken() {
    Trial::new(Kind::Redis).take(Step::Shutdown, Link::JustBroken(Break::Silent));
}

#[test]
#[ignore = "takes minutes: tests/run replicas"]
fn i8_a_redis_primary_that_has_lost_data_does_not_overwrite_its_replica() {
    let mut trial = Trial::new(Kind::Redis);
    trial.take(Step::DamagePrimary(Damage::Restore), Link::Connected);
    trial.take(Step::DamagePrimary(Damage::Wipe), Link::Connected);
    trial.take(Step::StopAndStart, Link::Connected);
    trial.take(Step::Standby, Link::JustBroken(Break::Silent));
}

#[test]
#[ignore = "takes minutes: tests/run replicas"]
fn i8_a_mariadb_copy_that_differs_counts_only_after_a_new_copy() {
    let mut trial = Trial::new(Kind::Mariadb);
    trial.take(Step::Crash, Link::JustBroken(Break::Silent));
    trial.take(Step::Migrate, Link::Connected);
    trial.take(Step::DamageReplica(Damage::Restore), Link::Connected);
    trial.take(Step::DamagePrimary(Damage::Restore), Link::Connected);
    trial.take(Step::StopAndStart, Link::Connected);
}

#[test]
#[ignore = "takes a minute: tests/run replicas"]
fn redis_survives_config_rewrite_and_reports_refused_writes() {
    let mut trial = Trial::new(Kind::Redis);
    for node in TWO {
        assert_eq!(Kind::Redis.ask(&trial.lab, node, "CONFIG REWRITE").as_deref(), Some("OK\n"));
    }
    // The file on beta now names alpha as its primary.
    trial.take(Step::Migrate, Link::Connected);
    trial.take(Step::Restart, Link::Connected);

    Kind::Redis.ask(&trial.lab, "beta", "CONFIG SET maxmemory 1").expect("a limit");
    trial.wait("the status reports it", PROMPTLY, |lab| {
        lab.node("beta").run("crm", &["status"]).stdout.contains("OOM")
    });
}
