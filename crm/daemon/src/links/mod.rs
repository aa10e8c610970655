//! The cluster network: one UDP socket per link, the other nodes' addresses, and the endpoint that
//! seals and opens datagrams.

mod addresses;
mod announce;
mod join_diagnostics;
mod own_faults;
mod peer_keys;
mod receive;
mod sealed_record;
mod send;
mod side_protocol;
mod size_probe;
mod socket;

pub(crate) use addresses::{Addresses, parse as parse_address};
pub(crate) use own_faults::OwnFaults;
pub(crate) use peer_keys::Keyring;
pub(crate) use receive::Origin;
pub(crate) use side_protocol::SideProtocol;
pub(crate) use size_probe::Probe;
pub(crate) use socket::Link;

use crate::event_sender::EventSender;
use crm_api::{LinkCounters, LinksReport};
use crm_core::DroppedPackets;
use crm_core::data::status::event::Event;
use crm_core::model::Cluster;
use crm_core::types::id::{Incarnation, LinkId, NodeId};
use crm_core::types::time::Time;
use crm_wire::{AuthKeys, ClusterId, Endpoint};
use join_diagnostics::JoinDiagnostics;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::path::Path;

/// The network side of this node.
#[derive(Debug)]
pub(crate) struct Links {
    to_loop: EventSender<Event>,
    me: NodeId,
    endpoint: Endpoint,
    /// The cluster id is known.
    entered: bool,
    links: Vec<Link>,
    addresses: Addresses,
    keyring: Keyring,
    seal_state: sealed_record::SealState,
    /// The origin of a packet that the core rejected and is now answering, for the return path.
    answers: Option<Origin>,
    /// The addresses to which a joining node sends its requests.
    contacts: Vec<SocketAddr>,
    diagnostics: JoinDiagnostics,
    next_retry: Option<Time>,
    datagrams: Vec<Vec<u8>>,
    /// Received messages that bypass the core, with their senders.
    payloads: Vec<(NodeId, Incarnation, Vec<u8>)>,
    size_probes: size_probe::SizeProbes,
    probes_received: Vec<(NodeId, LinkId, Probe)>,
    not_understood: u64,
    no_address: u64,
    /// The last send error, so that it is reported only once.
    send_problem: Option<String>,
    /// The round in which the links' addresses were last announced.
    announced: Option<u64>,
}

/// The addresses and port to use until a configuration names this node.
#[derive(Clone, Debug, Default)]
pub(crate) struct Unconfigured {
    pub(crate) link: Vec<IpAddr>,
    pub(crate) port: u16,
}

impl Links {
    /// Nothing is bound before [`Links::bind_unconfigured`] or [`Links::configure`].
    ///
    /// # Errors
    /// The node name cannot be encoded in a packet.
    pub(crate) fn new(
        to_loop: EventSender<Event>,
        me: &NodeId,
        incarnation: Incarnation,
        keys: AuthKeys,
        contacts: impl IntoIterator<Item = SocketAddr>,
    ) -> Result<Links, String> {
        let keyring = Keyring::new(&keys);
        let endpoint = Endpoint::joining(keys, me.as_str(), incarnation.0)
            .map_err(|error| format!("{me}: {error}"))?;
        Ok(Links {
            to_loop,
            me: me.clone(),
            endpoint,
            entered: false,
            links: Vec::new(),
            addresses: Addresses::default(),
            keyring,
            seal_state: sealed_record::SealState::default(),
            answers: None,
            contacts: contacts.into_iter().collect(),
            diagnostics: JoinDiagnostics::default(),
            next_retry: None,
            datagrams: Vec::new(),
            payloads: Vec::new(),
            size_probes: Default::default(),
            probes_received: Vec::new(),
            not_understood: 0,
            no_address: 0,
            send_problem: None,
            announced: None,
        })
    }

    /// Binds the addresses given with `--link`, or else the wildcard, unless links already exist.
    pub(crate) fn bind_unconfigured(&mut self, now: Time, how: &Unconfigured) {
        if self.links.is_empty() {
            let any = [IpAddr::V4(Ipv4Addr::UNSPECIFIED), IpAddr::V6(Ipv6Addr::UNSPECIFIED)];
            // A kernel without IPv6 lacks this file and cannot create such a socket.
            let kinds = if Path::new("/proc/net/if_inet6").exists() { 2 } else { 1 };
            let given = if how.link.is_empty() { &any[..kinds] } else { how.link.as_slice() };
            let wanted = given.iter().map(|ip| Ok(SocketAddr::new(*ip, how.port))).collect();
            self.rebind(now, wanted);
        }
    }

    /// Takes the cluster id and all addresses from the configuration in force.
    pub(crate) fn configure(&mut self, now: Time, cluster: &Cluster) -> Result<(), String> {
        self.enter(ClusterId::of(&cluster.name))?;
        self.addresses.configure(cluster);
        self.size_probes.set_interval(cluster.readiness.interval);
        let own = addresses::of(cluster, &self.me);
        if !own.is_empty() {
            self.rebind(now, own);
        }
        Ok(())
    }

    fn enter(&mut self, cluster: ClusterId) -> Result<(), String> {
        if !self.entered || self.endpoint.cluster() != cluster {
            self.endpoint.enter(cluster).map_err(|error| error.to_string())?;
            self.entered = true;
        }
        // A joining node knows the key but not the cluster id; see `admits`.
        self.endpoint.accept_joining(true);
        Ok(())
    }

    /// # Errors
    /// The new keys are unusable; the old ones stay in use.
    pub(crate) fn replace_keys(&mut self, keys: AuthKeys) -> Result<(), String> {
        self.endpoint.replace_keys(keys).map_err(|error| error.to_string())?;
        self.keyring.replace(self.endpoint.keys());
        Ok(())
    }

    /// The keys in use.
    pub(crate) fn keys(&self) -> &AuthKeys {
        self.endpoint.keys()
    }

    /// Which keys this node and the others hold.
    pub(crate) fn keyring(&self) -> &Keyring {
        &self.keyring
    }

    /// Call this after the core has handled a packet and before its replies are sent. Only an
    /// accepted packet proves the sender's address and keys.
    pub(crate) fn note_accepted(&mut self, origin: Origin, accepted: bool) {
        self.addresses.learn(&origin.node, origin.link, origin.from, accepted);
        self.answers = None;
        if accepted {
            self.keyring.note_accepted(&origin);
        } else {
            self.answers = Some(origin);
        }
    }

    /// Call this once the core's replies to that packet are sent.
    pub(crate) fn replies_sent(&mut self) {
        self.answers = None;
    }

    /// Binds these addresses, unless they are the current ones.
    fn rebind(&mut self, now: Time, wanted: Vec<Result<SocketAddr, String>>) {
        let same = self.links.len() == wanted.len()
            && self.links.iter().zip(&wanted).all(|(link, wanted)| link.wanted() == wanted);
        if same {
            return;
        }
        // Close all sockets first: the wildcard address and a specific one exclude each other.
        self.links = wanted.into_iter().map(Link::new).collect();
        self.bind_missing(now);
    }

    /// When [`Links::bind_missing`] is due.
    pub(crate) fn deadline(&self) -> Option<Time> {
        self.next_retry
    }

    /// Retries the links that could not be bound, because their address may exist by now.
    pub(crate) fn bind_missing(&mut self, now: Time) {
        self.next_retry = Link::bind_all(&mut self.links, now, &self.to_loop);
    }

    /// The report for `crm status --links`, with the rejections of both the wire and the core.
    pub(crate) fn report(&self, refused: &DroppedPackets) -> LinksReport {
        let by_wire = self.endpoint.rejects().iter().map(|(reject, n)| (reject.name(), n));
        let all = by_wire.chain(refused.reasons()).filter(|(_, count)| *count > 0);
        LinksReport {
            links: self.links.iter().zip(0u8..).map(|(link, number)| link.report(number)).collect(),
            rejected: all.map(|(reason, count)| (reason.to_owned(), count)).collect(),
            not_understood: self.not_understood,
            no_address: self.no_address,
        }
    }
}

fn counters(link: u8, address: String) -> LinkCounters {
    LinkCounters { link, address, ..LinkCounters::default() }
}

#[cfg(test)]
mod tests;
