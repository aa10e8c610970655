//! Finds out whether clients can reach a running server at their addresses. If they cannot, that is
//! an outage, although neither a restart nor a move would help. If something may forward their
//! connections, it is only a risk.

use std::io::{self, ErrorKind};
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::time::Duration;

use crm_linux::interfaces;
use socket2::{Domain, Socket, Type};

use super::listener;
use crate::contract::Call;

/// A connection within this machine is made or refused at once.
const TIMEOUT: Duration = Duration::from_millis(200);
/// Where clients look for the servers of the built-in agents.
const USUAL_PORTS: [u16; 6] = [80, 443, 445, 3306, 5432, 8080];
/// SSH, SMTP, DNS, rpcbind, LLMNR and `crm web`. Many machines have them, and they are no proxies.
const UNRELATED_PORTS: [u16; 6] = [22, 25, 53, 111, 5355, 7790];

/// Reports a server that does not listen at the clients' addresses. `setting` names the setting
/// that selects the server's addresses.
pub(crate) fn report(call: &Call, setting: &str) {
    let wanted = &call.context.client_addresses;
    let Some(pid) = call.channel.watched_process().filter(|_| !wanted.is_empty()) else { return };
    let Ok(all) = listener::all() else { return };

    let own = all.iter().filter(|(_, listener)| listener.is_held_by(pid));
    let own = Vec::from_iter(own.map(|(local, _)| *local));
    // Only a database answers its check without TCP. Any other process is a wrapper.
    if own.is_empty() && call.parameters.text("datadir").is_none() {
        return;
    }

    // Whoever else has the server's port at the clients' address is taken for its proxy.
    let ports = Vec::from_iter(own.iter().map(SocketAddr::port));
    let is_served = |ip: &IpAddr| {
        all.iter().any(|(local, it)| ports.contains(&local.port()) && it.accepts(*local, *ip))
    };
    let (served, unserved): (Vec<IpAddr>, Vec<IpAddr>) =
        wanted.iter().copied().partition(is_served);

    // A further address of the same family may be meant for something else.
    let lacks_family = |ip: &&IpAddr| served.iter().all(|other| other.is_ipv4() != ip.is_ipv4());
    let Some(ip) = unserved.iter().find(lacks_family) else { return };
    let why = match own.iter().min() {
        Some(local) => format!("the server listens at {local}, not at {ip}; see {setting}"),
        None => format!("the server has no TCP port, so it does not listen at {ip}"),
    };

    let doubt = match served.first() {
        Some(other) => Some(format!("its clients may all use {other}")),
        None => unserved.iter().find_map(|ip| possible_detour(*ip, &ports)),
    };
    match doubt {
        None => call.channel.attribute("frozen", why),
        // A known fault matters more than a suspicion.
        Some(_) if call.channel.is_degraded() => {}
        Some(doubt) => call.channel.attribute("degraded", doubtful(&why, &doubt)),
    }
}

/// The warning about a server that its clients may still reach.
pub(crate) fn doubtful(why: &str, doubt: &str) -> String {
    format!("{why}; {doubt}. If that is intended, give the address a `check`")
}

/// How clients at `ip` might reach a server that has these ports at other addresses. `None` if
/// their connections are refused.
pub(crate) fn possible_detour(ip: IpAddr, server_ports: &[u16]) -> Option<String> {
    // A connection would leave this machine.
    if !is_on_this_node(ip) {
        return Some("that address is not up yet".to_owned());
    }

    // A proxy gets no test connections. They would reach the server from the proxy's address, and
    // MariaDB blocks an address after 100 connections without a login.
    let all = listener::all().unwrap_or_default();
    let others = all.iter().filter(|(local, listener)| listener.accepts(*local, ip));
    let ports = others.map(|(local, _)| local.port()).filter(|it| !UNRELATED_PORTS.contains(it));
    if let Some(port) = ports.min_by_key(|port| (!USUAL_PORTS.contains(port), *port)) {
        return Some(format!("a proxy at {} may forward its clients", SocketAddr::new(ip, port)));
    }

    // Address translation needs no listener.
    let mut addresses = server_ports.iter().chain(&USUAL_PORTS).map(|it| SocketAddr::new(ip, *it));
    if let Some(address) = addresses.find(|address| !is_refused(*address)) {
        return Some(format!("a firewall rule for {address} may forward its clients"));
    }
    (ip.is_ipv4() && routes_to_loopback())
        .then(|| "`route_localnet` is set, so a firewall rule may forward its clients".to_owned())
}

fn is_refused(address: SocketAddr) -> bool {
    connect(address).is_err_and(|error| error.kind() == ErrorKind::ConnectionRefused)
}

fn connect(address: SocketAddr) -> io::Result<()> {
    let socket = Socket::new(Domain::for_address(address), Type::STREAM, None)?;
    // MariaDB never blocks the loopback address. With IPv6, no answer would get back to it.
    if address.is_ipv4() {
        socket.bind(&SocketAddr::from((Ipv4Addr::LOCALHOST, 0)).into())?;
    }
    socket.connect_timeout(&address.into(), TIMEOUT)
}

/// Whether connections from other machines can be translated to a loopback address. A local
/// connection does not pass the rules that do it.
fn routes_to_loopback() -> bool {
    let interfaces = std::fs::read_dir("/proc/sys/net/ipv4/conf").into_iter().flatten().flatten();
    let mut settings = interfaces.map(|interface| interface.path().join("route_localnet"));
    settings.any(|file| std::fs::read_to_string(file).is_ok_and(|value| value.trim() == "1"))
}

pub(crate) fn is_on_this_node(ip: IpAddr) -> bool {
    interfaces::addresses().unwrap_or_default().iter().any(|address| address.ip == ip)
}
