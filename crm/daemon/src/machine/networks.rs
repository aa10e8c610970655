//! This machine's addresses, and their subnets.

use crm_linux::interfaces;
use serde::{Deserialize, Serialize};
use std::net::IpAddr;

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct OwnAddress {
    pub ip: IpAddr,
    pub prefix: u32,
    pub interface: String,
}

impl OwnAddress {
    pub fn is_neighbour(&self, ip: IpAddr) -> bool {
        common_bits(self.ip, ip) >= Some(self.prefix)
    }
}

pub fn own_addresses() -> Vec<OwnAddress> {
    let all = interfaces::addresses().into_iter().flatten().filter_map(|address| {
        let prefix = match address.netmask? {
            IpAddr::V4(mask) => mask.to_bits().count_ones(),
            IpAddr::V6(mask) => mask.to_bits().count_ones(),
        };
        Some(OwnAddress { ip: address.ip, prefix, interface: address.interface().to_owned() })
    });
    all.collect()
}

/// The addresses that another machine could use, for a message.
pub fn listed(addresses: &[OwnAddress]) -> String {
    let usable = addresses.iter().filter(|it| match it.ip {
        IpAddr::V4(ip) => !ip.is_loopback(),
        IpAddr::V6(ip) => !ip.is_loopback() && !ip.is_unicast_link_local(),
    });
    let all = Vec::from_iter(usable.take(6).map(|it| format!("{}/{}", it.ip, it.prefix)));
    if all.is_empty() { "no address".to_owned() } else { all.join(", ") }
}

/// The interface of the default route for IPv4.
pub fn default_interface() -> Option<String> {
    super::text_of("/proc/net/route").lines().find_map(|line| {
        let mut words = line.split_whitespace();
        words.next().filter(|_| words.next() == Some("00000000")).map(str::to_owned)
    })
}

/// The length of the common prefix. `None` for different families.
pub fn common_bits(one: IpAddr, other: IpAddr) -> Option<u32> {
    match (one, other) {
        (IpAddr::V4(a), IpAddr::V4(b)) => Some((a.to_bits() ^ b.to_bits()).leading_zeros()),
        (IpAddr::V6(a), IpAddr::V6(b)) => Some((a.to_bits() ^ b.to_bits()).leading_zeros()),
        _ => None,
    }
}
