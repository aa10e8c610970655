//! The addresses of the other nodes: configured, or else learned from their packets.

use crm_collections::SortedMap;
use crm_core::model::{Cluster, WITNESS};
use crm_core::types::id::{LinkId, NodeId};
use std::net::{IpAddr, SocketAddr};

/// The most unconfigured senders that are remembered.
const LEARNED_MAX: usize = 64;

#[derive(Debug, Default)]
pub(crate) struct Addresses {
    configured: SortedMap<NodeId, Vec<Option<SocketAddr>>>,
    /// For each unconfigured node: the source of its last packet, and whether that was accepted.
    learned: SortedMap<NodeId, (LinkId, SocketAddr, bool)>,
    /// The witness's last source address on each link: it may have an address in that network too.
    witness_seen: SortedMap<LinkId, SocketAddr>,
}

impl Addresses {
    pub(crate) fn configure(&mut self, cluster: &Cluster) {
        let witness = cluster.witness.as_ref().map(|_| NodeId::new(WITNESS));
        let nodes = cluster.nodes.iter().map(|node| node.id.clone()).chain(witness);
        self.configured = nodes
            .map(|node| {
                let addresses = of(cluster, &node).into_iter().map(Result::ok).collect();
                (node, addresses)
            })
            .collect();
        self.witness_seen.clear();
        let configured = &self.configured;
        self.learned.retain(|node, _| !configured.contains_key(node));
    }

    /// Call this only for authenticated packets. One that the core rejected may be a replay, so it
    /// never replaces the address of an accepted one; it only provides a first address.
    pub(crate) fn learn(&mut self, node: &NodeId, link: LinkId, from: SocketAddr, accepted: bool) {
        if self.configured.contains_key(node) {
            if node.as_str() == WITNESS && accepted {
                self.witness_seen.insert(link, from);
            }
            return;
        }
        let known = self.learned.get(node);
        if !accepted && known.is_some_and(|(_, _, accepted)| *accepted) {
            return;
        }
        if known.is_none() && self.learned.len() >= LEARNED_MAX {
            self.learned.pop_first();
        }
        self.learned.insert(node.clone(), (link, from, accepted));
    }

    fn learned(&self, node: &NodeId) -> Option<(LinkId, SocketAddr)> {
        self.learned.get(node).map(|(link, from, _)| (*link, *from))
    }

    /// The link of a configured node that has this address.
    pub(crate) fn link_of(&self, node: &NodeId, from: SocketAddr) -> Option<LinkId> {
        let addresses = self.configured.get(node)?;
        let at = addresses.iter().position(|to| to.is_some_and(|to| to.ip() == from.ip()))?;
        u8::try_from(at).ok().map(LinkId)
    }

    /// The configured node that has this address.
    pub(crate) fn node_at(&self, address: IpAddr) -> Option<&NodeId> {
        let has = |all: &[Option<SocketAddr>]| all.iter().flatten().any(|to| to.ip() == address);
        self.configured.iter().find(|(_, addresses)| has(addresses)).map(|(node, _)| node)
    }

    /// Whether a configured node, other than the witness, sends from an address outside its links.
    pub(crate) fn is_elsewhere(&self, node: &NodeId, from: IpAddr) -> bool {
        node.as_str() != WITNESS
            && self.configured.contains_key(node)
            && self.node_at(from) != Some(node)
    }

    pub(crate) fn is_node(&self, node: &NodeId) -> bool {
        node.as_str() != WITNESS && self.configured.contains_key(node)
    }

    pub(crate) fn is_witness(&self, node: &NodeId) -> bool {
        node.as_str() == WITNESS && self.configured.contains_key(node)
    }

    /// The witness's configured address and its last source on this link. Either path is enough.
    pub(crate) fn witness_on(&self, link: LinkId) -> impl Iterator<Item = SocketAddr> {
        let witness = self.configured.get(&NodeId::new(WITNESS));
        let named = witness.and_then(|all| all.first().copied().flatten());
        let seen = self.witness_seen.get(&link).copied().filter(|seen| Some(*seen) != named);
        named.into_iter().chain(seen)
    }

    /// The local link and the destination address for sending to `node` on one link.
    pub(crate) fn on_link(&self, node: &NodeId, link: LinkId) -> Option<(LinkId, SocketAddr)> {
        match self.configured.get(node) {
            Some(addresses) => {
                addresses.get(usize::from(link.0)).copied().flatten().map(|to| (link, to))
            }
            None => self.learned(node),
        }
    }

    /// The same for all links.
    pub(crate) fn everywhere(&self, node: &NodeId) -> Vec<(LinkId, SocketAddr)> {
        match self.configured.get(node) {
            Some(addresses) => addresses
                .iter()
                .zip(0u8..)
                .filter_map(|(to, link)| to.map(|to| (LinkId(link), to)))
                .collect(),
            None => self.learned(node).into_iter().collect(),
        }
    }
}

/// The configured addresses of a node, with an error for each one that does not parse.
pub(super) fn of(cluster: &Cluster, node: &NodeId) -> Vec<Result<SocketAddr, String>> {
    let port = cluster.timing.port;
    let texts: Vec<&str> = match cluster.node(node) {
        Some(node) => node.links.iter().map(String::as_str).collect(),
        None if node.as_str() == WITNESS => {
            cluster.witness.iter().map(|witness| witness.address.as_str()).collect()
        }
        None => Vec::new(),
    };
    texts.into_iter().map(|text| parse(text, port)).collect()
}

/// Parses `ADDRESS` or `ADDRESS:PORT`. An IPv6 address with a port needs brackets.
pub(crate) fn parse(text: &str, port: u16) -> Result<SocketAddr, String> {
    if let Ok(ip) = text.trim_matches(['[', ']']).parse::<IpAddr>() {
        return Ok(SocketAddr::new(ip, port));
    }
    text.parse()
        .map_err(|_| format!("expected ADDRESS or ADDRESS:PORT with an IP address, found {text:?}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_are_read_with_and_without_port() {
        for (text, expected) in [
            ("192.0.2.1", "192.0.2.1:694"),
            ("192.0.2.1:7000", "192.0.2.1:7000"),
            ("2001:db8::1", "[2001:db8::1]:694"),
            ("[2001:db8::1]", "[2001:db8::1]:694"),
            ("[2001:db8::1]:7000", "[2001:db8::1]:7000"),
        ] {
            assert_eq!(
                parse(text, 694).map(|address| address.to_string()).as_deref(),
                Ok(expected)
            );
        }
        assert!(parse("alpha.example", 694).is_err());
    }

    #[test]
    fn a_witness_is_reached_at_its_configured_and_its_last_address() {
        let text = "cluster: x\nnodes:\n  a: {links: [192.0.2.1, 198.51.100.1]}\n\
                    witness: 192.0.2.9\nfencing: none\ngroups: {}\n";
        let cluster = crm_config::parse_for_core(text).expect("it reads");
        let mut addresses = Addresses::default();
        addresses.configure(&cluster);
        let witness = NodeId::new(WITNESS);
        assert!(addresses.is_witness(&witness));
        let address = |text| parse(text, 694).expect("address");
        let on =
            |addresses: &Addresses, link| addresses.witness_on(LinkId(link)).collect::<Vec<_>>();
        let named = address("192.0.2.9");
        for _ in 0..2 {
            addresses.learn(&witness, LinkId(0), named, true);
            addresses.learn(&witness, LinkId(1), address("198.51.100.8"), true);
            addresses.learn(&witness, LinkId(1), address("198.51.100.9"), true);
            addresses.learn(&witness, LinkId(1), address("198.51.100.7"), false);
        }
        assert_eq!(on(&addresses, 0), [named]);
        assert_eq!(on(&addresses, 1), [named, address("198.51.100.9")]);
        addresses.configure(&cluster);
        assert_eq!(on(&addresses, 1), [named], "another configuration, another look");
    }

    #[test]
    fn unknown_nodes_are_remembered_up_to_a_limit() {
        let mut addresses = Addresses::default();
        let from = parse("192.0.2.1", 694).expect("address");
        for number in 0..1000 {
            addresses.learn(&NodeId::new(&format!("n{number}")), LinkId(0), from, true);
        }
        assert_eq!(addresses.learned.len(), LEARNED_MAX);
    }

    #[test]
    fn i9_a_replayed_packet_changes_no_address() {
        let mut addresses = Addresses::default();
        let beta = NodeId::new("beta");
        let address = |text| parse(text, 694).expect("address");
        let (real, other) = (address("192.0.2.1"), address("192.0.2.66"));
        addresses.learn(&beta, LinkId(0), real, false);
        assert_eq!(addresses.everywhere(&beta), [(LinkId(0), real)], "somewhere it must begin");
        addresses.learn(&beta, LinkId(0), real, true);
        addresses.learn(&beta, LinkId(0), other, false);
        assert_eq!(addresses.everywhere(&beta), [(LinkId(0), real)]);
    }
}
