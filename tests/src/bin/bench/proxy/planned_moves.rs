//! The requests that fail in planned moves, if the clients wait for their connections.

use super::{Fault, LIMIT, MANAGERS, Manager, PATIENCE, ours};
use crate::table::Table;
use crm_tests::proxy_pair::{Proxy, ProxyPair, Summary};
use std::time::Duration;

type Start = fn(&mut ProxyPair) -> Box<dyn Manager>;

pub(crate) fn measure(rounds: usize, table: &mut Table) {
    let draining: Start = |pair| {
        let crm = ours::Crm::start(pair, ours::LIKE_SCRIPTS);
        let alpha = pair.lab.node("alpha");
        let text = alpha.crm(&["config"]).replace("    prefer:", "    drain: 5s\n    prefer:");
        std::fs::write(alpha.etc("cluster.yaml"), text).expect("an edit");
        alpha.crm(&["apply", "--yes"]);
        Box::new(crm)
    };
    let managers = [("crm, drain: 5s", draining), ("crm", MANAGERS[1].1), MANAGERS[2], MANAGERS[4]];
    let pairs =
        managers.map(|(name, start)| (name, std::thread::spawn(move || moves(start, rounds))));

    for (at, (name, pair)) in pairs.into_iter().enumerate() {
        // A pair that fails has printed why.
        let Ok(moves) = pair.join() else { continue };
        let lost: usize = moves.iter().map(|it| it.failed + it.hanging).sum();
        let what = format!("failed or hanging in {rounds} planned moves: {name}");
        table.values(&what, &[lost as f64], "requests", (at == 0).then_some(0.0));
        let pauses = Vec::from_iter(moves.iter().map(|it| it.outage.as_secs_f64() * 1e3));
        table.values("  time without a reply", &pauses, "ms", None);
    }
}

fn moves(start: Start, rounds: usize) -> Vec<Summary> {
    let mut pair = ProxyPair::new(Proxy::Haproxy);
    pair.connect_timeout = Duration::from_secs(60);
    let mut manager = start(&mut pair);
    let one = |_| {
        manager.wait_until_ready(&pair);
        let (owner, other) = pair.wait_for_owner();
        let load = pair.load(owner);
        manager.begin_move(&pair, owner, other);
        assert!(load.is_served(|node| node == other, LIMIT), "{}", pair.lab.logs());
        let summary = load.finish(PATIENCE * 2);
        manager.recover(&mut pair, Fault::PlannedMove, owner);
        summary
    };
    (0..rounds).map(one).collect()
}
