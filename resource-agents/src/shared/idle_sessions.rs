//! The `drain` action of a database: it ends the idle sessions of the group's addresses.

use crate::contract::{Call, Failure, Outcome};
use crm_linux::sock_diag;
use std::net::{IpAddr, SocketAddr};
use std::time::{Duration, Instant};

/// InnoDB renews its list of transactions only if nobody has read it for 100 ms.
const PAUSE: Duration = Duration::from_millis(120);
/// At first, a client that only pauses between two statements gets time to finish by itself.
const LONG_IDLE: Duration = Duration::from_secs(1);
const SHORT_IDLE: Duration = Duration::from_millis(100);
/// Keeps a statement short. The others follow in the next rounds.
const CLIENTS_MAX: usize = 2000;

/// Repeats `close` until no client is left. It gets the clients, and for how many milliseconds a
/// session must have been idle.
pub(crate) fn drain(call: &Call, close: impl Fn(&[SocketAddr], u128) -> Outcome) -> Outcome {
    let (begun, deadline) = (Instant::now(), call.context.deadline);
    let patience = LONG_IDLE.min(deadline.remaining() / 2);
    while deadline.remaining() > PAUSE * 2 {
        let mut clients = clients_of(&call.context.client_addresses)
            .map_err(|error| Failure::system("cannot list the connections", &error))?;
        if clients.is_empty() {
            break;
        }
        clients.truncate(CLIENTS_MAX);
        close(
            &clients,
            if begun.elapsed() < patience { LONG_IDLE } else { SHORT_IDLE }.as_millis(),
        )?;
        std::thread::sleep(PAUSE);
    }
    Ok(())
}

/// The other ends of the open TCP connections of these local addresses.
///
/// # Errors
/// The kernel does not list its sockets.
pub fn clients_of(addresses: &[IpAddr]) -> std::io::Result<Vec<SocketAddr>> {
    let mut clients = Vec::new();
    for family in [nix::libc::AF_INET, nix::libc::AF_INET6] {
        sock_diag::dump(family, sock_diag::OPEN, |socket| {
            if addresses.contains(&socket.local.ip().to_canonical()) {
                clients
                    .push(SocketAddr::new(socket.remote.ip().to_canonical(), socket.remote.port()));
            }
        })?;
    }
    Ok(clients)
}
