//! Finds the nodes' addresses in the imported files or in `hosts`, or inserts placeholders.

use crate::draft::Node;
use crate::finding::{Finding, Origin};
use crate::limits::NODES_MAX;
use crate::{File, Known};
use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::Arc;

/// A network that the nodes share, as described in an imported file.
#[derive(Debug)]
pub(crate) struct Network {
    pub(crate) at: Origin,
    /// Addresses that are the nodes', in the order of the file.
    pub(crate) addresses: Vec<Address>,
}

/// An address of a node. The file may not say which node it belongs to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Address {
    pub(crate) address: IpAddr,
    pub(crate) node: Option<String>,
}

/// A name and its address in `hosts`.
struct Host {
    name: String,
    address: IpAddr,
    at: Origin,
}

/// The entries for these nodes.
fn hosts(file: &File, nodes: &[String]) -> Vec<Host> {
    let mut wanted: HashMap<String, usize> = nodes.iter().map(|node| (short(node), 0)).collect();
    let name = Arc::from(file.name.as_str());
    let mut hosts = Vec::new();
    for (line, text) in (1..).zip(file.text.lines()) {
        let mut words = text.split('#').next().unwrap_or_default().split_whitespace();
        let Some(address) = words.next().and_then(|word| word.parse::<IpAddr>().ok()) else {
            continue;
        };
        for host in words.map(short).filter(|_| is_of_a_machine(address)) {
            if let Some(count) = wanted.get_mut(&host).filter(|count| **count < ENTRIES_MAX) {
                *count += 1;
                hosts.push(Host { name: host, address, at: Origin::new(&name, line, text) });
            }
        }
    }
    hosts
}

/// Entries for one name. A node has fewer links.
const ENTRIES_MAX: usize = 32;

fn short(name: &str) -> String {
    name.split('.').next().unwrap_or_default().to_lowercase()
}

/// `name` as an address: itself, or its first entry in `hosts`.
pub(crate) fn resolve(name: &str, known: &Known) -> Option<IpAddr> {
    let entry = |line: &str| {
        let mut words = line.split('#').next()?.split_whitespace();
        let address = words.next()?.parse().ok()?;
        words.any(|word| word.eq_ignore_ascii_case(name)).then_some(address)
    };
    name.parse().ok().or_else(|| known.hosts.as_ref()?.text.lines().find_map(entry))
}

/// An address by which another machine can be reached.
pub(crate) fn is_of_a_machine(address: IpAddr) -> bool {
    let link_local = matches!(address, IpAddr::V6(six) if six.is_unicast_link_local());
    !(address.is_loopback() || address.is_unspecified() || address.is_multicast() || link_local)
}

/// Builds the nodes with one link per network whose addresses are known, and findings for the other networks. `at` is where the files name the nodes.
pub(crate) fn nodes(
    names: &[String],
    networks: &[Network],
    at: &Origin,
    known: &Known,
) -> (Vec<Node>, Vec<Finding>) {
    let hosts = known.hosts.as_ref().map(|file| hosts(file, names)).unwrap_or_default();
    let mut notes = Vec::new();
    let node = |name: &String| Node {
        name: name.clone(),
        links: Vec::new(),
        watchdog: None,
        notes: Vec::new(),
    };
    let mut nodes: Vec<Node> = names.iter().map(node).collect();
    let mut by_name = false;
    let mut open = Vec::new();
    for network in networks {
        let column = match network.addresses.as_slice() {
            [] if !by_name => {
                by_name = true;
                by_hosts(names, &hosts, &nodes, &mut notes)
            }
            addresses => assigned(names, &hosts, addresses, network, &mut notes),
        };
        match column {
            Some(column) => add(&mut nodes, &column),
            None => open.push(network),
        }
    }
    if nodes.iter().any(|node| node.links.is_empty()) {
        match by_hosts(names, &hosts, &nodes, &mut notes) {
            Some(column) => add(&mut nodes, &column),
            None => fill_in(&mut nodes, at),
        }
    }
    // The only network is the one of the links, unless it has an address that they lack.
    let is_link =
        |it: &Address| nodes.iter().any(|node| node.links.contains(&it.address.to_string()));
    for network in open {
        let given: Vec<String> =
            network.addresses.iter().map(|it| it.address.to_string()).collect();
        let why = match given.is_empty() {
            true if networks.len() == 1 => continue,
            true => String::new(),
            false if network.addresses.iter().all(is_link) => continue,
            false => format!("; the files give only {}", given.join(", ")),
        };
        notes.push(network.at.to_fill_in(format!(
            "in `links`, each node's address on the network of `{}`{why}",
            network.at.words
        )));
    }
    (nodes, notes)
}

fn add(nodes: &mut [Node], column: &[IpAddr]) {
    for (node, address) in nodes.iter_mut().zip(column) {
        node.links.push(address.to_string());
    }
}

fn of_host<'h>(hosts: &'h [Host], name: &str) -> impl Iterator<Item = &'h Host> {
    let short = short(name);
    hosts.iter().filter(move |host| host.name == short)
}

/// Finds an address for each node by the node's name. Every node must have an address that is not
/// yet a link.
fn by_hosts(
    names: &[String],
    hosts: &[Host],
    nodes: &[Node],
    notes: &mut Vec<Finding>,
) -> Option<Vec<IpAddr>> {
    let used = |address: IpAddr| nodes.iter().any(|node| node.links.contains(&address.to_string()));
    if names.len() > NODES_MAX {
        return None;
    }
    let mut found: Vec<&Host> = Vec::new();
    for name in names {
        let other = |host: &&Host| {
            !used(host.address) && !found.iter().any(|one| one.address == host.address)
        };
        let host = of_host(hosts, name).find(other)?;
        found.push(host);
    }
    notes.extend(
        names
            .iter()
            .zip(&found)
            .map(|(name, host)| host.at.note(format!("used as the heartbeat address of `{name}`"))),
    );
    Some(found.iter().map(|host| host.address).collect())
}

/// Assigns these addresses to the nodes.
fn assigned(
    names: &[String],
    hosts: &[Host],
    addresses: &[Address],
    network: &Network,
    notes: &mut Vec<Finding>,
) -> Option<Vec<IpAddr>> {
    if addresses.len() != names.len() || names.len() > NODES_MAX {
        return None;
    }
    let named = |name: &String| {
        let said = addresses.iter().find(|address| address.node.as_ref() == Some(name));
        let by_host = |host: &Host| addresses.iter().any(|known| known.address == host.address);
        let by_host = || of_host(hosts, name).find(|host| by_host(host)).map(|host| host.address);
        said.map(|address| address.address).or_else(by_host)
    };
    let mut column: Vec<Option<IpAddr>> = names.iter().map(named).collect();
    let sure = column.iter().filter(|address| address.is_some()).count() + 1 >= names.len();
    for Address { address, .. } in addresses {
        if !column.contains(&Some(*address))
            && let Some(free) = column.iter_mut().find(|place| place.is_none())
        {
            *free = Some(*address);
        }
    }
    if !sure {
        notes.push(network.at.guess(
            "the addresses were assigned to the nodes in the order of the file: check them with `ip address`",
        ));
    }
    column.into_iter().collect()
}

/// Inserts marked placeholder addresses, so that the file can be parsed.
fn fill_in(nodes: &mut [Node], at: &Origin) {
    for (number, node) in (1..).zip(nodes.iter_mut()).filter(|(_, node)| node.links.is_empty()) {
        node.links.push(format!("203.0.113.{number}"));
        node.notes.push(at.to_fill_in(format!(
            "the address of `{}` in each network, as `ip address` shows it there; 203.0.113.{number} is a placeholder",
            node.name
        )));
    }
}
