//! The nodes compare what they see of the store, because two copies of it would be two votes.
//!
//! Each node writes the value regularly, and names that write in its heartbeats. The others then
//! read the value. A copy that lacks the write gets a new identity, like a restored one (H20), so
//! two copies do not stay the same voter.

use super::Effect;
use super::client::StoreClient;
use crate::consensus::View;
use crate::data::witness_store::{StoreFailure, StoreFault, StoreReport, StoreValue, StoreWrite};
use crate::outbox::Outbox;
use crate::types::digest::digest;
use crate::types::id::{Digest, NodeId};
use crate::types::time::Time;
use crm_collections::{SortedMap, SortedSet};

#[derive(Clone, Debug, Default)]
pub(super) struct CrossCheck {
    /// This node's last confirmed write, and when the next one is due.
    pub(super) written: Option<StoreWrite>,
    pub(super) write_at: Time,
    /// The last write of each peer that this node has checked, and the result.
    pub(super) checked: SortedMap<NodeId, (StoreWrite, Finding)>,
    pub(super) answered_since_leave: SortedSet<NodeId>,
    /// The unchecked writes and the leaving nodes that were known when the last request was sent.
    expected: Vec<(NodeId, StoreWrite)>,
    leaving: SortedSet<NodeId>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum Finding {
    Seen,
    /// The store holds another voter, or none. It may have been emptied since that write.
    Replaced,
    Missing,
}

impl StoreClient {
    pub(crate) fn report(&self) -> Option<Box<StoreReport>> {
        self.store.as_ref()?;
        Some(Box::new(StoreReport {
            written: self.cross_check.written,
            disqualified: self.is_disqualified().then(|| self.location_digest()).flatten(),
            answered_since_leave: self.cross_check.answered_since_leave.clone(),
        }))
    }

    /// Whether the store could give its vote to two nodes.
    pub(crate) fn is_unsafe(&self, view: View<'_>) -> bool {
        self.is_disqualified() || self.peer_with_another_copy(view).is_some()
    }

    /// Whether the store has ever accepted conflicting writes. A race shows only sometimes, so a
    /// later test that passes would prove nothing.
    pub(super) fn is_disqualified(&self) -> bool {
        self.failure.as_ref().is_some_and(|it| it.kind == StoreFault::NoCompareAndSwap)
    }

    /// A violation that one node has seen counts for all.
    pub(super) fn adopt_disqualification(&mut self, view: View<'_>, out: &mut Outbox<Effect>) {
        let found = reports(view)
            .find(|(_, it)| it.disqualified.is_some() && it.disqualified == self.location_digest());
        if let Some((node, _)) = found.filter(|_| !self.is_disqualified()) {
            let detail = format!("node {node} reports a failed test of conditional writes");
            self.report_failure(StoreFailure { kind: StoreFault::NoCompareAndSwap, detail }, out);
        }
    }

    fn location_digest(&self) -> Option<Digest> {
        self.store.as_ref().map(|store| digest(store.location().as_bytes()))
    }

    pub(super) fn peer_with_another_copy(&self, view: View<'_>) -> Option<NodeId> {
        let checked = &self.cross_check.checked;
        let is_missed = |node: &&NodeId| matches!(checked.get(*node), Some((_, Finding::Missing)));
        reports(view).map(|(node, _)| node).find(is_missed).cloned()
    }

    /// The value, if this node is due to write it again. It leaves a value alone that a node relies
    /// on or competes for.
    pub(super) fn value_to_rewrite(&self, view: View<'_>) -> Option<&StoreValue> {
        let value = self.value().filter(|it| it.holder.is_none() && !it.challenged)?;
        let is_due = view.env.now >= self.cross_check.write_at
            && view.env.config.as_ref().is_some_and(|it| it.is_voter(&view.env.id))
            && view.coordinator().is_some()
            && reports(view).next().is_some();
        is_due.then_some(&**value)
    }

    pub(super) fn is_cross_check_due(&self, view: View<'_>) -> bool {
        !self.unchecked_writes(view).is_empty()
            || self.value_to_rewrite(view).is_some()
            || leaving_nodes(view) != self.cross_check.answered_since_leave
    }

    fn unchecked_writes(&self, view: View<'_>) -> Vec<(NodeId, StoreWrite)> {
        let writes = reports(view).filter_map(|(node, it)| Some((node.clone(), it.written?)));
        let checked = &self.cross_check.checked;
        writes.filter(|(node, write)| checked.get(node).is_none_or(|it| it.0 != *write)).collect()
    }

    /// A request is about to be sent.
    pub(super) fn begin_cross_check(&mut self, view: View<'_>) {
        self.cross_check.expected = self.unchecked_writes(view);
        self.cross_check.leaving = leaving_nodes(view);
    }

    /// Its answer has shown the store's content.
    pub(super) fn finish_cross_check(&mut self) {
        self.cross_check.answered_since_leave = std::mem::take(&mut self.cross_check.leaving);

        for (node, write) in std::mem::take(&mut self.cross_check.expected) {
            let (identity, counter) = write;
            let same_voter = self.value().filter(|it| it.stored.store == identity);
            let earlier = self.cross_check.checked.get(&node).map_or(Finding::Seen, |it| it.1);
            let finding = match same_voter.map(|it| it.stored.writes) {
                // In one store, no two writes have the same counter.
                Some(found) if found < counter || self.cross_check.written == Some(write) => {
                    self.distrust(identity);
                    Finding::Missing
                }
                Some(_) => Finding::Seen,
                None if earlier == Finding::Seen => Finding::Replaced,
                None => Finding::Missing,
            };
            self.cross_check.checked.insert(node, (write, finding));
        }
    }
}

/// The reports of the reachable peers.
fn reports<'a>(view: View<'a>) -> impl Iterator<Item = (&'a NodeId, &'a StoreReport)> {
    let alive = view.peers().iter().filter(|(_, peer)| peer.alive);
    alive
        .filter_map(|(node, peer)| Some((node, peer.heartbeat.as_ref()?.witness_store.as_deref()?)))
}

fn leaving_nodes(view: View<'_>) -> SortedSet<NodeId> {
    view.record().iter().flat_map(|record| &record.intents.leaving).cloned().collect()
}
