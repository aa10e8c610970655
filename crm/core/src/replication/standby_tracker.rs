//! The primary tracks its standbys from one `status` call to the next.

use crate::data::replication::SyncOrder;
use crate::data::replication::{Position, Stream};
use crate::model::Service;
use crate::types::id::NodeId;
use crate::types::time::{Span, Time};
use crm_collections::{SortedMap, SortedSet};
use crm_metadata::replica::ReplicaReport;
use std::collections::VecDeque;

/// A standby that has not streamed for this long is missing. It needs a moment to connect to a
/// primary that has just started.
const PATIENCE: Span = Span::secs(3);
/// If a primary cannot list its standbys, they are missing once its commits have waited this long.
/// A hanging standby takes about as long to lose its connection and to count as missing.
const LONGEST_BLIND_WAIT: Span = Span::secs(8);
/// How many past positions cover `max_lag_age`.
const MARKS: u64 = 64;

/// Lasts for one life of the primary's server.
#[derive(Clone, Debug, Default, Hash)]
pub(super) struct StandbyTracker {
    /// For which standbys the server was last told to wait; `None` if it has to be told again.
    applied: Option<SyncOrder>,
    /// The end of the log when that wait was known to hold. Every later commit has waited.
    barrier: Position,
    /// Past positions of the primary, oldest first.
    marks: VecDeque<(Time, Position)>,
    /// When each standby last streamed, and how far it had come.
    last: SortedMap<NodeId, (Time, Option<Position>)>,
    streams: SortedMap<NodeId, Stream>,
}

impl StandbyTracker {
    pub(super) fn streams(&self) -> &SortedMap<NodeId, Stream> {
        &self.streams
    }

    pub(super) fn is_applied(&self, order: &SyncOrder) -> bool {
        self.applied.as_ref() == Some(order)
    }

    /// A `sync` has ended. One that failed may have changed the setting or not.
    pub(super) fn apply(&mut self, order: SyncOrder, barrier: Option<Position>) {
        self.applied = barrier.map(|_| order);
        self.barrier = barrier.unwrap_or_default();
    }

    /// Takes in the result of a `status` call for the primary on `own`. `holders` are the ledger's.
    pub(super) fn read_status(
        &mut self,
        now: Time,
        service: &Service,
        own: &NodeId,
        holders: &SortedSet<&NodeId>,
        report: &ReplicaReport,
    ) {
        let (max_bytes, max_age) = service.lag_limits();
        let Some(position) = report.position else {
            // The server refuses the agent's connection, so its standbys may fall behind unnoticed.
            if self.marks.back().is_some_and(|(at, _)| now.since(*at) > max_age) {
                self.streams.values_mut().for_each(|stream| stream.near = Some(false));
            }
            // Commits that wait for the standbys may be occupying every connection.
            if report.frozen_ms.is_some_and(|it| Span::millis(it.into()) >= LONGEST_BLIND_WAIT) {
                for stream in self.streams.values_mut() {
                    (stream.streams, stream.missing) = (false, true);
                }
            }
            return;
        };
        let (awaits, any) = (report.awaits.as_deref().unwrap_or_default(), report.awaits_any);
        self.applied.take_if(|it| !is_order(awaits, it) || any.is_some_and(|any| any != it.any));
        // R32: a failover would not consult any other replica that can acknowledge a commit alone.
        let is_holder = |name: &String| holders.iter().any(|node| node.as_str() == name);
        let is_bypassed = any == Some(true) && !awaits.iter().all(is_holder);
        let due = self.mark(now, position, max_age);
        self.last.retain(|node, _| service.nodes.contains(node));
        self.streams.clear();
        for node in service.nodes.iter().filter(|node| *node != own) {
            let flushed = value_of(&report.standbys, node);
            let last = self.last.entry(node.clone()).or_insert((now, None));
            if flushed.is_some() {
                *last = (now, flushed);
            }
            let missing = now.since(last.0) >= PATIENCE;
            let lag_bytes = last.1.map(|has| position.0.saturating_sub(has.0));
            let near = lag_bytes.map(|lag| lag <= max_bytes && last.1 >= due);
            let passed = self.applied.as_ref().filter(|_| flushed >= Some(self.barrier));
            let (copied, to_copy) = value_of(&report.copying, node).unwrap_or_default();
            let stream = Stream {
                streams: flushed.is_some(),
                missing,
                awaited: is_listed(awaits, node) && !is_bypassed,
                caught_up: passed.and_then(|order| order.awaited.get(node)).copied(),
                passed: passed.and_then(|order| order.since),
                near: near.or(missing.then_some(false)),
                barrier: None,
                lag_bytes,
                copied,
                to_copy,
                duplicated: is_listed(&report.duplicates, node),
            };
            self.streams.insert(node.clone(), stream);
        }
    }

    /// Like [`Self::read_status`] for a primary with a score, which knows only whether its commits
    /// wait. The coordinator compares the barrier with each standby's own report.
    pub(super) fn read_wait(&mut self, service: &Service, own: &NodeId, report: &ReplicaReport) {
        if report.position.is_none() {
            return;
        }
        let awaits = report.awaits.as_deref().unwrap_or_default();
        self.applied.take_if(|applied| !is_order(awaits, applied));

        let stream = |node: &NodeId| Stream {
            awaited: is_listed(awaits, node),
            caught_up: self.applied.as_ref().and_then(|order| order.awaited.get(node)).copied(),
            barrier: Some(self.barrier),
            ..Stream::default()
        };
        let others = service.nodes.iter().filter(|node| *node != own);
        self.streams = others.map(|node| (node.clone(), stream(node))).collect();
    }

    /// Remembers the position. Returns the one that the primary had `age` ago.
    fn mark(&mut self, now: Time, position: Position, age: Span) -> Option<Position> {
        if self.marks.back().is_none_or(|(at, _)| now.since(*at) > Span(age.0 / MARKS)) {
            self.marks.push_back((now, position));
        }
        let is_old = |mark: &(Time, Position)| now.since(mark.0) > age;
        while self.marks.get(1).is_some_and(is_old) {
            self.marks.pop_front();
        }
        self.marks.front().filter(|mark| is_old(mark)).map(|mark| mark.1)
    }
}

/// Whether the server waits for exactly the standbys of this order.
fn is_order(awaits: &[String], order: &SyncOrder) -> bool {
    order.awaited.keys().map(NodeId::as_str).eq(awaits)
}

fn is_listed(names: &[String], node: &NodeId) -> bool {
    names.iter().any(|name| name == node.as_str())
}

fn value_of<T: Copy>(list: &[(String, T)], node: &NodeId) -> Option<T> {
    list.iter().find(|(name, _)| name == node.as_str()).map(|(_, value)| *value)
}
