//! Faults and commands on MariaDB and Redis under their OCF agents, while a client writes.
//!
//! The judge compares the client's acknowledgements with the rows in the servers:
//!
//! - Only the primary's death may lose rows, and only those that the replica had not shown before.
//! - A replica that is known to be disconnected is never promoted, and then no row is lost.
//! - A connected replica does take over.

mod servers;
mod writer;

use super::support::{TWO, WEB, holds, pids, say, setting, wait_whole};
use crm_collections::SortedSet;
use crm_core::data::status::ManagedStatus;
use crm_tests::namespaces::Laboratory;
use crm_tests::random::{Draw, Rng};
use servers::{Break, Kind};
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
}

const STEPS: [Step; 10] = {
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
    /// The rows whose loss the judge has accepted.
    lost: SortedSet<u64>,
}

impl Trial {
    fn new(kind: Kind) -> Trial {
        let lab = kind.install();
        lab.node("alpha").crm(&["service", "init", "db"]);
        Trial { writer: Writer::start(&lab, kind), lab, kind, lost: SortedSet::new() }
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
        &self.writer.acknowledged() - &self.lost
    }

    /// Waits until the replica counts and receives new rows. Returns the rows that it has shown.
    fn wait_replica(&self, replica: &str, limit: Duration) -> SortedSet<u64> {
        let expected = self.expected();
        self.wait("the replica counts and has every row", limit, |lab| {
            self.counts(replica) == Some(true)
                && self.service().copies.get(&replica.into()).is_some_and(|copy| copy.streams)
                && self.kind.rows(lab, replica).is_some_and(|rows| expected.is_subset(&rows))
        });
        expected
    }

    /// Waits until the replica has the role, or has had its chance to get it.
    fn wait_election(&self, replica: &str) {
        self.wait("the election", LIMIT, |_| {
            let ManagedStatus { ledger, copies, .. } = self.service();
            ledger.zip(copies.get(&replica.into())).is_some_and(|(ledger, copy)| {
                ledger.primary.as_str() == replica
                    || ledger.vacant.is_some_and(|at| copy.under >= at)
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

    fn carry_out(&mut self, step: Step, primary: &str, replica: &str) {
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
                self.wait_election(replica);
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
                self.lab.power_off(replica);
                self.wait("the replica is given up", LIMIT, |_| {
                    self.counts(replica) == Some(false)
                });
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
            self.wait_writes();
        }
        let is_known = matches!(link, Link::KnownBroken(_));
        if is_known {
            self.wait("the cluster notices", PROMPTLY, |_| self.counts(replica) == Some(false));
            self.wait("the status warns", PROMPTLY, |_| self.warns_of_standby(primary));
        }

        let what = format!("{:?}: {step:?} with {link:?}", self.kind);
        say(format!("{what}, primary {primary}"));
        self.carry_out(step, primary, replica);
        let ((serving, other), expected) = (self.wait_writes(), self.expected());
        let missing = &expected - &self.kind.rows(&self.lab, serving).expect("the rows");

        let dies = matches!(step, Step::Crash | Step::PowerCut);
        let is_excused = |row| dies && !is_known && serving == replica && !replicated.contains(row);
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
        self.lost.extend(&missing);

        if let Link::JustBroken(how) | Link::KnownBroken(how) = link {
            self.kind.reconnect(&self.lab, replica, how);
        }
        let is_prompt = (step, link) == (Step::Restart, Link::Connected);
        self.wait_replica(other, if is_prompt { PROMPTLY } else { LIMIT });
        let (lost, all, took) = (missing.len(), expected.len(), begun.elapsed());
        say(format!("  {serving} serves, {lost} of {all} rows lost, {took:.0?}"));
    }
}

fn random_steps(kind: Kind) {
    let (mut rng, mut trial) = (Rng::with_seed(setting("CRM_SEED", 1)), Trial::new(kind));
    for _ in 0..setting("CRM_FAULTS", 100) {
        let how = *rng.pick(&[Break::Silent, Break::Reconnecting, Break::Misconfigured]);
        let link = *rng.pick(&[
            Link::Connected,
            Link::Connected,
            Link::JustBroken(how),
            Link::KnownBroken(how),
        ]);
        let steps =
            if link == Link::Connected { &STEPS } else { &STEPS[..Step::RollingRestart as usize] };
        trial.take(*rng.pick(steps), link);
    }
}

#[test]
#[ignore = "takes half an hour: tests/run replicas"]
fn i8_random_faults_and_commands_on_mariadb() {
    random_steps(Kind::Mariadb);
}

#[test]
#[ignore = "takes half an hour: tests/run replicas"]
fn i8_random_faults_and_commands_on_redis() {
    random_steps(Kind::Redis);
}

#[test]
#[ignore = "takes a minute: tests/run replicas"]
fn i8_a_shutdown_does_not_promote_a_replica_whose_link_has_just_broken() {
    Trial::new(Kind::Redis).take(Step::Shutdown, Link::JustBroken(Break::Silent));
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
