//! Distinguishes connections with a request in progress from idle ones, by when data last went in
//! each direction (R43).
//!
//! A proxy's request to a back end normally has the age of its client's last data. With HTTP/2 the
//! client may have sent more since, so an older request of the same process counts too, unless
//! another client accounts for it.

use crm_collections::{SortedMap, SortedSet};
use crm_linux::sock_diag::{TcpSocket, Traffic};
use std::net::{IpAddr, SocketAddr};
use std::time::{Duration, Instant};

/// An answer that has paused for this long is taken to be complete.
const ANSWER_ENDS: Duration = Duration::from_millis(1200);
/// The same limit for a connection whose client was seen to ask again.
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
#[derive(Clone)]
pub(super) struct OpenRequests {
    addresses: Vec<IpAddr>,
    /// By the local and the remote end.
    connections: SortedMap<(SocketAddr, SocketAddr), Connection>,
    /// For how long a request that gets no answer is waited for.
    patience: Duration,
    /// The server passes every slow request on over TCP, where it can be seen.
    is_proxy: bool,
    /// The process that holds each socket, by inode, as far as that has been looked up.
    holders: SortedMap<u32, Option<i32>>,
    /// When a connection last waited for a back end.
    backend_awaited_at: Option<Instant>,
}

#[derive(Clone, Copy, Default)]
struct Connection {
    traffic: Traffic,
    pattern: Pattern,
    /// When the client last sent data, the server sent a request to a backend, which has not
    /// answered yet.
    awaits_backend: bool,
    /// The age of an unanswered request to a back end that may be for an earlier request of this
    /// client.
    earlier_call: Option<Duration>,
}

/// What a connection has been seen to do during the drain.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Pattern {
    #[default]
    Unknown,
    /// The client has sent a further short request, and no answer has come in several pieces.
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
        let (connections, holders, backend_awaited_at) = Default::default();
        OpenRequests { addresses, connections, patience, is_proxy, holders, backend_awaited_at }
    }

    /// Takes all open and listening sockets of this machine. `find_holders` is slow, so it is
    /// called only for a request to a back end that is new and has no obvious client.
    pub(super) fn update(
        &mut self,
        sockets: &[TcpSocket],
        find_holders: impl FnOnce() -> SortedMap<u32, i32>,
    ) {
        let (accepted, mut calls) = accepted_and_calls(sockets);
        let is_drained = |socket: &&TcpSocket| {
            socket.is_open && self.addresses.contains(&socket.local.ip().to_canonical())
        };
        let drained = Vec::from_iter(sockets.iter().filter(is_drained));
        let call_times = SortedSet::from_iter(calls.iter().map(|call| sent_at(call)));
        let connections = drained.iter().map(|socket| {
            let (ends, traffic) = ((socket.local, socket.remote), socket.traffic);
            let before = self.connections.get(&ends);
            let pattern = before.map_or(Pattern::Unknown, |before| before.pattern_after(&traffic));
            let awaits_backend = passed_on_at(socket).any(|time| call_times.contains(&time));
            (ends, Connection { traffic, pattern, awaits_backend, earlier_call: None })
        });
        let connections = connections.collect();

        // A back end on this machine has the other end of the call, which is no client.
        let callers = SortedSet::from_iter(calls.iter().map(|call| canonical(call.local)));
        let drained_times = SortedSet::from_iter(drained.iter().copied().flat_map(passed_on_at));
        calls.retain(|call| !drained_times.contains(&sent_at(call)));
        let waits = |client: &&TcpSocket| {
            let is_back_end = callers.contains(&canonical(client.remote));
            client.traffic.awaits_answer() && !is_drained(client) && !is_back_end
        };
        let calls = without_calls_of(accepted.into_iter().filter(waits), calls);
        self.connections = connections;
        self.assign_earlier_calls(calls, drained, find_holders);

        let awaits_backend = |connection: &Connection| {
            let own_call = connection.awaits_backend.then(|| connection.traffic.quiet_for());
            own_call.or(connection.earlier_call).is_some_and(|age| age < self.patience)
        };
        if self.connections.values().any(awaits_backend) {
            self.backend_awaited_at = Some(Instant::now());
        }
    }

    /// Gives each call to one connection that may have caused it. The right one is unknown, but
    /// only their number matters.
    fn assign_earlier_calls(
        &mut self,
        mut calls: Vec<&TcpSocket>,
        mut clients: Vec<&TcpSocket>,
        find_holders: impl FnOnce() -> SortedMap<u32, i32>,
    ) {
        let may_have_caused = |client: &TcpSocket, call: &TcpSocket| {
            client.uid == call.uid
                && client.traffic.segments_received > 1
                && client.traffic.since_received < call.traffic.since_sent
        };
        calls.retain(|call| clients.iter().any(|client| may_have_caused(client, call)));
        if calls.iter().any(|call| !self.holders.contains_key(&call.inode)) {
            let found = find_holders();
            let inodes = calls.iter().chain(&clients).map(|socket| socket.inode);
            self.holders = inodes.map(|inode| (inode, found.get(&inode).copied())).collect();
        }

        // A younger call has fewer possible clients, so it chooses first.
        calls.sort_by_key(|call| call.traffic.since_sent);
        let holder = |socket: &TcpSocket| self.holders.get(&socket.inode).copied().flatten();
        for call in calls.into_iter().filter(|call| holder(call).is_some()) {
            let found = clients
                .iter()
                .position(|client| may_have_caused(client, call) && holder(client) == holder(call));
            let Some(client) = found.map(|index| clients.swap_remove(index)) else { continue };
            if let Some(connection) = self.connections.get_mut(&(client.local, client.remote)) {
                connection.earlier_call = Some(call.traffic.since_sent);
            }
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.connections.is_empty()
    }

    pub(super) fn has_work(&self) -> bool {
        // The proxy needs a moment to pass the back end's answer on.
        let is_answer_due =
            self.backend_awaited_at.is_some_and(|at| at.elapsed() < WHOLE_ANSWER_ENDS);
        is_answer_due || self.activities().any(|(_, activity)| activity == Activity::Busy)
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
        let quiet = traffic.quiet_for();
        let waiting = match awaits_answer || traffic.queued_bytes > 0 {
            true => Some(quiet),
            false => connection.earlier_call.filter(|_| !is_login),
        };

        match waiting {
            _ if quiet < longest_pause => Activity::Busy,
            None => Activity::Idle,
            Some(time) if time < self.patience => Activity::Busy,
            Some(_) => Activity::Unanswered,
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
        // A pause does not show that an answer is complete. The client's next request does.
        let asks_again = received > 0 && self.traffic.segments_sent > 0;
        match self.pattern {
            _ if received > 2 || goes_on => Pattern::Stream,
            Pattern::Unknown if asks_again => Pattern::Exchange,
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

/// The connections that local programs have accepted, and the unanswered requests that they have
/// sent.
fn accepted_and_calls(sockets: &[TcpSocket]) -> (Vec<&TcpSocket>, Vec<&TcpSocket>) {
    let listeners = sockets.iter().filter(|socket| !socket.is_open);
    let ports = SortedSet::from_iter(listeners.map(|socket| socket.local.port()));
    let (accepted, mut calls): (Vec<_>, Vec<&TcpSocket>) =
        sockets.iter().partition(|socket| ports.contains(&socket.local.port()));
    calls.retain(|socket| {
        let Traffic { since_sent, since_received, segments_sent, segments_received, .. } =
            socket.traffic;
        segments_sent > 0 && (since_sent < since_received || segments_received == 0)
    });
    (accepted, calls)
}

/// Removes one call for each of these clients.
fn without_calls_of<'a>(
    clients: impl Iterator<Item = &'a TcpSocket>,
    calls: Vec<&'a TcpSocket>,
) -> Vec<&'a TcpSocket> {
    let mut by_time: SortedMap<_, Vec<_>> = SortedMap::new();
    for call in calls {
        by_time.entry(sent_at(call)).or_default().push(call);
    }
    for client in clients {
        let _ = passed_on_at(client).find_map(|time| by_time.get_mut(&time)?.pop());
    }
    by_time.into_iter().flat_map(|(_, calls)| calls).collect()
}

/// The user and the period in which a call was sent.
fn sent_at(call: &TcpSocket) -> (u32, u128) {
    (call.uid, period(call.traffic.since_sent))
}

/// The values of [`sent_at`] for a call that has passed this client's last data on.
fn passed_on_at(client: &TcpSocket) -> impl Iterator<Item = (u32, u128)> + use<> {
    let (uid, asked) = (client.uid, period(client.traffic.since_received));
    (asked.saturating_sub(1)..=asked + 1).map(move |period| (uid, period))
}

fn canonical(address: SocketAddr) -> (IpAddr, u16) {
    (address.ip().to_canonical(), address.port())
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
    fn an_older_call_of_the_same_process_is_work_unless_another_client_accounts_for_it() {
        let listener = TcpListener::bind("127.0.0.78:0").expect("a port");
        let port = listener.local_addr().expect("an address");
        let all = crm_linux::sock_diag::all(crm_linux::sock_diag::LISTENING).expect("a list");
        let listening = all.into_iter().find(|socket| socket.local == port).expect("the listener");
        // The hundreds of an inode are its process.
        let socket = |inode: u32, local: SocketAddr, traffic| TcpSocket {
            inode,
            local,
            remote: SocketAddr::new(port.ip(), inode as u16),
            is_open: true,
            traffic: Traffic { segments_received: 9, ..traffic },
            ..listening
        };
        let client = |inode| socket(inode, port, traffic(2010, 2000));
        let call = |inode, age| socket(inode, ([127, 0, 0, 1], 1).into(), traffic(age + 9, age));
        let elsewhere = socket(103, ([127, 0, 0, 2], port.port()).into(), traffic(5000, 5010));
        let back_end = TcpSocket { remote: call(110, 0).local, ..elsewhere };

        for (what, others, expected) in [
            ("a slow request", vec![call(110, 5000)], (true, 1)),
            ("a local back end", vec![call(110, 5000), back_end], (true, 1)),
            ("two slow requests", vec![call(110, 5000), call(111, 8000)], (true, 2)),
            ("an overdue request", vec![call(110, 70_000)], (false, 1)),
            ("no request", vec![], (false, 0)),
            ("a later call", vec![call(110, 500)], (false, 0)),
            ("another process", vec![call(210, 5000)], (false, 0)),
            ("a client of another address", vec![call(110, 5000), elsewhere], (false, 0)),
            ("both at once", vec![call(110, 5000), call(111, 5000), elsewhere], (true, 1)),
        ] {
            let sockets = [vec![listening, client(101), client(102)], others].concat();
            let mut requests = OpenRequests::new(vec![port.ip()], Duration::from_secs(20), true);
            requests.update(&sockets, || (100..300).map(|id| (id as u32, id / 100)).collect());
            requests.update(&sockets, || panic!("{what}: the holders are known"));
            let found = (requests.has_work(), requests.count_unfinished(|_| false));
            assert_eq!(found, expected, "{what}");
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
        let unused = Traffic { segments_received: 0, segments_sent: 0, ..traffic(9, 9) };
        for (before, now, expected) in [
            // The rest of this answer may follow after a pause.
            (asked, more(0, 2), Pattern::Unknown),
            (unused, more(0, 0), Pattern::Unknown),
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
