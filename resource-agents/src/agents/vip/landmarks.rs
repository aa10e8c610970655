//! Finds the machines by which the daemon recognises its network after a boot.
//!
//! They are asked by ARP and neighbour discovery, which a router answers even if it ignores ping.
//! Two networks often use the same IP addresses, so the hardware address belongs to the identity.
//! The requests are ordinary ones: a probe for duplicates would make a machine that is just booting
//! give up its address.

use super::interface_choice::network_contains;
use super::netlink::{AssignedAddress, Link, Neighbour, Netlink, refused};
use super::raw_socket::{Mac, OtherHolder, PacketSocket};
use super::{arp, ndp};
use crate::contract::Failure;
use serde::{Deserialize, Serialize};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::time::Duration;

/// Addresses for documentation. Only a default route leads to them, and nothing is sent there.
const FAR_AWAY: [IpAddr; 2] = [
    IpAddr::V4(Ipv4Addr::new(203, 0, 113, 1)),
    IpAddr::V6(Ipv6Addr::new(0x2001, 0xdb8, 0xffff, 0, 0, 0, 0, 1)),
];
/// For each interface and address family.
const ASKED_MAX: usize = 16;
const TRIES: u32 = 3;
const ANSWER_TIME: Duration = Duration::from_millis(100);

/// A machine outside the cluster that has answered on one of the cluster's networks.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Landmark {
    pub ip: IpAddr,
    pub mac: [u8; 6],
    pub is_router: bool,
}

impl Landmark {
    #[must_use]
    pub fn is_same_machine(&self, other: &Landmark) -> bool {
        (self.ip, self.mac) == (other.ip, other.mac)
    }
}

/// The addresses that a cluster uses.
#[derive(Clone, Debug, Default)]
pub struct ClusterAddresses {
    /// Those of all nodes and of the witness.
    pub members: Vec<IpAddr>,
    /// Those of the groups, each with the interface that its resource names.
    pub groups: Vec<(IpAddr, Option<String>)>,
}

impl ClusterAddresses {
    fn contains(&self, ip: IpAddr) -> bool {
        self.members.contains(&ip) || self.is_of_a_group(ip)
    }

    fn is_of_a_group(&self, ip: IpAddr) -> bool {
        self.groups.iter().any(|(address, _)| *address == ip)
    }
}

/// Asks the default routers, the `known` machines and the kernel's neighbours, and returns those
/// that answer. It blocks for a fraction of a second.
///
/// Only the interfaces of the cluster's links and of the groups' addresses count: a management
/// network can be right while these are wrong. If the groups' addresses are routed, the interfaces
/// of the default routes stand in for theirs.
///
/// # Errors
/// The kernel cannot be queried, or no packet socket can be opened.
pub fn find_landmarks(
    cluster: &ClusterAddresses,
    known: &[Landmark],
) -> Result<Vec<Landmark>, Failure> {
    let (links, mut own, routers, neighbours) = Netlink::with(async |netlink| {
        let mut own: Vec<AssignedAddress> = Vec::new();
        let mut routers: Vec<(u32, IpAddr)> = Vec::new();
        for far in FAR_AWAY {
            own.extend(netlink.addresses(far).await?);
            routers.extend(netlink.router_to(far).await);
        }
        Ok((netlink.links().await?, own, routers, netlink.neighbours().await?))
    })?;
    own.retain(|held| !held.refused && !cluster.is_of_a_group(held.ip));

    let reaches = |link: &Link, ip| source_in_network(link, &own, ip).is_some();
    let has_clients = |link: &Link| {
        cluster.groups.iter().any(|(ip, interface)| match interface {
            Some(name) => link.name == *name || link.other_names.contains(name),
            None => reaches(link, *ip),
        })
    };
    let is_routed = !links.iter().any(|link| link.has_neighbours && has_clients(link));
    let of_cluster = neighbours.iter().filter(|it| cluster.contains(it.ip)).map(|it| it.mac);
    let excluded = Vec::from_iter(of_cluster.chain(links.iter().filter_map(|link| link.mac)));

    let mut found = Vec::new();
    for link in links.iter().filter(|link| link.has_neighbours && link.works()) {
        let routers = routers.iter().filter(|(index, _)| *index == link.index);
        let routers = Vec::from_iter(routers.map(|(_, ip)| *ip));
        let has_heartbeats =
            own.iter().any(|held| held.index == link.index && cluster.members.contains(&held.ip));
        if !(has_heartbeats || has_clients(link) || (is_routed && !routers.is_empty())) {
            continue;
        }

        let is_here = |it: &&Neighbour| it.index == link.index && !excluded.contains(&it.mac);
        let others = known.iter().map(|it| it.ip);
        let others = others.chain(neighbours.iter().filter(is_here).map(|it| it.ip));
        let mut wanted: Vec<IpAddr> = Vec::new();
        for ip in routers.iter().copied().chain(others.filter(|ip| reaches(link, *ip))) {
            if !cluster.contains(ip) && !wanted.contains(&ip) {
                wanted.push(ip);
            }
        }

        for protocol in [arp::PROTOCOL, ndp::PROTOCOL] {
            let wanted = wanted.iter().filter(|ip| ip.is_ipv4() == (protocol == arp::PROTOCOL));
            let requests = wanted.filter_map(|ip| Some((*ip, request(link, &own, *ip)?)));
            let answers = ask(link, protocol, requests.take(ASKED_MAX).collect(), &excluded)?;
            let landmark = |(ip, mac)| Landmark { ip, mac, is_router: routers.contains(&ip) };
            found.extend(answers.into_iter().map(landmark));
        }
    }
    Ok(found)
}

fn source_in_network(link: &Link, own: &[AssignedAddress], ip: IpAddr) -> Option<IpAddr> {
    let mut held = own.iter().filter(|held| held.index == link.index);
    held.find(|held| network_contains(held.ip, held.prefix, ip)).map(|held| held.ip)
}

/// A router may lie outside the interface's networks, as with `onlink`.
fn request(link: &Link, own: &[AssignedAddress], ip: IpAddr) -> Option<Vec<u8>> {
    let any = own.iter().find(|held| held.index == link.index && held.ip.is_ipv4() == ip.is_ipv4());
    match (source_in_network(link, own, ip).or(any.map(|held| held.ip))?, ip) {
        (IpAddr::V4(source), IpAddr::V4(ip)) => Some(arp::request(link.mac?, source, ip)),
        (IpAddr::V6(source), IpAddr::V6(ip)) => Some(ndp::request(link.mac?, source, ip)),
        _ => None,
    }
}

/// Sends the requests, and repeats those that get no answer.
fn ask(
    link: &Link,
    protocol: u16,
    mut open: Vec<(IpAddr, Vec<u8>)>,
    excluded: &[Mac],
) -> Result<Vec<(IpAddr, Mac)>, Failure> {
    let mut answers = Vec::new();
    if open.is_empty() {
        return Ok(answers);
    }
    let wire = PacketSocket::open(link.index, protocol)
        .map_err(|error| refused(&format!("cannot open {}", link.name), &error, "CAP_NET_RAW"))?;

    for _ in 0..TRIES {
        if open.is_empty() || open.iter().any(|(_, frame)| wire.send(frame).is_err()) {
            break;
        }
        wire.listen(ANSWER_TIME, |frame| {
            open.retain(|(ip, _)| {
                let holder = match *ip {
                    IpAddr::V4(ip) => arp::claim(frame, ip, excluded),
                    IpAddr::V6(ip) => ndp::claim(frame, ip, excluded),
                };
                answers.extend(holder.map(|OtherHolder(mac)| (*ip, mac)));
                holder.is_none()
            });
            open.is_empty().then_some(())
        })?;
    }
    Ok(answers)
}
