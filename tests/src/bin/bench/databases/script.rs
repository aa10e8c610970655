//! A switchover with nothing but the necessary statements. Reaching the other node costs no time.

use super::{Manager, Pair, moving_address};
use crate::setup::{ADDRESS, other};

pub(super) const MANAGER: Manager = Manager {
    name: "a script",
    program: || None,
    fails_over: false,
    locate: moving_address,
    found: |pair| {
        pair.install();
        pair.start_server("alpha", true);
        pair.start_server("beta", false);
        pair.shell("alpha", &address("add"));
    },
    wait_ready: |_, _| (),
    switch_to,
    tidy_up: |pair, node| {
        let primary = pair.lab.address(other(node), 0);
        pair.shell(node, &format!("primary={primary}; {}", pair.database.follow));
    },
};

fn switch_to(pair: &Pair, node: &str) {
    let (freeze, promote) = (pair.database.freeze, pair.database.promote);
    let position = pair.shell(other(node), &format!("{freeze}; {}", address("del")));
    pair.shell(node, &format!("position={position}; {promote}; {}", address("add")));
    // This stands for a gratuitous ARP.
    let flushed = pair.lab.client("ip").args(["neighbour", "flush", "to", ADDRESS]).status();
    assert!(flushed.expect("ip").success(), "the client keeps the old neighbour");
}

fn address(verb: &str) -> String {
    format!("ip address {verb} {ADDRESS}/24 dev eth0")
}
