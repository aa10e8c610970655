//! The UDP socket of one link. If its address does not exist yet, binding is retried.

use crate::event_sender::EventSender;
use crm_api::LinkCounters;
use crm_core::data::status::event::{Event, EventData};
use crm_core::types::time::{Span, Time};
use socket2::{Domain, Protocol, Socket, Type};
use std::io;
use std::net::{SocketAddr, UdpSocket};
use std::task::Poll;
use tokio::io::Interest;
use tokio::io::unix::AsyncFd;

/// Time between two attempts to bind.
pub(super) const RETRY: Span = Span::secs(1);
/// The most datagrams read from one socket at a time, so that a flood cannot delay the timers.
const BATCH: usize = 64;
/// One byte more than the largest valid datagram, so that longer ones are detected.
const BUFFER_BYTES: usize = crm_wire::MAX_DATAGRAM + 1;
/// Room for bursts while the loop is busy, in bytes; the kernel may grant less.
const RECEIVE_BYTES: usize = 1024 * 1024;
/// Room for a record in fragments, in bytes.
const SEND_BYTES: usize = 2 * 1024 * 1024;
/// DSCP CS6 (network control), so that networks that honour it prefer heartbeats to bulk traffic.
const TRAFFIC_CLASS: u32 = 0xc0;

#[derive(Debug)]
pub(crate) struct Link {
    wanted: Result<SocketAddr, String>,
    socket: Option<AsyncFd<UdpSocket>>,
    problem: Option<String>,
    pub(crate) datagrams_in: u64,
    pub(crate) datagrams_out: u64,
    pub(crate) errors: u64,
}

impl Link {
    pub(crate) fn new(wanted: Result<SocketAddr, String>) -> Link {
        let (datagrams_in, datagrams_out, errors) = (0, 0, 0);
        Link { wanted, socket: None, problem: None, datagrams_in, datagrams_out, errors }
    }

    pub(crate) fn wanted(&self) -> &Result<SocketAddr, String> {
        &self.wanted
    }

    pub(crate) fn socket(&self) -> Option<&AsyncFd<UdpSocket>> {
        self.socket.as_ref()
    }

    fn may_be_bound_later(&self) -> bool {
        self.socket.is_none() && self.wanted.is_ok()
    }

    /// Binds if necessary. Returns an event for the first failure and for the success after it.
    fn bind(&mut self, number: usize) -> Option<EventData> {
        if self.socket.is_some() {
            return None;
        }
        let failed_before = self.problem.is_some();
        let result = match &self.wanted {
            Ok(address) => open(*address).map_err(|error| format!("{address}: {error}")),
            Err(problem) => Err(problem.clone()),
        };
        match result {
            Ok(socket) => {
                self.socket = Some(socket);
                self.problem = None;
                let address = self.address().to_string();
                failed_before.then_some(EventData::LinkBound { link: number, address })
            }
            Err(problem) => {
                self.problem = Some(problem.clone());
                (!failed_before).then_some(EventData::LinkUnbound { link: number, error: problem })
            }
        }
    }

    /// Binds all unbound links, and returns when to retry.
    pub(crate) fn bind_all(
        links: &mut [Link],
        now: Time,
        to_loop: &EventSender<Event>,
    ) -> Option<Time> {
        for (number, link) in links.iter_mut().enumerate() {
            if let Some(event) = link.bind(number) {
                to_loop.event(event);
            }
        }
        links.iter().any(Link::may_be_bound_later).then(|| now + RETRY)
    }

    /// Waits until a socket is readable.
    pub(crate) async fn any_readable(links: &[Link]) {
        std::future::poll_fn(|context| {
            let mut sockets = links.iter().filter_map(Link::socket);
            match sockets.any(|socket| socket.poll_read_ready(context).is_ready()) {
                true => Poll::Ready(()),
                false => Poll::Pending,
            }
        })
        .await;
    }

    /// Hands at most [`BATCH`] datagrams to `take`, each with its sender.
    pub(crate) fn receive(&mut self, mut take: impl FnMut(SocketAddr, &[u8])) {
        let Some(socket) = &self.socket else { return };
        let mut buffer = [0; BUFFER_BYTES];
        for _ in 0..BATCH {
            // Ask the kernel: Tokio only notices a datagram when the loop sleeps, which may be
            // late.
            match socket.get_ref().recv_from(&mut buffer) {
                Ok((length, from)) => {
                    self.datagrams_in += 1;
                    take(from, buffer.get(..length).unwrap_or_default());
                }
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                    // Clear Tokio's readiness flag.
                    let _ = socket.try_io(Interest::READABLE, |_| Err::<(), _>(error));
                    break;
                }
                // An ICMP error from an earlier send: the peer's port is closed.
                Err(_) => self.errors += 1,
            }
        }
    }

    fn address(&self) -> String {
        match &self.wanted {
            Ok(address) => address.to_string(),
            Err(_) => String::new(),
        }
    }

    pub(crate) fn report(&self, number: u8) -> LinkCounters {
        LinkCounters {
            problem: self.problem.clone(),
            datagrams_in: self.datagrams_in,
            datagrams_out: self.datagrams_out,
            errors: self.errors,
            ..super::counters(number, self.address())
        }
    }
}

fn open(address: SocketAddr) -> io::Result<AsyncFd<UdpSocket>> {
    let socket = Socket::new(Domain::for_address(address), Type::DGRAM, Some(Protocol::UDP))?;
    socket.set_reuse_address(true)?;
    if address.is_ipv6() {
        socket.set_only_v6(true)?;
        let _ = socket.set_tclass_v6(TRAFFIC_CLASS);
    } else {
        let _ = socket.set_tos_v4(TRAFFIC_CLASS);
    }
    // The system's limits may allow less.
    let _ = socket.set_recv_buffer_size(RECEIVE_BYTES);
    let _ = socket.set_send_buffer_size(SEND_BYTES);
    socket.set_nonblocking(true)?;
    socket.bind(&address.into())?;
    // Register for reads only: Tokio's `UdpSocket` would wake the loop after each send.
    crm_linux::syscall::register(socket.into(), Interest::READABLE)
}
