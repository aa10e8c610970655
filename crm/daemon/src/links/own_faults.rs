//! Finds out whether a silent link is this machine's own fault, and reports that as an event. The
//! history carries it to the other nodes over the links that still work.
//!
//! The interfaces are read when a link changes its state, and once a second while one is faulty.

use crate::event_sender::EventSender;
use crm_api::LinkCounters;
use crm_collections::SortedMap;
use crm_core::data::status::event::Event;
use crm_core::data::status::event::{EventCode, EventData, LinkFault};
use crm_linux::interfaces::{self, InterfaceAddress};
use nix::net::if_::InterfaceFlags;
use std::io::ErrorKind;
use std::net::{IpAddr, SocketAddr, UdpSocket};
use std::time::Duration;
use tokio::sync::watch;

const RECHECK: Duration = Duration::from_secs(1);

/// The handle of the task that checks.
#[derive(Debug, Default)]
pub(crate) struct OwnFaults(Option<watch::Sender<Vec<LinkCounters>>>);

impl OwnFaults {
    /// Whether this event suggests that an interface has changed.
    pub(crate) fn is_due_after(code: EventCode) -> bool {
        use EventCode::{LinkBound, LinkDown, LinkUnbound, PeerCutOff, PeerLate, PeerLost};
        matches!(code, LinkBound | LinkUnbound | LinkDown | PeerLate | PeerLost | PeerCutOff)
    }

    /// Checks these links soon.
    pub(crate) fn check(&mut self, links: Vec<LinkCounters>, to_loop: &EventSender<Event>) {
        let task = self.0.get_or_insert_with(|| {
            let (sender, receiver) = watch::channel(Vec::new());
            tokio::task::spawn_local(report_changes(receiver, to_loop.clone()));
            sender
        });
        task.send_replace(links);
    }
}

async fn report_changes(
    mut links: watch::Receiver<Vec<LinkCounters>>,
    to_loop: EventSender<Event>,
) {
    let mut known: SortedMap<u8, LinkFault> = SortedMap::new();
    loop {
        tokio::select! {
            changed = links.changed() => if changed.is_err() { return },
            () = tokio::time::sleep(RECHECK), if !known.is_empty() => {}
        }
        let current = links.borrow_and_update().clone();
        // The kernel answers under a lock that a network driver may hold for long.
        let read = tokio::task::spawn_blocking(move || {
            Some(faults(&current, &interfaces::addresses().ok()?))
        });
        let Ok(Some(found)) = read.await else { continue };
        for (link, fault) in found.iter().filter(|(link, fault)| known.get(*link) != Some(*fault)) {
            to_loop.event(EventData::OwnLinkFault { link: *link, fault: fault.clone() });
        }
        for link in known.keys().filter(|link| !found.contains_key(*link)) {
            to_loop.event(EventData::OwnLinkRepaired { link: *link });
        }
        known = found;
    }
}

fn faults(links: &[LinkCounters], own: &[InterfaceAddress]) -> SortedMap<u8, LinkFault> {
    let fault = |link: &LinkCounters| {
        let socket = link.address.parse::<SocketAddr>().ok();
        let address = socket.map(|socket| socket.ip());
        let found = own.iter().find(|candidate| Some(candidate.ip) == address);
        match (found, address) {
            (Some(found), _) if !found.flags.contains(InterfaceFlags::IFF_RUNNING) => {
                let interface = found.interface().to_owned();
                let offline = !own.iter().any(InterfaceAddress::is_connected);
                Some(match found.flags.contains(InterfaceFlags::IFF_UP) {
                    true => LinkFault::NoCarrier { interface, offline },
                    false => LinkFault::InterfaceDown { interface },
                })
            }
            (None, Some(address)) if !is_local(address) => {
                Some(LinkFault::AddressMissing { address: address.to_string() })
            }
            _ => {
                let error = link.problem.clone()?;
                // An address that has just come is bound at the next attempt.
                let is_free = socket.is_some_and(|socket| UdpSocket::bind(socket).is_ok());
                (!is_free).then_some(LinkFault::Unbound { error })
            }
        }
    };
    links.iter().filter_map(|link| Some((link.link, fault(link)?))).collect()
}

/// An address can be local by a route, without being on an interface: all of 127.0.0.0/8 is.
fn is_local(address: IpAddr) -> bool {
    !UdpSocket::bind((address, 0)).is_err_and(|error| error.kind() == ErrorKind::AddrNotAvailable)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn fault(address: &str, interfaces: &[(&str, &str, InterfaceFlags)]) -> Option<LinkFault> {
        let link = LinkCounters { address: format!("{address}:694"), ..LinkCounters::default() };
        let interface = |(label, ip, flags): &(&str, &str, InterfaceFlags)| InterfaceAddress {
            ip: ip.parse().expect("an address"),
            netmask: None,
            label: (*label).to_owned(),
            flags: *flags,
        };
        faults(&[link], &Vec::from_iter(interfaces.iter().map(interface))).remove(&0)
    }

    #[test]
    fn a_lost_carrier_says_whether_any_other_interface_is_connected() {
        let (up, interface) = (InterfaceFlags::IFF_UP, || "eth1".to_owned());
        let connected = ("eth0", "198.51.100.1", up | InterfaceFlags::IFF_RUNNING);
        let unplugged = ("eth1:hb", "192.0.2.1", up);
        for (all, offline) in [(&[unplugged][..], true), (&[unplugged, connected], false)] {
            let expected = LinkFault::NoCarrier { interface: interface(), offline };
            assert_eq!(fault("192.0.2.1", all), Some(expected));
        }
        let down = fault("192.0.2.1", &[("eth1", "192.0.2.1", InterfaceFlags::empty())]);
        assert_eq!(down, Some(LinkFault::InterfaceDown { interface: interface() }));
        assert_eq!(fault("198.51.100.1", &[connected, unplugged]), None);
    }

    #[test]
    fn a_failed_bind_is_a_fault_only_while_the_port_is_taken() {
        let other = UdpSocket::bind("127.0.0.1:0").expect("a port");
        let address = other.local_addr().expect("its address").to_string();
        let links = [LinkCounters { address, problem: Some(String::new()), ..Default::default() }];
        assert_eq!(faults(&links, &[]).len(), 1);
        drop(other);
        assert_eq!(faults(&links, &[]).len(), 0);
    }

    #[test]
    fn an_address_that_is_local_by_a_route_is_not_missing() {
        assert_eq!(fault("127.0.0.77", &[]), None);
        assert_eq!(fault("0.0.0.0", &[]), None);
    }
}
