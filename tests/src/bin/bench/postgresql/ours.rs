//! crm with its defaults: `sync: on`, a dead time of 1 s.

use super::{Manager, ONE_ADDRESS};
use crm_tests::postgresql::Pair;

pub(super) const MANAGER: Manager = Manager {
    name: "crm",
    addresses: ONE_ADDRESS,
    found: |pair, boards| {
        pair.found(&boards.fencing_yaml(), &[]);
        pair.init();
        // The peers start their servers themselves too.
        pair.lab.node("alpha").crm(&["migrate", "pg"]);
    },
    wait_whole: |pair| pair.wait_whole().0,
    switch_to: |pair, node| drop(pair.lab.node(node).crm(&["migrate", "pg", node])),
    boot: Pair::boot,
};
