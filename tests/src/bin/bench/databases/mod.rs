//! The time without a write to MariaDB and Redis: under the built-in agents, under the release that
//! `CRM_RELEASED` names and under Pacemaker (both with Debian's shell agents), under Sentinel, and
//! with a script of the bare statements. All take a second of silence for a failure, and crm and
//! Pacemaker use the same BMCs. Only one pair runs at a time.

mod client;
pub(crate) mod mariadb_copy;
pub(crate) mod mariadb_sync;
mod ours;
mod pacemaker;
mod script;
mod sentinel;
mod servers;

use crate::setup::{self, ADDRESS, TWO, other};
use crate::table::{Table, median};
use client::Client;
use crm_tests::namespaces::{IpmiBoards, Laboratory, Options};
use servers::{Database, MARIADB, REDIS};
use std::path::PathBuf;
use std::time::{Duration, Instant};

const LIMIT: Duration = Duration::from_secs(90);
/// Between two questions to the servers, which take processor time from what is measured.
const PAUSE: Duration = Duration::from_millis(300);

#[derive(Clone, Copy, PartialEq)]
enum Event {
    Switchover,
    KilledServer,
    LostMachine,
}

const EVENTS: [(Event, &str); 3] = [
    (Event::Switchover, "switchover"),
    (Event::KilledServer, "killed server"),
    (Event::LostMachine, "lost machine"),
];

/// What the bench needs of whatever moves the primary.
#[derive(Clone, Copy)]
struct Manager {
    name: &'static str,
    /// crm's program, if it is not this build.
    program: fn() -> Option<PathBuf>,
    fails_over: bool,
    /// Where the client connects.
    locate: fn(&Laboratory) -> Option<String>,
    /// Installs the servers, and starts a primary and a replica.
    found: fn(&mut Pair),
    /// Waits until the manager would let this replica take over.
    wait_ready: fn(&Pair, &str),
    /// Returns when this node is the primary.
    switch_to: fn(&Pair, &str),
    /// What an operator does after a switchover or a crash on this node.
    tidy_up: fn(&Pair, &str),
}

struct Pair {
    boards: IpmiBoards,
    lab: Laboratory,
    database: Database,
    manager: Manager,
}

pub(crate) fn measure(rounds: usize, table: &mut Table) {
    let goal = |script: Duration| script.mul_f64(1.5).max(Duration::from_millis(500));
    compare(MARIADB, &[], goal, rounds, table);
    measure_redis(rounds, table);
}

pub(crate) fn measure_redis(rounds: usize, table: &mut Table) {
    let postgresql = ours::postgresql_switchovers(rounds);
    table.times("PostgreSQL, switchover: crm", &postgresql, None);
    compare(REDIS, &[sentinel::MANAGER], |_| median(&postgresql), rounds, table);
    table.text(sentinel::CAVEAT.to_owned());
}

/// `goal` gives the goal of crm's switchover from the script's time.
fn compare(
    database: Database,
    more: &[Manager],
    goal: impl Fn(Duration) -> Duration,
    rounds: usize,
    table: &mut Table,
) {
    assert!(setup::released().is_some(), "expected the program of a release in CRM_RELEASED");
    assert!(
        crate::pacemaker::is_installed(),
        "expected Pacemaker: apt-get install pacemaker pacemaker-cli-utils corosync"
    );
    let hidden = std::env::temp_dir().starts_with("/dev/shm");
    assert!(!hidden, "expected a TMPDIR outside of /dev/shm, for each Pacemaker gets its own");

    let managers = [&[ours::MANAGER, ours::RELEASE, script::MANAGER, pacemaker::MANAGER], more];
    let managers = managers.concat();
    let columns: Vec<_> = managers.iter().map(|it| column(database, *it, rounds, table)).collect();
    let (now, release, script) = (&columns[0], &columns[1], &columns[2]);
    for (at, (event, what)) in EVENTS.into_iter().enumerate() {
        for (manager, gaps) in managers.iter().zip(&columns).filter(|it| !it.1[at].is_empty()) {
            let has_goal = event == Event::Switchover && manager.name == ours::MANAGER.name;
            let title = format!("{}, {what}: {}", database.name, manager.name);
            table.times(&title, &gaps[at], has_goal.then(|| goal(median(&script[at]))));
        }
        if !now[at].is_empty() && !release[at].is_empty() {
            let ratio = median(&now[at]).div_duration_f64(median(&release[at]));
            table.values("  crm / the release", &[ratio], "", Some(1.0));
        }
    }
}

/// The gaps for each event. One pair does all switchovers, and a new pair follows a lost machine.
fn column(
    database: Database,
    manager: Manager,
    rounds: usize,
    table: &mut Table,
) -> [Vec<Duration>; 3] {
    let mut gaps: [Vec<Duration>; 3] = Default::default();
    let failures = if manager.fails_over { rounds } else { 0 };
    let plan = [vec![EVENTS[0]; rounds], EVENTS[1..].repeat(failures)].concat();
    for events in plan.split_inclusive(|(event, _)| *event == Event::LostMachine) {
        let play = || {
            let pair = Pair::start(database, manager);
            for (event, what) in events {
                let gap = pair.outage(*event);
                eprintln!("  {}, {what}: {}: {gap:.2?}", database.name, manager.name);
                gaps[*event as usize].push(gap);
            }
        };
        if std::thread::scope(|scope| scope.spawn(play).join()).is_err() {
            let (database, manager) = (database.name, manager.name);
            table.text(format!("{database}, {manager}: a pair FAILED, so figures are missing."));
        }
    }
    gaps
}

impl Pair {
    fn start(database: Database, manager: Manager) -> Pair {
        // The third machine is for a Sentinel.
        let (beside, program) = (vec!["gamma".into()], (manager.program)());
        let lab = Laboratory::new(Options { beside, program, ..Options::new(TWO, 1) });
        let mut pair = Pair { boards: IpmiBoards::start(&lab, TWO), lab, database, manager };
        (manager.found)(&mut pair);
        pair
    }

    fn client(&self) -> Client<'_> {
        Client { lab: &self.lab, protocol: self.database.protocol, locate: self.manager.locate }
    }

    /// The client rests until a failure has happened. A write that had not reached the replica
    /// would keep the old primary from rejoining.
    fn outage(&self, event: Event) -> Duration {
        (self.manager.wait_ready)(self, other(self.wait_replicated()));
        let primary = self.wait_replicated();
        let since = Instant::now();
        match event {
            Event::Switchover => {}
            Event::KilledServer => {
                self.shell(primary, &format!("kill -9 $(cat {})", self.database.pid_file));
            }
            Event::LostMachine => {
                self.boards.set_power(primary, false);
                self.lab.power_off(primary);
            }
        }
        let gap = self.client().longest_gap(since, || {
            if event == Event::Switchover {
                (self.manager.switch_to)(self, other(primary));
            }
        });
        if event != Event::LostMachine {
            (self.manager.tidy_up)(self, primary);
        }
        gap
    }

    /// Waits until a new write has reached the replica, and returns the primary.
    fn wait_replicated(&self) -> &'static str {
        let mut primary = None;
        self.lab.wait("the replica has a new write", LIMIT, |_| {
            let is_written = self.client().write_once();
            std::thread::sleep(PAUSE);
            primary = match (self.state("alpha"), self.state("beta")) {
                (Some((true, one)), Some((false, two))) if one == two => Some("alpha"),
                (Some((false, one)), Some((true, two))) if one == two => Some("beta"),
                _ => None,
            };
            is_written && primary.is_some()
        });
        primary.expect("a primary")
    }

    /// Whether the node's server is a primary, and its counter.
    fn state(&self, node: &str) -> Option<(bool, u64)> {
        let said = self.lab.node(node).run("sh", &["-c", &self.script(self.database.state)]).stdout;
        let (role, counter) = said.trim().split_once(char::is_whitespace)?;
        Some((role == "master", counter.parse().ok()?))
    }

    fn shell(&self, node: &str, script: &str) -> String {
        let done = self.lab.node(node).run("sh", &["-ec", &self.script(script)]);
        assert_eq!(done.code, 0, "{script}\n{}{}", done.stdout, done.stderr);
        done.stdout.trim().to_owned()
    }

    /// In a script, `ask` is the local server's client.
    fn script(&self, text: &str) -> String {
        format!("ask() {{ {} \"$@\"; }}; {text}", self.database.client)
    }

    fn install(&self) {
        let Database { home, install, .. } = self.database;
        for (node, id) in TWO.iter().zip(1..) {
            self.mount_files(node);
            self.shell(node, &format!("cd {home}; id={id}; {install}"));
        }
    }

    /// The shell agents need the nodes' names, and a directory of their own on each.
    fn mount_files(&self, node: &str) {
        let hosts: String =
            TWO.iter().map(|it| format!("{} {it}\n", self.lab.address(it, 0))).collect();
        let (disk, home) = (self.lab.node(node).disk.display(), self.database.home);
        let mount = format!(
            "mkdir -p {disk}/database {home} /run/resource-agents; \
             mount --bind {disk}/database {home}; mount -t tmpfs none /run/resource-agents; \
             echo '{hosts}127.0.0.1 localhost' >{disk}/hosts; mount --bind {disk}/hosts /etc/hosts"
        );
        self.shell(node, &mount);
    }

    /// Starts the node's server without a cluster manager. It is a primary or follows the other.
    fn start_server(&self, node: &str, is_primary: bool) {
        let Database { start, promote, follow, .. } = self.database;
        self.shell(node, start);
        self.lab.wait("the server answers", LIMIT, |lab| {
            lab.node(node).run("sh", &["-c", &self.script(self.database.ping)]).code == 0
        });
        let role = if is_primary { promote } else { follow };
        self.shell(node, &format!("primary={}; {role}", self.lab.address(other(node), 0)));
    }
}

fn moving_address(_: &Laboratory) -> Option<String> {
    Some(ADDRESS.to_owned())
}
