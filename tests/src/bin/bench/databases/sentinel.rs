//! Redis under three Sentinels. The client asks the third one for the primary before it connects.

use super::client::{connect, exchange};
use super::{LIMIT, Manager, PAUSE, Pair};
use crate::setup::{SLOW, other};
use crm_tests::namespaces::Laboratory;
use std::time::Duration;

const NODES: [&str; 3] = ["alpha", "beta", "gamma"];
const PORT: u16 = 26379;
/// A Sentinel begins no failover for twice this time after its last vote.
const FAILOVER_TIMEOUT: Duration = Duration::from_secs(5);

pub(super) const CAVEAT: &str = "In Sentinel's switchover the old primary goes on acknowledging \
    writes, which are then lost. Its gap does not show that.";

pub(super) const MANAGER: Manager = Manager {
    name: "Sentinel",
    program: || None,
    fails_over: true,
    locate,
    found,
    wait_ready: |pair, _| {
        pair.lab.wait("the Sentinels know each other and the replica", LIMIT, |_| {
            std::thread::sleep(PAUSE);
            NODES.iter().all(|it| ask(pair, it, "INFO sentinel").contains("slaves=1,sentinels=3"))
        });
        std::thread::sleep(FAILOVER_TIMEOUT * 2);
    },
    switch_to: |pair, node| {
        assert_eq!(ask(pair, "gamma", "SENTINEL failover db"), "OK");
        pair.lab.wait("the old primary is a replica", LIMIT, |_| {
            std::thread::sleep(PAUSE);
            matches!(pair.state(other(node)), Some((false, _)))
        });
    },
    tidy_up: |pair, node| {
        if pair.state(node).is_none() {
            pair.start_server(node, false);
        }
    },
};

fn found(pair: &mut Pair) {
    pair.install();
    pair.start_server("alpha", true);
    pair.start_server("beta", false);
    pair.lab.wait("the replica is connected", LIMIT, |_| {
        pair.shell("alpha", "ask INFO replication").contains("state=online")
    });

    let settings = format!(
        "sentinel monitor db {} 6379 2\nsentinel down-after-milliseconds db {}\n\
         sentinel failover-timeout db {}",
        pair.lab.address("alpha", 0),
        SLOW.deadtime,
        FAILOVER_TIMEOUT.as_millis(),
    );
    let start = format!(
        "cd /run/lock; echo '{settings}' >sentinel.conf; \
         redis-server sentinel.conf --sentinel --daemonize yes --pidfile $PWD/sentinel.pid"
    );
    for node in NODES {
        pair.shell(node, &start);
    }
}

fn ask(pair: &Pair, node: &str, command: &str) -> String {
    pair.shell(node, &format!("redis-cli -p {PORT} {command} || true"))
}

fn locate(lab: &Laboratory) -> Option<String> {
    let mut sentinel = connect(&lab.address("gamma", 0), PORT)?;
    let answer = exchange(&mut sentinel, b"SENTINEL get-master-addr-by-name db\r\n")?;
    String::from_utf8_lossy(&answer).lines().nth(2).map(str::to_owned)
}
