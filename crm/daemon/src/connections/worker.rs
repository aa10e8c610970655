//! The thread that aborts sockets, exchanges lists of connections and sends tickle ACKs.
//!
//! It works in small steps with pauses, so that neither the event loop nor the network gets a
//! burst.

use super::known::KnownConnections;
use super::late_clients::LateClients;
use super::raw_tcp::{self, SynWatch};
use super::sockets::{self, BATCH, TcpSocket};
use super::{Connection, ConnectionEvent, addresses, local_clients, message};
use crate::event_sender::EventSender;
use crate::log::{self, Target};
use crm_core::model::{Cluster, ResetConnections};
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::sys::eventfd::EventFd;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::net::IpAddr;
use std::os::fd::AsFd;
use std::sync::Arc;
use std::sync::mpsc::Receiver;
use std::time::{Duration, Instant};
use tokio::sync::oneshot;
use tracing::Level;

/// The most connections in one listing of one address.
const LISTED_MAX: usize = 20_000;
/// The most new connections that are added to a list. Then the next listing is due early.
const ADDED_MAX: usize = 10_000;
/// Time between two listings, which drop closed connections and make up for lost messages.
const LISTING_INTERVAL: Duration = Duration::from_secs(5);
const EARLY_LISTING_INTERVAL: Duration = Duration::from_secs(1);
/// New connections are reported at once, but no more often than this.
const REPORT_INTERVAL: Duration = Duration::from_millis(10);
/// One step sends one message, tickles one batch of clients and aborts one batch of sockets.
const STEP_INTERVAL: Duration = Duration::from_millis(1);
/// The pauses between a client's tickle ACKs. Linux answers only one in 500 ms, and the last two
/// follow the repeated announcements of the address.
const TICKLE_PAUSES: [Duration; 3] =
    [Duration::from_millis(600), Duration::from_millis(900), Duration::from_secs(4)];
/// Bounds of the queues, in messages and in batches.
const OUTBOX_MAX: usize = 4096;
const TICKLES_MAX: usize = 4096;

#[derive(Debug)]
pub(super) enum Job {
    Configure(Arc<Cluster>),
    /// The address runs here.
    Started(IpAddr),
    /// The address has gone without a stop. It may be repaired, so its connections are left alone.
    Vanished(IpAddr),
    /// A stop waits until `done` is dropped, or until that time.
    Stopping {
        addresses: Vec<IpAddr>,
        until: Instant,
        done: oneshot::Sender<()>,
    },
    Stopped(IpAddr),
    /// A payload from another node.
    Received(Vec<u8>),
    /// The sender is dropped when no message is pending, and no socket is left to abort.
    Flush(oneshot::Sender<()>),
    End,
}

/// An address that runs here with `reset_connections: always`.
#[derive(Debug)]
struct Shared {
    arrivals: Option<SynWatch>,
    /// The connections added to its list since the listing.
    added: usize,
    /// The last listing was empty.
    idle: bool,
}

#[derive(Debug)]
struct Tickles {
    address: IpAddr,
    connections: Vec<Connection>,
    round: usize,
}

#[derive(Debug)]
pub(super) struct Worker {
    to_loop: EventSender<ConnectionEvent>,
    modes: BTreeMap<IpAddr, ResetConnections>,
    held: BTreeSet<IpAddr>,
    shared: BTreeMap<IpAddr, Shared>,
    late_clients: LateClients,
    /// The id of each address's newest list. Only a start and a listing begin a new one, because
    /// each new list makes the other nodes drop an old one. The old ones are all that is left of
    /// the connections that were aborted here while the clients could not be reached.
    lists: BTreeMap<IpAddr, u64>,
    known: KnownConnections,
    outbox: VecDeque<Vec<u8>>,
    /// By the time at which they are due, and a serial number.
    tickles: BTreeMap<(Instant, u64), Tickles>,
    /// Sockets of addresses that have left.
    orphans: Vec<TcpSocket>,
    flushes: Vec<oneshot::Sender<()>>,
    /// The last id of a list or serial number.
    serial: u64,
    /// `None` if a listing is due at once.
    listed_at: Option<Instant>,
    next_report: Instant,
    next_step: Instant,
    /// The warnings that were logged. Each is logged only once.
    warned: BTreeSet<String>,
}

impl Worker {
    pub(super) fn new(to_loop: EventSender<ConnectionEvent>) -> Worker {
        Worker {
            to_loop,
            modes: BTreeMap::new(),
            held: BTreeSet::new(),
            shared: BTreeMap::new(),
            late_clients: LateClients::default(),
            lists: BTreeMap::new(),
            known: KnownConnections::default(),
            outbox: VecDeque::new(),
            tickles: BTreeMap::new(),
            orphans: Vec::new(),
            flushes: Vec::new(),
            // Random, so that the lists of two daemons have different ids.
            serial: crate::system::random::bits().unwrap_or_default() as u64 >> 1,
            listed_at: None,
            next_report: Instant::now(),
            next_step: Instant::now(),
            warned: BTreeSet::new(),
        }
    }

    pub(super) fn run(mut self, inbox: &Receiver<Job>, wake: &EventFd) {
        loop {
            let _ = wake.read();
            if !self.handle_jobs(inbox.try_iter().collect()) {
                return;
            }
            self.report_arrivals();
            if self.listing_due().is_some_and(|due| due <= Instant::now()) {
                self.share_listings();
            }
            if self.step_due().is_some_and(|due| due <= Instant::now()) {
                self.step();
            }
            if self.outbox.is_empty() && self.orphans.is_empty() {
                self.flushes.clear();
            }
            self.sleep(wake);
        }
    }

    /// Returns false if the thread should end.
    fn handle_jobs(&mut self, jobs: Vec<Job>) -> bool {
        // The watch begins before the listing, so that no connection falls between them.
        for job in &jobs {
            if let Job::Stopping { addresses, .. } = job {
                let watched = addresses.iter().filter(|address| resets(&self.modes, address));
                watched.for_each(|address| self.late_clients.watch(*address));
            }
        }

        // A listing walks through all sockets of the machine, so all these jobs share one.
        let leaving = jobs.iter().flat_map(|job| match job {
            Job::Stopping { addresses, .. } => addresses.clone(),
            Job::Stopped(address) => vec![*address],
            _ => Vec::new(),
        });
        let sockets = self.list(leaving, jobs.iter().any(|job| matches!(job, Job::Stopped(_))));
        let sockets_of = |address| sockets.get(&address).map_or(&[][..], Vec::as_slice);
        let open_of = |address| -> Vec<TcpSocket> {
            sockets_of(address).iter().filter(|socket| socket.is_open).copied().collect()
        };

        for job in jobs {
            match job {
                Job::Configure(cluster) => self.configure(&cluster),
                Job::Started(address) => {
                    self.held.insert(address);
                    self.late_clients.take(address);
                    self.begin_list(address);
                    self.update_sharing(address);
                    let known = self.known.take(address);
                    if !known.is_empty() {
                        info(format_args!(
                            "sending tickle ACKs to {} former connections of {address}",
                            known.len()
                        ));
                    }
                    self.tickle(address, &known);
                }
                Job::Vanished(address) => self.release(address),
                Job::Stopping { addresses, until, done } => {
                    for address in addresses {
                        self.release(address);
                        self.reset(address, &open_of(address), until);
                    }
                    drop(done);
                }
                Job::Stopped(address) => self.finish_stop(address, sockets_of(address)),
                Job::Received(payload) => self.receive(&payload),
                Job::Flush(done) => self.flushes.push(done),
                Job::End => return false,
            }
        }
        true
    }

    fn configure(&mut self, cluster: &Cluster) {
        // An address that was removed from the configuration is stopped under its last setting.
        self.modes.retain(|address, _| self.held.contains(address));
        for group in &cluster.groups {
            let mode = cluster.reset_connections.get(&group.id).copied().unwrap_or_default();
            self.modes.extend(group.resources.iter().flat_map(addresses).map(|it| (it, mode)));
        }
        self.known.retain(|address| resets(&self.modes, address));
        self.lists.retain(|address, _| self.modes.contains_key(address));
        for address in self.held.clone() {
            self.update_sharing(address);
        }
    }

    fn update_sharing(&mut self, address: IpAddr) {
        if self.modes.get(&address) != Some(&ResetConnections::Always) {
            self.shared.remove(&address);
        } else if !self.shared.contains_key(&address) {
            let arrivals = SynWatch::open(address).map_err(|error| {
                self.warn(format!(
                    "cannot watch {address} for new connections: {error}; if this node dies, \
                     the clients of its last 5 seconds are not reset"
                ));
            });
            self.shared.insert(address, Shared { arrivals: arrivals.ok(), added: 0, idle: false });
            self.listed_at = None;
        }
    }

    fn release(&mut self, address: IpAddr) {
        self.held.remove(&address);
        self.shared.remove(&address);
        self.tickles.retain(|_, tickles| tickles.address != address);
    }

    /// Aborts the sockets of an address that is about to leave.
    fn reset(&mut self, address: IpAddr, sockets: &[TcpSocket], until: Instant) {
        let mut count = 0;
        for batch in sockets.chunks(BATCH).take_while(|_| Instant::now() < until) {
            if let Err(error) = sockets::abort(batch) {
                self.warn(format!(
                    "cannot abort TCP sockets: {error}; clients are reset only when their address \
                     starts again (the kernel needs CONFIG_INET_DIAG_DESTROY)"
                ));
                break;
            }
            count += batch.len();
        }
        if count > 0 {
            info(format_args!("reset {count} connections of {address}"));
        }
        // The resets may not have arrived: a cut cable is a common reason for a stop.
        self.hand_over(address, &connections_of(sockets));
    }

    /// Deals with the clients that came during the stop, and with the sockets that are `left`.
    fn finish_stop(&mut self, address: IpAddr, left: &[TcpSocket]) {
        let mut clients: BTreeSet<_> = self.late_clients.take(address).into_iter().collect();
        // A copy of the address that is not the resource's keeps its connections.
        if (clients.is_empty() && left.is_empty()) || is_local(address) {
            return;
        }

        clients.extend(left.iter().filter(|socket| socket.is_open).map(|it| it.connection));
        self.hand_over(address, &Vec::from_iter(clients));
        // Closed sockets too. If the address returns within their TIME_WAIT, they keep the kernel
        // from resetting a client that has used the same port since.
        self.orphans.extend(left);
    }

    /// Leaves these connections to the node that starts the address next, which may be this one.
    fn hand_over(&mut self, address: IpAddr, connections: &[Connection]) {
        if !connections.is_empty() {
            let (list, sent) = self.send_list(address, connections);
            self.remember(address, list, sent);
        }
    }

    fn begin_list(&mut self, address: IpAddr) -> u64 {
        let list = self.next_serial();
        self.lists.insert(address, list);
        list
    }

    /// Adds to the address's newest list on the other nodes. Returns its id and what was added.
    fn send_list<'a>(&mut self, address: IpAddr, all: &'a [Connection]) -> (u64, &'a [Connection]) {
        if all.len() > LISTED_MAX {
            self.warn(format!(
                "{address} has more than {LISTED_MAX} connections; its next owner resets only that many"
            ));
        }
        let connections = all.get(..LISTED_MAX).unwrap_or(all);
        let list = self.lists.get(&address).copied().unwrap_or_else(|| self.begin_list(address));
        let room = OUTBOX_MAX.saturating_sub(self.outbox.len());
        self.outbox.extend(message::write(address, list, connections).into_iter().take(room));
        (list, connections)
    }

    fn receive(&mut self, payload: &[u8]) {
        let Some(message) = message::read(payload) else { return };
        if !resets(&self.modes, &message.address) {
            return;
        }
        // The list of a planned move may arrive after the start.
        if self.held.contains(&message.address) {
            self.tickle(message.address, &message.connections);
        } else {
            self.remember(message.address, message.list, &message.connections);
        }
    }

    fn remember(&mut self, address: IpAddr, list: u64, connections: &[Connection]) {
        if !self.known.add(address, list, connections) {
            self.warn("the cluster has too many connections; a takeover resets only some".into());
        }
    }

    fn tickle(&mut self, address: IpAddr, connections: &[Connection]) {
        if let Err(error) = local_clients::abort(address, connections) {
            self.warn(format!(
                "cannot abort this node's own connections to {address}: {error}; they may hang"
            ));
        }
        let room = TICKLES_MAX.saturating_sub(self.tickles.len());
        for batch in connections.chunks(BATCH).take(room) {
            let key = (Instant::now(), self.next_serial());
            self.tickles.insert(key, Tickles { address, connections: batch.to_vec(), round: 0 });
        }
    }

    /// Reports new connections to the other nodes, ahead of all listings.
    fn report_arrivals(&mut self) {
        let now = Instant::now();
        if now < self.next_report {
            return;
        }
        if self.late_clients.collect() {
            self.next_report = now + REPORT_INTERVAL;
        }
        for (address, shared) in &mut self.shared {
            let new = shared.arrivals.as_ref().map(|it| it.take(BATCH * 4)).unwrap_or_default();
            if new.is_empty() {
                continue;
            }
            self.next_report = now + REPORT_INTERVAL;
            if shared.added < ADDED_MAX && self.outbox.len() < OUTBOX_MAX {
                let list = self.lists.get(address).copied().unwrap_or_default();
                let payloads = message::write(*address, list, &new);
                payloads.into_iter().for_each(|payload| self.outbox.push_front(payload));
            }
            shared.added += new.len();
        }
    }

    fn listing_due(&self) -> Option<Instant> {
        let is_quiet = |it: &Shared| it.idle && it.added == 0 && it.arrivals.is_some();
        if !self.outbox.is_empty() || self.shared.values().all(is_quiet) {
            return None;
        }
        let is_full = self.shared.values().any(|shared| shared.added >= ADDED_MAX);
        let interval = if is_full { EARLY_LISTING_INTERVAL } else { LISTING_INTERVAL };
        // `next_step` lies in the past while the outbox is empty.
        Some(self.listed_at.map_or(self.next_step, |last| last + interval))
    }

    fn share_listings(&mut self) {
        let addresses: Vec<_> = self.shared.keys().copied().collect();
        for (address, sockets) in self.list(addresses, false) {
            self.begin_list(address);
            self.send_list(address, &connections_of(&sockets));
            if let Some(shared) = self.shared.get_mut(&address) {
                (shared.added, shared.idle) = (0, sockets.is_empty());
            }
        }
        self.listed_at = Some(Instant::now());
    }

    fn step_due(&self) -> Option<Instant> {
        if !self.outbox.is_empty() || !self.orphans.is_empty() {
            return Some(self.next_step);
        }
        self.tickles.keys().next().map(|(due, _)| self.next_step.max(*due))
    }

    fn step(&mut self) {
        if let Some(payload) = self.outbox.pop_front() {
            self.to_loop.send(ConnectionEvent::ListPart(payload));
        }
        if !self.orphans.is_empty() {
            // Their resets cannot be sent any more, but the server ends the sessions.
            let batch = self.orphans.split_off(self.orphans.len().saturating_sub(BATCH));
            let _ = sockets::abort(&batch);
        }
        let now = Instant::now();
        if let Some(due) = self.tickles.first_entry().filter(|entry| entry.key().0 <= now) {
            let ((_, serial), mut tickles) = due.remove_entry();
            let address = tickles.address;
            if let Err(error) = raw_tcp::tickle(address, &tickles.connections) {
                self.warn(format!(
                    "cannot send tickle ACKs from {address}: {error}; its former clients may hang"
                ));
            }
            if let Some(pause) = TICKLE_PAUSES.get(tickles.round) {
                tickles.round += 1;
                self.tickles.insert((now + *pause, serial), tickles);
            }
        }
        self.next_step = Instant::now() + STEP_INTERVAL;
    }

    /// Waits for a job, a new connection, or the next thing that is due.
    fn sleep(&self, wake: &EventFd) {
        let now = Instant::now();
        let paused = Some(self.next_report).filter(|until| *until > now);
        let watches = self.shared.values().filter_map(|shared| shared.arrivals.as_ref());
        let watches = watches.chain(self.late_clients.watches());
        let sources = watches.filter(|_| paused.is_none()).map(AsFd::as_fd).chain([wake.as_fd()]);
        let mut sources: Vec<_> = sources.map(|fd| PollFd::new(fd, PollFlags::POLLIN)).collect();
        let due = [paused, self.listing_due(), self.step_due()].into_iter().flatten().min();
        // Round up, because a timeout of 0 would spin.
        let millis = due.map(|due| due.saturating_duration_since(now).as_micros().div_ceil(1000));
        let timeout = millis.map(|millis| u16::try_from(millis).unwrap_or(u16::MAX));
        let _ = poll(&mut sources, PollTimeout::from(timeout));
    }

    /// The sockets of those addresses whose connections are reset.
    fn list(
        &mut self,
        addresses: impl IntoIterator<Item = IpAddr>,
        with_closed: bool,
    ) -> BTreeMap<IpAddr, Vec<TcpSocket>> {
        let wanted: Vec<_> = addresses.into_iter().filter(|it| resets(&self.modes, it)).collect();
        sockets::list(&wanted, with_closed).unwrap_or_else(|error| {
            self.warn(format!(
                "cannot list TCP sockets: {error}; clients are not reset when an address moves \
                 (the kernel needs the module tcp_diag)"
            ));
            BTreeMap::new()
        })
    }

    fn next_serial(&mut self) -> u64 {
        self.serial += 1;
        self.serial
    }

    fn warn(&mut self, text: String) {
        if !self.warned.contains(&text) {
            log::text(Target::Daemon, Level::WARN, format_args!("{text}"));
            self.warned.insert(text);
        }
    }
}

fn resets(modes: &BTreeMap<IpAddr, ResetConnections>, address: &IpAddr) -> bool {
    modes.get(address).is_some_and(|mode| *mode != ResetConnections::Never)
}

fn connections_of(sockets: &[TcpSocket]) -> Vec<Connection> {
    sockets.iter().map(|socket| socket.connection).collect()
}

fn info(text: std::fmt::Arguments<'_>) {
    log::text(Target::Daemon, Level::INFO, text);
}

/// Whether an interface of this machine has the address, or may have it.
fn is_local(address: IpAddr) -> bool {
    local_clients::own_addresses().map_or(true, |own| own.contains(&address))
}
