//! crm with its defaults: `sync: on`, a dead time of 1 s.

use super::{Manager, ONE_ADDRESS};
use crm_tests::postgresql::Pair;

pub(super) const MANAGER: Manager = Manager {
    name: "crm",
    addresses: ONE_ADDRESS,
    found: |pair, boards| found(pair, &pair.configuration(&boards.fencing_yaml(), &[])),
    wait_whole: |pair| pair.wait_for_standby().0,
    switch_to: |pair, node| drop(pair.lab.node(node).crm(&["migrate", "pg", node, "--force"])),
    boot: Pair::boot,
};

pub(super) const RELEASE: Manager = Manager {
    name: "the release",
    found: |pair, boards| {
        // Release 0.1 does not have this key.
        let text = pair.configuration(&boards.fencing_yaml(), &[]);
        found(pair, &text.replace("reset_connections: always, ", ""));
    },
    ..MANAGER
};

fn found(pair: &mut Pair, configuration: &str) {
    pair.lab.found(configuration);
    pair.init();
    // The peers start their servers themselves too.
    pair.lab.node("alpha").crm(&["migrate", "pg"]);
}
