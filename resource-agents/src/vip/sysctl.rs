//! What the kernel is told of an interface by `/proc/sys/net`, in this network namespace.

use std::net::IpAddr;
use std::path::PathBuf;
use std::{fs, io};

use super::netlink::Link;
use crate::procfs;

/// Whether the machine passes on what comes in by this interface: to its neighbours it is a router then.
pub(crate) fn forwards(interface: &str, ip: IpAddr) -> bool {
    number(ip, interface, "forwarding") > 0
}

/// Whether the machine keeps an address on one interface from who asks for it on another. For IPv6 it always does.
pub(crate) fn hides(ip: IpAddr, asked_on: &Link) -> bool {
    ip.is_ipv6() || all_or(ip, &asked_on.name, "arp_ignore") > 0
}

/// Keeps the other addresses of a network when its first one is removed. The setting stays: an agent that removes another one at the same
/// time relies on it too.
pub(crate) fn keep_others(interface: &str, ip: IpAddr) -> io::Result<()> {
    if all_or(ip, interface, PROMOTE) > 0 {
        return Ok(());
    }
    fs::write(path(ip, interface, PROMOTE), "1")
}

fn all_or(ip: IpAddr, interface: &str, name: &str) -> u32 {
    number(ip, "all", name).max(number(ip, interface, name))
}

/// 0 where there is no such setting: what the kernel does by itself.
fn number(ip: IpAddr, interface: &str, name: &str) -> u32 {
    let text = procfs::read(path(ip, interface, name)).unwrap_or_default();
    text.trim().parse().unwrap_or(0)
}

fn path(ip: IpAddr, interface: &str, name: &str) -> PathBuf {
    let family = if ip.is_ipv4() { "ipv4" } else { "ipv6" };
    ["/proc/sys/net", family, "conf", interface, name].iter().collect()
}

const PROMOTE: &str = "promote_secondaries";
