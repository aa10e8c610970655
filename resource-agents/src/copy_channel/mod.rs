//! A TLS connection over which one node's agent sends a copy of a database to another's.
//!
//! The receiver asks through the two daemons, and so over the cluster's authenticated links. The
//! sender then listens for one connection. Each side makes a key for this connection alone, and
//! only the public halves travel, so a replayed request opens the port for nobody.

mod frames;
mod keys;
mod request;

use std::io::{self, Write};
use std::net::{IpAddr, SocketAddr, TcpListener, TcpStream};
use std::os::fd::AsFd;
use std::sync::{Arc, mpsc};
use std::time::Duration;

use nix::poll::{PollFd, PollFlags, poll};
use rustls::{ClientConnection, ServerConfig, ServerConnection, StreamOwned};
use serde::{Deserialize, Serialize};
use socket2::{Domain, Socket, Type};

use crate::contract::deadline::Deadline;
use crate::contract::{Context, Failure};
pub(crate) use frames::{Frame, MAX_DATA_BYTES};
use keys::OneTimeKey;

/// The action that the sender's daemon calls. It reads an [`Order`], and prints an [`Answer`].
pub const SEND_COPY: &str = "send-copy";

/// How long the sender listens.
const LISTEN_TIME: Duration = Duration::from_secs(6);
const CONNECT_TIME: Duration = Duration::from_secs(4);
/// The sender says something every second, so this much silence means that it is gone.
const SILENCE_MAX: Duration = Duration::from_secs(20);
/// How long the sender waits for a receiver that stops its server, or whose disk stalls.
const RECEIVER_TIME: Duration = Duration::from_secs(120);
const HANDSHAKES_MAX: usize = 64;

/// What the receiver sends to the sender's daemon.
#[derive(Debug, Serialize, Deserialize)]
pub struct Request {
    pub service: String,
    pub key: Vec<u8>,
}

/// What that daemon tells its agent.
#[derive(Debug, Serialize, Deserialize)]
pub struct Order {
    pub listen_at: SocketAddr,
    pub receivers_key: Vec<u8>,
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Answer {
    Listening {
        address: SocketAddr,
        key: Vec<u8>,
    },
    /// Another connection is being set up, or another program has the port.
    PortInUse(SocketAddr),
    Refused(String),
}

/// Why the receiver has no connection.
pub(crate) enum OpenError {
    /// The sender's daemon is silent or too old, which the status shows anyway.
    Unanswered(String),
    Failed(String),
}

pub(crate) type Receiver = StreamOwned<ClientConnection, TcpStream>;
pub(crate) type Sender = StreamOwned<ServerConnection, TcpStream>;

/// Connects to the agent of the same service on another node.
pub(crate) fn open(context: &Context, node: &str) -> Result<Receiver, OpenError> {
    let failed = |error: io::Error| OpenError::Failed(format!("TLS with {node} failed: {error}"));
    let own = OneTimeKey::new().map_err(failed)?;
    let request = Request { service: context.group.clone(), key: own.public() };
    let (address, key) = request::until_listening(context, node, &request)?;

    let link = context.roles.link_of(&context.node).ok().and_then(|it| it.parse().ok());
    let socket = connect(link, address).map_err(|error| {
        let port = address.port();
        OpenError::Failed(format!(
            "{node} cannot be reached at {address} ({error}), so open TCP port {port} on all nodes"
        ))
    })?;
    own.connect(socket, key).map_err(failed)
}

/// A firewall may let only the nodes' links in.
fn connect(from: Option<IpAddr>, to: SocketAddr) -> io::Result<TcpStream> {
    let socket = Socket::new(Domain::for_address(to), Type::STREAM, None)?;
    from.map_or(Ok(()), |from| socket.bind(&SocketAddr::new(from, 0).into()))?;
    socket.connect_timeout(&to.into(), CONNECT_TIME)?;
    with_timeouts(socket.into(), SILENCE_MAX)
}

fn with_timeouts(socket: TcpStream, timeout: Duration) -> io::Result<TcpStream> {
    socket.set_nodelay(true)?;
    socket.set_read_timeout(Some(timeout))?;
    socket.set_write_timeout(Some(timeout))?;
    Ok(socket)
}

/// Carries out the [`Order`] on the standard input. The port is closed again when this returns.
pub(crate) fn accept() -> Result<Sender, Failure> {
    let accepted = || {
        let order: Order = serde_json::from_reader(io::stdin())?;
        let own = OneTimeKey::new()?;
        let (address, key) = (order.listen_at, own.public());
        let listener = TcpListener::bind(address);
        let answer = match &listener {
            Ok(_) => Answer::Listening { address, key },
            Err(error) if error.kind() == io::ErrorKind::AddrInUse => Answer::PortInUse(address),
            Err(error) => Answer::Refused(format!("cannot listen at {address}: {error}")),
        };
        writeln!(io::stdout(), "{}", serde_json::json!(answer))?;
        first_with_key(&listener?, &own.server_config(order.receivers_key)?)
    };
    accepted().map_err(|error| Failure::system("no receiver has connected", &error))
}

/// Each handshake has its own thread, so that an idle client does not hold up the receiver.
fn first_with_key(listener: &TcpListener, config: &Arc<ServerConfig>) -> io::Result<Sender> {
    let (deadline, (done, authenticated)) = (Deadline::after(LISTEN_TIME), mpsc::channel());
    listener.set_nonblocking(true)?;
    let mut handshakes = 0;
    while !deadline.passed() && handshakes < HANDSHAKES_MAX {
        if let Ok(sender) = authenticated.try_recv() {
            return Ok(sender);
        }
        poll(&mut [PollFd::new(listener.as_fd(), PollFlags::POLLIN)], 5_u8)?;
        let Ok((socket, _)) = listener.accept() else { continue };
        let (socket, config, done) =
            (with_timeouts(socket, RECEIVER_TIME)?, config.clone(), done.clone());
        std::thread::Builder::new().spawn(move || {
            if let Ok(sender) = keys::accept(socket, config) {
                let _ = done.send(sender);
            }
        })?;
        handshakes += 1;
    }
    Err(io::ErrorKind::TimedOut.into())
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::Read;

    #[test]
    fn only_the_holder_of_the_one_time_key_gets_a_byte() {
        let [sender, receiver, unknown] = [(); 3].map(|()| OneTimeKey::new().unwrap());
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let (address, key) = (listener.local_addr().unwrap(), sender.public());
        let config = sender.server_config(receiver.public()).unwrap();
        let serving = std::thread::spawn(move || {
            Frame::Data(b"rows".to_vec()).write(&mut first_with_key(&listener, &config)?)
        });
        let read = |own: &OneTimeKey, key: &[u8]| {
            Frame::read(&mut own.connect(connect(None, address)?, key.to_vec())?)
        };

        let mut silent = connect(None, address).unwrap();
        assert!(read(&unknown, &key).is_err());
        assert!(read(&receiver, &unknown.public()).is_err(), "another sender is refused too");
        assert!(matches!(read(&receiver, &key), Ok(Frame::Data(data)) if data == b"rows"));

        serving.join().unwrap().unwrap();
        assert!(read(&receiver, &key).is_err(), "the key works once");
        silent.set_nonblocking(true).unwrap();
        assert!(silent.read(&mut [0]).is_err());
    }
}
