//! What the loss of nodes, links and the store does to the group.

use super::{LIMIT, Site};
use crate::support::{TWO, WEB, bring_back, bring_home, say};
use crm_tests::namespaces::{Probe, Rule};
use crm_tests::witness_store::{MEMBERS, Server};
use std::time::{Duration, Instant};

/// Longer than the layout's watchdog wait: whatever a fault causes has happened by then.
const PAST_WATCHDOG_WAIT: Duration = Duration::from_secs(20);

#[test]
fn r31_etcd_lets_the_survivor_take_over() {
    node_dies(&mut Site::new(Server::Etcd));
}

#[test]
#[ignore = "five minutes; tests/run stores"]
fn r31_every_fault_with_etcd() {
    every_fault(Site::new(Server::Etcd));
}

#[test]
#[ignore = "five minutes, and needs MinIO; tests/run stores"]
fn r31_every_fault_with_s3() {
    every_fault(Site::new(Server::Minio));
}

fn every_fault(mut site: Site) {
    for scenario in [
        node_dies,
        link_is_cut,
        each_node_is_cut_from_the_store,
        member_is_lost,
        store_is_lost,
        store_and_node_are_lost,
    ] {
        scenario(&mut site);
        site.repair();
    }
}

pub(super) fn node_dies(site: &mut Site) {
    let (owner, _) = site.sides();
    moves(site, "the node dies", |site| site.lab.power_off(owner));
}

/// Both nodes still reach the store. The coordinator keeps its vote, whether it runs the group or not.
fn link_is_cut(site: &mut Site) {
    let cut = |site: &Site| site.lab.set_rules(&Rule::between("alpha", "beta", 1));
    bring_home(&site.lab, "web", coordinator(site).0);
    stays(site, "the link is cut, and the coordinator runs the group", cut);
    site.repair();
    bring_home(&site.lab, "web", coordinator(site).1);
    moves(site, "the link is cut, and the follower runs the group", cut);
}

fn each_node_is_cut_from_the_store(site: &mut Site) {
    let from_store = |node: &str| MEMBERS.map(|member| Rule::between(node, member, 1)).concat();
    for node in TWO {
        stays(site, &format!("{node} is cut from the store"), |site| {
            site.lab.set_rules(&from_store(node));
            site.wait_problem(node, "witness-store-lost");
        });
        site.repair();
    }
    let (owner, other) = site.sides();
    let rules = [from_store(owner), Rule::between(owner, other, 1)].concat();
    moves(site, "the owner is cut from the store and its peer", |site| site.lab.set_rules(&rules));
}

fn member_is_lost(site: &mut Site) {
    // The nodes know every member of etcd and use the first. Of MinIO they know only the first.
    let member = if site.store.server == Server::Etcd { MEMBERS[0] } else { MEMBERS[2] };
    stays(site, "a member is lost", |site| site.lab.power_off(member));
    site.wait_protected();
    if site.store.server == Server::Etcd {
        let (_, store) = site.check();
        assert_eq!(store["failed_endpoints"].as_array().map(Vec::len), Some(1), "{store}");
    }
    let (owner, other) = site.sides();
    stays(site, "a member and the standby are lost", |site| site.lab.power_off(other));
    bring_back(&mut site.lab, other);
    site.wait_protected();
    moves(site, "a member and the owner are lost", |site| site.lab.power_off(owner));
}

fn store_is_lost(site: &mut Site) {
    stays(site, "the store is lost", |site| {
        MEMBERS.iter().for_each(|member| site.lab.power_off(member));
        for node in TWO {
            site.wait_problem(node, "witness-store-lost");
        }
    });
    // The two nodes are a majority, so commands still work.
    bring_home(&site.lab, "web", site.sides().1);
}

fn store_and_node_are_lost(site: &mut Site) {
    let (owner, other) = site.sides();
    let inside = probe(site, other);
    MEMBERS.iter().chain([&owner]).for_each(|machine| site.lab.power_off(machine));
    std::thread::sleep(PAST_WATCHDOG_WAIT);
    let is_idle = inside.answers().iter().all(|answer| answer.from.as_deref() != Some(other));
    assert!(is_idle && !site.lab.node(other).status().quorum, "{}", site.lab.logs());
    site.repair_store();
    let back = Instant::now();
    let took = wait_served(site, &inside, other, back) - back;
    say(format!(
        "{:?}: store and owner are lost; served {took:.1?} after the store's return",
        site.store.server
    ));
}

/// The coordinator and the follower.
fn coordinator(site: &Site) -> (&'static str, &'static str) {
    let coordinator = site.lab.view().and_then(|status| status.coordinator).expect("a coordinator");
    if coordinator.as_str() == "alpha" { ("alpha", "beta") } else { ("beta", "alpha") }
}

/// Asks for the group inside a node, where it answers whatever the network does.
fn probe(site: &Site, node: &str) -> Probe {
    let probe = site.lab.probe_inside(node, &format!("{WEB}:80"), Duration::from_millis(50));
    site.lab.wait("the probe runs", LIMIT, |_| !probe.answers().is_empty());
    probe
}

/// When a probe was first answered by this node.
fn wait_served(site: &Site, probe: &Probe, node: &str, since: Instant) -> Instant {
    site.lab.wait(&format!("{node} serves"), LIMIT, |_| {
        probe.answers().last().is_some_and(|answer| answer.from.as_deref() == Some(node))
    });
    probe.wait_for(node, since, LIMIT)
}

/// After the fault the other node serves, and the owner has stopped before that.
fn moves(site: &Site, scenario: &str, fault: impl FnOnce(&Site)) {
    let (owner, other) = site.sides();
    let (old, new) = (probe(site, owner), probe(site, other));
    let began = Instant::now();
    wait_served(site, &old, owner, began);
    let failed = Instant::now();
    fault(site);
    let served = wait_served(site, &new, other, began);
    let mut answers = old.answers().into_iter().filter(|it| it.from.as_deref() == Some(owner));
    assert!(
        answers.all(|it| it.at < served),
        "{scenario}: both ran the group\n{}",
        site.lab.logs()
    );
    say(format!(
        "{:?}: {scenario}; served by the other after {:.1?}",
        site.store.server,
        served - failed
    ));
}

/// The group is not interrupted, and the other node never starts it.
pub(super) fn stays(site: &Site, scenario: &str, fault: impl FnOnce(&Site)) {
    let (owner, other) = site.sides();
    let (server, inside, failed) = (site.server(owner), probe(site, other), Instant::now());
    fault(site);
    std::thread::sleep(PAST_WATCHDOG_WAIT.saturating_sub(failed.elapsed()));
    assert!(site.lab.node(owner).is_up(), "{scenario}: {owner} was reset\n{}", site.lab.logs());
    assert_eq!(site.server(owner), server, "{scenario}\n{}", site.lab.logs());
    assert!(site.lab.node(owner).status().quorum, "{scenario}\n{}", site.lab.logs());
    let is_idle = inside.answers().iter().all(|answer| answer.from.as_deref() != Some(other));
    assert!(is_idle, "{scenario}: both ran the group\n{}", site.lab.logs());
    say(format!("{:?}: {scenario}; the group keeps running", site.store.server));
}
