//! Distinguishes a proxy that is at its connection limit from one that hangs.
//!
//! A full proxy answers no probe: HAProxy leaves new connections in the kernel's queue, and nginx
//! closes them at once. A restart would end the requests of all its clients, and the same load
//! would then fill the next proxy. So such a probe does not fail if the proxy has clients and its
//! event loop runs.
//!
//! This holds only for these two programs. A server with a pool of workers stops accepting when its
//! workers hang, which is what a check should find.

use crate::system::socket_holders::{processes, sockets_of};
use crm_core::data::checks::Health;
use crm_linux::procfs::nonblocking;
use crm_linux::sock_diag::{self, TcpSocket};
use nix::ifaddrs::getifaddrs;
use nix::libc;
use std::cell::Cell;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;
use tokio::time::Instant;

/// A proxy that has been full for this long is reported.
const REPORT_AFTER: Duration = Duration::from_secs(30);
/// The probe counts as failed if the inspection of the proxy takes longer.
const INSPECTION_LIMIT: Duration = Duration::from_secs(3);
/// nginx has another reason to close a connection if it has fewer than this.
const FULL_NGINX_CONNECTIONS: usize = 8;
/// How often a running proxy is sampled, and the time between two samples.
const SAMPLES: usize = 10;
const SAMPLE_PAUSE: Duration = Duration::from_millis(10);
/// A proxy that never sleeps works if it has delivered data within this time.
const RECENTLY: Duration = Duration::from_millis(250);
/// The system calls in which an event loop waits.
const EPOLL_WAITS: &[libc::c_long] = &[
    #[cfg(target_arch = "x86_64")]
    libc::SYS_epoll_wait,
    libc::SYS_epoll_pwait,
    libc::SYS_epoll_pwait2,
];

/// How a probe has ended without an answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum NoAnswer {
    TimedOut,
    Closed,
}

/// Reviews the probes of one check.
#[derive(Debug, Default)]
pub(super) struct FullProxy {
    /// Since when every probe has found the proxy full.
    since: Cell<Option<Instant>>,
}

impl FullProxy {
    /// Returns the result that counts for a probe of this address.
    pub(super) async fn review(
        &self,
        address: SocketAddr,
        result: Health,
        no_answer: Option<NoAnswer>,
    ) -> Health {
        let since = self.since.take();
        let Some(no_answer) = no_answer else { return result };
        let inspection = tokio::task::spawn_blocking(move || is_full(address, no_answer));
        let Ok(Ok(true)) = tokio::time::timeout(INSPECTION_LIMIT, inspection).await else {
            return result;
        };

        let since = since.unwrap_or_else(Instant::now);
        self.since.set(Some(since));
        if since.elapsed() < REPORT_AFTER {
            return Health::Passing;
        }
        let reason = "the proxy is full, and takes no new clients until others leave or you raise \
                      its `maxconn` or `worker_connections`";
        Health::Unknown { reason: reason.to_owned() }
    }
}

fn is_full(address: SocketAddr, no_answer: NoAnswer) -> bool {
    let mut listeners = sock_diag::all(sock_diag::LISTENING).unwrap_or_default();
    listeners.retain(|listener| {
        let ip = listener.local.ip();
        listener.local.port() == address.port() && (ip == address.ip() || ip.is_unspecified())
    });
    let (programs, least_connections): (&[&str], _) = match no_answer {
        NoAnswer::Closed => (&["nginx"], FULL_NGINX_CONNECTIONS),
        // A proxy that has accepted the probe waits for something else, such as a back end.
        NoAnswer::TimedOut => {
            listeners.retain(|listener| listener.traffic.queued_bytes > 0);
            (&["haproxy", "nginx"], 1)
        }
    };
    if listeners.is_empty() || !is_local(address.ip()) {
        return false;
    }

    let mut proxies = processes().filter(|pid| runs_one_of(*pid, programs)).peekable();
    if proxies.peek().is_none() {
        return false;
    }
    let open = sock_diag::all(sock_diag::OPEN).unwrap_or_default();
    proxies.any(|pid| {
        let held = sockets_of(pid);
        let connections = Vec::from_iter(open.iter().filter(|socket| held.contains(&socket.inode)));
        listeners.iter().any(|listener| held.contains(&listener.inode))
            && connections.len() >= least_connections
            && event_loop_runs(pid, &connections)
    })
}

fn is_local(ip: IpAddr) -> bool {
    let mut own = getifaddrs().into_iter().flatten().filter_map(|interface| {
        let address = interface.address?;
        let v4 = address.as_sockaddr_in().map(|v4| IpAddr::from(v4.ip()));
        v4.or_else(|| address.as_sockaddr_in6().map(|v6| v6.ip().into()))
    });
    ip.is_loopback() || own.any(|address| address == ip)
}

fn runs_one_of(pid: i32, programs: &[&str]) -> bool {
    let file = std::fs::read_link(format!("/proc/{pid}/exe")).unwrap_or_default();
    let name = file.file_name().and_then(|name| name.to_str()).unwrap_or_default();
    // An update of the package has replaced the file.
    programs.contains(&name.trim_end_matches(" (deleted)"))
}

/// False for a process that is stopped, frozen, blocked on a disk or a lock, or in an endless loop.
fn event_loop_runs(pid: i32, connections: &[&TcpSocket]) -> bool {
    // The kernel keeps sending the queued data of a process that hangs, so those prove nothing.
    let has_delivered = connections.iter().any(|TcpSocket { traffic, .. }| {
        traffic.segments_sent > 0 && traffic.since_sent < RECENTLY && traffic.queued_bytes == 0
    });
    for _ in 0..SAMPLES {
        match nonblocking::stat(pid).ok().flatten().map(|stat| stat.state) {
            Some('S') if waits_for_events(pid) => return true,
            Some('R') if has_delivered => return true,
            Some('R' | 'S') => std::thread::sleep(SAMPLE_PAUSE),
            _ => return false,
        }
    }
    false
}

fn waits_for_events(pid: i32) -> bool {
    let call = nonblocking::read(format!("/proc/{pid}/syscall")).unwrap_or_default();
    let number = call.split(' ').next().and_then(|number| number.parse().ok());
    number.is_some_and(|number| EPOLL_WAITS.contains(&number))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::net::{TcpListener, TcpStream};

    #[test]
    fn another_server_that_leaves_its_clients_waiting_is_not_excused() {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
        let address = listener.local_addr().expect("an address");
        let _clients = [(); 20].map(|()| TcpStream::connect(address).expect("a connection"));
        let _accepted = listener.accept().expect("a client");
        assert!(!is_full(address, NoAnswer::TimedOut) && !is_full(address, NoAnswer::Closed));
    }
}
