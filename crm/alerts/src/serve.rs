//! The service: follows the status and the history, and sends what is this node's to send.

use crate::Alert;
use crate::delivery_test;
use crate::duty::Duty;
use crate::marks::{COVERED, Mark};
use crate::queue::{Note, Queue, SharedTruth};
use crate::redelivery::{self, Redelivery, Task};
use crate::spool::Spool;
use crate::triggers::{Step, Watch};
use crate::truth;
use crm_api::{ApiError, Client, Reply, Request, Snapshot, StampedEvent};
use crm_api::{alert_note, parse_alert_note};
use crm_collections::SortedMap;
use crm_core::model::Cluster;
use crm_core::types::id::{Digest, NodeId};
use std::path::{Path, PathBuf};
use std::sync::mpsc::{Receiver, RecvTimeoutError, sync_channel};
use std::sync::{Arc, PoisonError};
use std::time::{Duration, Instant};

/// Time between two checks when nothing happens. The daemon expects a report every 10 s.
const IDLE: Duration = Duration::from_secs(3);
/// The least time between two checks, and the time while an alert is about to be due.
const SOON: Duration = Duration::from_millis(250);
const RECONNECT: Duration = Duration::from_secs(1);
/// Alertmanager forgets its alerts when it restarts, so open ones are repeated.
const REPEAT: Duration = Duration::from_secs(60);
/// The most entries that wait to be read. Beyond that the daemon reports a gap, and the history is read again.
const ARRIVALS_MAX: usize = 4096;
/// A note's message and marks must fit into one event together.
const MESSAGE_BYTES_MAX: usize = 1200;
const MARKS_BYTES_MAX: usize = 2000;

/// Never ends by itself.
pub fn serve(control: &Path) {
    let mut service = Service {
        control: control.to_owned(),
        spool: Spool::new(control.with_file_name("alerts")),
        is_resumed: false,
        config: String::new(),
        cluster: None,
        queues: Vec::new(),
        truth: SharedTruth::default(),
        redelivery: Redelivery::default(),
        configured_since: 0,
        tested: 0,
    };
    let mut reported = String::new();
    loop {
        // The daemon is not running or has exited. Follow the next one.
        let problem = service.follow().err().map(|error| error.to_string()).unwrap_or_default();
        if !problem.is_empty() && problem != reported {
            eprintln!("crm alerts: {problem}");
        }
        reported = problem;
        std::thread::sleep(RECONNECT);
    }
}

struct Service {
    control: PathBuf,
    spool: Spool,
    /// What the previous run of the service left undelivered has been queued.
    is_resumed: bool,
    /// The configuration from which `queues` were made.
    config: String,
    cluster: Option<Cluster>,
    queues: Vec<Queue>,
    truth: SharedTruth,
    redelivery: Redelivery,
    configured_since: u64,
    /// The number of the last request for a test that was seen.
    tested: u64,
}

/// An entry, and whether entries before it were missed.
type Arrival = Result<(StampedEvent, bool), ApiError>;

impl Service {
    /// Returns when no recipient is left.
    fn follow(&mut self) -> Result<(), ApiError> {
        while !self.configure()? {
            let background = self.connect()?.background()?;
            self.configured_since = background.clock.unwrap_or(0);
            for alert in background.undelivered_alerts {
                let message = format!(
                    "an alert for {} is no longer tried: no recipient is left",
                    alert.recipient
                );
                note(&self.control, Request::AlertSettled { id: alert.id, message })?;
            }
            std::thread::sleep(IDLE);
        }
        // Listen first and read afterwards, so that no entry falls between the two.
        let arrivals = self.listen()?;
        let mut watch = Watch::new(self.configured_since);
        let mut newest = self.read(&mut watch)?;
        let (mut config, mut repeated): (Option<Digest>, _) = (None, Instant::now());
        loop {
            let snapshot = Snapshot::ask(&mut self.connect()?)?;
            if config.replace(snapshot.status.config) != Some(snapshot.status.config)
                && !self.configure()?
            {
                return Ok(());
            }
            if self.check(&mut watch, &snapshot, &mut newest, &arrivals)? {
                continue;
            }
            self.test_if_requested(watch.marks.test_requested, &snapshot);
            self.redeliver(&watch, &snapshot)?;
            if repeated.elapsed() >= REPEAT {
                repeated = Instant::now();
                for alert in watch.own_open_alerts() {
                    let alert = Alert { cluster: snapshot.status.cluster.clone(), ..alert };
                    self.queues.iter().for_each(|queue| queue.repeat(&alert));
                }
            }
            std::thread::sleep(SOON);
            let is_busy = watch.is_waiting() || self.queues.iter().any(Queue::is_busy);
            match arrivals.recv_timeout(if is_busy { Duration::ZERO } else { IDLE }) {
                Ok(arrival) => self.take([arrival].into_iter(), &mut watch, &mut newest)?,
                Err(RecvTimeoutError::Timeout) => {}
                Err(RecvTimeoutError::Disconnected) => return Err(ApiError::Closed),
            }
        }
    }

    /// Returns whether anything was sent.
    fn check(
        &mut self,
        watch: &mut Watch,
        snapshot: &Snapshot,
        newest: &mut Newest,
        arrivals: &Receiver<Arrival>,
    ) -> Result<bool, ApiError> {
        self.take(arrivals.try_iter(), watch, newest)?;
        if watch.is_disordered() {
            *newest = self.read(watch)?;
        }
        let wall = u64::try_from(snapshot.now.as_micros()).unwrap_or(u64::MAX);
        let now = snapshot.background.clock.unwrap_or(wall);
        let steps = watch.check(snapshot, self.cluster.as_ref(), now);
        self.publish(watch);
        self.resume();
        let has_sent = !steps.is_empty();
        for step in steps {
            self.send(step, watch, snapshot, now)?;
        }
        Ok(has_sent)
    }

    fn publish(&self, watch: &Watch) {
        *self.truth.write().unwrap_or_else(PoisonError::into_inner) = watch.truth();
    }

    fn test_if_requested(&mut self, requested: u64, snapshot: &Snapshot) {
        let age = snapshot.background.clock.unwrap_or(u64::MAX).saturating_sub(requested);
        let is_new = std::mem::replace(&mut self.tested, requested) < requested;
        if !is_new || Duration::from_micros(age) > delivery_test::TIMEOUT {
            return;
        }
        let alert =
            Alert::test(&snapshot.status.cluster, snapshot.status.node.clone(), snapshot.now);
        // All nodes use the same key, so that a pager opens only one incident.
        let alert = Alert { key: format!("test/{}", requested / 1_000_000), ..alert };
        for (index, queue) in self.queues.iter().enumerate() {
            queue.test(&alert, delivery_test::output_file(&self.control, index));
        }
    }

    fn redeliver(&mut self, watch: &Watch, snapshot: &Snapshot) -> Result<(), ApiError> {
        let recipients = Vec::from_iter(self.queues.iter().map(|queue| &queue.spec));
        let (all, now) = (&snapshot.background.undelivered_alerts, snapshot.background.clock);
        let (duty, truth) = (Duty::of(snapshot), watch.truth());
        for task in self.redelivery.due(all, &recipients, &duty, &truth, now.unwrap_or(0)) {
            match task {
                Task::Try { id, recipient, alert } => self.queues[recipient].redeliver(id, *alert),
                Task::Resend { id, recipient, alert } => {
                    let queue = &self.queues[recipient];
                    if alert.is_for(&queue.spec) {
                        self.put(queue, &alert);
                    }
                    let message = format!("`{}` goes to the edited recipient", alert.subject());
                    note(&self.control, Request::AlertSettled { id, message })?
                }
                Task::Drop { id, message } => {
                    note(&self.control, Request::AlertSettled { id, message })?
                }
            }
        }
        Ok(())
    }

    /// Connects, and reports that this service runs.
    fn connect(&self) -> Result<Client, ApiError> {
        let mut client = Client::connect_masked(&self.control)?;
        // This is refused to a user who may only read.
        let _ = client.request(Request::AlertServiceRuns);
        Ok(client)
    }

    fn listen(&self) -> Result<Receiver<Arrival>, ApiError> {
        let mut entries = Client::connect_masked(&self.control)?.history(Some(u64::MAX), true)?;
        let (sender, receiver) = sync_channel(ARRIVALS_MAX);
        let pass_on = move || {
            let mut missed = 0;
            while let Some(entry) = entries.next() {
                let has_gap = std::mem::replace(&mut missed, entries.missed()) < entries.missed();
                if sender.send(entry.map(|entry| (entry, has_gap))).is_err() {
                    return;
                }
            }
        };
        std::thread::Builder::new()
            .name("history".to_owned())
            .spawn(pass_on)
            .map_err(ApiError::Broken)?;
        Ok(receiver)
    }

    /// Reads the whole stored history, in order.
    fn read(&self, watch: &mut Watch) -> Result<Newest, ApiError> {
        let mut newest = Newest::new();
        watch.rewind();
        for entry in Client::connect_masked(&self.control)?.history(None, false)? {
            let entry = entry?;
            watch.replay(&entry);
            newest.insert(entry.on, entry.number);
        }
        Ok(newest)
    }

    fn take(
        &self,
        arrivals: impl Iterator<Item = Arrival>,
        watch: &mut Watch,
        newest: &mut Newest,
    ) -> Result<(), ApiError> {
        for arrival in arrivals {
            let (entry, has_gap) = arrival?;
            if has_gap {
                *newest = self.read(watch)?;
            }
            if newest.get(&entry.on).is_none_or(|newest| entry.number > *newest) {
                watch.tell(&entry);
            }
        }
        Ok(())
    }

    /// Takes the recipients from the configuration in force. Returns whether there are any.
    fn configure(&mut self) -> Result<bool, ApiError> {
        let text = match self.connect()?.request(Request::Config)? {
            Reply::Config(config) => config.text.unwrap_or_default(),
            _ => String::new(),
        };
        if text != self.config {
            let control = self.control.clone();
            let write: Note = Arc::new(move |request| drop(note(&control, request)));
            // A recipient that stays keeps its queue, and so the order of its alerts.
            let mut old = std::mem::take(&mut self.queues);
            for (spec, number) in crm_config::alerts(&text).into_iter().zip(1..) {
                let kept = old.iter().position(|queue| queue.spec == spec).map(|at| old.remove(at));
                let start = || Queue::start(spec, number, write.clone(), self.truth.clone());
                let queue = kept.map_or_else(start, Ok);
                self.queues.push(queue.map_err(ApiError::Broken)?);
            }
            (self.cluster, self.config) = (crm_config::parse_for_core(&text).ok(), text);
        }
        Ok(!self.queues.is_empty())
    }

    /// Queues what the previous run of the service had noted and not delivered.
    fn resume(&mut self) {
        if std::mem::replace(&mut self.is_resumed, true) {
            return;
        }
        for queue in &self.queues {
            self.spool.take(&queue.spec).iter().for_each(|alert| self.put(queue, alert));
        }
    }

    fn send(
        &self,
        step: Step,
        watch: &mut Watch,
        snapshot: &Snapshot,
        now: u64,
    ) -> Result<(), ApiError> {
        // The note comes first, so that no other node sends the same.
        for text in notes(&step) {
            let event = parse_alert_note(&text).into();
            note(&self.control, Request::Alerted { text, failed: false })?;
            let (time, on) = (crm_api::rfc3339(snapshot.now), snapshot.status.node.clone());
            watch.marks.tell(&StampedEvent { number: now, time, on, event });
        }
        self.publish(watch);
        let Some(alert) = step.alert else { return Ok(()) };
        let alert = Alert { cluster: snapshot.status.cluster.clone(), ..alert };
        let undelivered = &snapshot.background.undelivered_alerts;
        for queue in self.queues.iter().filter(|queue| alert.is_for(&queue.spec)) {
            match redelivery::missed(undelivered, &queue.spec, &alert) {
                Some(missed) => self.put(queue, &truth::instead_of(&missed, alert.clone())),
                None => self.put(queue, &alert),
            }
        }
        Ok(())
    }

    fn put(&self, queue: &Queue, alert: &Alert) {
        queue.put(alert, self.spool.keep(&queue.spec, alert));
    }
}

/// The number of the last stored entry of each node.
type Newest = SortedMap<Option<NodeId>, u64>;

/// The step's marks as notes that fit into an event. Each one repeats the alert's description.
fn notes(step: &Step) -> Vec<String> {
    let message = &step.message[..step.message.floor_char_boundary(MESSAGE_BYTES_MAX)];
    let (head, marks): (Vec<String>, Vec<String>) = step.marks.iter().cloned().partition(|mark| {
        matches!(Mark::parse(mark), Mark::Description(_) | Mark::Notice(COVERED))
    });
    let longest = marks.iter().map(|mark| mark.len() + 2).max().unwrap_or(1);
    let chunks = marks.chunks((MARKS_BYTES_MAX / longest).max(1));
    chunks.map(|marks| alert_note(message, &[head.as_slice(), marks].concat())).collect()
}

fn note(control: &Path, request: Request) -> Result<(), ApiError> {
    Client::connect(control)?.request(request).map(drop)
}
