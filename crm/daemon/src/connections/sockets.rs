//! The TCP connections of this machine's addresses.

use super::Connection;
use crm_linux::sock_diag::{self, CLOSED, OPEN, SocketId, dump};
use nix::libc;
use std::collections::BTreeMap;
use std::io;
use std::net::IpAddr;

/// The most sockets to abort with one message.
pub(super) const BATCH: usize = 128;

/// One socket of this machine.
#[derive(Clone, Copy, Debug)]
pub(super) struct TcpSocket {
    pub(super) connection: Connection,
    /// The other end may still wait for data.
    pub(super) is_open: bool,
    id: SocketId,
}

/// The sockets that have one of `addresses` as their local address. A busy server has many
/// more closed sockets than open ones, so they are listed only on request.
pub(super) fn list(
    addresses: &[IpAddr],
    with_closed: bool,
) -> io::Result<BTreeMap<IpAddr, Vec<TcpSocket>>> {
    let states = if with_closed { OPEN | CLOSED } else { OPEN };
    let mut found: BTreeMap<_, _> = addresses.iter().map(|it| (*it, Vec::new())).collect();
    let mut add = |sock_diag::TcpSocket { local, remote, is_open, id, .. }| {
        if let Some(sockets) = found.get_mut(&local.ip().to_canonical()) {
            let client = remote.ip().to_canonical();
            let connection = Connection { client, client_port: remote.port(), port: local.port() };
            sockets.push(TcpSocket { connection, is_open, id });
        }
    };
    if addresses.iter().any(IpAddr::is_ipv4) {
        dump(libc::AF_INET, states, &mut add)?;
    }
    // A server that listens on `::` has its IPv4 clients on IPv6 sockets.
    if !addresses.is_empty() {
        dump(libc::AF_INET6, states, &mut add)?;
    }
    Ok(found)
}

pub(super) fn abort(sockets: &[TcpSocket]) -> io::Result<()> {
    sock_diag::abort(sockets.iter().map(|socket| socket.id))
}
