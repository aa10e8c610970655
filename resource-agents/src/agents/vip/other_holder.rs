//! Asks the neighbours whether another machine has an address, on behalf of the daemon.

use super::announce::Announcement;
use super::duplicates::Prober;
use super::interface_choice::{self, AddressSpec};
use super::netlink::Netlink;
use crate::contract::Failure;
use std::net::IpAddr;

/// The result of ARP or neighbour discovery for an address.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Neighbours {
    /// Another machine has it.
    Answer,
    /// No other machine answers, but the local machine has the address and would answer a ping.
    OnlyHere,
    Silent,
    /// The address's interface is down, or has no carrier.
    LinkDown,
    /// The address belongs to no interface that has neighbours.
    NotOnLink,
}

/// Probes for the address as a start does, and changes nothing. It blocks for a fraction of a
/// second.
///
/// # Errors
/// The kernel cannot be queried, or the probe cannot be sent.
pub fn ask_neighbours(ip: IpAddr, interface: Option<String>) -> Result<Neighbours, Failure> {
    let now = Netlink::with(async |netlink| netlink.snapshot(ip).await)?;
    let place = interface_choice::place(&AddressSpec { ip, prefix: None, interface }, &now).ok();

    let mut unanswered = Neighbours::NotOnLink;
    if let Some(link) = place.map(|place| place.link) {
        if !link.works() {
            return Ok(Neighbours::LinkDown);
        }
        let announcement = Announcement::new(ip, link);
        if let Some(wire) = announcement.wire()? {
            if Prober::new(&announcement, &wire, &now).find_holder()?.is_some() {
                return Ok(Neighbours::Answer);
            }
            unanswered = Neighbours::Silent;
        }
    }

    let is_here = ip.is_loopback() || now.addresses.iter().any(|held| held.ip == ip);
    Ok(if is_here { Neighbours::OnlyHere } else { unanswered })
}
