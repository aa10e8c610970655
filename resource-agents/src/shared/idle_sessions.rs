//! The `drain` action of a database: it ends the idle sessions of the group's addresses, and lasts
//! for as long as others are left.

use crate::contract::{Call, Failure, Outcome};
use crm_linux::sock_diag;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

/// The attribute with the client ports of the sessions that are left at the deadline.
pub const OPEN_SESSIONS: &str = "open_sessions";

/// InnoDB renews its list of transactions only if it has not been read for 100 ms.
const PAUSE: Duration = Duration::from_millis(120);
/// At first, a client that only pauses between two statements gets time to finish by itself.
const LONG_IDLE: Duration = Duration::from_secs(1);
const SHORT_IDLE: Duration = Duration::from_millis(100);
/// Keeps the attribute short, and a statement within the 128 KiB of an argument. The others follow
/// in the next rounds.
const CLIENTS_MAX: usize = 2000;

/// One round of a drain.
pub(crate) struct Round {
    /// The other ends of the connections of the group's addresses.
    pub(crate) clients: Vec<SocketAddr>,
    /// The clients that have been quiet for `idle`.
    pub(crate) quiet: Vec<SocketAddr>,
    pub(crate) idle: Duration,
}

/// Repeats `close` until no session is left. It ends the idle sessions, and prints the client port
/// of each other one on a line.
pub(crate) fn drain(call: &Call, close: impl Fn(&Round) -> Result<String, Failure>) -> Outcome {
    let (begun, deadline) = (Instant::now(), call.context.deadline);
    let patience = LONG_IDLE.min(deadline.remaining() / 2);
    let mut left = None;
    loop {
        let idle = if begun.elapsed() < patience { LONG_IDLE } else { SHORT_IDLE };
        let (round, has_more) = next_round(call, idle)?;
        if round.clients.is_empty() {
            return Ok(());
        }

        let is_over = || deadline.remaining() <= PAUSE * 2;
        match close(&round) {
            Ok(ports) if ports.trim().is_empty() && !has_more => return Ok(()),
            Ok(ports) => left = Some(ports),
            // The last round may not end in time.
            Err(_) if is_over() && left.is_some() => {}
            Err(failure) => return Err(failure),
        }
        if let Some(left) = left.as_ref().filter(|_| is_over()) {
            let ports = Vec::from_iter(left.split_whitespace());
            call.channel.attribute(OPEN_SESSIONS, ports.join(" "));
            return Ok(());
        }
        std::thread::sleep(PAUSE);
    }
}

/// Prepares the next round. The flag is true if some clients were left out.
fn next_round(call: &Call, idle: Duration) -> Result<(Round, bool), Failure> {
    let sockets = sock_diag::connections_of(&call.context.client_addresses)
        .map_err(|error| Failure::system("cannot list the connections", &error))?;

    let mut round = Round { clients: Vec::new(), quiet: Vec::new(), idle };
    for socket in sockets.iter().take(CLIENTS_MAX) {
        let client = SocketAddr::new(socket.remote.ip().to_canonical(), socket.remote.port());
        round.clients.push(client);
        round.quiet.extend((socket.traffic.quiet_for() >= idle).then_some(client));
    }
    Ok((round, sockets.len() > CLIENTS_MAX))
}
