//! A PostgreSQL pair under crm, under Patroni with etcd, and under Pacemaker with PAF: for how long no write is acknowledged,
//! and how many acknowledged rows are lost. The pairs run at the same time, so each meets the same load.
//! `CRM_RELEASED` adds a fourth pair under that release of crm.

mod busy;
pub(crate) mod large;
mod ours;
mod paf;
mod patroni;
pub(crate) mod silent_node;

use crate::setup::{self, TWO, other};
use crate::table::{Table, median};
use crm_tests::namespaces::{IpmiBoards, Options};
use crm_tests::postgresql::{Load, Pair, WRITERS};
use std::path::{Path, PathBuf};
use std::sync::Mutex;
use std::time::{Duration, Instant};

/// What the bench needs of a cluster manager.
#[derive(Clone, Copy)]
struct Manager {
    name: &'static str,
    /// Where clients write. After an error they try the next address.
    addresses: &'static [&'static str],
    /// Takes over the server that runs on alpha, and makes a standby on beta.
    found: fn(&mut Pair, &IpmiBoards),
    /// Waits until a standby could take over, and returns the primary.
    wait_whole: fn(&Pair) -> &'static str,
    switch_to: fn(&Pair, &str),
    /// Brings the old primary back as a standby, once its machine has power.
    boot: fn(&mut Pair, &str),
}

const MANAGERS: [Manager; 3] = [ours::MANAGER, patroni::MANAGER, paf::MANAGER];
const ONE_ADDRESS: &[&str] = &[WRITERS];
const FAULTS: [&str; 3] = ["switchover", "server killed", "machine lost"];
/// Between two questions to the peers' tools, which are costly.
const PAUSE: Duration = Duration::from_secs(1);

pub(crate) fn measure(rounds: usize, table: &mut Table) {
    compare(rounds, table, false);
}

/// The same with a long query on the standby and a logical consumer.
pub(crate) fn measure_busy(rounds: usize, table: &mut Table) {
    compare(rounds, table, true);
}

/// Only two pairs of crm, with the same configuration. They take turns, because one pair's rejoin
/// would slow the other's failover down by more than they differ.
pub(crate) fn measure_against_release(rounds: usize, table: &mut Table) {
    static TURN: Mutex<()> = Mutex::new(());
    let release = setup::released().expect("CRM_RELEASED names the program of a release");
    let older = Manager { name: ours::RELEASE.name, ..ours::MANAGER };
    let pairs = [(ours::MANAGER, None), (older, Some(release))].map(|(manager, program)| {
        std::thread::spawn(move || outages(manager, program, rounds, false, Some(&TURN)))
    });
    let [(now, lost), (then, _)] = pairs.map(|pair| pair.join().expect("the pair recovers"));
    for (at, fault) in FAULTS.into_iter().enumerate() {
        table.times(&format!("PostgreSQL, {fault}: {}", ours::MANAGER.name), &now[at], None);
        table.times(&format!("PostgreSQL, {fault}: {}", ours::RELEASE.name), &then[at], None);
        let ratio = median(&now[at]).div_duration_f64(median(&then[at]));
        table.values("  now / the release", &[ratio], "", Some(1.0));
    }
    table.values("PostgreSQL, acknowledged and lost", &[lost as f64], "rows", Some(0.0));
}

fn compare(rounds: usize, table: &mut Table, is_busy: bool) {
    let title = if is_busy { "PostgreSQL with a query and a consumer" } else { "PostgreSQL" };
    let needed = [
        "/usr/bin/patroni",
        "/usr/bin/tini",
        "/usr/bin/etcd",
        "/usr/lib/ocf/resource.d/heartbeat/pgsqlms",
    ];
    assert!(
        crate::pacemaker::is_installed() && needed.iter().all(|path| Path::new(path).exists()),
        "expected the peers: apt-get install patroni tini python3-etcd etcd-server pacemaker pacemaker-cli-utils resource-agents-paf"
    );
    let release = setup::released().map(|program| (ours::RELEASE, Some(program)));
    let pairs: Vec<_> = (MANAGERS.map(|manager| (manager, None)).into_iter().chain(release))
        .map(|(manager, program)| {
            (manager, std::thread::spawn(move || outages(manager, program, rounds, is_busy, None)))
        })
        .collect();
    let mut finished = Vec::new();
    for (manager, pair) in pairs {
        match pair.join() {
            Ok(result) => finished.push((manager, result)),
            Err(_) => eprintln!("  {} did not recover, and is left out", manager.name),
        }
    }
    let is_peer = |name: &str| ![ours::MANAGER.name, ours::RELEASE.name].contains(&name);
    assert!(finished.iter().any(|(manager, _)| manager.name == ours::MANAGER.name), "crm failed");
    for (at, fault) in FAULTS.into_iter().enumerate() {
        for (manager, (gaps, _)) in &finished {
            table.times(&format!("{title}, {fault}: {}", manager.name), &gaps[at], None);
        }
        let medians = finished.iter().map(|(manager, (gaps, _))| (manager.name, median(&gaps[at])));
        let (peers, ours): (Vec<_>, Vec<_>) = medians.partition(|(name, _)| is_peer(name));
        let quicker = peers.iter().map(|(_, gap)| *gap).min().expect("a peer that recovers");
        for (name, gap) in ours {
            let ratio = gap.div_duration_f64(quicker);
            table.values(&format!("  {name} / the quicker peer"), &[ratio], "", Some(1.0));
        }
    }
    for (manager, (_, lost)) in &finished {
        table.values(
            &format!("{title}, acknowledged and lost: {}", manager.name),
            &[*lost as f64],
            "rows",
            Some(0.0),
        );
    }
}

/// The gaps for each fault, and the rows that were lost in all.
fn outages(
    manager: Manager,
    program: Option<PathBuf>,
    rounds: usize,
    is_busy: bool,
    turn: Option<&Mutex<()>>,
) -> ([Vec<Duration>; 3], usize) {
    let mut pair = Pair::without_database(Options {
        beside: vec!["etcd".into()],
        program,
        ..Options::new(TWO, 1)
    });
    let boards = IpmiBoards::start(&pair.lab, TWO);
    pair.install("--data-checksums");
    // All get the settings that `crm service init` proposes.
    pair.shell("alpha", "printf '%s\\n' wal_keep_size=256MB wal_retrieve_retry_interval=200ms wal_sender_timeout=5s \
        wal_receiver_timeout=5s >>main/postgresql.conf; pg_ctl reload");
    if is_busy {
        busy::prepare(&pair);
    }
    (manager.found)(&mut pair, &boards);
    let (mut gaps, mut lost): ([Vec<Duration>; 3], usize) = Default::default();
    for at in (0..FAULTS.len()).cycle().take(rounds * FAULTS.len()) {
        let primary = (manager.wait_whole)(&pair);
        let turn = turn.map(|it| it.lock().expect("the other pair recovers"));
        let load = Load::start(&pair.lab, manager.addresses);
        load.wait_for(&pair.lab, 300);
        if is_busy {
            busy::start(&pair, primary);
        }
        let since = Instant::now();
        match at {
            0 => (manager.switch_to)(&pair, other(primary)),
            1 => pair.servers.kill(pair.lab.node(primary)),
            _ => {
                boards.set_power(primary, false);
                pair.lab.power_off(primary);
            }
        }
        load.wait_for(&pair.lab, 600);
        let gap = load.gap(since);
        eprintln!("  {}, {}: {gap:.2?}", manager.name, FAULTS[at]);
        gaps[at].push(gap);
        if is_busy {
            busy::end(&pair);
        }
        let serves = TWO.iter().find(|node| is_primary(&pair, node)).expect("a primary");
        lost += load.end(&pair.lab, &pair.lab.address(serves, 0)).1.len();
        if !pair.lab.node(primary).is_up() {
            boards.set_power(primary, true);
            (manager.boot)(&mut pair, primary);
        }
        if turn.is_some() {
            (manager.wait_whole)(&pair);
        }
    }
    (gaps, lost)
}

fn is_primary(pair: &Pair, node: &str) -> bool {
    let answer = crm_tests::postgresql::ask(
        &pair.lab,
        &pair.lab.address(node, 0),
        "SELECT pg_is_in_recovery()",
    );
    answer.is_ok_and(|rows| rows == ["f"])
}

/// Waits until a node is the primary and `ready` holds for it.
fn wait_primary(pair: &Pair, ready: impl Fn(&str) -> bool) -> &'static str {
    let mut found = None;
    pair.lab.wait("the pair is whole", crm_tests::postgresql::LIMIT, |_| {
        std::thread::sleep(PAUSE);
        found = TWO.iter().copied().find(|node| is_primary(pair, node) && ready(node));
        found.is_some()
    });
    found.expect("a primary")
}
