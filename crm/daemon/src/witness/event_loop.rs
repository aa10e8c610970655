//! The witness's event loop: one thread for all clusters. Disk access runs in other threads.

use super::cluster_slot::{ClusterSlot, SlotMessage};
use super::keys::KeysChanged;
use super::network::Network;
use crate::control::ClientRequest;
use crate::event_log::EventLog;
use crate::event_sender::EventSender;
use crate::system::clock;
use crate::system::systemd_notify::{self, ServiceWatchdog};
use crate::system::timer::Timer;
use crm_api::{Problem, Refusal, Reply, Request, VersionReport, WitnessReport};
use crm_core::data::status::event::{Event, EventData};
use crm_core::model::WITNESS;
use crm_core::types::id::{Incarnation, NodeId};
use crm_core::types::time::{Span, Time};
use std::cell::RefCell;
use std::rc::Rc;
use std::task::Poll;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::mpsc::UnboundedReceiver;

/// The longest that the loop sleeps.
const IDLE: Span = Span::secs(60);

pub(super) struct Witness {
    pub(super) slots: Vec<ClusterSlot>,
    pub(super) network: Network,
    pub(super) events: Rc<RefCell<EventLog>>,
    pub(super) run: Incarnation,
    pub(super) started: Time,
}

/// A message from the witness's sockets to its event loop.
#[derive(Debug)]
pub(super) enum WitnessEvent {
    Event(Event),
    ClientRequest(ClientRequest),
}

impl From<Event> for WitnessEvent {
    fn from(event: Event) -> WitnessEvent {
        WitnessEvent::Event(event)
    }
}

impl From<ClientRequest> for WitnessEvent {
    fn from(request: ClientRequest) -> WitnessEvent {
        WitnessEvent::ClientRequest(request)
    }
}

/// The loop's inputs other than the network.
pub(super) struct Inboxes {
    pub(super) to_loop: EventSender<WitnessEvent>,
    pub(super) inbox: UnboundedReceiver<WitnessEvent>,
    pub(super) keys: UnboundedReceiver<KeysChanged>,
}

impl Witness {
    /// Runs until a signal or an operator stops it.
    ///
    /// # Errors
    /// The timer or a signal handler cannot be set up.
    pub(super) async fn run(&mut self, mut inboxes: Inboxes) -> Result<(), String> {
        let caught = |kind| {
            signal(kind).map_err(|error| format!("cannot install a signal handler: {error}"))
        };
        let (mut term, mut int) =
            (caught(SignalKind::terminate())?, caught(SignalKind::interrupt())?);
        let mut timer = Timer::new().map_err(|error| format!("cannot create a timer: {error}"))?;
        let mut service_watchdog = ServiceWatchdog::new();
        systemd_notify::ready(&format!("{} clusters", self.slots.len()));
        loop {
            let now = clock::now();
            service_watchdog.feed(now);
            self.wake(now);
            let due = self.next_due(now, service_watchdog.deadline());
            timer.arm(due).map_err(|error| format!("the timer failed: {error}"))?;
            tokio::select! {
                () = timer.due() => {}
                () = self.network.readable() => self.take_packets(),
                (slot, message) = next(&mut self.slots) => self.take(slot, message),
                Some((slot, keys)) = inboxes.keys.recv() => {
                    if let Some(slot) = self.slots.get_mut(slot) {
                        let events = slot.keys_changed(clock::now(), keys);
                        self.record(events);
                    }
                }
                Some(loop_event) = inboxes.inbox.recv() => {
                    if self.handle_event(loop_event) {
                        break;
                    }
                }
                _ = term.recv() => break,
                _ = int.recv() => break,
            }
        }
        systemd_notify::stopping("ending");
        let now = clock::now();
        for slot in &mut self.slots {
            slot.end(now, &mut self.network);
        }
        drop(inboxes.to_loop);
        Ok(())
    }

    fn wake(&mut self, now: Time) {
        if self.network.deadline().is_some_and(|at| at <= now) {
            self.network.bind_missing(now);
        }
        let mut events = Vec::new();
        for slot in self.slots.iter_mut().filter(|slot| slot.deadline().is_some_and(|at| at <= now))
        {
            events.extend(slot.wake(now, &mut self.network));
        }
        self.record(events);
    }

    fn next_due(&self, now: Time, watchdog: Option<Time>) -> Time {
        let slots = self.slots.iter().filter_map(ClusterSlot::deadline);
        let all = slots.chain(self.network.deadline()).chain(watchdog);
        all.fold(now + IDLE, Time::min)
    }

    fn take_packets(&mut self) {
        for received in self.network.receive() {
            let now = clock::now();
            match self.slots.iter_mut().find(|slot| slot.id == received.cluster) {
                Some(slot) => {
                    let (from, bytes) = (received.from, &received.bytes);
                    let events = slot.received(now, from, bytes, &mut self.network);
                    self.record(events);
                }
                None => self.network.count_unknown(),
            }
        }
    }

    fn take(&mut self, slot: usize, message: SlotMessage) {
        if let Some(slot) = self.slots.get_mut(slot) {
            let events = slot.handle_message(clock::now(), message, &mut self.network);
            self.record(events);
        }
    }

    /// Returns true if an operator asks the witness to exit.
    fn handle_event(&mut self, loop_event: WitnessEvent) -> bool {
        match loop_event {
            WitnessEvent::Event(event) => self.record(vec![event]),
            WitnessEvent::ClientRequest(client_request) => {
                return self.handle_request(client_request);
            }
        }
        false
    }

    fn handle_request(&mut self, client_request: ClientRequest) -> bool {
        let now = clock::now();
        let (reply, end) = match client_request.request {
            Request::Witness => (Reply::Witness(self.report(now)), false),
            Request::Keep | Request::Leave => {
                self.record(vec![EventData::WitnessEnding { by: client_request.who }.into()]);
                (Reply::Ending, true)
            }
            // The connection task answers this itself.
            Request::Events { .. } => (Reply::End, false),
            Request::Version => (
                Reply::Version(VersionReport {
                    version: env!("CARGO_PKG_VERSION").to_owned(),
                    node: NodeId::new(WITNESS),
                    incarnation: self.run,
                    pid: std::process::id(),
                    uptime_secs: now.since(self.started).as_micros() / 1_000_000,
                    heap_bytes: crm_linux::syscall::heap_in_use(),
                    longest_turn_us: None,
                }),
                false,
            ),
            _ => (
                Reply::Problem(Problem {
                    kind: Refusal::BadRequest,
                    reason: "this is the socket of a witness, which only votes and runs no groups"
                        .to_owned(),
                    hint: "run this on a node of the cluster, or run `crm witness status` here"
                        .to_owned(),
                }),
                false,
            ),
        };
        let _ = client_request.answer.send(reply);
        end
    }

    fn report(&self, now: Time) -> WitnessReport {
        WitnessReport {
            sockets: self.network.report(),
            strange: self.network.strange(),
            clusters: self.slots.iter().map(|slot| slot.report(now)).collect(),
        }
    }

    fn record(&self, events: Vec<Event>) {
        for event in events {
            self.events.borrow_mut().record(event);
        }
    }
}

/// The next message from the threads of any slot.
async fn next(slots: &mut [ClusterSlot]) -> (usize, SlotMessage) {
    std::future::poll_fn(|context| {
        for (number, slot) in slots.iter_mut().enumerate() {
            if let Poll::Ready(Some(message)) = slot.poll_inbox(context) {
                return Poll::Ready((number, message));
            }
        }
        Poll::Pending
    })
    .await
}
