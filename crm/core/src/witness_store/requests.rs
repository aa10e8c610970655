//! Makes the requests to the store: one at a time, at once when the vote is needed, and otherwise as a
//! health probe.

use super::client::{Challenge, Content, Expected, OpenRequest, RequestKind};
use super::{Demand, StoreAction, StoreFailure, StoreFault, StoreRequest, StoreValue};
use crate::Output;
use crate::membership::peer::Peer;
use crate::model::{Cluster, WITNESS};
use crate::node::Node;
use crate::rules::{Rule, Rules};
use crate::types::digest::digest;
use crate::types::id::{Epoch, NodeId, StoreId};
use crate::types::time::{Span, Time};
use std::sync::Arc;

/// Time between two health probes.
pub(super) const PROBE_INTERVAL: Span = Span::secs(10);
/// Time between two tests of compare-and-swap. They also show that this node may still write.
const VERIFY_INTERVAL: Span = Span::secs(600);

impl<R: Rules> Node<R> {
    /// Takes the store from the newest configuration.
    pub(crate) fn configure_witness_store(&mut self, cluster: &Cluster, is_first: bool) {
        let store = cluster.witness_store.as_ref().filter(|_| !self.is_witness());
        if store == self.witness_store.store.as_ref() {
            return;
        }
        self.witness_store = self.witness_store.reconfigured(store.cloned());
        self.witness_store.predecessor = self.voting_identity().filter(|_| !is_first);
        self.forget_store_confirmation();
        if let Some(peer) = self.peers.get_mut(&NodeId::new(WITNESS)) {
            *peer = Peer::new(self.now, 1);
        }
    }

    /// Brings the next health probe forward.
    pub(crate) fn probe_witness_store(&mut self) {
        self.witness_store.expected = Expected::Unknown;
        self.witness_store.probe_at = self.now;
    }

    /// Makes the request that is due. Probes have no deadline of their own, because a pass runs at
    /// every heartbeat.
    pub(crate) fn use_witness_store(&mut self) {
        if self.witness_store.store.is_none() || self.halted {
            return;
        }
        let now = self.now;
        let (demand, changes_at) = self.demand();
        if let Some(open) = self.witness_store.open.take_if(|open| now >= open.until) {
            let detail = format!("no answer within {}", open.until.since(open.sent));
            self.on_store_failure(&open, StoreFailure { kind: StoreFault::TimedOut, detail });
        }
        if self.coordinator().is_some() {
            self.witness_store.challenge = Challenge::default();
        }
        let client = &mut self.witness_store;
        if demand.is_none() {
            client.served = None;
        } else if client.verified_at.is_some() {
            client.open.take_if(|open| open.is_probe);
        }
        if client.open.is_none() && self.store_request_at(demand).is_some_and(|at| now >= at) {
            self.request(demand);
        }
        let next = match &self.witness_store.open {
            Some(open) => Some(open.until),
            None => self.store_request_at(demand).filter(|_| demand.is_some()),
        };
        // An election waits for a store that works, but not for longer than a lease.
        let client = &self.witness_store;
        if let (Some(open), Some((_, since))) = (&client.open, client.waiting)
            && demand.is_some()
            && client.failure.is_none()
        {
            self.extend_election(open.until.min(since + self.timing.lease));
        }
        self.witness_store.wake_at = [next, changes_at].into_iter().flatten().min();
    }

    /// When the next request is due.
    fn store_request_at(&self, demand: Option<Demand>) -> Option<Time> {
        let client = &self.witness_store;
        client.store.as_ref()?;
        // A record that is still being written here is sent when that is done.
        let is_writing = self.stamp() != self.store.durable().stamp;
        let due = match demand {
            Some(_) if client.unfinished || (demand != client.served && !is_writing) => self.now,
            Some(_) => client.poll_at,
            None if client.failure.is_some() && !client.unfinished => client.probe_at,
            None if client.unfinished || self.has_news_for_the_store() => self.now,
            None => client.probe_at,
        };
        Some(due.max(client.paused_until))
    }

    /// The epoch that this node leads, once its first record is committed.
    fn epoch_in_office(&self) -> Option<Epoch> {
        self.coordinating().and_then(|it| it.committed).map(|stamp| stamp.epoch)
    }

    /// Whether a probe is due early: this node has just been elected, the record names a voter that it
    /// has not looked for, or it can remove a holder that would delay the next election.
    fn has_news_for_the_store(&self) -> bool {
        let client = &self.witness_store;
        let voter = self.voting_identity();
        let is_held =
            self.coordinating().zip(client.value()).is_some_and(|(coordinator, value)| {
                value.holder.is_some()
                    && value.stored.epoch <= coordinator.epoch
                    && coordinator.committed == Some(self.stamp())
            });
        let is_elected = self.epoch_in_office().is_some_and(|it| Some(it) != client.probed_epoch);
        is_elected
            || is_held
            || (voter.is_some() && voter != client.probed_voter && voter != client.identity())
    }

    fn request(&mut self, demand: Option<Demand>) {
        let Some(store) = self.witness_store.store.clone() else { return };
        let (now, lease) = (self.now, self.timing.lease);
        let verify = R::holds(Rule::StoreComparesAndSwaps)
            && self
                .witness_store
                .verified_at
                .is_none_or(|verified| demand.is_none() && now.since(verified) >= VERIFY_INTERVAL);
        let expected = match &self.witness_store.expected {
            Expected::Unknown => None,
            Expected::Nothing => Some(None),
            Expected::Version(version) => Some(Some(version.clone())),
        };
        let write = expected.and_then(|expected| Some((expected, self.value_to_write(demand)?)));
        let (kind, action) = match write {
            _ if verify => (RequestKind::Verify, StoreAction::Verify),
            Some((expected, value)) => {
                let kind = RequestKind::Write(Arc::new(value.clone()));
                (kind, StoreAction::Write { expected, value: Box::new(value) })
            }
            None => (RequestKind::Read, StoreAction::Read),
        };
        // The test takes several round trips.
        let timeout = if verify { PROBE_INTERVAL } else { Span(lease.0 / 4) };
        let (voter, epoch) = (self.voting_identity(), self.epoch_in_office());
        let client = &mut self.witness_store;
        client.requests += 1;
        client.probed_epoch = epoch;
        let is_probe = demand.is_none();
        client.open = Some(OpenRequest { kind, sent: now, until: now + timeout, is_probe });
        (client.served, client.probed_voter, client.unfinished) = (demand, voter, false);
        (client.poll_at, client.probe_at) = (now + Span(lease.0 / 10), now + PROBE_INTERVAL);
        let request = StoreRequest { id: client.requests, store, timeout, action, is_probe };
        self.push(Output::WitnessStore(Box::new(request)));
    }

    /// The value that is to replace the one that this node last saw.
    pub(super) fn value_to_write(&self, demand: Option<Demand>) -> Option<StoreValue> {
        let client = &self.witness_store;
        let is_new = match client.content {
            Content::Valid => return self.step(client.value()?, demand).write,
            Content::Unknown => false,
            Content::Absent => self.coordinating().is_some(),
            // The vote is given up only if the nodes can admit the new one.
            Content::Unreadable => self.coordinating().is_some() && demand.is_none(),
            // This shows the restore to the nodes that could not recognise it.
            Content::Restored => true,
        };
        is_new.then(|| {
            let unique = format!("{} {}", self.incarnation.0, client.requests);
            StoreValue::new(StoreId(digest(unique.as_bytes()).0))
        })
    }
}
