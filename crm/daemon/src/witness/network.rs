//! The sockets that all clusters of a witness share. Each datagram carries its cluster id in clear
//! text, and only that cluster's keys open it.

use crate::event_sender::EventSender;
use crate::links::Link;
use crm_api::LinkCounters;
use crm_core::data::status::event::Event;
use crm_core::types::time::Time;
use crm_wire::{ClusterId, named_cluster};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

pub(super) struct Received {
    pub(super) cluster: ClusterId,
    pub(super) from: SocketAddr,
    pub(super) bytes: Vec<u8>,
}

#[derive(Debug)]
pub(super) struct Network {
    to_loop: EventSender<Event>,
    sockets: Vec<Link>,
    next_retry: Option<Time>,
    /// Counts datagrams that are not crm packets or name a cluster that is not served here.
    strange: u64,
}

impl Network {
    /// Listens on these addresses, or on all addresses if none are given.
    pub(super) fn new(
        now: Time,
        to_loop: EventSender<Event>,
        listen: &[IpAddr],
        port: u16,
    ) -> Network {
        let every = [IpAddr::V4(Ipv4Addr::UNSPECIFIED), IpAddr::V6(Ipv6Addr::UNSPECIFIED)];
        let addresses = if listen.is_empty() { every.as_slice() } else { listen };
        let sockets =
            addresses.iter().map(|ip| Link::new(Ok(SocketAddr::new(*ip, port)))).collect();
        let mut network = Network { to_loop, sockets, next_retry: None, strange: 0 };
        network.bind_missing(now);
        network
    }

    /// When [`Network::bind_missing`] is due.
    pub(super) fn deadline(&self) -> Option<Time> {
        self.next_retry
    }

    /// Retries the sockets that could not be bound, because their address may exist by now.
    pub(super) fn bind_missing(&mut self, now: Time) {
        self.next_retry = Link::bind_all(&mut self.sockets, now, &self.to_loop);
    }

    /// Waits until a socket is readable.
    pub(super) async fn readable(&self) {
        Link::any_readable(&self.sockets).await;
    }

    /// Reads one batch of datagrams from each socket.
    pub(super) fn receive(&mut self) -> Vec<Received> {
        let mut received = Vec::new();
        for link in &mut self.sockets {
            link.receive(|from, bytes| match named_cluster(bytes) {
                Ok(cluster) => received.push(Received { cluster, from, bytes: bytes.to_vec() }),
                Err(_) => self.strange += 1,
            });
        }
        received
    }

    /// Counts a datagram for a cluster that is not served here.
    pub(super) fn count_unknown(&mut self) {
        self.strange += 1;
    }

    pub(super) fn strange(&self) -> u64 {
        self.strange
    }

    /// Sends from every socket of the right IP version, since it is unknown which path works.
    pub(super) fn send(&mut self, to: SocketAddr, datagrams: &[Vec<u8>]) {
        for link in &mut self.sockets {
            if !link.wanted().as_ref().is_ok_and(|own| own.is_ipv4() == to.is_ipv4()) {
                continue;
            }
            for datagram in datagrams {
                let Some(socket) = link.socket() else { break };
                match socket.get_ref().send_to(datagram, to) {
                    Ok(_) => link.datagrams_out += 1,
                    // The core repeats whatever matters.
                    Err(_) => link.errors += 1,
                }
            }
        }
    }

    pub(super) fn report(&self) -> Vec<LinkCounters> {
        self.sockets.iter().zip(0u8..).map(|(link, number)| link.report(number)).collect()
    }
}
