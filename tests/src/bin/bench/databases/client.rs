//! One client for all three databases. It tries a write every 5 ms, and reconnects after an error.

use super::LIMIT;
use crm_tests::namespaces::{Laboratory, in_network_of};
use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::thread::ScopedJoinHandle;
use std::time::{Duration, Instant};

const PERIOD: Duration = Duration::from_millis(5);
/// How long the client waits for an answer. It waits one period for a connection.
const PATIENCE: Duration = Duration::from_millis(50);
/// So many writes must succeed after an event. They would show a second interruption.
const WRITES_AFTERWARDS: usize = 100;

/// Each of these requests gets an answer that arrives in one piece.
#[derive(Clone, Copy)]
pub(super) struct Protocol {
    port: u16,
    login: &'static [&'static [u8]],
    write: &'static [u8],
    is_acknowledgement: fn(&[u8]) -> bool,
}

pub(super) const MARIADB: Protocol = Protocol {
    port: 3306,
    // The server speaks first. The reply has the flags of protocol 4.1, the largest packet, the
    // character set, 23 reserved bytes, the user and an empty password.
    login: &[
        b"",
        b"\x25\0\0\x01\0\x82\0\0\0\0\0\x01\x21\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0app\0\0",
    ],
    write: b"\x22\0\0\0\x03UPDATE shop.counter SET n = n + 1",
    is_acknowledgement: |answer| answer.get(4) == Some(&0),
};

pub(super) const REDIS: Protocol = Protocol {
    port: 6379,
    login: &[],
    write: b"INCR counter\r\n",
    is_acknowledgement: |answer| answer.starts_with(b":"),
};

pub(super) const POSTGRESQL: Protocol = Protocol {
    port: 5432,
    login: &[b"\0\0\0\x27\0\x03\0\0user\0client\0database\0postgres\0\0"],
    write: b"Q\0\0\0\x38INSERT INTO t SELECT coalesce(max(n), 0) + 1 FROM t\0",
    is_acknowledgement: |answer| answer.starts_with(b"C"),
};

pub(super) struct Client<'a> {
    pub(super) lab: &'a Laboratory,
    pub(super) protocol: Protocol,
    pub(super) locate: fn(&Laboratory) -> Option<String>,
}

impl Client<'_> {
    pub(super) fn write_once(&self) -> bool {
        in_network_of(self.lab.client_process(), || self.write(None).is_some())
    }

    /// Writes during `action` and for a while after it. Returns the longest time without an
    /// acknowledgement, from `since` on.
    pub(super) fn longest_gap(&self, since: Instant, action: impl FnOnce() + Send) -> Duration {
        std::thread::scope(|scope| {
            let action = scope.spawn(action);
            in_network_of(self.lab.client_process(), || self.write_beyond(&action, since))
        })
    }

    fn write_beyond(&self, action: &ScopedJoinHandle<()>, since: Instant) -> Duration {
        let (mut last, mut longest) = (since, Duration::ZERO);
        let (mut connection, mut afterwards) = (None, 0);
        while afterwards < WRITES_AFTERWARDS {
            assert!(last.elapsed() < LIMIT, "no write succeeds\n{}", self.lab.logs());
            let begun = Instant::now();
            connection = self.write(connection);
            if connection.is_some() {
                (longest, last) = (longest.max(last.elapsed()), Instant::now());
                afterwards += usize::from(action.is_finished());
            }
            std::thread::sleep(PERIOD.saturating_sub(begun.elapsed()));
        }
        longest
    }

    /// Returns the connection if the write was acknowledged.
    fn write(&self, kept: Option<TcpStream>) -> Option<TcpStream> {
        let mut stream = kept.or_else(|| self.log_in())?;
        let answer = exchange(&mut stream, self.protocol.write)?;
        (self.protocol.is_acknowledgement)(&answer).then_some(stream)
    }

    fn log_in(&self) -> Option<TcpStream> {
        let mut stream = connect(&(self.locate)(self.lab)?, self.protocol.port)?;
        for request in self.protocol.login {
            exchange(&mut stream, request)?;
        }
        Some(stream)
    }
}

pub(super) fn connect(host: &str, port: u16) -> Option<TcpStream> {
    let address = SocketAddr::new(host.parse().ok()?, port);
    let stream = TcpStream::connect_timeout(&address, PERIOD).ok()?;
    stream.set_read_timeout(Some(PATIENCE)).ok()?;
    Some(stream)
}

pub(super) fn exchange(stream: &mut TcpStream, request: &[u8]) -> Option<Vec<u8>> {
    stream.write_all(request).ok()?;
    let mut answer = [0; 4096];
    let length = stream.read(&mut answer).ok()?;
    Some(answer[..length].to_vec())
}
