//! All use of rtnetlink: reads links, addresses, routes and neighbours, and changes addresses.

use std::future::ready;
use std::net::IpAddr;

use futures_util::{Stream, StreamExt, TryStreamExt};
use nix::errno::Errno;
use rtnetlink::packet_route::AddressFamily;
use rtnetlink::packet_route::address::{
    AddressAttribute, AddressCacheInfo, AddressFlags, AddressHeaderFlags, AddressMessage,
};
use rtnetlink::packet_route::link::{
    LinkAttribute, LinkExtMask, LinkFlags, LinkLayerType, LinkMessage, Prop,
};
use rtnetlink::packet_route::neighbour::{NeighbourAddress, NeighbourAttribute, NeighbourMessage};
use rtnetlink::packet_route::route::{RouteAddress, RouteAttribute, RouteMessage, RouteVia};
use rtnetlink::proto::NetlinkProtoError;
use rtnetlink::{Error, Handle, RouteMessageBuilder};

use super::{interface_choice, sysctl};
use crate::contract::{Exit, Failure};

/// How often a list is requested while the kernel says that it changed during the reading.
const DUMP_ATTEMPTS: u32 = 100;

/// One interface.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Link {
    pub(crate) index: u32,
    pub(crate) name: String,
    pub(crate) other_names: Vec<String>,
    pub(crate) up: bool,
    pub(crate) carrier: bool,
    /// How often the carrier has come or gone. Setting the interface down counts too.
    pub(crate) carrier_changes: u32,
    pub(crate) mac: Option<[u8; 6]>,
    /// The interface is Ethernet and does not have the NOARP flag.
    pub(crate) has_neighbours: bool,
    /// The interface is `lo`.
    pub(crate) loopback: bool,
}

impl Link {
    pub(crate) fn works(&self) -> bool {
        self.up && self.carrier
    }
}

/// One address on one interface.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct AssignedAddress {
    pub(crate) index: u32,
    pub(crate) ip: IpAddr,
    pub(crate) prefix: u8,
    /// The remote end, for `address add IP peer OTHER`. The kernel treats it as part of the
    /// address.
    pub(crate) peer: Option<IpAddr>,
    /// The kernel's duplicate address detection failed, so it does not use the address.
    pub(crate) refused: bool,
    /// IPv4: an earlier address of the interface has the same network.
    pub(crate) secondary: bool,
    /// IPv6: the address is deprecated. IPv4: the address has no route of its own.
    pub(crate) yields: bool,
    /// When it was added, in hundredths of a second since the boot.
    pub(crate) created: u32,
}

impl AssignedAddress {
    pub(crate) fn new(index: u32, ip: IpAddr, prefix: u8) -> AssignedAddress {
        let (refused, secondary, yields) = (false, false, false);
        AssignedAddress { index, ip, prefix, peer: None, refused, secondary, yields, created: 0 }
    }
}

/// One route without a gateway.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Route {
    pub(crate) index: u32,
    pub(crate) destination: IpAddr,
    pub(crate) prefix: u8,
}

/// A machine whose hardware address the kernel has learnt.
#[derive(Debug)]
pub(crate) struct Neighbour {
    pub(crate) index: u32,
    pub(crate) ip: IpAddr,
    pub(crate) mac: [u8; 6],
}

/// The kernel's network configuration at one moment.
#[derive(Debug, Default)]
pub(crate) struct Snapshot {
    pub(crate) links: Vec<Link>,
    pub(crate) addresses: Vec<AssignedAddress>,
    pub(crate) routes: Vec<Route>,
    /// An address that is only on `lo` is not visible to other machines.
    pub(crate) hides_loopback: bool,
}

impl Snapshot {
    pub(crate) fn link(&self, index: u32) -> Option<&Link> {
        self.links.iter().find(|link| link.index == index)
    }

    /// The interface of this name or alternative name.
    pub(crate) fn link_by_name(&self, name: &str) -> Option<&Link> {
        self.links
            .iter()
            .find(|link| link.name == name || link.other_names.iter().any(|other| other == name))
    }

    pub(crate) fn name(&self, index: u32) -> &str {
        self.link(index).map_or("an interface that has gone", |link| &link.name)
    }
}

/// Access to the kernel's network configuration. It exists only inside its event loop.
pub(crate) struct Netlink(());

impl Netlink {
    /// Runs `work` in an event loop, whose end closes all sockets.
    pub(crate) fn with<T>(
        work: impl AsyncFnOnce(Netlink) -> Result<T, Failure>,
    ) -> Result<T, Failure> {
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_io()
            .build()
            .map_err(|error| Failure::system("cannot set up the event loop", &error))?;
        runtime.block_on(work(Netlink(())))
    }

    /// Each request has a socket of its own, because an unfinished dump blocks its socket.
    fn connect(&self) -> Result<Handle, Failure> {
        let (connection, handle, _) = rtnetlink::new_connection()
            .map_err(|error| Failure::system("cannot open a netlink socket", &error))?;
        tokio::spawn(connection);
        Ok(handle)
    }

    /// Reads a whole list. It starts again if another program changes the list meanwhile, and
    /// leaves out entries that cannot be decoded: those of other programs must not fail ours.
    async fn dump<T, Entries: Stream<Item = Result<T, Error>>>(
        &self,
        what: &str,
        request: impl Fn(Handle) -> Entries,
    ) -> Result<Vec<T>, Failure> {
        let mut attempts = 1;
        loop {
            let entries = request(self.connect()?)
                .filter(|entry| ready(!entry.as_ref().is_err_and(is_undecodable)));
            match entries.try_collect().await {
                Err(Error::IncompleteDump) if attempts < DUMP_ATTEMPTS => attempts += 1,
                result => return result.map_err(|e| failure(&format!("cannot list {what}"), &e)),
            }
        }
    }

    /// Reads everything that is relevant to this address.
    pub(crate) async fn snapshot(&self, ip: IpAddr) -> Result<Snapshot, Failure> {
        let links = self.links().await?;
        let addresses = self.addresses(ip).await?;

        // Read the routes only if necessary: there may be a million.
        let routes = if interface_choice::networks_of_addresses(ip, &addresses).is_empty() {
            self.routes(family(ip)).await?
        } else {
            Vec::new()
        };
        let on_loopback = |held: &AssignedAddress| {
            held.ip == ip && links.iter().any(|link| link.index == held.index && link.loopback)
        };
        let hides_loopback = addresses.iter().any(on_loopback)
            && links
                .iter()
                .filter(|link| link.has_neighbours)
                .all(|link| sysctl::answers_only_own_addresses(ip, link));
        Ok(Snapshot { links, addresses, routes, hides_loopback })
    }

    pub(crate) async fn links(&self) -> Result<Vec<Link>, Failure> {
        // Skip the statistics, which we do not use and which are most of the reply.
        let request = |handle: Handle| {
            let all = handle.link().dump();
            all.set_filter_mask(AddressFamily::Unspec, LinkExtMask::SkipStats).execute()
        };
        let links = self.dump("interfaces", request).await?;
        Ok(links.iter().map(read_link).collect())
    }

    /// All addresses of the same family as `ip`.
    pub(crate) async fn addresses(&self, ip: IpAddr) -> Result<Vec<AssignedAddress>, Failure> {
        let request = |handle: Handle| handle.address().dump().match_family(family(ip)).execute();
        let addresses = self.dump("addresses", request).await?;
        Ok(addresses.iter().filter_map(read_address).collect())
    }

    /// This address on this interface, if it can be found.
    pub(crate) async fn find_address(&self, index: u32, ip: IpAddr) -> Option<AssignedAddress> {
        let all = self.addresses(ip).await.ok()?;
        all.into_iter().find(|held| held.index == index && held.ip == ip)
    }

    async fn routes(&self, family: AddressFamily) -> Result<Vec<Route>, Failure> {
        let request = |handle: Handle| handle.route().dump().match_family(family).execute();
        let routes = self.dump("routes", request).await?;
        Ok(routes.iter().filter_map(read_route).collect())
    }

    /// The interface and the router through which the kernel would send to `ip`.
    pub(crate) async fn router_to(&self, ip: IpAddr) -> Option<(u32, IpAddr)> {
        let length = if ip.is_ipv4() { 32 } else { 128 };
        let wanted = RouteMessageBuilder::<IpAddr>::new().destination_prefix(ip, length).build();
        let answers = self.connect().ok()?.route().lookup(wanted).ok()?.execute();
        let route = std::pin::pin!(answers).next().await?.ok()?;

        let (mut index, mut router) = (None, None);
        for attribute in route.attributes {
            match attribute {
                RouteAttribute::Oif(number) => index = Some(number),
                RouteAttribute::Gateway(RouteAddress::Inet(ip)) => router = Some(IpAddr::V4(ip)),
                RouteAttribute::Gateway(RouteAddress::Inet6(ip))
                | RouteAttribute::Via(RouteVia::Inet6(ip)) => router = Some(IpAddr::V6(ip)),
                _ => {}
            }
        }
        index.zip(router)
    }

    pub(crate) async fn neighbours(&self) -> Result<Vec<Neighbour>, Failure> {
        let request = |handle: Handle| handle.neighbour().dump().execute();
        Ok(self.dump("neighbours", request).await?.iter().filter_map(read_neighbour).collect())
    }

    /// Adds or replaces the address. Skips the kernel's slow IPv6 duplicate address detection,
    /// because the agent has done its own. For `yields`, see `source_address.rs`.
    pub(crate) async fn add(
        &self,
        index: u32,
        ip: IpAddr,
        prefix: u8,
        yields: bool,
    ) -> Result<(), Failure> {
        let mut request = self.connect()?.address().replace_ip(index, ip, prefix);
        if ip.is_ipv6() {
            let message = request.message_mut();
            message.header.flags |= AddressHeaderFlags::NoDad;
            message.attributes.push(AddressAttribute::Flags(AddressFlags::NoDad));
            if yields {
                let mut lifetimes = AddressCacheInfo::default();
                lifetimes.ifa_valid = u32::MAX;
                message.attributes.push(AddressAttribute::CacheInfo(lifetimes));
            }
        } else if yields {
            let flags = AddressAttribute::Flags(AddressFlags::NoPrefixRoute);
            request.message_mut().attributes.push(flags);
        }
        request
            .execute()
            .await
            .map_err(|error| failure(&format!("cannot add {ip}/{prefix}"), &error))
    }

    /// Removes exactly this address, and succeeds if the kernel does not have it. That could also
    /// mean that we described it wrongly, so the caller must verify the result.
    pub(crate) async fn remove(&self, held: &AssignedAddress) -> Result<(), Failure> {
        let mut message = AddressMessage::default();
        message.header.family = family(held.ip);
        message.header.index = held.index;
        message.header.prefix_len = held.prefix;
        message.attributes.push(AddressAttribute::Local(held.ip));
        message.attributes.push(AddressAttribute::Address(held.peer.unwrap_or(held.ip)));
        match self.connect()?.address().del(message).execute().await {
            Err(error) if !is_absent(&error) => {
                Err(failure(&format!("cannot remove {}/{}", held.ip, held.prefix), &error))
            }
            _ => Ok(()),
        }
    }
}

fn family(ip: IpAddr) -> AddressFamily {
    if ip.is_ipv4() { AddressFamily::Inet } else { AddressFamily::Inet6 }
}

fn read_link(message: &LinkMessage) -> Link {
    let flags = message.header.flags;
    let mut link = Link {
        index: message.header.index,
        name: String::new(),
        other_names: Vec::new(),
        up: flags.contains(LinkFlags::Up),
        carrier: flags.contains(LinkFlags::LowerUp),
        carrier_changes: 0,
        mac: None,
        has_neighbours: message.header.link_layer_type == LinkLayerType::Ether
            && !flags.contains(LinkFlags::NoArp),
        loopback: flags.contains(LinkFlags::Loopback),
    };
    for attribute in &message.attributes {
        match attribute {
            LinkAttribute::IfName(name) => link.name.clone_from(name),
            LinkAttribute::Address(bytes) => link.mac = bytes.as_slice().try_into().ok(),
            LinkAttribute::CarrierChanges(count) => link.carrier_changes = *count,
            LinkAttribute::PropList(names) => {
                for name in names {
                    if let Prop::AltIfName(name) = name {
                        link.other_names.push(name.clone());
                    }
                }
            }
            _ => {}
        }
    }
    link
}

fn read_address(message: &AddressMessage) -> Option<AssignedAddress> {
    let mut local = None;
    let mut address = None;
    let mut flags = AddressFlags::from_bits_retain(message.header.flags.bits().into());
    let mut created = 0;
    for attribute in &message.attributes {
        match attribute {
            AddressAttribute::Local(ip) => local = Some(*ip),
            AddressAttribute::Address(ip) => address = Some(*ip),
            AddressAttribute::Flags(all) => flags |= *all,
            AddressAttribute::CacheInfo(times) => created = times.cstamp,
            _ => {}
        }
    }
    // On point-to-point links `Address` is the other end.
    let ip = local.or(address)?;
    let yields = if ip.is_ipv4() { AddressFlags::NoPrefixRoute } else { AddressFlags::Deprecated };
    Some(AssignedAddress {
        peer: address.filter(|other| *other != ip),
        refused: flags.contains(AddressFlags::DadFailed),
        secondary: ip.is_ipv4() && flags.contains(AddressFlags::Secondary),
        yields: flags.contains(yields),
        created,
        ..AssignedAddress::new(message.header.index, ip, message.header.prefix_len)
    })
}

fn read_route(message: &RouteMessage) -> Option<Route> {
    let mut index = None;
    let mut destination = None;
    let mut table = u32::from(message.header.table);
    for attribute in &message.attributes {
        match attribute {
            RouteAttribute::Gateway(_) | RouteAttribute::Via(_) => return None,
            RouteAttribute::Oif(number) => index = Some(*number),
            RouteAttribute::Table(number) => table = *number,
            RouteAttribute::Destination(RouteAddress::Inet(ip)) => {
                destination = Some(IpAddr::V4(*ip));
            }
            RouteAttribute::Destination(RouteAddress::Inet6(ip)) => {
                destination = Some(IpAddr::V6(*ip));
            }
            _ => {}
        }
    }
    let destination = destination?;
    let link_local = matches!(destination, IpAddr::V6(ip) if ip.is_unicast_link_local());
    (table == MAIN_TABLE && !link_local && !destination.is_multicast()).then_some(())?;
    Some(Route { index: index?, destination, prefix: message.header.destination_prefix_length })
}

/// `None` for an entry that is unresolved, or stands for a broadcast or multicast address.
fn read_neighbour(message: &NeighbourMessage) -> Option<Neighbour> {
    let (mut ip, mut mac) = (None, None);
    for attribute in &message.attributes {
        match attribute {
            NeighbourAttribute::Destination(NeighbourAddress::Inet(it)) => ip = Some((*it).into()),
            NeighbourAttribute::Destination(NeighbourAddress::Inet6(it)) => ip = Some((*it).into()),
            NeighbourAttribute::LinkLayerAddress(bytes) => {
                mac = <[u8; 6]>::try_from(bytes.as_slice()).ok();
            }
            _ => {}
        }
    }
    let mac = mac.filter(|mac| mac[0] & 1 == 0)?;
    Some(Neighbour { index: message.header.ifindex, ip: ip?, mac })
}

fn is_undecodable(error: &Error) -> bool {
    matches!(error, Error::NetlinkProtoError(NetlinkProtoError::MalformedMessage { .. }))
}

/// The kernel has no such address, or no such interface any more.
fn is_absent(error: &Error) -> bool {
    code(error).is_some_and(|code| code == -99 || code == -19)
}

fn code(error: &Error) -> Option<i32> {
    match error {
        Error::NetlinkError(message) => Some(message.code),
        _ => None,
    }
}

fn failure(what: &str, error: &Error) -> Failure {
    match code(error).map(|code| std::io::Error::from_raw_os_error(-code)) {
        Some(error) => refused(what, &error, "CAP_NET_ADMIN"),
        None => Failure::generic(format!("{what}: {error}")),
    }
}

/// Converts the error of a call that needs `capability`.
pub(crate) fn refused(what: &str, error: &std::io::Error, capability: &str) -> Failure {
    match error.raw_os_error().map(Errno::from_raw) {
        // EACCES has other causes: a security module, or a setting of the interface.
        Some(Errno::EPERM) => {
            Failure::new(Exit::Permission, format!("{what}: {error}; the agent needs {capability}"))
        }
        Some(Errno::ENODEV | Errno::ENXIO | Errno::ENETDOWN) => {
            Failure::generic(format!("{what}: the interface has just gone down or vanished"))
                .outside()
        }
        _ => Failure::system(what, error),
    }
}

const MAIN_TABLE: u32 = 254;
