//! Distinguishes connections with a request in progress from idle ones, by when data last went in
//! each direction (R43).

use crm_collections::{SortedMap, SortedSet};
use crm_linux::sock_diag::{TcpSocket, Traffic};
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

/// An answer that has paused for this long is taken to be complete.
const ANSWER_ENDS: Duration = Duration::from_millis(1200);
/// The same limit for an answer that was seen to come in one piece.
const WHOLE_ANSWER_ENDS: Duration = Duration::from_millis(200);
/// A new connection gets this long to send its first request.
const FIRST_REQUEST: Duration = Duration::from_secs(6);
/// How long the first answer may take if the server has perhaps sent only TLS session tickets.
const FIRST_TLS_ANSWER: Duration = Duration::from_secs(15);
/// Clients also send data that needs no answer. Few wait longer than this for a real one.
const ANSWER_OVERDUE: Duration = Duration::from_secs(60);
/// A proxy passes a request on within one or two of these periods.
const PERIOD_MILLIS: u128 = 250;
/// Either end of a login may have spoken last, so only data that flow count there.
const SSH_PORT: u16 = 22;

/// The connections of the addresses that are being drained.
pub(super) struct OpenRequests {
    addresses: Vec<IpAddr>,
    /// By the local and the remote end.
    connections: SortedMap<(SocketAddr, SocketAddr), Connection>,
    /// For how long a request that gets no answer is waited for.
    patience: Duration,
    /// The server passes every slow request on over TCP, where it can be seen.
    is_proxy: bool,
}

#[derive(Clone, Copy, Default)]
struct Connection {
    traffic: Traffic,
    pattern: Pattern,
    /// When the client last sent data, the server sent a request to a backend, which has not
    /// answered yet.
    awaits_backend: bool,
}

/// What a connection has been seen to do during the drain.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Pattern {
    #[default]
    Unknown,
    /// The client has sent a short request, and the answer has come in one piece, if at all.
    Exchange,
    /// An upload, or an answer in several pieces.
    Stream,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Activity {
    Idle,
    Busy,
    /// The client has spoken last, but too long ago.
    Unanswered,
}

impl OpenRequests {
    /// `limit` is the group's `drain`.
    pub(super) fn new(addresses: Vec<IpAddr>, limit: Duration, is_proxy: bool) -> OpenRequests {
        let patience = limit.max(ANSWER_OVERDUE);
        OpenRequests { addresses, connections: SortedMap::new(), patience, is_proxy }
    }

    /// Takes all open and listening sockets of this machine.
    pub(super) fn update(&mut self, sockets: &[TcpSocket]) {
        let backend_calls = backend_calls(sockets);
        let is_drained = |socket: &&TcpSocket| {
            socket.is_open && self.addresses.contains(&socket.local.ip().to_canonical())
        };
        let connections = sockets.iter().filter(is_drained).map(|socket| {
            let (ends, traffic) = ((socket.local, socket.remote), socket.traffic);
            let before = self.connections.get(&ends);
            let pattern = before.map_or(Pattern::Unknown, |before| before.pattern_after(&traffic));

            let asked = period(traffic.since_received);
            let mut periods = asked.saturating_sub(1)..=asked + 1;
            let awaits_backend =
                periods.any(|period| backend_calls.contains(&(socket.uid, period)));
            (ends, Connection { traffic, pattern, awaits_backend })
        });
        self.connections = connections.collect();
    }

    pub(super) fn is_empty(&self) -> bool {
        self.connections.is_empty()
    }

    pub(super) fn has_work(&self) -> bool {
        self.activities().any(|(_, activity)| activity == Activity::Busy)
    }

    /// Counts the connections that may have work in progress, including the clients that have a
    /// session.
    pub(super) fn count_unfinished(&self, has_session: impl Fn(SocketAddr) -> bool) -> usize {
        let all = self.activities();
        all.filter(|(client, activity)| *activity != Activity::Idle || has_session(*client)).count()
    }

    fn activities(&self) -> impl Iterator<Item = (SocketAddr, Activity)> {
        let all = self.connections.iter();
        all.map(|((local, remote), connection)| (*remote, self.activity(local.port(), connection)))
    }

    fn activity(&self, port: u16, connection: &Connection) -> Activity {
        let (traffic, is_login) = (&connection.traffic, port == SSH_PORT);
        let longest_pause = match connection.pattern {
            _ if is_login => ANSWER_ENDS,
            _ if traffic.segments_received + traffic.segments_sent == 0 => FIRST_REQUEST,
            _ if may_end_with_tickets(traffic) && !self.is_proxy => FIRST_TLS_ANSWER,
            Pattern::Exchange => WHOLE_ANSWER_ENDS,
            Pattern::Unknown | Pattern::Stream => ANSWER_ENDS,
        };
        let awaits_answer = (traffic.awaits_answer() || connection.awaits_backend) && !is_login;

        match traffic.quiet_for() {
            quiet if quiet < longest_pause => Activity::Busy,
            _ if !awaits_answer && traffic.queued_bytes == 0 => Activity::Idle,
            quiet if quiet < self.patience => Activity::Busy,
            _ => Activity::Unanswered,
        }
    }
}

impl Connection {
    fn pattern_after(&self, now: &Traffic) -> Pattern {
        let received = now.segments_received.wrapping_sub(self.traffic.segments_received);
        let has_sent = now.segments_sent != self.traffic.segments_sent;
        let was_asked = received > 0 || self.traffic.awaits_answer() || self.awaits_backend;
        // The head and the body of one answer may be written a moment apart.
        let goes_on = has_sent && !was_asked && self.traffic.since_sent > WHOLE_ANSWER_ENDS / 4;
        match self.pattern {
            _ if received > 2 || goes_on => Pattern::Stream,
            Pattern::Unknown if was_asked => Pattern::Exchange,
            pattern => pattern,
        }
    }
}

/// With TLS 1.3, the server sends session tickets when the first request may already have come.
/// That looks like a few small messages, the last of which was answered at once.
fn may_end_with_tickets(traffic: &Traffic) -> bool {
    let delay = traffic.since_received.saturating_sub(traffic.since_sent);
    (2..=5).contains(&traffic.segments_received)
        && (800..8000).contains(&traffic.bytes_acknowledged)
        && delay < Duration::from_millis(20)
}

/// The user and the age of each unanswered request that a local program has sent.
fn backend_calls(sockets: &[TcpSocket]) -> SortedSet<(u32, u128)> {
    let listeners = sockets.iter().filter(|socket| !socket.is_open);
    let ports = SortedSet::from_iter(listeners.map(|socket| socket.local.port()));
    let calls = sockets.iter().filter(|socket| {
        let Traffic { since_sent, since_received, segments_sent, segments_received, .. } =
            socket.traffic;
        let has_spoken_last = since_sent < since_received || segments_received == 0;
        !ports.contains(&socket.local.port()) && segments_sent > 0 && has_spoken_last
    });
    calls.map(|socket| (socket.uid, period(socket.traffic.since_sent))).collect()
}

fn period(age: Duration) -> u128 {
    age.as_millis() / PERIOD_MILLIS
}

#[cfg(test)]
mod tests {
    use super::*;
    use crm_linux::sock_diag::connections_of;
    use std::io::{Read, Write};
    use std::net::{TcpListener, TcpStream};
    use std::time::Instant;

    /// The milliseconds since the last data came and went.
    fn traffic(received: u64, sent: u64) -> Traffic {
        Traffic {
            since_received: Duration::from_millis(received),
            since_sent: Duration::from_millis(sent),
            since_acknowledged: Duration::from_millis(received.min(sent)),
            segments_received: 1,
            segments_sent: 1,
            ..Traffic::default()
        }
    }

    #[test]
    fn only_a_connection_whose_request_has_been_answered_is_idle() {
        use Activity::{Busy, Idle, Unanswered};
        let requests = OpenRequests::new(Vec::new(), Duration::from_secs(20), false);
        let unread = Traffic { queued_bytes: 1, ..traffic(9000, 5000) };
        let unused = |age| Traffic { segments_received: 0, segments_sent: 0, ..traffic(age, age) };
        let tls = |bytes_acknowledged| Traffic {
            segments_received: 2,
            segments_sent: 3,
            bytes_acknowledged,
            ..traffic(9004, 9000)
        };
        for (what, port, traffic, expected) in [
            ("a silent answer", 80, traffic(10_000, 30_000), Busy),
            ("a download that pauses", 80, traffic(9000, 1000), Busy),
            ("a client that reads slowly", 80, unread, Busy),
            ("a new connection", 80, unused(3000), Busy),
            ("a spare connection", 80, unused(9000), Idle),
            ("a browser", 80, traffic(5010, 5000), Idle),
            ("session tickets", 443, tls(3000), Busy),
            ("a page over TLS", 443, tls(30_000), Idle),
            ("a last acknowledgement", 443, traffic(70_000, 70_010), Unanswered),
            ("a login", SSH_PORT, traffic(5000, 5010), Idle),
            ("a copy over SSH", SSH_PORT, traffic(200, 210), Busy),
        ] {
            let connection = Connection { traffic, ..Connection::default() };
            assert_eq!(requests.activity(port, &connection), expected, "{what}");
        }
    }

    #[test]
    fn an_upload_and_an_answer_in_pieces_are_streams() {
        let more = |received: u32, sent: u32| Traffic {
            segments_received: 1 + received,
            segments_sent: 1 + sent,
            ..traffic(0, 0)
        };
        let (asked, answered) = (traffic(900, 5000), traffic(5000, 900));
        for (before, now, expected) in [
            (asked, more(0, 2), Pattern::Exchange),
            (answered, more(1, 1), Pattern::Exchange),
            (answered, more(0, 0), Pattern::Unknown),
            (answered, more(0, 1), Pattern::Stream),
            (answered, more(12, 1), Pattern::Stream),
        ] {
            let connection = Connection { traffic: before, ..Connection::default() };
            assert_eq!(connection.pattern_after(&now), expected, "{before:?} {now:?}");
        }
    }

    #[test]
    fn the_kernel_shows_whether_a_request_has_been_answered() {
        let listener = TcpListener::bind("127.0.0.77:0").expect("a port");
        let address = listener.local_addr().expect("an address");
        let mut client = TcpStream::connect(address).expect("a connection");
        let (mut server, _) = listener.accept().expect("a client");
        let traffic = || {
            let mut sockets = connections_of(&[address.ip()]).expect("a list").into_iter();
            sockets.find(|socket| socket.local == address).expect("the server's end").traffic
        };
        assert!(!traffic().awaits_answer(), "nothing was asked");

        for _ in 0..3 {
            client.write_all(b"?").expect("sent");
            server.read_exact(&mut [0]).expect("received");
            assert!(traffic().awaits_answer(), "{:?}", traffic());

            server.write_all(b"!").expect("sent");
            client.read_exact(&mut [0]).expect("received");
            let until = Instant::now() + Duration::from_secs(10);
            while traffic().queued_bytes > 0 {
                assert!(Instant::now() < until, "the answer is not acknowledged");
            }
            assert!(!traffic().awaits_answer(), "{:?}", traffic());
        }
    }
}
