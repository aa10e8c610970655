//! Resets the TCP connections of an address that moves, so that no client waits for a reply that
//! will never come. It applies to every resource that claims an address, whatever its agent.
//!
//! 1. Before a stop, the owner aborts the address's sockets, and the kernel sends each client
//!    a reset.
//! 2. After the stop it sends the other nodes a list of those connections, and of any that were
//!    opened meanwhile, and aborts all sockets that are left. With `reset_connections: always` it
//!    keeps the others informed all the time.
//! 3. The node that starts the address sends each listed client a tickle ACK. The client answers
//!    with its sequence numbers, and the kernel, which has no such connection, resets it.
//!
//! Step 3 covers a dead owner, a cut cable and a kernel that cannot abort sockets. A thread does
//! all the work. The event loop only carries the datagrams, and the core knows nothing of it.

mod known;
mod late_clients;
mod local_clients;
mod message;
mod raw_tcp;
mod sockets;
mod worker;

use crate::event_sender::EventSender;
use crm_agents::metadata::ClaimKind;
use crm_core::data::operation::{Action, OpOutcome, Operation};
use crm_core::model::{Cluster, Resource};
use crm_core::types::id::OpId;
use nix::sys::eventfd::{EfdFlags, EventFd};
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::sync::mpsc::{Sender, channel};
use std::time::{Duration, Instant};
use tokio::sync::oneshot;
use worker::{Job, Worker};

/// The longest time for which a stop waits. The connections that are left by then get tickle ACKs.
const STOP_DELAY_MAX: Duration = Duration::from_millis(100);
/// Only the pages that are touched use memory.
const STACK_BYTES: usize = 256 * 1024;

/// One TCP connection of an address.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Connection {
    client: IpAddr,
    client_port: u16,
    /// The port at the cluster's address.
    port: u16,
}

impl Connection {
    fn new(client: SocketAddr, port: u16) -> Connection {
        Connection { client: client.ip(), client_port: client.port(), port }
    }
}

/// A message to the event loop.
#[derive(Debug)]
pub(crate) enum ConnectionEvent {
    /// A part of a list of connections, to send to the other nodes.
    ListPart(Vec<u8>),
    /// This stop of an address need not wait any longer for its clients to be reset.
    ClientsReset(OpId),
}

/// The event loop's handle to the thread.
#[derive(Debug)]
pub(crate) struct Connections {
    jobs: Sender<Job>,
    wake: Arc<EventFd>,
    to_loop: EventSender<ConnectionEvent>,
    /// The addresses that run here, so that routine status checks do not wake the thread.
    held: BTreeSet<IpAddr>,
    delayed_stops: BTreeMap<OpId, Box<Operation>>,
}

impl Connections {
    pub(crate) fn start(to_loop: EventSender<ConnectionEvent>) -> io::Result<Connections> {
        let (jobs, inbox) = channel();
        let wake = Arc::new(EventFd::from_flags(EfdFlags::EFD_CLOEXEC | EfdFlags::EFD_NONBLOCK)?);
        let (worker, woken) = (Worker::new(to_loop.clone()), wake.clone());
        let thread = std::thread::Builder::new().name("crmd-tcp".into()).stack_size(STACK_BYTES);
        crate::realtime::spawn(thread, move || worker.run(&inbox, &woken))?;
        let (held, delayed_stops) = Default::default();
        Ok(Connections { jobs, wake, to_loop, held, delayed_stops })
    }

    fn submit(&self, job: Job) {
        // Without the thread clients are not reset, but everything else works.
        let _ = self.jobs.send(job);
        let _ = self.wake.write(1);
    }

    pub(crate) fn configure(&self, cluster: &Arc<Cluster>) {
        self.submit(Job::Configure(cluster.clone()));
    }

    /// Returns the call, unless it stops an address that runs here. Such a call is kept until a
    /// [`ConnectionEvent::ClientsReset`], which comes within [`STOP_DELAY_MAX`].
    pub(crate) fn before_call(&mut self, operation: Box<Operation>) -> Option<Box<Operation>> {
        if operation.action != Action::Stop {
            return Some(operation);
        }
        let mut addresses = addresses(&operation.spec);
        addresses.retain(|address| self.held.remove(address));
        if addresses.is_empty() {
            return Some(operation);
        }
        let (op, to_loop) = (operation.op, self.to_loop.clone());
        let (done, finished) = oneshot::channel();
        self.submit(Job::Stopping { addresses, until: Instant::now() + STOP_DELAY_MAX, done });
        self.delayed_stops.insert(op, operation);
        tokio::task::spawn_local(async move {
            let _ = tokio::time::timeout(STOP_DELAY_MAX, finished).await;
            to_loop.send(ConnectionEvent::ClientsReset(op));
        });
        None
    }

    /// The stop that [`Connections::before_call`] kept, if it is still here.
    pub(crate) fn take_stop(&mut self, op: OpId) -> Option<Box<Operation>> {
        self.delayed_stops.remove(&op)
    }

    /// Learns from an agent's result which addresses run here.
    pub(crate) fn after_call(&mut self, operation: &Operation, outcome: OpOutcome) {
        for address in addresses(&operation.spec) {
            let job = match (operation.action, outcome) {
                (Action::Start | Action::Status, OpOutcome::Done) => {
                    self.held.insert(address).then_some(Job::Started(address))
                }
                (Action::Status, OpOutcome::NotRunning) => {
                    self.held.remove(&address).then_some(Job::Vanished(address))
                }
                (Action::Stop, OpOutcome::Done) => Some(Job::Stopped(address)),
                _ => None,
            };
            job.into_iter().for_each(|job| self.submit(job));
        }
    }

    /// Takes another node's message about its connections.
    pub(crate) fn receive(&self, payload: Vec<u8>) {
        self.submit(Job::Received(payload));
    }

    /// Waits until the thread has handed all pending lists to the event loop.
    pub(crate) async fn flushed(&self) {
        let (done, finished) = oneshot::channel();
        self.submit(Job::Flush(done));
        let _ = finished.await;
    }
}

impl Drop for Connections {
    fn drop(&mut self) {
        self.submit(Job::End);
    }
}

/// The addresses that a resource adds to its node.
fn addresses(resource: &Resource) -> Vec<IpAddr> {
    let claims = resource.claims().into_iter();
    let addresses = claims.filter(|claim| claim.kind == Some(ClaimKind::Address));
    addresses.filter_map(|claim| claim.value.parse().ok()).collect()
}
