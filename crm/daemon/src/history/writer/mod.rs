//! Writes the history files and synchronises them with the other nodes.

use super::checkpoint::{self, Checkpoint};
use super::clock::{Reading, micros};
use super::exchange::{self, CHUNK_BYTES, Kind, Message, Part};
use super::file::{Log, is_valid_file_name};
use super::{History, locked, read, sign_of_life};
use crate::masking::Masking;
use crm_api::{Annotations, StampedEvent, rfc3339};
use crm_collections::{SortedMap, SortedSet};
use crm_core::data::status::event::{Event, EventCode, EventData};
use crm_core::types::id::NodeId;
use crm_core::types::time::Span;
use std::io;
use std::time::{Duration, Instant};

/// Time between two summaries of which entries this node has.
const SUMMARY_INTERVAL: Duration = Duration::from_secs(10);
/// Minimum time between requests for a third node's entries while new entries keep arriving.
const REQUEST_INTERVAL: Duration = Duration::from_secs(1);
/// The same while a node is lost or alerts are configured, so that a change is known soon.
const CHECK_INTERVAL: Duration = Duration::from_secs(2);
/// An alert service that has not reported for this long is not running, or hangs.
const ALERT_SERVICE_SILENT: Duration = Duration::from_secs(10);
/// After an entry that came out of order, the outages are derived anew after this time.
const REREAD_DELAY: Duration = Duration::from_secs(1);
/// A sequence number that is further from the last one belongs to another daemon instance.
const SAME_INSTANCE: u64 = 1 << 32;
/// The most nodes whose entries are kept; more than any cluster has.
const NODES_MAX: usize = 64;

/// A payload for one node, or for all others.
pub(crate) type HistoryPayload = (Option<NodeId>, Vec<u8>);

#[derive(Debug)]
pub(crate) struct HistoryWriter {
    me: NodeId,
    history: History,
    masking: Masking,
    logs: SortedMap<NodeId, Log>,
    /// The last sign of life of the previous daemon instance, on the history's clock.
    previous_alive: Option<u64>,
    /// Nodes that this one has reported lost, and not reachable since.
    lost: SortedSet<NodeId>,
    /// Events to log, for [`HistoryWriter::take_events`].
    events: Vec<EventData>,
    alerts_configured: bool,
    reread_at: Option<Instant>,
    /// This node's entries that were not sent yet.
    news: Vec<StampedEvent>,
    /// Timestamp of the last local entry that was sent.
    announced: u64,
    /// Sequence numbers of the last message sent, and of the last one received from each node.
    sent: u64,
    last_received: SortedMap<NodeId, u64>,
    announced_at: Option<Instant>,
    asked: Option<Instant>,
    /// Why the last entry could not be written.
    problem: Option<String>,
}

impl HistoryWriter {
    /// Loads the history that earlier daemon instances wrote.
    pub(crate) fn open(me: NodeId, history: History, masking: Masking) -> HistoryWriter {
        let mut writer = HistoryWriter {
            me,
            logs: SortedMap::new(),
            previous_alive: None,
            lost: SortedSet::new(),
            events: Vec::new(),
            alerts_configured: false,
            reread_at: None,
            news: Vec::new(),
            announced: 0,
            // Start at a random number, so that a restart does not repeat sequence numbers.
            sent: crate::system::random::bits().unwrap_or_default() as u64 >> 1,
            last_received: SortedMap::new(),
            announced_at: None,
            asked: None,
            problem: None,
            history,
            masking,
        };
        let directory = writer.history.directory().to_owned();
        let (mut checkpoint, mut newest) = (Checkpoint::load(&directory), 0);
        let mut alive = sign_of_life::last(&directory);
        for entry in read::entries(&directory, 0) {
            checkpoint.tell(&entry);
            writer.history.background().tell(&entry, &checkpoint.outages);
            newest = entry.number;
            if entry.on.as_ref() == Some(&writer.me) {
                // The file counts only if it was renewed until the last entry.
                let is_renewed =
                    |number: u64| entry.number.saturating_sub(number) < micros(SUMMARY_INTERVAL);
                let renewed = alive.filter(|(number, _)| is_renewed(*number));
                alive = renewed.map(|last| last.max((entry.number, entry.at())));
            }
            if let Some(node) = &entry.on {
                let log = Log::new(&directory, node, entry.number);
                writer.logs.entry(node.clone()).or_insert(log).newest = entry.number;
            }
        }
        writer.announced = writer.newest(&writer.me);
        *writer.history.outages() = checkpoint.outages;
        // Only the wall clock can tell how long this node was away.
        let now = Reading::now();
        writer.previous_alive =
            alive.filter(|(_, wall)| *wall <= now.wall).map(|(number, _)| number);
        let resumed = alive
            .map(|(number, wall)| number.saturating_add(micros(now.wall.saturating_sub(wall))));
        let start = micros(now.wall).max(newest).max(resumed.unwrap_or(0));
        writer.history.clock().catch_up(start, now);
        writer
    }

    /// Appends an event of this node.
    ///
    /// # Errors
    /// The write failed for a new reason. The event is still sent to the other nodes.
    pub(crate) fn append_event(&mut self, at: Reading, mut event: Event) -> Result<(), String> {
        let newest = self.logs.get(&self.me).map_or(0, |log| log.newest);
        let number = self.history.clock().read(at).max(newest.saturating_add(1));
        match (event.code(), &event.node) {
            (EventCode::DaemonStarted, _) => {
                let gone = |alive: u64| Span::micros(number.saturating_sub(alive));
                event.lasted = self.previous_alive.map(gone);
            }
            (EventCode::PeerLost, Some(node)) => drop(self.lost.insert(node.clone())),
            (EventCode::PeerJoined, Some(node)) => drop(self.lost.remove(node)),
            _ => {}
        }
        let entry =
            StampedEvent { number, time: rfc3339(at.wall), on: Some(self.me.clone()), event };
        self.news.push(entry.clone());
        let me = self.me.clone();
        self.keep(&me, vec![entry])
    }

    pub(crate) fn set_alerts_configured(&mut self, configured: bool) {
        self.alerts_configured = configured;
    }

    /// What the messages of other nodes have shown that is worth an event.
    pub(crate) fn take_events(&mut self) -> Vec<EventData> {
        std::mem::take(&mut self.events)
    }

    /// Time until [`next_announcement`](HistoryWriter::next_announcement) has work.
    pub(crate) fn until_due(&self) -> Duration {
        let reread = self.reread_at.map(|at| at.saturating_duration_since(Instant::now()));
        let check = self.alerts_configured.then_some(CHECK_INTERVAL);
        reread.into_iter().chain(check).fold(self.until_summary(), Duration::min)
    }

    fn until_summary(&self) -> Duration {
        let interval = if self.lost.is_empty() { SUMMARY_INTERVAL } else { CHECK_INTERVAL };
        self.announced_at.map_or(Duration::ZERO, |last| interval.saturating_sub(last.elapsed()))
    }

    /// Returns whether that is a change.
    fn note_alert_service(&self, node: &NodeId, lacks: bool) -> bool {
        let nodes = &mut self.history.background().without_alert_service;
        if lacks { nodes.insert(node.clone()) } else { nodes.remove(node) }
    }

    /// Derives the outages anew, from the entries in their right order.
    fn reread(&mut self) {
        let directory = self.history.directory();
        let (mut checkpoint, mut annotations) =
            (Checkpoint::load(directory), Annotations::default());
        for entry in read::entries(directory, 0) {
            checkpoint.tell(&entry);
            annotations.tell(&entry, &checkpoint.outages);
        }
        *self.history.outages() = checkpoint.outages;
        self.history.background().recovered = annotations.recovered;
    }

    /// The message to broadcast now, if there are new entries or a summary is due.
    pub(crate) fn next_announcement(&mut self) -> Option<HistoryPayload> {
        // If the files are incomplete, what is in memory is better.
        if self.reread_at.take_if(|at| *at <= Instant::now()).is_some() && self.problem.is_none() {
            self.reread();
        }
        let silent = locked(&self.history.alert_service_seen).elapsed() > ALERT_SERVICE_SILENT;
        if self.note_alert_service(&self.me, self.alerts_configured && silent) {
            self.announced_at = None;
        }
        if self.news.is_empty() && !self.until_summary().is_zero() {
            return None;
        }
        self.announced_at = Some(Instant::now());
        let entries = std::mem::take(&mut self.news);
        let long = serde_json::to_vec(&entries).map_or(0, |bytes| bytes.len()) > CHUNK_BYTES;
        let newest = self.newest(&self.me);
        let after = std::mem::replace(&mut self.announced, newest);
        let part = Part { node: self.me.clone(), after, entries };
        // If there is too much, send only the summary; the others then fetch it in chunks.
        let parts = if part.entries.is_empty() || long { Vec::new() } else { vec![part] };
        Some((None, self.message(Kind::News, parts)))
    }

    /// Handles a message from another node. Returns the reply, if any, and the result of writing.
    pub(crate) fn receive(
        &mut self,
        from: &NodeId,
        payload: &[u8],
    ) -> (Option<HistoryPayload>, Result<(), String>) {
        let Some(message) = exchange::read(payload) else { return (None, Ok(())) };
        let previous = self.last_received.insert(from.clone(), message.number);
        if previous == Some(message.number) {
            return (None, Ok(()));
        }
        self.masking.remember(message.masked.clone());
        self.history.clock().catch_up(message.clock, Reading::now());
        self.note_alert_service(from, message.lacks_alert_service);
        if previous.is_none_or(|previous| previous.abs_diff(message.number) > SAME_INSTANCE) {
            // A daemon that has just started needs this node's clock and state.
            self.announced_at = None;
            self.lost.remove(from);
        } else if self.lost.remove(from) {
            self.events.push(EventData::PeerBack { node: from.clone() });
        }
        // The sender waits for a sign of life, and the next summary may be far off.
        let is_rested = self.announced_at.is_some_and(|last| last.elapsed() >= REQUEST_INTERVAL);
        if message.lost.contains(&self.me) && is_rested {
            self.announced_at = None;
        }
        let (mut took, mut result) = (false, Ok(()));
        // A third node's new entries are usually on their way here already, and a request makes the
        // sender search its files.
        let only_sender = message.kind == Kind::News
            && !message.parts.is_empty()
            && self.asked.is_some_and(|last| last.elapsed() < REQUEST_INTERVAL);
        for part in message.parts {
            let newest = self.newest(&part.node);
            let fits =
                part.after <= newest && part.node != self.me && is_valid_file_name(&part.node);
            let mut last = newest;
            let fresh: Vec<StampedEvent> = part
                .entries
                .into_iter()
                .filter(|entry| {
                    let is_next = entry.number > last && entry.on.as_ref() == Some(&part.node);
                    last = if is_next { entry.number } else { last };
                    is_next
                })
                .collect();
            if fits && !fresh.is_empty() && self.has_room(&part.node) {
                took = true;
                result = result.and(self.keep(&part.node, fresh));
            }
        }
        let mut have = message.have.iter().filter(|(node, _)| !only_sender || *node == from);
        let lacks = have.any(|(node, newest)| {
            *node != self.me
                && is_valid_file_name(node)
                && self.newest(node) < *newest
                && self.has_room(node)
        });
        let answer = match message.kind {
            Kind::Question => {
                let parts = self.entries_missing_from(&message.have);
                (!parts.is_empty()).then(|| self.message(Kind::Answer, parts))
            }
            Kind::News if lacks => Some(self.message(Kind::Question, Vec::new())),
            Kind::Answer if lacks && took => Some(self.message(Kind::Question, Vec::new())),
            _ => None,
        };
        (answer.map(|payload| (Some(from.clone()), payload)), result)
    }

    fn message(&mut self, kind: Kind, parts: Vec<Part>) -> Vec<u8> {
        let have = self.logs.iter().map(|(node, log)| (node.clone(), log.newest)).collect();
        self.sent += 1;
        if kind == Kind::Question {
            self.asked = Some(Instant::now());
        }
        let clock = self.history.clock().read(Reading::now());
        let lacks_alert_service =
            self.history.background().without_alert_service.contains(&self.me);
        exchange::write(&Message {
            number: self.sent,
            kind,
            have,
            masked: exchange::masked_values(&parts, &self.masking),
            parts,
            clock,
            lacks_alert_service,
            lost: self.lost.clone(),
        })
    }

    fn newest(&self, node: &NodeId) -> u64 {
        self.logs.get(node).map_or(0, |log| log.newest)
    }

    fn has_room(&self, node: &NodeId) -> bool {
        self.logs.len() < NODES_MAX || self.logs.contains_key(node)
    }

    /// The next chunk of entries for a node that has those in `have`.
    fn entries_missing_from(&self, have: &SortedMap<NodeId, u64>) -> Vec<Part> {
        let mut parts = Vec::new();
        let mut bytes = 0;
        for (node, log) in &self.logs {
            let after = have.get(node).copied().unwrap_or(0);
            if log.newest <= after || bytes >= CHUNK_BYTES {
                continue;
            }
            let mut entries = Vec::new();
            for entry in read::of_node(self.history.directory(), node, after) {
                bytes += serde_json::to_vec(&entry).map_or(0, |json| json.len());
                entries.push(entry);
                if bytes >= CHUNK_BYTES {
                    break;
                }
            }
            if !entries.is_empty() {
                parts.push(Part { node: node.clone(), after, entries });
            }
        }
        parts
    }

    fn keep(&mut self, node: &NodeId, entries: Vec<StampedEvent>) -> Result<(), String> {
        let directory = self.history.directory().to_owned();
        let log = self.logs.entry(node.clone()).or_insert_with(|| Log::new(&directory, node, 0));
        // Without the checkpoint, availability only reaches back less far.
        let save = |path: &std::path::Path| {
            let _ = read::last_of_old(path).map(|until| checkpoint::advance(&directory, until));
        };
        let written = make_directory(&directory).and_then(|()| log.append(&entries, save));
        for entry in entries {
            self.learn(&entry);
            // Fails only if there is no listener.
            let _ = self.history.listeners.send(entry);
        }
        let problem = written.err().map(|error| {
            format!("the history cannot be written to {}: {error}", directory.display())
        });
        let is_new = problem.is_some() && problem != self.problem;
        self.problem.clone_from(&problem);
        problem.filter(|_| is_new).map_or(Ok(()), Err)
    }

    fn learn(&mut self, entry: &StampedEvent) {
        // An entry may be ahead of its sender's clock, if another node has passed it on.
        self.history.clock().catch_up(entry.number, Reading::now());
        let mut outages = self.history.outages();
        outages.tell(entry);
        self.history.background().tell(entry, &outages);
        if outages.is_disordered() {
            self.reread_at.get_or_insert_with(|| Instant::now() + REREAD_DELAY);
        }
    }
}

fn make_directory(directory: &std::path::Path) -> io::Result<()> {
    match std::fs::create_dir(directory) {
        Err(error) if error.kind() != io::ErrorKind::AlreadyExists => Err(error),
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests;
