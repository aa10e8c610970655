//! The event loop: one thread that drives the core and never blocks.
//!
//! Each turn handles a bounded amount of each kind of work, so that a flood of packets, clients or
//! agent messages cannot starve the rest or the timers. The loop has real-time priority, so it must
//! never spin: it sleeps whenever nothing is due.

mod address_probes;
mod dry_runs;
mod known_network;
mod loop_event;
mod maintenance_timer;
mod outputs;
mod process_thread;
mod readiness;
mod requests;
mod signals;
mod silence_probes;
mod spin_guard;
mod stall_monitor;
mod start;
mod status_poll;

pub(crate) use start::start;

use crate::config::parse_cache::ReadAhead;
use crate::config::revisions::Revisions;
use crate::connections::Connections;
use crate::control::ControlState;
use crate::event_log::EventLog;
use crate::event_loop::loop_event::{LoopEvent, LoopSender};
use crate::event_loop::maintenance_timer::MaintenanceTimer;
use crate::event_loop::outputs::Flow;
use crate::event_loop::process_thread::ProcessThread;
use crate::event_loop::requests::PendingRequests;
use crate::event_loop::requests::between_nodes::NodeRequests;
use crate::event_loop::requests::reload::PendingReload;
use crate::event_loop::stall_monitor::StallMonitor;
use crate::executor::CallFinished;
use crate::executor::client_addresses::ClientAddresses;
use crate::fencing::watchdog::Watchdog;
use crate::file_thread::FileThread;
use crate::links::{Links, SideProtocol, Unconfigured};
use crate::log::timing::mark;
use crate::readiness::ReadinessChecked;
use crate::services::stale_primary::StalePrimaries;
use crate::startup::node_name::OwnName;
use crate::store::StoreWriter;
use crate::store::disk_counters::CounterWriter;
use crate::system::clock;
use crate::system::systemd_notify::{self, ServiceWatchdog};
use crate::system::timer::Timer;
use crate::watches::Watches;
use crate::watches::resync_check::{self, ResyncCheck};
use crate::witness_store::WitnessStoreRequests;
use crm_collections::{SortedMap, SortedSet};
use crm_core::data::operation::{Action, OpOutcome, WATCHED};
use crm_core::data::readiness::ReadinessInput;
use crm_core::data::status::event::{Event, EventData};
use crm_core::types::id::{Incarnation, NodeId};
use crm_core::types::time::{Span, Time};
use crm_core::{Input, Node, Shutdown};
use crm_wire::KeyId;
use std::cell::RefCell;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::mpsc::UnboundedReceiver;

/// How long queued events are handled before links and timers are served again.
const BATCH: Span = Span::millis(5);
/// A turn that takes this long is usually followed by another at once.
const BUSY: Span = Span::millis(1);
/// Periodic checks may run this late, so they need no wake-up of their own between heartbeats.
const TIMER_SLACK: Span = Span::millis(500);
/// The core halts at once on `Shutdown::Keep`. If it does not, the daemon exits after this time.
const KEEP_TIMEOUT: Span = Span::secs(5);
/// Upper bound for leaving; it exceeds the core's own limit (the longest stop plus a margin).
const LEAVE_TIMEOUT: Span = Span::secs(900);
/// How long a node that has left waits for the history to be flushed.
const HISTORY_FLUSH_TIMEOUT: Duration = Duration::from_secs(2);

/// The I/O subsystems that the event loop drives.
#[derive(Debug)]
struct Parts {
    links: Links,
    writer: StoreWriter,
    counters: CounterWriter,
    files: FileThread,
    processes: ProcessThread,
    connections: Connections,
    watches: Watches,
    watchdog: Watchdog,
    witness_store: WitnessStoreRequests,
    resync_check: ResyncCheck,
    maintenance: MaintenanceTimer,
    network: known_network::KnownNetwork,
    revisions: Revisions,
    node_requests: NodeRequests,
    shared: Rc<ControlState>,
    events: Rc<RefCell<EventLog>>,
    to_loop: LoopSender,
}

/// The core, its subsystems and the state of the event loop.
struct Daemon {
    node: Node,
    id: NodeId,
    incarnation: Incarnation,
    parts: Parts,
    unconfigured: Unconfigured,
    started: Time,
    requests: PendingRequests,
    read_ahead: ReadAhead,
    dry_runs: dry_runs::DryRuns,
    stall_monitor: StallMonitor,
    status_poll: status_poll::StatusPoll,
    stale: StalePrimaries,
    readiness: readiness::OpenChecks,
    /// The configuration text in force.
    config: Option<Arc<str>>,
    client_addresses: ClientAddresses,
    ends_by: Option<Time>,
    reload: Option<PendingReload>,
    /// The most recent shutdown request.
    shutdown: Option<Shutdown>,
    /// The local name, if the daemon started without a cluster, which may spell it differently.
    joins_as: Option<OwnName>,
    /// The cluster spells this node's name differently, so the daemon restarts under that name.
    renamed: bool,
    /// Why the last ping of the tie-break address could not be sent.
    ping_problem: Rc<RefCell<Option<String>>>,
    /// Keys that this instance has generated but not yet read back from its key file.
    pending_keys: SortedSet<KeyId>,
    /// Why the key file is unusable, until it is fixed.
    keys_refused: Option<String>,
    own_faults: RefCell<crate::links::OwnFaults>,
    silence_probes: RefCell<silence_probes::SilenceProbes>,
    /// The other nodes' protocol versions, as last saved.
    versions: SortedMap<NodeId, u8>,
    service_watchdog: ServiceWatchdog,
    longest_turn: Span,
}

impl Daemon {
    fn new(
        node: Node,
        id: NodeId,
        incarnation: Incarnation,
        parts: Parts,
        unconfigured: Unconfigured,
    ) -> Daemon {
        let started = clock::now();
        let read_ahead = ReadAhead::new(parts.to_loop.narrow());
        let versions = node.versions().clone();
        Daemon {
            node,
            id,
            incarnation,
            parts,
            unconfigured,
            started,
            requests: PendingRequests::default(),
            read_ahead,
            dry_runs: Default::default(),
            stall_monitor: StallMonitor::default(),
            stale: StalePrimaries::default(),
            readiness: Default::default(),
            config: None,
            client_addresses: ClientAddresses::default(),
            ends_by: None,
            reload: None,
            shutdown: None,
            joins_as: None,
            renamed: false,
            ping_problem: Rc::default(),
            pending_keys: SortedSet::new(),
            keys_refused: None,
            own_faults: Default::default(),
            status_poll: Default::default(),
            silence_probes: Default::default(),
            versions,
            service_watchdog: ServiceWatchdog::new(),
            longest_turn: Span::ZERO,
        }
    }

    /// Runs until the core halts.
    ///
    /// # Errors
    /// The core halted because of a failure.
    async fn run(&mut self, inbox: &mut UnboundedReceiver<LoopEvent>) -> Result<(), String> {
        signals::catch(&self.parts.to_loop, Shutdown::Leave)?;
        let mut timer = Timer::new().map_err(|error| format!("cannot create a timer: {error}"))?;
        let (name, instance) = (self.id.clone(), self.incarnation.to_string());
        self.record(EventData::DaemonStarted { name, instance });
        systemd_notify::ready("running");
        self.node.set_boot_id(crm_linux::procfs::boot_id().unwrap_or_default());
        // Let the core produce its initial outputs.
        if self.input(Input::Readiness(ReadinessInput::Enabled))? == Flow::End {
            return Ok(());
        }
        let mut woke = clock::now();
        let mut spin_guard = spin_guard::SpinGuard::default();
        loop {
            if self.run_timers()? == Flow::End {
                return Ok(());
            }
            let due = self.next_due();
            self.stall_monitor.expect(due);
            timer.arm(due).map_err(|error| format!("the timer failed: {error}"))?;
            let took = clock::now().since(woke);
            self.record_turn_time(took);
            spin_guard.pause_if_busy(woke + took);
            if took >= BUSY {
                // Otherwise another daemon with the same priority on this CPU would wait for a
                // whole time slice of 100 ms.
                std::thread::yield_now();
            }
            if !inbox.is_empty() {
                // The loop will not sleep, so let the tasks for clients, watches and signals run.
                tokio::task::yield_now().await;
            }
            let first = tokio::select! {
                () = self.parts.links.readable() => None,
                () = timer.due() => None,
                Some(loop_event) = inbox.recv() => Some(loop_event),
            };
            woke = clock::now();
            // Serve both sources whichever woke the loop, so that neither can starve the other.
            if self.handle_packets()? == Flow::End || self.handle_batch(first, inbox)? == Flow::End
            {
                return Ok(());
            }
        }
    }

    /// Tracks the longest turn: the delay that this node adds to its reply to a peer.
    fn record_turn_time(&mut self, took: Span) {
        if took >= BATCH * 2 {
            mark(format_args!("a turn of the event loop took {took}"));
        }
        self.longest_turn = self.longest_turn.max(took);
    }

    /// Runs the core's and the daemon's timers that are due.
    fn run_timers(&mut self) -> Result<Flow, String> {
        let now = clock::now();
        self.service_watchdog.feed(now);
        self.node.set_date(std::time::UNIX_EPOCH.elapsed().unwrap_or_default().as_secs());
        if self.parts.links.deadline().is_some_and(|due| due <= now) {
            self.parts.links.bind_missing(now);
        }
        self.parts.processes.check_alive(now)?;
        if *self.node.versions() != self.versions {
            self.versions.clone_from(self.node.versions());
            self.parts.files.versions(&self.versions);
        }
        let (node, id) = (&self.node, &self.id);
        self.parts.resync_check.poll(now, || resync_check::groups_to_check(node, id, now));
        for hook in self.stale.poll(now, id, || node.status(now)) {
            self.parts.processes.run_hook(Box::new(hook));
        }
        if self.poll_readiness(now)? == Flow::End || self.poll_status(now)? == Flow::End {
            return Ok(Flow::End);
        }
        self.parts.links.announce(self.node.link_announcement());
        for problem in self.parts.links.new_problems(now) {
            self.record(EventData::PacketsRejected { message: problem });
        }
        self.parts.maintenance.update(self.node.maintenance_seen());
        self.requests.expire(now, &self.node);
        if let Some(again) = self.requests.question_to_repeat(now)
            && self.ask(again)? == Flow::End
        {
            return Ok(Flow::End);
        }
        if self.ends_by.is_some_and(|limit| now >= limit) {
            return Err("the shutdown timed out; exiting anyway".to_owned());
        }
        if self.node.deadline().is_some_and(|due| due <= now) {
            return self.input(Input::Wake);
        }
        Ok(Flow::Continue)
    }

    fn next_due(&self) -> Time {
        let deadlines = [
            self.node.deadline(),
            self.service_watchdog.deadline(),
            self.parts.links.deadline(),
            self.requests.deadline(),
            self.ends_by,
        ];
        let own =
            self.parts.processes.deadline().min(self.parts.resync_check.deadline()) + TIMER_SLACK;
        deadlines.into_iter().flatten().fold(own, Time::min)
    }

    fn handle_batch(
        &mut self,
        first: Option<LoopEvent>,
        inbox: &mut UnboundedReceiver<LoopEvent>,
    ) -> Result<Flow, String> {
        let begun = clock::now();
        let mut next = first.or_else(|| inbox.try_recv().ok());
        while let Some(loop_event) = next {
            if self.handle_event(loop_event)? == Flow::End {
                return Ok(Flow::End);
            }
            let is_over = clock::now().since(begun) >= BATCH;
            next = if is_over { None } else { inbox.try_recv().ok() };
        }
        Ok(Flow::Continue)
    }

    fn handle_event(&mut self, loop_event: LoopEvent) -> Result<Flow, String> {
        match loop_event {
            LoopEvent::Input(input) => {
                if let Input::Written { write } = &input {
                    mark(format_args!("write {write} is on the disk"));
                }
                return self.input(input);
            }
            LoopEvent::Finished(CallFinished { operation, mut result, watches }) => {
                // A stopped resource may be watched too, such as a possible successor's copy of the
                // data. The core removes the watches that it does not need.
                let seen = matches!(
                    result.outcome,
                    OpOutcome::Done | OpOutcome::RunningPromoted | OpOutcome::NotRunning
                );
                if seen && operation.action != Action::Stop && !watches.is_empty() {
                    let (group, resource) = (&operation.group, &operation.resource);
                    self.parts.watches.replace(group, resource, watches);
                }
                if !self.parts.watches.are_active_for(&operation.group, &operation.resource) {
                    result.attributes.remove(WATCHED);
                }
                self.parts.connections.after_call(&operation, result.outcome);
                let (action, resource) = (operation.action.as_str(), &operation.resource);
                mark(format_args!("{action} of {resource} is reported"));
                return self.input(Input::Finished { op: operation.op, result });
            }
            LoopEvent::ReadinessChecked(ReadinessChecked { order, findings }) => {
                return self.readiness_checked(order, findings);
            }
            LoopEvent::Signal(Shutdown::Keep) => self.reload("a signal", None),
            LoopEvent::Signal(Shutdown::Leave) => return self.end(Shutdown::Leave, "a signal"),
            LoopEvent::SuccessorChecked(result) => return self.successor_checked(result),
            LoopEvent::Event(event) => self.record(event),
            LoopEvent::SilenceProbed(round) => {
                let links = self.parts.links.report(&self.node.refused()).links;
                let probes = self.silence_probes.get_mut();
                if let Some(event) = probes.finish_round(round, &links, &self.parts.to_loop) {
                    self.record(event);
                }
            }
            LoopEvent::KeysRefused(problem) => {
                self.record(EventData::KeyFileIgnored { error: problem.clone() });
                self.keys_refused = Some(problem);
            }
            LoopEvent::Keys(keys) => {
                self.keys_refused = None;
                self.pending_keys.retain(|number| keys.find(*number).is_none());
                let event = match self.parts.links.replace_keys(*keys) {
                    Ok(()) => EventData::KeysChanged,
                    Err(problem) => EventData::KeysRefused { message: problem },
                };
                self.parts.witness_store.keys_changed();
                self.record(event);
            }
            LoopEvent::History((to, payload)) => self.send_payload(to, &payload),
            LoopEvent::Connections(payload) => self.send_payload(None, &payload),
            LoopEvent::ConnectionsReset(op) => self.run_delayed_stop(op),
            LoopEvent::RevisionsWanted(payload) => self.send_payload(None, &payload),
            LoopEvent::RequestMessage(to, payload) => self.send_request_message(to, &payload),
            LoopEvent::ClientRequest(client_request) => return self.handle_request(client_request),
        }
        Ok(Flow::Continue)
    }

    /// Sends the final events of an exiting daemon, such as who stopped it, and its last
    /// connections.
    async fn send_last_history(&mut self, mut inbox: UnboundedReceiver<LoopEvent>) {
        let flushed =
            async { tokio::join!(self.parts.files.flushed(), self.parts.connections.flushed()) };
        let _ = tokio::time::timeout(HISTORY_FLUSH_TIMEOUT, flushed).await;
        while let Ok(loop_event) = inbox.try_recv() {
            match loop_event {
                LoopEvent::History((to, payload)) => self.send_payload(to, &payload),
                LoopEvent::Connections(payload) => self.send_payload(None, &payload),
                _ => {}
            }
        }
    }

    /// Sends a payload that bypasses the core, to one other node or to all.
    fn send_payload(&mut self, to: Option<NodeId>, payload: &[u8]) {
        let others =
            self.node.known_peers().filter(|node| to.as_ref().is_none_or(|to| to == *node));
        others.for_each(|node| self.parts.links.send_payload(node, payload));
    }

    fn handle_packets(&mut self) -> Result<Flow, String> {
        let now = clock::now();
        self.parts.links.set_newest_stamp(self.node.stamp());
        for (input, origin) in self.parts.links.receive(now) {
            if self.read_ahead.defers(&input) {
                continue;
            }
            self.node.handle(clock::now(), input);
            if self.node.accepted() {
                self.silence_probes.get_mut().end(&origin.node);
            }
            self.parts.links.note_accepted(origin, self.node.accepted());
            let flow = self.process_outputs()?;
            self.parts.links.replies_sent();
            if flow == Flow::End {
                return Ok(Flow::End);
            }
        }
        for (from, instance, payload) in self.parts.links.take_payloads() {
            match SideProtocol::of(&payload) {
                Some(SideProtocol::Connections) => self.parts.connections.receive(payload),
                Some(SideProtocol::NodeRequest) => {
                    self.receive_request_message(from, instance, &payload)
                }
                Some(SideProtocol::History) => self.parts.files.history_received(from, payload),
                Some(SideProtocol::SizeProbe) | None => {}
            }
        }
        Ok(Flow::Continue)
    }

    /// Asks the core to shut down.
    fn end(&mut self, how: Shutdown, by: &str) -> Result<Flow, String> {
        let (text, timeout) = match how {
            Shutdown::Leave => ("leaves: its groups move or stop", LEAVE_TIMEOUT),
            Shutdown::Keep => ("ends and keeps everything running", KEEP_TIMEOUT),
        };
        self.record(EventData::DaemonEnding { by: by.to_owned(), leaves: how == Shutdown::Leave });
        systemd_notify::stopping(text);
        self.reload = None;
        self.shutdown = Some(how);
        let limit = clock::now() + timeout;
        self.ends_by = Some(self.ends_by.map_or(limit, |earlier| earlier.min(limit)));
        self.input(Input::Shutdown { how })
    }

    /// Passes one input to the core and carries out the resulting outputs.
    fn input(&mut self, input: Input) -> Result<Flow, String> {
        self.node.handle(clock::now(), input);
        self.process_outputs()
    }

    fn record(&self, event: impl Into<Event>) {
        let event = event.into();
        if crate::links::OwnFaults::is_due_after(event.code()) {
            self.check_own_links();
        }
        self.silence_probes.borrow_mut().note_event(&event.data, &self.parts.to_loop);
        self.parts.events.borrow_mut().record(event);
    }

    fn check_own_links(&self) {
        let links = self.parts.links.report(&self.node.refused()).links;
        self.own_faults.borrow_mut().check(links, &self.parts.to_loop.narrow());
    }
}
