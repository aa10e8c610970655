//! The proxy pair under crm, keepalived and Pacemaker: haproxy on both nodes, one address, and 100 HTTP requests a second.
//! All have a dead time of 1 s, and check the proxy every second with a timeout of 1 s; the first failure counts. The peers ping
//! the router likewise. But keepalived notices a cut uplink by its advertisements, so crm is measured with either kind of timing.
//! The pairs run at the same time, so each meets the same load.

mod keepalived;
mod ours;
mod pacemaker;
pub(crate) mod planned_moves;
mod rhythm;

use crate::table::Table;
use crm_tests::proxy_pair::{NODES, Proxy, ProxyPair, Summary};
use keepalived::{Keepalived, Tracking};
use rhythm::{Packet, Rhythm};
use std::time::Duration;

/// A fault that has not been handled after this time never will be.
const LIMIT: Duration = Duration::from_secs(10);
/// A request hangs if it is still open this long after the service has returned.
const PATIENCE: Duration = Duration::from_secs(5);
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// keepalived gives up after three of these and a part of a fourth, which makes the dead time of 1 s.
const HEARTBEAT_INTERVAL: Duration = Duration::from_millis(280);
const IDLE: Duration = Duration::from_secs(60);

/// A cluster manager that runs on a pair.
trait Manager {
    /// Waits until it could handle the next fault.
    fn wait_until_ready(&self, pair: &ProxyPair);
    /// The packets of the owner by which it notices this fault, and their period.
    fn notices_by(&self, _fault: Fault) -> Option<(Packet, Duration)> {
        None
    }
    fn begin_move(&self, pair: &ProxyPair, from: &str, to: &str);
    /// Does what an operator would after this fault of `node`, which is powered on again.
    fn recover(&mut self, pair: &mut ProxyPair, fault: Fault, node: &str);
}

/// The goals apply to the first, and the peers begin with the third.
const MANAGERS: [(&str, fn(&mut ProxyPair) -> Box<dyn Manager>); 5] = [
    ("crm", |pair| Box::new(ours::Crm::start(pair, ours::LIKE_ADVERTISEMENTS))),
    ("crm, a ping a second", |pair| Box::new(ours::Crm::start(pair, ours::LIKE_SCRIPTS))),
    ("keepalived, track_process", |pair| Box::new(Keepalived::start(pair, Tracking::Process))),
    ("keepalived, track_script", |pair| Box::new(Keepalived::start(pair, Tracking::Script))),
    ("Pacemaker", |pair| Box::new(pacemaker::Pacemaker::start(pair))),
];

/// What happens to the node that serves.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Fault {
    ProxyKilled,
    ProxyHung,
    /// Behind the switch port, which keeps its carrier.
    UplinkCut,
    NodeDead,
    PlannedMove,
}

const FAULTS: [(&str, Fault); 5] = [
    ("proxy killed", Fault::ProxyKilled),
    ("proxy hung", Fault::ProxyHung),
    ("uplink cut", Fault::UplinkCut),
    ("planned move", Fault::PlannedMove),
    ("node dead", Fault::NodeDead),
];

/// One fault's effect. `returned` is false if the service stayed away.
#[derive(Clone, Copy, Debug)]
struct Outcome {
    summary: Summary,
    returned: bool,
}

pub(crate) fn measure(rounds: usize, table: &mut Table) {
    assert!(
        crate::pacemaker::is_installed() && keepalived::is_installed(),
        "expected the peers: apt-get install keepalived pacemaker pacemaker-cli-utils pacemaker-resource-agents corosync"
    );
    let hidden = std::env::temp_dir().starts_with("/dev/shm");
    assert!(!hidden, "expected a TMPDIR outside of /dev/shm, for each Pacemaker gets its own");
    let pairs =
        MANAGERS.map(|(name, start)| std::thread::spawn(move || outcomes(name, start, rounds)));
    // A pair that fails has printed why, and its rows stay empty.
    let pairs = pairs.map(|pair| pair.join().unwrap_or_default());
    for (at, (what, fault)) in FAULTS.into_iter().enumerate() {
        let figures = |pair: usize, of: fn(&Outcome) -> f64| -> Vec<f64> {
            pairs[pair][at].iter().map(of).collect()
        };
        let outage = |it: &Outcome| match it.returned {
            true => it.summary.outage.as_secs_f64() * 1e3,
            false => f64::INFINITY,
        };
        let best_peer = (2..pairs.len())
            .map(|pair| median(figures(pair, outage)))
            .fold(f64::INFINITY, f64::min);
        let at_most = if fault == Fault::ProxyKilled { best_peer / 2.0 } else { best_peer };
        for (pair, (name, _)) in MANAGERS.iter().enumerate() {
            let goal = |value| (pair == 0).then_some(value);
            table.values(&format!("{what}: {name}"), &figures(pair, outage), "ms", goal(at_most));
            table.values(
                "  failed",
                &figures(pair, |it| it.summary.failed as f64),
                "requests",
                None,
            );
            table.values(
                "  hanging",
                &figures(pair, |it| it.summary.hanging as f64),
                "requests",
                goal(0.0),
            );
        }
    }
    table.text(format!(
        "proxy: the longest time without a reply. It is never below the 10 ms between two requests; inf: no service after {LIMIT:?}."
    ));
}

fn median(mut values: Vec<f64>) -> f64 {
    values.sort_by(f64::total_cmp);
    values.get(values.len() / 2).copied().unwrap_or(f64::NAN)
}

/// For each fault.
fn outcomes(
    name: &str,
    start: fn(&mut ProxyPair) -> Box<dyn Manager>,
    rounds: usize,
) -> [Vec<Outcome>; 5] {
    let mut pair = ProxyPair::new(Proxy::Haproxy);
    let mut manager = start(&mut pair);
    let mut all: [Vec<Outcome>; 5] = Default::default();
    for round in 0..rounds {
        for ((what, fault), outcomes) in FAULTS.into_iter().zip(&mut all) {
            manager.wait_until_ready(&pair);
            let (owner, other) = pair.wait_for_owner();
            let rhythm = match manager.notices_by(fault) {
                Some((packet, period)) => Rhythm::of(&pair, owner, packet, period),
                None => Rhythm::unknown(),
            };
            let load = pair.load(owner);
            // Spread the faults evenly over the period.
            rhythm.wait_for((round as f64 + 0.5) / rounds as f64);
            match fault {
                Fault::ProxyKilled => pair.signal_proxy(owner, "KILL"),
                Fault::ProxyHung => pair.signal_proxy(owner, "STOP"),
                Fault::UplinkCut => pair.lab.isolate(owner, 0, true),
                Fault::NodeDead => pair.kill_node(owner),
                Fault::PlannedMove => manager.begin_move(&pair, owner, other),
            }
            let fits = |node: &str| fault != Fault::PlannedMove || node == other;
            let returned = load.is_served(fits, LIMIT);
            // A second interruption soon afterwards counts too.
            std::thread::sleep(Duration::from_millis(500));
            let outcome = Outcome { summary: load.finish(PATIENCE), returned };
            eprintln!("  {name}, {what}: {:.3?}", outcome.summary);
            outcomes.push(outcome);
            match fault {
                Fault::UplinkCut => pair.lab.isolate(owner, 0, false),
                Fault::NodeDead => pair.boot(owner),
                _ => {}
            }
            manager.recover(&mut pair, fault, owner);
        }
    }
    all
}

/// The processor time of the managers and their checks while no client asks and nothing fails.
pub(crate) fn measure_idle(_rounds: usize, table: &mut Table) {
    assert!(keepalived::is_installed(), "expected keepalived: apt-get install keepalived");
    let mut pairs = [(); 3].map(|()| ProxyPair::new(Proxy::Haproxy));
    let ours = ours::Crm::start(&mut pairs[0], ours::LIKE_SCRIPTS);
    let script = Keepalived::start(&pairs[1], Tracking::Script);
    let process = Keepalived::start(&pairs[2], Tracking::Process);
    let managers: [&dyn Manager; 3] = [&ours, &script, &process];
    let nodes = [0, 1, 2].map(|at| {
        managers[at].wait_until_ready(&pairs[at]);
        <[&str; NODES.len()]>::from(pairs[at].wait_for_owner())
    });
    // The announcements of the addresses end after five seconds.
    std::thread::sleep(Duration::from_secs(6));
    let seconds = || {
        [
            nodes[0].map(|node| ours.cpu_seconds(&pairs[0], node)),
            nodes[1].map(|node| script.cpu_seconds(node)),
            nodes[2].map(|node| process.cpu_seconds(node)),
        ]
    };
    let before = seconds();
    std::thread::sleep(IDLE);
    let after = seconds();
    for (node, role) in ["owner", "standby"].into_iter().enumerate() {
        let [ours, script, process] =
            [0, 1, 2].map(|at| (after[at][node] - before[at][node]) * 1e3);
        table.values(
            &format!("idle CPU of a proxy pair's {role}: crm"),
            &[ours],
            "ms/min",
            Some(script),
        );
        table.values("  keepalived, the same checks with curl and ping", &[script], "ms/min", None);
        table.values("  keepalived, track_process and ping", &[process], "ms/min", None);
    }
}
