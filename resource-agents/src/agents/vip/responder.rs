//! Answers ARP and neighbour discovery for an address that no node has during a move. Without an
//! answer, a client's kernel reports "No route to host" after three seconds.

use super::announce::Announcement;
use super::interface_choice::AddressSpec;
use super::netlink::Netlink;
use super::{arp, ndp, sysctl};
use crate::contract::Failure;
use std::net::{IpAddr, UdpSocket};
use std::time::Duration;

const POLL: Duration = Duration::from_millis(50);

/// Draws the address's traffic to this machine while `goes_on` is true, or until another machine
/// claims it. Probes for a duplicate get no answer.
///
/// # Errors
/// The address has no interface here, or that cannot be used.
pub fn answer_for(
    ip: IpAddr,
    interface: Option<String>,
    goes_on: impl Fn() -> bool,
) -> Result<(), Failure> {
    let now = Netlink::with(async |netlink| netlink.snapshot(ip).await)?;
    let prefix = interface.as_ref().map(|_| if ip.is_ipv4() { 32 } else { 128 });
    let link = super::place(&AddressSpec { ip, prefix, interface }, &now)?.link;
    let announcement = Announcement::new(ip, link);
    let (Some(wire), Some(mac)) = (announcement.wire()?, link.mac) else { return Ok(()) };
    let own = Vec::from_iter(now.links.iter().filter_map(|it| it.mac));
    let is_router = sysctl::forwards(&link.name, ip);

    // Switches and network cards pass solicitations only to the members of their group.
    let member = UdpSocket::bind("[::1]:0");
    if let (IpAddr::V6(ip), Ok(member)) = (ip, &member) {
        let _ = member.join_multicast_v6(&ndp::solicited_node(ip), link.index);
    }
    if goes_on() {
        let _ = announcement.burst(&wire, 1);
    }

    let ends = |frame: &[u8]| {
        let (claim, answer) = match ip {
            IpAddr::V4(ip) => (arp::claim(frame, ip, &own), arp::answer(frame, ip, mac)),
            IpAddr::V6(ip) => (ndp::claim(frame, ip, &own), ndp::answer(frame, ip, mac, is_router)),
        };
        // The former node may still answer one client, but announces nothing.
        let is_announced = claim.is_some() && frame.first().is_some_and(|it| it & 1 == 1);
        if is_announced || !goes_on() {
            return Some(());
        }
        let _ = answer.map(|it| wire.send(&it));
        None
    };
    while goes_on() && wire.listen(POLL, ends)?.is_none() {}
    Ok(())
}
