//! Lists and aborts the kernel's TCP sockets through `sock_diag` netlink, as `ss` and `ss --kill` do.

use nix::libc;
use socket2::{Domain, Protocol, Socket, Type};
use std::io::{self, Read};
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

const SOCK_DIAG_BY_FAMILY: u16 = 20;
const SOCK_DESTROY: u16 = 21;
/// Sizes of `struct nlmsghdr` and of `struct inet_diag_sockid`.
const HEADER_BYTES: usize = 16;
const ID_BYTES: usize = 48;
/// Size of `struct inet_diag_msg`, which the attributes follow.
const MESSAGE_BYTES: usize = 72;
const INET_DIAG_INFO: u16 = 2;
const INET_DIAG_SKV6ONLY: u16 = 11;
/// The states in which the other end may still wait for data: ESTABLISHED, SYN_RECV, FIN_WAIT1,
/// CLOSE_WAIT, LAST_ACK and CLOSING.
pub const OPEN: u32 = 1 << 1 | 1 << 3 | 1 << 4 | 1 << 8 | 1 << 9 | 1 << 11;
/// The states in which the other end has received all data: FIN_WAIT2 and TIME_WAIT.
pub const CLOSED: u32 = 1 << 5 | 1 << 6;
pub const LISTENING: u32 = 1 << 10;
/// The kernel sends at most this much at once.
const REPLY_BYTES: usize = 32 * 1024;
const TIMEOUT: Duration = Duration::from_secs(1);

/// One socket of this machine.
#[derive(Clone, Copy, Debug)]
pub struct TcpSocket {
    pub local: SocketAddr,
    pub remote: SocketAddr,
    /// The socket's state is one of [`OPEN`].
    pub is_open: bool,
    /// The socket listens for IPv6 only.
    pub is_ipv6_only: bool,
    /// The user that created it.
    pub uid: u32,
    pub inode: u32,
    pub id: SocketId,
    pub traffic: Traffic,
}

/// When data last went over a connection. The times count from its beginning if none has, and are
/// only as exact as the kernel's tick.
#[derive(Clone, Copy, Debug, Default)]
pub struct Traffic {
    pub since_received: Duration,
    pub since_sent: Duration,
    /// Since the last segment of any kind came.
    pub since_acknowledged: Duration,
    /// Only the segments with data count.
    pub segments_received: u32,
    pub segments_sent: u32,
    pub bytes_acknowledged: u64,
    /// The bytes that the local program has not read, plus the bytes that the peer has not
    /// acknowledged.
    pub queued_bytes: u32,
}

impl Traffic {
    #[must_use]
    pub fn quiet_for(&self) -> Duration {
        self.since_received.min(self.since_sent)
    }

    /// Whether the other end has sent the last data.
    #[must_use]
    pub fn awaits_answer(&self) -> bool {
        if self.since_received != self.since_sent {
            return self.segments_received > 0 && self.since_received < self.since_sent;
        }
        // Both came within one tick. An acknowledgement after that is for an answer.
        self.since_acknowledged >= self.since_received
            && self.segments_received > self.segments_sent
    }

    /// Reads a `struct inet_diag_msg` and its `struct tcp_info`.
    fn parse(body: &[u8]) -> Option<Traffic> {
        let number = |bytes, at| field(bytes, at).map(u32::from_ne_bytes);
        let info = attribute(body, INET_DIAG_INFO)?;
        let time = |at| number(info, at).map(|millis| Duration::from_millis(millis.into()));
        Some(Traffic {
            since_sent: time(44)?,
            since_received: time(52)?,
            since_acknowledged: time(56)?,
            segments_received: number(info, 152)?,
            segments_sent: number(info, 156)?,
            bytes_acknowledged: u64::from_ne_bytes(field(info, 120)?),
            queued_bytes: number(body, 56)?.saturating_add(number(body, 60)?),
        })
    }
}

/// The id includes a cookie, so it never matches a later socket with the same ports.
#[derive(Clone, Copy, Debug)]
pub struct SocketId {
    family: u8,
    bytes: [u8; ID_BYTES],
}

/// Aborts sockets: their programs get an error, and the other ends a reset.
///
/// # Errors
/// The kernel lacks `CONFIG_INET_DIAG_DESTROY`, or this process `CAP_NET_ADMIN`.
pub fn abort(sockets: impl Iterator<Item = SocketId>) -> io::Result<()> {
    let netlink = open()?;
    let one = |id: SocketId| request(SOCK_DESTROY, 0, id.family, OPEN | CLOSED, &id.bytes);
    netlink.send(&sockets.flat_map(one).collect::<Vec<u8>>())?;
    // The kernel has done the work by now, and replies only to requests that failed.
    netlink.set_nonblocking(true)?;
    let mut reply = [0; 256];
    let length = (&netlink).read(&mut reply).unwrap_or(0);
    match reply.get(HEADER_BYTES..length).map(error_number) {
        Some(number @ (libc::EOPNOTSUPP | libc::EPERM)) => {
            Err(io::Error::from_raw_os_error(number))
        }
        // A socket may have been closed meanwhile.
        _ => Ok(()),
    }
}

fn open() -> io::Result<Socket> {
    let protocol = Protocol::from(libc::NETLINK_SOCK_DIAG);
    let netlink = Socket::new(Domain::from(libc::AF_NETLINK), Type::DGRAM, Some(protocol))?;
    netlink.set_read_timeout(Some(TIMEOUT))?;
    Ok(netlink)
}

/// A `struct nlmsghdr` and a `struct inet_diag_req_v2`.
fn request(kind: u16, flags: i32, family: u8, states: u32, id: &[u8; ID_BYTES]) -> Vec<u8> {
    let mut bytes = ((HEADER_BYTES + 8 + ID_BYTES) as u32).to_ne_bytes().to_vec();
    bytes.extend(kind.to_ne_bytes());
    bytes.extend(((libc::NLM_F_REQUEST | flags) as u16).to_ne_bytes());
    bytes.extend([0; 8]);
    bytes.extend([family, libc::IPPROTO_TCP as u8, 1 << (INET_DIAG_INFO - 1), 0]);
    bytes.extend(states.to_ne_bytes());
    bytes.extend(id);
    bytes
}

/// Passes the sockets of one address family that are in one of `states` to `each`.
///
/// # Errors
/// The kernel does not support the query.
pub fn dump(family: i32, states: u32, mut each: impl FnMut(TcpSocket)) -> io::Result<()> {
    let netlink = open()?;
    netlink.send(&request(
        SOCK_DIAG_BY_FAMILY,
        libc::NLM_F_DUMP,
        family as u8,
        states,
        &[0; ID_BYTES],
    ))?;
    let mut buffer = vec![0; REPLY_BYTES];
    loop {
        let length = match (&netlink).read(&mut buffer) {
            Err(error) if error.kind() == io::ErrorKind::Interrupted => continue,
            other => other?,
        };
        let mut rest = buffer.get(..length).unwrap_or_default();
        while let Some(&[a, b, c, d, e, f]) = rest.first_chunk() {
            let length = u32::from_ne_bytes([a, b, c, d]) as usize;
            let body = rest.get(HEADER_BYTES..length).ok_or(io::ErrorKind::InvalidData)?;
            match i32::from(u16::from_ne_bytes([e, f])) {
                libc::NLMSG_DONE | libc::NLMSG_ERROR => {
                    return match error_number(body) {
                        0 => Ok(()),
                        number => Err(io::Error::from_raw_os_error(number)),
                    };
                }
                _ => each(parse(body).ok_or(io::ErrorKind::InvalidData)?),
            }
            rest = rest.get(length.next_multiple_of(4)..).unwrap_or_default();
        }
    }
}

/// The open connections of these local addresses.
///
/// # Errors
/// The kernel does not support the query.
pub fn connections_of(addresses: &[IpAddr]) -> io::Result<Vec<TcpSocket>> {
    let mut sockets = all(OPEN)?;
    sockets.retain(|socket| addresses.contains(&socket.local.ip().to_canonical()));
    Ok(sockets)
}

/// The sockets of both address families that are in one of `states`.
///
/// # Errors
/// The kernel does not support the query.
pub fn all(states: u32) -> io::Result<Vec<TcpSocket>> {
    let mut sockets = Vec::new();
    for family in [libc::AF_INET, libc::AF_INET6] {
        dump(family, states, |socket| sockets.push(socket))?;
    }
    Ok(sockets)
}

fn error_number(body: &[u8]) -> i32 {
    body.first_chunk().map_or(0, |bytes| i32::from_ne_bytes(*bytes).wrapping_neg())
}

/// Reads a `struct inet_diag_msg`.
fn parse(body: &[u8]) -> Option<TcpSocket> {
    let [family, state] = field(body, 0)?;
    let address = |ip_at, port_at| {
        let ip = match i32::from(family) {
            libc::AF_INET => IpAddr::from(field::<4>(body, ip_at)?),
            _ => IpAddr::from(field::<16>(body, ip_at)?),
        };
        Some(SocketAddr::new(ip, u16::from_be_bytes(field(body, port_at)?)))
    };
    Some(TcpSocket {
        local: address(8, 4)?,
        remote: address(24, 6)?,
        is_open: OPEN.checked_shr(u32::from(state))? & 1 == 1,
        is_ipv6_only: attribute(body, INET_DIAG_SKV6ONLY).is_some_and(|value| value == [1]),
        uid: u32::from_ne_bytes(field(body, 64)?),
        inode: u32::from_ne_bytes(field(body, 68)?),
        id: SocketId { family, bytes: field(body, 4)? },
        // A connection that is still being opened has none.
        traffic: Traffic::parse(body).unwrap_or_default(),
    })
}

/// Each attribute begins with a four-byte header: the length, including the header, and the type.
fn attribute(body: &[u8], wanted: u16) -> Option<&[u8]> {
    let mut rest = body.get(MESSAGE_BYTES..)?;
    loop {
        let length = usize::from(u16::from_ne_bytes(field(rest, 0)?));
        let value = rest.get(4..length)?;
        if u16::from_ne_bytes(field(rest, 2)?) == wanted {
            return Some(value);
        }
        rest = rest.get(length.next_multiple_of(4)..)?;
    }
}

fn field<const BYTES: usize>(bytes: &[u8], at: usize) -> Option<[u8; BYTES]> {
    bytes.get(at..)?.first_chunk().copied()
}
