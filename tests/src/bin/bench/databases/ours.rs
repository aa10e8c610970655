//! crm with its built-in agents, and a release of it with the shell agents.

use super::client::{self, Client};
use super::{LIMIT, Manager, PAUSE, Pair, moving_address};
use crate::setup::{self, ADDRESS, SLOW};
use crm_api::replication::can_take_over;
use std::time::{Duration, Instant};

pub(super) const MANAGER: Manager = Manager {
    name: "crm",
    program: || None,
    fails_over: true,
    locate: moving_address,
    found: |pair| found_built_in(pair, "off"),
    wait_ready: |pair, replica| {
        pair.lab.wait("the replica can take over", LIMIT, |lab| {
            std::thread::sleep(PAUSE);
            let service = lab.view().and_then(|mut status| status.services.pop()?.managed);
            service.is_some_and(|service| can_take_over(&service, &replica.into()))
        });
        setup::wait_until_well(&pair.lab, "writers");
    },
    switch_to: |pair, node| drop(pair.lab.node(node).crm(&["migrate", "db", node])),
    tidy_up: |pair, node| {
        pair.wait_replicated();
        pair.lab.node(node).crm(&["clear", "db"]);
    },
};

pub(super) const RELEASE: Manager = Manager {
    name: "the release",
    program: setup::released,
    found: |pair| {
        pair.install();
        found(pair, "ocf:heartbeat:", "off", pair.database.ocf_parameters);
    },
    ..MANAGER
};

pub(super) fn found_built_in(pair: &mut Pair, sync: &str) {
    pair.install();
    // The agent copies the primary's data.
    pair.shell("beta", &format!("rm -rf {}/data/*", pair.database.home));
    found(pair, "", sync, pair.database.built_in_parameters);
}

fn found(pair: &mut Pair, prefix: &str, sync: &str, parameters: &[(&str, &str)]) {
    let parameters: String = parameters.iter().map(|(key, it)| format!(", {key}: {it}")).collect();
    let configuration = format!(
        "cluster: bench\n{}{}fencing_delay: 300ms\n{}services:\n\
         \x20 db: {{agent: {prefix}{}, sync: {sync}, interval: 1s{parameters}}}\ngroups:\n\
         \x20 writers: {{follow: db primary, reset_connections: always, resources: [vip: {ADDRESS}/24]}}\n",
        pair.lab.nodes_yaml(),
        SLOW.yaml(),
        pair.boards.fencing_yaml(),
        pair.database.agent,
    );
    pair.lab.found(&configuration);
    pair.lab.wait("both nodes have reported", LIMIT, |lab| {
        let service = lab.view().and_then(|mut status| status.services.pop()?.managed);
        service.is_some_and(|service| service.copies.len() == 2)
    });
    pair.lab.node("alpha").crm(&["service", "init", "db", "--yes"]);
}

/// The manual's PostgreSQL pair, seen by the same client.
pub(super) fn postgresql_switchovers(rounds: usize) -> Vec<Duration> {
    let pair = crm_tests::postgresql::Pair::new(&["sync: on"]);
    let client = Client { lab: &pair.lab, protocol: client::POSTGRESQL, locate: moving_address };
    let switch_over = |_| {
        let (_, standby) = pair.wait_for_standby();
        let migrate = || drop(pair.lab.node(standby).crm(&["migrate", "pg", standby]));
        client.longest_gap(Instant::now(), migrate)
    };
    // The first one stops a server that the cluster has not started.
    (0..=rounds).map(switch_over).collect::<Vec<_>>().split_off(1)
}
