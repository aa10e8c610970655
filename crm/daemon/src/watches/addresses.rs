//! `watch address A` and `watch carrier IFACE`, through netlink multicast groups.
//!
//! One socket is open as long as there is such a watch. If the kernel drops messages (ENOBUFS),
//! every watched resource is checked.

use super::{Owner, WatchFired, changed};
use crate::event_sender::EventSender;
use crm_collections::{SortedMap, SortedSet};
use futures_util::StreamExt;
use rtnetlink::packet_core::NetlinkPayload;
use rtnetlink::packet_route::RouteNetlinkMessage;
use rtnetlink::packet_route::address::{
    AddressAttribute, AddressHeader, AddressHeaderFlags, AddressMessage, AddressScope,
};
use rtnetlink::packet_route::link::{LinkAttribute, LinkFlags, LinkMessage};
use rtnetlink::{MulticastGroup, new_multicast_connection};
use std::cell::RefCell;
use std::net::IpAddr;
use std::rc::Rc;
use std::time::Duration;
use tokio::task::AbortHandle;

/// Time between two attempts to open the socket.
const RETRY: Duration = Duration::from_secs(1);

#[derive(Debug)]
pub(super) struct NetworkWatches {
    to_loop: EventSender<WatchFired>,
    watched: Rc<RefCell<WatchedNetwork>>,
    /// Runs only while something is watched, so an idle daemon holds no socket.
    listening: Option<AbortHandle>,
}

#[derive(Debug, Default)]
struct WatchedNetwork {
    addresses: SortedMap<IpAddr, SortedSet<Owner>>,
    carriers: SortedMap<String, SortedSet<Owner>>,
    /// The last known carrier state of each watched interface.
    up: SortedMap<String, bool>,
    /// Addresses whose arrival was already reported, by interface. The kernel repeats
    /// that message whenever a lifetime is renewed.
    arrived: SortedSet<(u32, IpAddr)>,
}

impl NetworkWatches {
    pub(super) fn new(to_loop: EventSender<WatchFired>) -> NetworkWatches {
        NetworkWatches { to_loop, watched: Rc::default(), listening: None }
    }

    pub(super) fn add_address(&mut self, owner: &Owner, address: IpAddr) {
        self.watched.borrow_mut().addresses.entry(address).or_default().insert(owner.clone());
        self.listen();
    }

    pub(super) fn remove_address(&mut self, owner: &Owner, address: IpAddr) {
        remove(&mut self.watched.borrow_mut().addresses, owner, &address);
        self.stop_if_unused();
    }

    pub(super) fn add_carrier(&mut self, owner: &Owner, interface: &str) {
        let mut watched = self.watched.borrow_mut();
        watched.carriers.entry(interface.to_owned()).or_default().insert(owner.clone());
        drop(watched);
        self.listen();
    }

    pub(super) fn remove_carrier(&mut self, owner: &Owner, interface: &str) {
        let mut watched = self.watched.borrow_mut();
        remove(&mut watched.carriers, owner, interface);
        if !watched.carriers.contains_key(interface) {
            watched.up.remove(interface);
        }
        drop(watched);
        self.stop_if_unused();
    }

    fn listen(&mut self) {
        self.listening.get_or_insert_with(|| {
            let (to_loop, watched) = (self.to_loop.clone(), self.watched.clone());
            let task = tokio::task::spawn_local(async move {
                loop {
                    receive(&to_loop, &watched).await;
                    tokio::time::sleep(RETRY).await;
                    // Events were lost while the socket was closed.
                    watched
                        .borrow()
                        .notify_all(&to_loop, "the kernel's network events were interrupted");
                }
            });
            task.abort_handle()
        });
    }

    fn stop_if_unused(&mut self) {
        let watched = self.watched.borrow();
        if watched.addresses.is_empty()
            && watched.carriers.is_empty()
            && let Some(task) = self.listening.take()
        {
            task.abort();
        }
    }
}

fn remove<K, Q>(map: &mut SortedMap<K, SortedSet<Owner>>, owner: &Owner, key: &Q)
where
    K: Ord + std::borrow::Borrow<Q>,
    Q: Ord + ?Sized,
{
    if let Some(owners) = map.get_mut(key) {
        owners.remove(owner);
        if owners.is_empty() {
            map.remove(key);
        }
    }
}

/// Receives events until the socket fails.
async fn receive(to_loop: &EventSender<WatchFired>, watched: &RefCell<WatchedNetwork>) {
    let groups = [MulticastGroup::Link, MulticastGroup::Ipv4Ifaddr, MulticastGroup::Ipv6Ifaddr];
    let Ok((connection, _handle, mut messages)) = new_multicast_connection(&groups) else { return };
    // Removals may have been missed.
    watched.borrow_mut().arrived.clear();
    let listen = async {
        while let Some(Ok((message, _))) = messages.next().await {
            match message.payload {
                NetlinkPayload::Overrun(_) => {
                    watched.borrow_mut().arrived.clear();
                    watched.borrow().notify_all(to_loop, "the kernel dropped network events");
                }
                NetlinkPayload::InnerMessage(message) => {
                    watched.borrow_mut().receive(to_loop, &message)
                }
                _ => {}
            }
        }
    };
    // Both run in one task, so that ending the task closes the socket.
    tokio::select! {
        _ = connection => {}
        () = listen => {}
    }
}

impl WatchedNetwork {
    fn receive(&mut self, to_loop: &EventSender<WatchFired>, message: &RouteNetlinkMessage) {
        match message {
            RouteNetlinkMessage::DelAddress(message) => {
                for address in addresses(message) {
                    self.arrived.remove(&(message.header.index, address));
                    self.address(to_loop, address, "was removed");
                }
            }
            RouteNetlinkMessage::NewAddress(message) => {
                addresses(message)
                    .for_each(|address| self.arrival(to_loop, address, &message.header));
            }
            RouteNetlinkMessage::NewLink(link) => self.link(to_loop, link, is_up(link)),
            RouteNetlinkMessage::DelLink(link) => self.link(to_loop, link, false),
            _ => {}
        }
    }

    fn address(&self, to_loop: &EventSender<WatchFired>, address: IpAddr, what: &str) {
        for owner in self.addresses.get(&address).into_iter().flatten() {
            changed(to_loop, owner, format!("address {address} {what}"));
        }
    }

    /// A new address of the machine may restore a watched address's network, or rank behind it.
    /// The watched address itself may be a second copy.
    fn arrival(
        &mut self,
        to_loop: &EventSender<WatchFired>,
        address: IpAddr,
        header: &AddressHeader,
    ) {
        if self.addresses.contains_key(&address) {
            if address.is_ipv4() && !header.flags.contains(AddressHeaderFlags::Secondary) {
                self.address(to_loop, address, "became the primary address of its network");
            } else if self.arrived.insert((header.index, address)) {
                self.address(to_loop, address, "was added");
            }
        } else if header.scope == AddressScope::Universe
            && self.arrived.insert((header.index, address))
        {
            let alike = self.addresses.iter().filter(|(ip, _)| ip.is_ipv4() == address.is_ipv4());
            for owner in alike.flat_map(|(_, owners)| owners) {
                changed(to_loop, owner, format!("address {address} was added"));
            }
        }
    }

    fn link(&mut self, to_loop: &EventSender<WatchFired>, link: &LinkMessage, up: bool) {
        let name = link.attributes.iter().find_map(|attribute| match attribute {
            LinkAttribute::IfName(name) => Some(name),
            _ => None,
        });
        let Some((name, owners)) = name.and_then(|name| self.carriers.get_key_value(name)) else {
            return;
        };
        // The kernel repeats messages, so report only changes. The first message counts as one,
        // because the state that the agent saw is unknown.
        if self.up.insert(name.clone(), up) != Some(up) {
            let what = format!("carrier of {name} is {}", if up { "up" } else { "down" });
            owners.iter().for_each(|owner| changed(to_loop, owner, what.clone()));
        }
    }

    fn notify_all(&self, to_loop: &EventSender<WatchFired>, why: &str) {
        let owners: SortedSet<&Owner> =
            self.addresses.values().chain(self.carriers.values()).flatten().collect();
        owners.into_iter().for_each(|owner| changed(to_loop, owner, why.to_owned()));
    }
}

fn is_up(link: &LinkMessage) -> bool {
    link.header.flags.contains(LinkFlags::LowerUp)
}

fn addresses(message: &AddressMessage) -> impl Iterator<Item = IpAddr> {
    let all: SortedSet<IpAddr> = message
        .attributes
        .iter()
        .filter_map(|attribute| match attribute {
            AddressAttribute::Address(address) | AddressAttribute::Local(address) => Some(*address),
            _ => None,
        })
        .collect();
    all.into_iter()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::until;
    use crm_core::types::id::{GroupId, ResourceId};
    use crm_test_support::skip;
    use std::process::Command;

    /// Runs `ip` in the network namespace of the calling thread.
    fn ip(arguments: &str) {
        let status = Command::new("ip").args(arguments.split(' ')).status();
        assert!(status.is_ok_and(|status| status.success()), "ip {arguments}");
    }

    #[test]
    fn an_address_taken_away_and_a_lost_carrier_are_seen_from_the_kernel() {
        // A namespace for this thread alone, which disappears with it.
        if nix::sched::unshare(nix::sched::CloneFlags::CLONE_NEWNET).is_err() {
            return skip("the right to create a network namespace");
        }
        ip("link add w0 type veth peer name w1");
        ip("address add 192.0.2.1/24 dev w0");
        ip("address add 192.0.2.2/24 dev w0");
        ip("link set w0 up");
        ip("link set w1 up");
        let runtime =
            tokio::runtime::Builder::new_current_thread().enable_all().build().expect("runtime");
        tokio::task::LocalSet::new().block_on(&runtime, async {
            // The kernel announces a new carrier a moment later, which would be an event too.
            let is_up = || {
                let shown = Command::new("ip").args(["link", "show", "w0"]).output().expect("ip");
                String::from_utf8_lossy(&shown.stdout).contains("state UP")
            };
            until("the link is up", is_up).await;

            let (to_loop, mut inbox) = EventSender::channel();
            let mut network = NetworkWatches::new(to_loop);
            let owner = |name: &str| (GroupId::new("g"), ResourceId::new(name));
            let address: IpAddr = [192, 0, 2, 1].into();
            network.add_address(&owner("address"), address);
            network.add_carrier(&owner("carrier"), "w0");
            network.add_address(&owner("gone"), address);
            network.remove_address(&owner("gone"), address);
            // The task opens the socket when it first runs.
            tokio::time::sleep(Duration::from_millis(50)).await;
            assert!(inbox.try_recv().is_err(), "nothing happened yet");
            let mut next = async || {
                let seen = tokio::time::timeout(Duration::from_secs(5), inbox.recv()).await;
                let Ok(Some(WatchFired { resource, what, .. })) = seen else {
                    panic!("no event: {seen:?}")
                };
                (resource.to_string(), what)
            };
            ip("address del 192.0.2.2/24 dev w0");
            ip("address del 192.0.2.1/24 dev w0");
            let (resource, what) = next().await;
            assert_eq!(resource, "address", "{what}");
            assert!(what.contains("192.0.2.1"), "{what}");
            ip("address add 192.0.2.3/24 dev w0");
            next().await;
            ip("address add 192.0.2.1/24 dev w0");
            let (resource, what) = next().await;
            assert!(resource == "address" && what.contains("192.0.2.1"), "a second copy: {what}");
            ip("link set w1 down");
            let (resource, what) = next().await;
            assert_eq!(resource, "carrier", "{what}");
            assert!(what.contains("down"), "{what}");
        });
    }

    #[test]
    fn i10_nothing_stays_open_for_what_is_watched_no_more() {
        let runtime =
            tokio::runtime::Builder::new_current_thread().enable_all().build().expect("runtime");
        let tasks = |watched: &Rc<_>| Rc::strong_count(watched) - 1;
        tokio::task::LocalSet::new().block_on(&runtime, async {
            let (to_loop, _inbox) = EventSender::channel();
            let owner = (GroupId::new("g"), ResourceId::new("r"));
            let mut watches = NetworkWatches::new(to_loop);
            let address: IpAddr = [192, 0, 2, 1].into();
            for _ in 0..3 {
                watches.add_address(&owner, address);
                watches.add_carrier(&owner, "w9");
                until("one task listens", || tasks(&watches.watched) == 1).await;
                watches.remove_address(&owner, address);
                until("another one is left", || tasks(&watches.watched) == 1).await;
                watches.remove_carrier(&owner, "w9");
                until("its task is gone", || tasks(&watches.watched) == 0).await;
            }
        });
    }
}
