//! Nodes, links and the witness.

use super::Rulebook;
use crm_collections::SortedMap;
use crm_core::model::{Fencing, WITNESS};
use std::net::IpAddr;

/// Most nodes of a cluster.
pub(crate) const NODES_MAX: usize = 32;
/// Most links of a node.
pub(crate) const LINKS_MAX: usize = 8;

impl Rulebook<'_> {
    pub(super) fn nodes(&mut self) {
        let nodes = &self.cluster.nodes;
        if nodes.is_empty() && self.places.has("nodes") {
            self.findings
                .error(self.places.find("nodes"), "there are no nodes")
                .label("expected 1 to 32 nodes, found none")
                .help("write `NAME: {links: [ADDRESS]}` for each machine");
        }
        if let Some(extra) = nodes.get(NODES_MAX) {
            self.findings
                .error(
                    self.places.find(&format!("nodes/{}", extra.id)),
                    format!("{} nodes are too many", nodes.len()),
                )
                .label(format!("a cluster has at most {NODES_MAX} nodes"))
                .help("split them into two clusters");
        }
        if !nodes.is_empty() && !nodes.iter().any(|node| node.voter) {
            self.findings
                .error(self.places.find("nodes"), "no node votes")
                .label("the cluster could never elect a coordinator")
                .help("leave out `voter: false` on some nodes");
        }
        for node in nodes.iter().filter(|node| node.id.as_str() == WITNESS) {
            self.findings
                .error(
                    self.places.find(&format!("nodes/{}", node.id)),
                    "a node cannot be called `witness`",
                )
                .label("this name is reserved for the witness")
                .help("choose another name");
        }
        self.link_counts();
        self.addresses();
        self.witness_reachable();
        self.witness_store();
        self.tiebreak();
        self.power_on();
    }

    fn witness_store(&mut self) {
        let cluster = self.cluster;
        if cluster.witness_store.is_none() {
            return;
        }
        if cluster.nodes.iter().filter(|node| node.voter).count() < 2 {
            self.findings
                .error(self.places.find("witness"), "a witness in a store needs two voting nodes")
                .label("beside a single node, the loss of the store would stop every decision")
                .help("add the second node, or remove `witness`");
        }
        let (lease, detection) =
            (cluster.timing.lease, cluster.timing.deadtime + cluster.timing.keepalive);
        if lease < detection * 3 {
            self.findings
                .warning(self.near("lease", "deadtime"), "`lease` is short for a witness in a store")
                .label(format!("expected at least {}, found {lease}", detection * 3))
                .help("one slow request could end the lease of the surviving node, and stop its groups; leave `lease` out to get a fitting one");
        }
    }

    /// Nodes reach the witness from their link addresses, so one link must have the witness's IP
    /// version.
    fn witness_reachable(&mut self) {
        let (Some(witness), Some(node)) = (&self.cluster.witness, self.cluster.nodes.first())
        else {
            return;
        };
        let kind = |address: &str| address.parse::<IpAddr>().map(|address| address.is_ipv4());
        let Ok(wanted) = kind(&witness.address) else { return };
        let mut links = node.links.iter().filter_map(|link| kind(link).ok()).peekable();
        if links.peek().is_some() && !links.any(|own| own == wanted) {
            self.findings
                .error(self.places.find("witness/address"), "no link can reach the witness")
                .label(if wanted {
                    "IPv4, and every link is IPv6"
                } else {
                    "IPv6, and every link is IPv4"
                })
                .help("give the witness an address of the same IP version as one of the links");
        }
    }

    fn link_counts(&mut self) {
        let Some(first) = self.cluster.nodes.first() else { return };
        for node in &self.cluster.nodes {
            let at = self.places.find(&format!("nodes/{}/links", node.id));
            let count = node.links.len();
            if count > LINKS_MAX {
                self.findings
                    .error(at, format!("node `{}` has {count} links", node.id))
                    .label(format!("at most {LINKS_MAX} links are supported"));
            } else if count != first.links.len() {
                let first_at = self.places.find(&format!("nodes/{}/links", first.id));
                self.findings
                    .error(at, format!("node `{}` has a different number of links", node.id))
                    .label(format!(
                        "expected {} as on `{}`, found {count}",
                        first.links.len(),
                        first.id
                    ))
                    .also(first_at, format!("{} here", first.links.len()))
                    .help("list one address per network on every node, in the same order");
            } else if count == 0 && !self.findings.has_errors() {
                self.findings
                    .error(at, format!("node `{}` has no links", node.id))
                    .label("expected at least one address");
            }
        }
        if self.cluster.nodes.len() > 1 && first.links.len() == 1 {
            let (label, help) = if self.lacks_a_tiebreak() {
                (
                    "a node whose cable is pulled can switch off the healthy one",
                    "add the address of a second network to each node, or write \
                     `tiebreak: {ping: ADDRESS}` with the address of a router on this network",
                )
            } else {
                (
                    "one broken cable or switch makes every node look dead",
                    "add the address of a second network to each node",
                )
            };
            self.findings
                .warning(
                    self.places.find(&format!("nodes/{}/links", first.id)),
                    "there is only one link between the nodes",
                )
                .label(label)
                .help(help);
        }
    }

    fn power_on(&mut self) {
        let can_switch_on = |agent: &str| !["command", crm_core::model::SBD_AGENT].contains(&agent);
        let stays_off = self.cluster.nodes.iter().map(|node| &node.id).find(|node| {
            !self.cluster.fencing.devices_of(node).iter().any(|it| can_switch_on(&it.agent))
        });
        if let Some(node) = stays_off.filter(|_| self.cluster.power_on_after_fencing) {
            let what = format!("no device can switch node `{node}` on");
            self.findings
                .warning(self.places.find("power_on_after_fencing"), what)
                .label("a `command` and SBD can only switch off")
                .help("use a fence agent for the node's BMC, outlet or hypervisor");
        }
    }

    fn tiebreak(&mut self) {
        let Some(address) = &self.cluster.tiebreak_ping else { return };
        let Some(node) = self.cluster.nodes.iter().find(|node| node.links.contains(address)) else {
            return;
        };
        let node = &node.id;
        self.findings
            .warning(
                self.places.find("tiebreak/ping"),
                format!("{address} is a link of node `{node}`"),
            )
            .label(format!(
                "when `{node}` dies, this address stops answering and no node takes over"
            ))
            .help("name a router or another machine outside the cluster");
    }

    /// Whether two voters fence each other in a tie, with no check of which voter still has its
    /// network.
    fn lacks_a_tiebreak(&self) -> bool {
        let cluster = &self.cluster;
        matches!(cluster.fencing, Fencing::Devices { .. })
            && cluster.nodes.iter().filter(|node| node.voter).count() == 2
            && !cluster.has_witness()
            && cluster.tiebreak_ping.is_none()
    }

    fn addresses(&mut self) {
        let mut seen: SortedMap<&str, String> = SortedMap::new();
        let links = self.cluster.nodes.iter().flat_map(|node| {
            let links = node.links.iter().enumerate();
            links.map(move |(index, link)| {
                (link.as_str(), format!("nodes/{}/links/{index}", node.id))
            })
        });
        let witness =
            self.cluster.witness.iter().map(|w| (w.address.as_str(), "witness/address".to_owned()));
        let written = links.chain(witness).filter(|(address, _)| !address.is_empty());
        for (address, path) in written {
            match seen.get(address) {
                Some(first) => {
                    let what = if path.starts_with("witness") {
                        "the witness has the address of a node".to_owned()
                    } else {
                        format!("the address {address} is used twice")
                    };
                    let help = if path.starts_with("witness") {
                        "a witness on a node fails together with that node: put it on a third machine"
                    } else {
                        "each link of each node has its own address"
                    };
                    self.findings
                        .error(self.places.find(&path), what)
                        .label("used again")
                        .also(self.places.find(first), "first used here")
                        .help(help);
                }
                None => {
                    seen.insert(address, path);
                }
            }
        }
    }
}
