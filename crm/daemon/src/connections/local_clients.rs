//! IPv6 clients that run on the node to which their server's address has moved.
//!
//! A tickle ACK does not reset them. The kernel keeps such a socket's route to the former owner,
//! so the answer goes there. Their sockets are aborted instead.

use super::{Connection, sockets};
use crm_linux::interfaces;
use std::collections::BTreeSet;
use std::io;
use std::net::IpAddr;

/// Aborts the client's socket of each connection whose client is on this machine, and whose server
/// is not.
pub(super) fn abort(address: IpAddr, connections: &[Connection]) -> io::Result<()> {
    if address.is_ipv4() || connections.is_empty() {
        return Ok(());
    }
    let own = own_addresses()?;
    let mut former: BTreeSet<_> =
        connections.iter().filter(|it| own.contains(&it.client)).collect();
    if former.is_empty() {
        return Ok(());
    }
    let sockets = sockets::list(&Vec::from_iter(own), false)?;
    // A listed connection may have been closed long ago, and its ports be in use again.
    for served in sockets.get(&address).into_iter().flatten() {
        former.remove(&served.connection);
    }
    let stale = sockets.iter().flat_map(|(client, sockets)| {
        sockets.iter().filter(|socket| {
            let Connection { client: server, client_port: port, port: client_port } =
                socket.connection;
            server == address && former.contains(&Connection { client: *client, client_port, port })
        })
    });
    let stale: Vec<_> = stale.copied().collect();
    stale.chunks(sockets::BATCH).try_for_each(sockets::abort)
}

/// The addresses of this machine's interfaces.
pub(super) fn own_addresses() -> io::Result<BTreeSet<IpAddr>> {
    Ok(interfaces::addresses()?.iter().map(|address| address.ip).collect())
}
