//! Compares the links and the groups' addresses with this machine's interfaces.

use super::{Slip, at};
use crate::machine::host_name;
use crate::machine::networks::{OwnAddress, listed};
use crm_config::Mismatch;
use crm_core::model::{AgentClass, Cluster, Resource};
use crm_core::types::id::NodeId;
use std::net::{IpAddr, Ipv4Addr};

/// What Debian's `/etc/hosts` has for the machine's own name.
const OWN_NAME: Ipv4Addr = Ipv4Addr::new(127, 0, 1, 1);

pub(super) fn check(cluster: &Cluster, me: Option<&NodeId>, own: &[OwnAddress]) -> Vec<Mismatch> {
    let machine = Machine { cluster, me, own };
    let mut all = Vec::new();
    for node in &cluster.nodes {
        for (number, link) in node.links.iter().enumerate() {
            let slip = link.parse().ok().and_then(|ip| machine.link(&node.id, number, ip));
            all.extend(at(format!("nodes/{}/links/{number}", node.id), slip));
        }
    }

    for group in cluster.groups.iter().filter(|it| me.is_some_and(|me| it.may_run_on(me))) {
        for (index, resource) in group.resources.iter().enumerate() {
            all.extend(at(format!("groups/{}/resources/{index}", group.id), machine.vip(resource)));
        }
    }
    all
}

struct Machine<'a> {
    cluster: &'a Cluster,
    me: Option<&'a NodeId>,
    own: &'a [OwnAddress],
}

impl Machine<'_> {
    fn link(&self, node: &NodeId, number: usize, ip: IpAddr) -> Option<Slip> {
        let slip = |what: String, help: &str| Some((what, help.to_owned()));
        if ip.is_loopback() {
            // Several nodes on one machine are a test set-up.
            let mut links = self.cluster.nodes.iter().flat_map(|it| &it.links);
            let is_mixed = links.any(|it| it.parse().is_ok_and(|it: IpAddr| !it.is_loopback()));
            let what = format!("{ip} is a loopback address, which no other machine can reach");
            return slip(what, "take an address that `ip address` shows, not one from /etc/hosts")
                .filter(|_| is_mixed || (ip == OWN_NAME && number == 0));
        }

        match (self.me == Some(node), self.own.iter().any(|it| it.ip == ip)) {
            (true, false) => slip(
                format!("this machine, `{node}`, does not have the address {ip}"),
                &format!("it has {}", listed(self.own)),
            ),
            (false, true) => slip(
                format!("{ip} is an address of this machine, `{}`, not of `{node}`", host_name()),
                "name each node as `uname -n` prints it, and give it its own addresses",
            ),
            (true, true) => {
                let other = self.link_beside(ip).filter(|other| *other != number)?;
                slip(
                    format!("links {other} and {number} of `{node}` are in one subnet"),
                    "both then use one interface, and fail together; give each its own subnet",
                )
            }
            (false, false) => {
                self.own_link(number).filter(|own| !own.is_neighbour(ip))?;
                let other = self.link_beside(ip)?;
                slip(
                    format!(
                        "link {number} of `{node}` is in the subnet of this node's link {other}"
                    ),
                    "list the networks in the same order for all nodes",
                )
            }
        }
    }

    fn own_link(&self, number: usize) -> Option<&OwnAddress> {
        let ip: IpAddr = self.cluster.node(self.me?)?.links.get(number)?.parse().ok()?;
        self.own.iter().find(|it| it.ip == ip)
    }

    /// This node's first link in whose subnet the address is.
    fn link_beside(&self, ip: IpAddr) -> Option<usize> {
        let mut numbers = 0..self.cluster.node(self.me?)?.links.len();
        numbers.find(|number| self.own_link(*number).is_some_and(|it| it.is_neighbour(ip)))
    }

    fn vip(&self, resource: &Resource) -> Option<Slip> {
        let Resource { agent, params, .. } = resource;
        let is_vip = agent.class == AgentClass::Own && agent.name == "vip";
        let mut parts = params.get("address").filter(|_| is_vip)?.split('/');
        let ip: IpAddr = parts.next()?.parse().ok()?;
        let prefix = parts.next().or(params.get("prefix").map(String::as_str));
        let prefix: Option<u32> = prefix.and_then(|it| it.parse().ok());

        let neighbours = self.own.iter().filter(|it| it.ip != ip && it.is_neighbour(ip));
        let Some(subnet) = neighbours.max_by_key(|it| (Some(it.prefix) == prefix, it.prefix))
        else {
            let help = format!("it has {}; if that is intended, set `interface`", listed(self.own));
            // A machine without its link addresses is not on the cluster's network yet.
            return (!params.contains_key("interface") && self.own_link(0).is_some())
                .then(|| (format!("{ip} is in no subnet of this machine"), help));
        };

        let OwnAddress { interface, prefix: length, .. } = subnet;
        if let Some(named) = params.get("interface").filter(|it| *it != interface) {
            let what = format!("this machine has no interface {named}");
            return nix::net::if_::if_nametoindex(named.as_str())
                .is_err()
                .then(|| (what, format!("the subnet of {ip} is on {interface}")));
        }
        let single = if ip.is_ipv4() { 32 } else { 128 };
        let wrong = prefix.filter(|it| it != length && *it != single && !ip.is_loopback())?;
        Some((
            format!("the prefix length is {wrong}, but the subnet on {interface} has {length}"),
            format!("write {ip}/{length}; another length changes this machine's routes"),
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_slip_is_found_at_its_setting() {
        let correct = "cluster: x\nfencing: none\n\
            nodes: {a: {links: [10.0.0.1, 10.0.1.1]}, b: {links: [10.0.0.2, 10.0.1.2]}}\n\
            groups: {g: {resources: [vip: 10.0.0.9/24]}}";
        let own = [[10, 0, 0, 1], [10, 0, 0, 5], [10, 0, 1, 1]].map(|ip| OwnAddress {
            ip: ip.into(),
            prefix: 24,
            interface: "eth0".to_owned(),
        });

        for (right, wrong, expected) in [
            ("/24", "/24", None),
            ("/24", "/32", None),
            ("10.0.1.2", "10.7.7.7", None),
            ("10.0.0.1", "10.0.0.3", Some("nodes/a/links/0")),
            ("10.0.0.1", "127.0.1.1", Some("nodes/a/links/0")),
            ("10.0.1.1", "10.0.0.5", Some("nodes/a/links/1")),
            ("10.0.0.2", "10.0.0.5", Some("nodes/b/links/0")),
            ("10.0.0.2, 10.0.1.2", "10.0.1.2, 10.0.0.2", Some("nodes/b/links/0")),
            ("/24", "/8", Some("groups/g/resources/0")),
            ("10.0.0.9", "10.9.0.9", Some("groups/g/resources/0")),
        ] {
            let cluster = crm_config::parse(&correct.replace(right, wrong)).expect(wrong);
            let found = check(&cluster, Some(&"a".into()), &own);
            assert_eq!(found.first().map(|it| it.path.as_str()), expected, "{wrong}");
        }
    }
}
