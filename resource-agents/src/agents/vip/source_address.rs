//! Keeps the machine from using a virtual address as the source of its own connections, which would
//! break when the address moves.
//!
//! For IPv6 the address is marked as deprecated. For IPv4 the order of addition decides: the first
//! address in a network is the primary one, and the source for that network's route.

use std::net::IpAddr;

use super::interface_choice::{is_link_local, network_contains};
use super::netlink::{AssignedAddress, Snapshot};

/// Whether the address, with this prefix on this interface, must be added so that it is not preferred: deprecated for IPv6,
/// without a route of its own for IPv4.
pub(super) fn must_yield(
    (index, ip, prefix): (u32, IpAddr, u8),
    now: &Snapshot,
    is_virtual: &impl Fn(IpAddr) -> bool,
) -> bool {
    let mut others = now.addresses.iter().filter(|other| is_on_same_interface(other, index, ip));
    match ip {
        // A private address cannot replace a global one as a source.
        IpAddr::V6(own) => others.any(|other| {
            let alike =
                |other: std::net::Ipv6Addr| other.is_unique_local() == own.is_unique_local();
            !other.yields && matches!(other.ip, IpAddr::V6(other) if alike(other))
        }),
        // The route of this address would be more specific than the route of the machine's own
        // address.
        IpAddr::V4(_) => others.any(|other| {
            (other.prefix + 1..32).contains(&prefix)
                && network_contains(other.ip, other.prefix, ip)
                && !is_virtual(other.ip)
        }),
    }
}

/// Whether the kernel prefers this address to an address of the machine. Adding the address again
/// fixes that.
pub(super) fn is_preferred(
    held: &AssignedAddress,
    now: &Snapshot,
    is_virtual: &impl Fn(IpAddr) -> bool,
) -> bool {
    if held.secondary || now.link(held.index).is_none_or(|link| link.loopback) {
        return false;
    }
    if !held.yields && must_yield((held.index, held.ip, held.prefix), now, is_virtual) {
        return true;
    }
    let Some(at) = now.addresses.iter().position(|other| other == held) else { return false };
    let beside = |other: &&AssignedAddress| is_on_same_interface(other, held.index, held.ip);
    let mut earlier = now.addresses[..at].iter().filter(beside);
    let later = now.addresses[at..].iter().filter(beside);
    let is_first = earlier.clone().next().is_none();
    let overlaps = |other: &AssignedAddress| {
        held.prefix < 32 && network_contains(other.ip, other.prefix.min(held.prefix), held.ip)
    };
    let is_first_of_network = !earlier.any(overlaps);
    let mut passed_over = later.filter(|other| match other.secondary {
        true => other.prefix == held.prefix && overlaps(other),
        // For a gateway outside all local networks, the source is the interface's first address.
        false => (is_first_of_network && overlaps(other)) || (is_first && other.prefix == 32),
    });
    held.ip.is_ipv4() && passed_over.any(|other| !is_virtual(other.ip))
}

fn is_on_same_interface(other: &AssignedAddress, index: u32, ip: IpAddr) -> bool {
    other.index == index && other.ip != ip && !is_link_local(other.ip) && !other.refused
}
