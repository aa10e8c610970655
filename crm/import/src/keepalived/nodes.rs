//! Derives the nodes. keepalived knows at most their addresses.

use super::model::{Instance, Machine};
use super::shared::Shared;
use crate::draft::{Draft, Node};
use crate::finding::{Finding, Origin};
use crate::names::{Names, valid_name};
use crate::{File, ImportError, Known, addresses};
use std::net::IpAddr;

/// The `router_id` of every example configuration.
const EXAMPLE: &str = "LVS_DEVEL";
const NODES_MAX: usize = 32;
const LINKS_MAX: usize = 8;

/// The address of each node in one network, as far as it is known.
type Network = Vec<Option<(IpAddr, Origin)>>;

pub(super) fn at_most(nodes: usize) -> Result<(), ImportError> {
    if nodes <= NODES_MAX {
        return Ok(());
    }
    Err(ImportError {
        reason: format!("the files describe more than {NODES_MAX} machines"),
        hint: "import the files of one cluster at a time".to_owned(),
    })
}

/// Adds the nodes to the draft and returns their names, those with a file first. `at` is the first instance.
pub(super) fn translate(
    machines: &[Machine],
    shared: &[Shared<'_>],
    at: &Origin,
    known: &Known,
    draft: &mut Draft,
) -> Result<Vec<String>, ImportError> {
    let notes = &mut draft.node_notes;
    let mut networks: Vec<Network> = Vec::new();
    for unit in shared {
        for member in 0..unit.unit.instances.len() {
            let instances: Vec<_> =
                unit.sides.iter().map(|&side| side?.instances.get(member)).collect();
            let network = network(&instances, networks.first().map(Vec::len), notes)?;
            add(network, &mut networks, notes);
        }
    }
    let count = networks.first().map_or(machines.len().max(2), Vec::len);
    let address = |index: usize| Some(networks.first()?.get(index)?.as_ref()?.0);
    let mut taken = Names::default();
    let names: Vec<String> = (0..count)
        .map(|index| {
            let by_hosts =
                address(index).zip(known.hosts.as_ref()).and_then(|(it, hosts)| host(hosts, it));
            name(machines, index, (address(index), by_hosts), at, &mut taken, notes)
        })
        .collect();

    let unknown = names.iter().enumerate().filter(|(index, _)| address(*index).is_none());
    let unknown: Vec<String> = unknown.map(|(_, name)| name.clone()).collect();
    let (others, found) = addresses::nodes(&unknown, &[], at, known);
    notes.extend(found);
    let mut others = others.into_iter();
    for (index, name) in names.iter().enumerate() {
        let links =
            networks.iter().filter_map(|network| Some(network.get(index)?.as_ref()?.0.to_string()));
        let node =
            Node { name: name.clone(), links: links.collect(), watchdog: None, notes: Vec::new() };
        draft.nodes.extend(if address(index).is_some() { Some(node) } else { others.next() });
    }
    draft.cluster = valid_name(&names.join("-"));
    draft
        .notes
        .push(at.note("keepalived clusters have no name, so this one is named after its nodes"));
    let why = "as with keepalived there is no fencing, so two machines can have an address at once: configure a device for each node before you add groups with data";
    draft.fencing_notes.push(at.note(why));
    Ok(names)
}

/// The addresses that one instance shows. Until the `count` of nodes is known, a peer becomes a node even if its file was not given.
fn network(
    instances: &[Option<&Instance>],
    count: Option<usize>,
    notes: &mut Vec<Finding>,
) -> Result<Network, ImportError> {
    let mut network: Network =
        instances.iter().map(|&instance| instance?.own_address.clone()).collect();
    network.resize(count.unwrap_or(instances.len().max(2)), None);
    let lists = |index: usize, peer: IpAddr| {
        instances
            .get(index)
            .copied()
            .flatten()
            .is_some_and(|it| it.peers.iter().any(|it| it.0 == peer))
    };
    for (own, instance) in instances.iter().enumerate() {
        for (peer, at) in instance.iter().flat_map(|instance| &instance.peers) {
            if network.iter().flatten().any(|(known, _)| known == peer) {
                continue;
            }
            let free = || (0..network.len()).filter(|index| network[*index].is_none());
            let fitting: Vec<usize> =
                free().filter(|index| *index != own && !lists(*index, *peer)).collect();
            // Machines that share one list of peers also list themselves.
            let slot =
                fitting.first().copied().or_else(|| free().next().filter(|_| instances.len() > 1));
            if slot.is_some_and(|slot| slot < instances.len()) && fitting.len() != 1 {
                notes.push(
                    at.guess("the files do not say which machine has this address: check `links`"),
                );
            }
            match (slot, count) {
                (Some(slot), _) => network[slot] = Some((*peer, at.clone())),
                (None, None) => network.push(Some((*peer, at.clone()))),
                (None, Some(_)) => {
                    notes.push(at.left("the first instance has no such machine: add it to `nodes`"))
                }
            }
            at_most(network.len())?;
        }
    }
    Ok(network)
}

/// Keeps the first network, and those others that are complete and separate.
fn add(network: Network, networks: &mut Vec<Network>, notes: &mut Vec<Finding>) {
    let is_known =
        |address: &IpAddr| networks.iter().flatten().flatten().any(|(known, _)| known == address);
    let new: Vec<&Origin> =
        network.iter().flatten().filter(|(it, _)| !is_known(it)).map(|(_, at)| at).collect();
    let are_complete = new.len() == network.len() && networks.iter().flatten().all(Option::is_some);
    if !new.is_empty() && (networks.is_empty() || (are_complete && networks.len() < LINKS_MAX)) {
        networks.push(network);
        return;
    }
    let why =
        "heartbeats use the other `links`. To use this network too, add each node's address in it";
    notes.extend(new.into_iter().map(|at| at.note(why)));
}

/// `known` is the node's address, and its name in `hosts`.
fn name(
    machines: &[Machine],
    index: usize,
    known: (Option<IpAddr>, Option<String>),
    at: &Origin,
    taken: &mut Names,
    notes: &mut Vec<Finding>,
) -> String {
    let (address, by_hosts) = known;
    let machine = machines.get(index);
    let sure = machine.and_then(|machine| machine.host.clone()).or(by_hosts);
    if let Some((id, at)) = machine.and_then(|machine| machine.router_id.as_ref()) {
        let same =
            machines.iter().filter_map(|it| it.router_id.as_ref()).filter(|(other, _)| other == id);
        if sure.is_none() && id != EXAMPLE && !id.is_empty() && same.count() == 1 {
            notes.push(at.guess("used as a node name; it must match `uname -n` on that machine"));
            return taken.free(id);
        }
        notes.push(at.not_needed("a node is known by its host name"));
    }
    if let Some(name) = sure {
        return taken.free(&name);
    }
    let name = taken.free(&format!("node{}", index + 1));
    let file = machine.and_then(|machine| machine.units.first()).map(|unit| &unit.at.file);
    let whose = match (address, file) {
        (Some(address), _) => address.to_string(),
        (None, Some(file)) => format!("the machine that has {file}"),
        (None, None) => "another machine".to_owned(),
    };
    notes.push(at.to_fill_in(format!(
        "the name of {whose}, as `uname -n` prints it; replace `{name}` everywhere in this file"
    )));
    name
}

/// The first name of this address.
fn host(hosts: &File, address: IpAddr) -> Option<String> {
    hosts.text.lines().find_map(|line| {
        let mut words = line.split('#').next()?.split_whitespace();
        let same = words.next()?.parse::<IpAddr>().ok()? == address;
        let name = words.next()?.split('.').next()?;
        same.then(|| valid_name(name))
    })
}
