//! Lists the IP addresses of this machine's network interfaces.

use nix::net::if_::InterfaceFlags;
use nix::sys::socket::SockaddrStorage;
use std::io;
use std::net::IpAddr;

/// One IPv4 or IPv6 address of an interface.
#[derive(Clone, Debug)]
pub struct InterfaceAddress {
    pub ip: IpAddr,
    pub netmask: Option<IpAddr>,
    /// The interface's name, or an alias such as `eth0:1`.
    pub label: String,
    pub flags: InterfaceFlags,
}

impl InterfaceAddress {
    /// The interface's name: `eth0` for the label `eth0:1`.
    pub fn interface(&self) -> &str {
        self.label.split(':').next().unwrap_or(&self.label)
    }

    /// Whether its interface has a carrier, and leads to other machines.
    pub fn is_connected(&self) -> bool {
        self.flags.contains(InterfaceFlags::IFF_RUNNING)
            && !self.flags.contains(InterfaceFlags::IFF_LOOPBACK)
    }
}

/// All addresses in the kernel's order, including loopback and interfaces that are down.
///
/// This can block: the kernel answers under a lock that a network driver may hold for long.
pub fn addresses() -> io::Result<Vec<InterfaceAddress>> {
    let mut addresses = Vec::new();
    for entry in nix::ifaddrs::getifaddrs()? {
        let Some(ip) = entry.address.and_then(ip_of) else { continue };
        let netmask = entry.netmask.and_then(ip_of);
        let (label, flags) = (entry.interface_name, entry.flags);
        addresses.push(InterfaceAddress { ip, netmask, label, flags });
    }
    Ok(addresses)
}

/// `None` for other address families, such as a hardware address.
fn ip_of(address: SockaddrStorage) -> Option<IpAddr> {
    match address.as_sockaddr_in() {
        Some(v4) => Some(v4.ip().into()),
        None => address.as_sockaddr_in6().map(|v6| v6.ip().into()),
    }
}
