//! Two machines without a fencing device and an etcd beside them: for how long no write is acknowledged after the primary's machine
//! falls silent. crm has short times, and Patroni the shortest that it allows.

use super::{Manager, is_primary, ours, patroni};
use crate::setup::TWO;
use crate::table::{Table, median};
use crm_core::data::status::NodeState;
use crm_tests::namespaces::{IpmiBoards, Options};
use crm_tests::postgresql::{LIMIT, Load, Pair};
use std::time::{Duration, Instant};

const GOAL: Duration = Duration::from_secs(15);
/// The watchdog wait is 12.3 s.
const PROTECTION: &str =
    "heartbeat: {lease: 5s, stop_margin: 1s, watchdog: 3s, rejoin_after: 1s}\nfencing: none\n";
const WITH_ETCD: Manager = Manager { found, wait_whole, ..ours::MANAGER };

pub(crate) fn measure(rounds: usize, table: &mut Table) {
    let needed = ["/usr/bin/patroni", "/usr/bin/tini", "/usr/bin/etcd"];
    assert!(
        needed.iter().all(|path| std::path::Path::new(path).exists()),
        "expected the peer: apt-get install patroni tini python3-etcd etcd-server"
    );
    let managers = [WITH_ETCD, patroni::MANAGER];
    let pairs = managers.map(|manager| std::thread::spawn(move || outages(manager, rounds)));
    let [ours, patroni] = pairs.map(|pair| pair.join().expect("a pair that comes through"));
    table.times("silent node, PostgreSQL: crm with watchdogs and etcd", &ours.0, Some(GOAL));
    table.times("silent node, PostgreSQL: Patroni with etcd", &patroni.0, None);
    let ratio = median(&ours.0).div_duration_f64(median(&patroni.0));
    table.values("  crm / Patroni", &[ratio], "", Some(1.0));
    for (name, lost) in [("crm", ours.1), ("Patroni", patroni.1)] {
        let title = format!("silent node, acknowledged and lost: {name}");
        table.values(&title, &[lost as f64], "rows", Some(0.0));
    }
}

/// The gap of each round, and the rows that were lost in all.
fn outages(manager: Manager, rounds: usize) -> (Vec<Duration>, usize) {
    let options = Options { beside: vec!["etcd".into()], watchdogs: true, ..Options::new(TWO, 1) };
    let mut pair = Pair::without_database(options);
    // Neither manager is given these.
    let boards = IpmiBoards::start(&pair.lab, TWO);
    pair.install("--data-checksums");
    (manager.found)(&mut pair, &boards);
    let (mut gaps, mut lost) = (Vec::new(), 0);
    for _ in 0..rounds {
        let primary = (manager.wait_whole)(&pair);
        let load = Load::start(&pair.lab, manager.addresses);
        load.wait_for(&pair.lab, 300);
        let since = Instant::now();
        pair.lab.power_off(primary);
        load.wait_for(&pair.lab, 600);
        let gap = load.gap(since);
        eprintln!("  {}, silent node: {gap:.2?}", manager.name);
        gaps.push(gap);
        let serves = TWO.iter().find(|node| is_primary(&pair, node)).expect("a primary");
        lost += load.end(&pair.lab, &pair.lab.address(serves, 0)).1.len();
        (manager.boot)(&mut pair, primary);
    }
    (gaps, lost)
}

fn found(pair: &mut Pair, _: &IpmiBoards) {
    let (etcd, url) =
        (pair.lab.node("etcd"), format!("http://{}:2379", pair.lab.address("etcd", 0)));
    etcd.script(&format!(
        "cd {}; env -i PATH=$PATH etcd --listen-client-urls {url} --advertise-client-urls {url} >server.log 2>&1 &",
        etcd.disk.display()
    ));
    pair.found(&format!("witness: {{etcd: {{endpoints: [{url}]}}}}\n{PROTECTION}"), &[]);
    pair.lab.node("alpha").crm(&["keygen", "--witness"]);
    pair.init();
    pair.lab.node("alpha").crm(&["migrate", "pg"]);
}

fn wait_whole(pair: &Pair) -> &'static str {
    pair.lab.wait("etcd votes and the watchdogs are armed", LIMIT, |lab| {
        std::thread::sleep(super::PAUSE);
        TWO.iter().all(|node| {
            lab.node(node).try_status().is_some_and(|status| {
                status.protection.starts_with("armed watchdogs")
                    && status.witness.is_some_and(|it| it.voter && it.state == NodeState::Online)
            })
        })
    });
    pair.wait_for_standby().0
}
