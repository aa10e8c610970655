//! Finds the process that accepts connections to a local address, so that another server's reply is
//! never mistaken for ours. The kernel lists the listening sockets, and a process's descriptors
//! show which of them it holds.

use std::fs::File;
use std::io::{self, BufRead, BufReader, ErrorKind};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, ToSocketAddrs};

use crm_linux::sock_diag;
use nix::libc;

use crate::shared::procfs;

/// A listening socket.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Listener {
    inode: u64,
    /// The user that created it.
    uid: u32,
    /// `/proc/net/tcp6` does not show this.
    is_ipv6_only: bool,
}

/// The sockets that could receive a connection to this address. There are several only with
/// `SO_REUSEPORT`.
///
/// # Errors
/// The sockets cannot be listed.
pub(crate) fn at(address: SocketAddr) -> io::Result<Vec<Listener>> {
    let found: Vec<_> = all()?
        .into_iter()
        .filter_map(|(local, listener)| Some((rank(local, address)?, listener)))
        .collect();
    let best = found.iter().map(|(rank, _)| *rank).max();
    Ok(found.into_iter().filter(|(rank, _)| Some(*rank) == best).map(|(_, it)| it).collect())
}

/// All listening TCP sockets of this machine, with their addresses.
///
/// # Errors
/// The sockets cannot be listed.
pub(crate) fn all() -> io::Result<Vec<(SocketAddr, Listener)>> {
    // Reading `/proc/net/tcp` walks the whole connection table, which takes milliseconds.
    from_netlink().or_else(|_| from_tables())
}

fn from_netlink() -> io::Result<Vec<(SocketAddr, Listener)>> {
    let mut found = Vec::new();
    for family in [libc::AF_INET, libc::AF_INET6] {
        sock_diag::dump(family, sock_diag::LISTENING, |socket| {
            let sock_diag::TcpSocket { local, inode, uid, is_ipv6_only, .. } = socket;
            found.push((local, Listener { inode: inode.into(), uid, is_ipv6_only }));
        })?;
    }
    Ok(found)
}

fn from_tables() -> io::Result<Vec<(SocketAddr, Listener)>> {
    let mut found = Vec::new();
    for table in ["/proc/net/tcp", "/proc/net/tcp6"] {
        let file = match procfs::retry_on_shortage(|| File::open(table)) {
            Err(error) if error.kind() == ErrorKind::NotFound => continue,
            file => BufReader::new(file?),
        };
        for line in file.lines().skip(1) {
            // Listening sockets come first. Skip the connections, which may be many.
            let Some(listener) = parse(&line?) else { break };
            found.push(listener);
        }
    }
    Ok(found)
}

/// The first address of `HOST:PORT` that has a local listener.
pub(crate) fn first(text: &str) -> Option<(SocketAddr, Vec<Listener>)> {
    let mut addresses = text.to_socket_addrs().ok()?;
    addresses.find_map(|address| {
        at(address).ok().filter(|found| !found.is_empty()).map(|found| (address, found))
    })
}

/// Names the processes that hold these sockets, for messages.
pub(crate) fn describe(listeners: &[Listener]) -> String {
    let mut pids = procfs::pids().unwrap_or_default();
    pids.retain(|pid| listeners.iter().any(|listener| listener.is_held_by(*pid)));
    match pids.as_slice() {
        // The listener is in another pid namespace, or we lack permission.
        [] => "a server that cannot be seen from here".to_owned(),
        pids => procfs::describe_all(pids),
    }
}

impl Listener {
    /// Whether it would get a connection to `ip`, given that it is bound to `local`.
    pub(crate) fn accepts(&self, local: SocketAddr, ip: IpAddr) -> bool {
        rank(local, SocketAddr::new(ip, local.port())).is_some()
            && !(self.is_ipv6_only && ip.is_ipv4())
    }

    pub(crate) fn is_held_by(&self, pid: i32) -> bool {
        let directory = format!("/proc/{pid}/fd");
        let wanted = format!("socket:[{}]", self.inode);
        match procfs::names(&directory) {
            Ok(names) => names.into_iter().any(|name| {
                let link = procfs::link(std::path::Path::new(&directory).join(name));
                link.is_ok_and(|target| target.as_os_str() == wanted.as_str())
            }),
            // In a container, root may be unable to read other users' descriptors. Compare the uid.
            Err(error) if error.kind() == ErrorKind::PermissionDenied => {
                procfs::effective_uid(pid) == Some(self.uid)
            }
            Err(_) => false,
        }
    }
}

/// Parses a line of `/proc/net/tcp` or `tcp6`. `None` unless the socket is listening.
fn parse(line: &str) -> Option<(SocketAddr, Listener)> {
    let mut fields = line.split_ascii_whitespace().skip(1);
    let (address, port) = fields.next()?.split_once(':')?;
    if fields.nth(1)? != LISTENS {
        return None;
    }
    let words: Vec<[u8; 4]> = (0..address.len())
        .step_by(8)
        .map(|at| u32::from_str_radix(address.get(at..at + 8)?, 16).ok().map(u32::to_ne_bytes))
        .collect::<Option<_>>()?;
    let ip = match words.as_slice() {
        [word] => IpAddr::V4(Ipv4Addr::from(*word)),
        words => IpAddr::V6(Ipv6Addr::from(<[u8; 16]>::try_from(words.concat()).ok()?)),
    };
    let port = u16::from_str_radix(port, 16).ok()?;
    let uid = fields.nth(3)?.parse().ok()?;
    let inode = fields.nth(1)?.parse().ok()?;
    Some((SocketAddr::new(ip, port), Listener { inode, uid, is_ipv6_only: false }))
}

/// Ranks a listener as the kernel does: an exact address first, then the same address family.
fn rank(local: SocketAddr, wanted: SocketAddr) -> Option<(bool, bool)> {
    let is_exact = local.ip().to_canonical() == wanted.ip().to_canonical();
    let is_family = local.is_ipv4() == wanted.ip().to_canonical().is_ipv4();
    let serves_all = local.ip().is_unspecified() && (is_family || local.is_ipv6());
    (local.port() == wanted.port() && (is_exact || serves_all)).then_some((is_exact, is_family))
}

const LISTENS: &str = "0A";

#[cfg(test)]
mod tests {
    use super::*;
    use std::net::TcpListener;

    #[test]
    fn lines_of_the_kernel_are_read() {
        let line = "   0: 0100007F:0050 00000000:0000 0A 00000000:00000000 00:00000000 00000000    33        0 4711 1 0 100";
        let listener = Listener { inode: 4711, uid: 33, is_ipv6_only: false };
        assert_eq!(parse(line), Some(("127.0.0.1:80".parse().expect("address"), listener)));
        let line = "1: 00000000000000000000000001000000:01BB 00000000000000000000000000000000:0000 0A 0:0 00:0 0 0 0 5 1";
        let listener = Listener { inode: 5, uid: 0, is_ipv6_only: false };
        assert_eq!(parse(line), Some(("[::1]:443".parse().expect("address"), listener)));
        for other in
            ["", "0: x", "0: 0100007F:0050 0200007F:0050 01 0:0 00:0 0 0 0 5 1", "0: 1:2:3 4 0A"]
        {
            assert_eq!(parse(other), None, "{other:?}");
        }
    }

    #[test]
    fn i1_the_process_that_accepts_the_connection_is_found() {
        let me = i32::try_from(std::process::id()).expect("pid");
        let socket = TcpListener::bind("127.0.0.1:0").expect("a port");
        let address = socket.local_addr().expect("its address");
        let found = at(address).expect("seen");
        assert!(
            found.len() == 1 && found[0].is_held_by(me) && !found[0].is_held_by(1),
            "{found:?}"
        );
        assert!(
            first(&address.to_string())
                .is_some_and(|(_, it)| describe(&it).contains(&me.to_string()))
        );
        let beside = SocketAddr::new("127.0.0.2".parse().expect("address"), address.port());
        assert_eq!(at(beside).expect("seen"), []);
        drop(socket);
        assert_eq!(at(address).expect("seen"), []);
    }

    #[test]
    fn sock_diag_agrees_with_proc_net() {
        let sockets = ["127.0.0.1:0", "[::1]:0"].map(TcpListener::bind);
        for socket in sockets.iter().flatten() {
            let address = socket.local_addr().expect("its address");
            let [quick, slow] = [all(), from_tables()]
                .map(|found| found.expect("seen").into_iter().find(|(at, _)| *at == address))
                .map(|found| found.map(|(_, listener)| (listener.inode, listener.uid)));
            assert!(quick.is_some() && quick == slow, "{quick:?}, {slow:?}");
        }
    }

    #[test]
    fn an_exact_address_ranks_above_a_wildcard() {
        let of = |local: &str, wanted: &str| {
            rank(local.parse().expect("local"), wanted.parse().expect("wanted"))
        };
        let order = ["[::]:80", "0.0.0.0:80", "[::ffff:127.0.0.2]:80", "127.0.0.2:80"];
        let ranks = order.map(|local| of(local, "127.0.0.2:80"));
        assert!(ranks.is_sorted() && ranks[0].is_some(), "{ranks:?}");
        assert_eq!(of("0.0.0.0:80", "[::1]:80"), None);
        assert_eq!(of("0.0.0.0:81", "127.0.0.2:80"), None);
        assert_eq!(of("127.0.0.1:80", "127.0.0.2:80"), None);
    }
}
