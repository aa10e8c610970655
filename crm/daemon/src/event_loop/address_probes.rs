//! Finds out whether another machine answers for the groups' addresses, before this node goes on
//! alone.
//!
//! ARP and neighbour discovery come first, because a firewall rarely drops them. A ping follows,
//! which also reaches an address behind a router.

use super::known_network::Survey;
use super::loop_event::LoopSender;
use crate::system::icmp::{self, PingError};
use crm_agents::Neighbours;
use crm_api::LinkCounters;
use crm_collections::SortedSet;
use crm_core::Input;
use crm_core::data::address_probe::{AddressFinding, GroupAddress};
use crm_core::types::time::Time;
use crm_linux::interfaces::{self, InterfaceAddress};
use futures_util::{StreamExt, stream};
use nix::net::if_::InterfaceFlags;
use std::io::ErrorKind;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket};
use std::time::Duration;
use tokio::task::{spawn_blocking, spawn_local};

const PING_TIMEOUT: Duration = Duration::from_millis(500);
/// Each probe of the neighbours takes a thread from the pool that the whole daemon shares.
const THREADS: usize = 2;
const OPEN_PINGS: usize = 64;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Outcome {
    Answered,
    Unanswered,
    /// This machine cannot send to the address's network.
    Unreachable,
}

/// Makes one round of probes, and gives the finding to the core.
pub(super) fn start(
    request: Time,
    addresses: Vec<GroupAddress>,
    links: &[LinkCounters],
    survey: Survey,
    to_loop: LoopSender,
) {
    let mut ends = links.iter().filter_map(|link| link.address.parse::<SocketAddr>().ok());
    let is_on_loopback = ends.any(|end| end.ip().is_loopback());
    spawn_local(async move {
        let own = spawn_blocking(interfaces::addresses).await.ok().and_then(Result::ok);
        let is_offline = own.as_ref().is_some_and(|own| !own.iter().any(|it| it.is_connected()));
        let finding = match is_offline && !is_on_loopback {
            true => AddressFinding::NoNetwork,
            false => {
                // In this order, a network that comes up in between cannot hide a serving peer.
                let missing = spawn_blocking(move || survey.missing_landmarks()).await;
                match (probe_all(addresses, &own.unwrap_or_default()).await, missing) {
                    (AddressFinding::Unanswered, Ok(Some(known))) => {
                        AddressFinding::UnknownNetwork(known)
                    }
                    (finding, _) => finding,
                }
            }
        };
        to_loop.input(Input::AddressesProbed { request, finding });
    });
}

async fn probe_all(addresses: Vec<GroupAddress>, own: &[InterfaceAddress]) -> AddressFinding {
    let parsed = addresses.into_iter().filter_map(|it| Some((it.address.parse().ok()?, it)));
    let asked = stream::iter(parsed).map(|(ip, address): (IpAddr, GroupAddress)| async move {
        let interface = address.interface.clone();
        let found = spawn_blocking(move || crm_agents::ask_neighbours(ip, interface).ok()).await;
        // Without the privilege for such a probe, a ping is all that is left.
        (ip, address, found.ok().flatten().unwrap_or(Neighbours::Silent))
    });
    let pinged = asked.buffer_unordered(THREADS).map(|(ip, address, neighbours)| async move {
        (complete_by_ping(ip, &address, neighbours, own).await, address.address)
    });
    let outcomes: Vec<(Outcome, String)> = pinged.buffer_unordered(OPEN_PINGS).collect().await;

    let answered = outcomes.iter().filter(|(outcome, _)| *outcome == Outcome::Answered);
    let answered: SortedSet<String> = answered.map(|(_, address)| address.clone()).collect();
    if !answered.is_empty() {
        AddressFinding::Answered(answered)
    } else if !outcomes.is_empty() && outcomes.iter().all(|(it, _)| *it == Outcome::Unreachable) {
        AddressFinding::NoNetwork
    } else {
        AddressFinding::Unanswered
    }
}

async fn complete_by_ping(
    ip: IpAddr,
    address: &GroupAddress,
    neighbours: Neighbours,
    own: &[InterfaceAddress],
) -> Outcome {
    let is_routed = match neighbours {
        Neighbours::Answer => return Outcome::Answered,
        Neighbours::OnlyHere => return Outcome::Unanswered,
        Neighbours::LinkDown => return Outcome::Unreachable,
        Neighbours::Silent => false,
        Neighbours::NotOnLink => true,
    };

    match icmp::ping(ip, PING_TIMEOUT).await {
        Ok(true) => Outcome::Answered,
        _ if !is_routed => Outcome::Unanswered,
        Ok(false) if is_routed_without_carrier(ip, own) => Outcome::Unreachable,
        // An address with an interface of its own may have a route only while a node announces it.
        // A refusal comes from this machine's firewall.
        Err(PingError::NotSent(error))
            if address.interface.is_none() || error.kind() == ErrorKind::PermissionDenied =>
        {
            Outcome::Unreachable
        }
        Ok(false) | Err(_) => Outcome::Unanswered,
    }
}

/// The kernel keeps the routes of an interface that has lost its carrier. Connecting a UDP socket
/// sends nothing, and shows the source address that the route has.
fn is_routed_without_carrier(ip: IpAddr, own: &[InterfaceAddress]) -> bool {
    const DISCARD_PORT: u16 = 9;
    let any: IpAddr =
        if ip.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() };
    let source = UdpSocket::bind((any, 0))
        .and_then(|socket| socket.connect((ip, DISCARD_PORT)).and_then(|()| socket.local_addr()));
    source.is_ok_and(|source| {
        own.iter().any(|it| it.ip == source.ip() && !it.flags.contains(InterfaceFlags::IFF_RUNNING))
    })
}
