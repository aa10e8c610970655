//! What a node knows of the store, and the request that it waits for.

use super::cross_check::{CrossCheck, Finding};
use crate::consensus::store_vote::Demand;
use crate::data::witness_store::{StoreFailure, StoreValue, StoreVersion};
use crate::model::WitnessStore;
use crate::types::hashing::hash_by;
use crate::types::id::{Epoch, StoreId};
use crate::types::time::{Span, Time};
use std::collections::VecDeque;
use std::hash::{Hash, Hasher};
use std::sync::Arc;

/// The most identities that are remembered after they were replaced.
const FORMER_MAX: usize = 16;

#[derive(Clone, Debug, Default)]
pub(crate) struct StoreClient {
    pub(super) store: Option<WitnessStore>,
    /// The number of the last request.
    pub(super) requests: u64,
    pub(super) open: Option<OpenRequest>,
    /// When the store last proved that it refuses conflicting writes.
    pub(super) verified_at: Option<Time>,

    /// The newest value that this node has read or written.
    pub(super) seen: Option<Arc<StoreValue>>,
    pub(super) content: Content,
    pub(super) expected: Expected,
    /// The value is sealed with an earlier key.
    pub(super) reseal: bool,
    /// Identities that were replaced or restored. They never count again.
    former: VecDeque<StoreId>,
    /// The identity that votes in the record, once an answer has shown that the store has lost it.
    pub(super) gone: Option<StoreId>,
    /// The identity of the witness that the configuration named before this store.
    pub(super) predecessor: Option<StoreId>,
    pub(super) cross_check: CrossCheck,

    /// What this node waits for from the other nodes, and since when.
    pub(super) waiting: Option<(Demand, Time)>,
    /// The demand for which the last request was made, the voter that the record named then, and
    /// the epoch that this node led.
    pub(super) served: Option<Demand>,
    pub(super) probed_voter: Option<StoreId>,
    pub(super) probed_epoch: Option<Epoch>,
    /// The last answer has left something to do.
    pub(super) unfinished: bool,
    pub(super) poll_at: Time,
    pub(super) probe_at: Time,
    /// No request is made before this, after a failure.
    pub(super) paused_until: Time,
    pub(super) wake_at: Option<Time>,
    pub(super) challenge: Challenge,
    /// A challenge of this daemon instance has stayed unanswered, so it is no clone of a live
    /// node.
    pub(super) has_won_a_challenge: bool,

    /// Failures and conflicts since the last success.
    pub(super) failures: u32,
    pub(super) conflicts: u32,
    /// The store is full, or denies this node a write. A plain read does not show that this has
    /// ended.
    pub(super) refuses_writes: bool,
    /// The failure that has been reported.
    pub(super) failure: Option<StoreFailure>,
    /// When a valid value last arrived, and how long its request took.
    pub(super) answered: Option<(Time, Span)>,
}

/// What the last read or write has shown.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(super) enum Content {
    #[default]
    Unknown,
    /// The store held `seen`.
    Valid,
    Absent,
    Unreadable,
    /// An earlier value, or one of a diverged history.
    Restored,
}

/// The condition for the next write.
#[derive(Clone, Debug, Default)]
pub(super) enum Expected {
    /// The value has to be read first.
    #[default]
    Unknown,
    Nothing,
    Version(StoreVersion),
}

#[derive(Clone, Debug)]
pub(super) struct OpenRequest {
    pub(super) kind: RequestKind,
    pub(super) sent: Time,
    pub(super) until: Time,
    /// A probe is abandoned when the witness's vote is needed.
    pub(super) is_probe: bool,
}

impl OpenRequest {
    pub(super) fn tests_writing(&self) -> bool {
        self.is_probe || matches!(self.kind, RequestKind::Write(_))
    }
}

hash_by!(OpenRequest: kind sent is_probe; without until);

#[derive(Clone, Debug, Hash)]
pub(super) enum RequestKind {
    Verify,
    Read,
    Write(Arc<StoreValue>),
}

/// This node's attempt to get the vote from another holder (R1).
#[derive(Clone, Debug, Default)]
pub(super) struct Challenge {
    /// The write counter of the challenged value, and when this node first saw it.
    pub(super) value: Option<(u64, Time)>,
    /// That value stayed unchanged for long enough.
    pub(super) unanswered: bool,
    /// How many challenges in a row the holder has answered.
    pub(super) answered: u32,
    /// The store is not asked for a vote before this.
    pub(super) quiet_until: Option<Time>,
}

impl StoreClient {
    /// The value in the store, as far as this node knows, if it can be trusted.
    pub(super) fn value(&self) -> Option<&Arc<StoreValue>> {
        self.seen.as_ref().filter(|_| self.content == Content::Valid)
    }

    pub(super) fn identity(&self) -> Option<StoreId> {
        self.value().map(|value| value.stored.store)
    }

    /// Another store is configured. It may be the same one under another address, so the values
    /// seen so far still show a restore.
    pub(super) fn reconfigured(&self, store: Option<WitnessStore>) -> StoreClient {
        let seen = self.seen.clone().filter(|_| store.is_some());
        StoreClient { store, seen, requests: self.requests, ..StoreClient::default() }
    }

    /// H20: takes a value that the store holds, unless it is older than one that it held before.
    pub(super) fn note_value(&mut self, value: Arc<StoreValue>) {
        let identity = value.stored.store;
        let seen = self.seen.as_ref().map(|seen| (seen.stored.store, value.may_follow(seen)));
        if self.former.contains(&identity) || seen == Some((identity, false)) {
            return self.distrust(identity);
        }
        if let Some((earlier, _)) = seen.filter(|(earlier, _)| *earlier != identity) {
            self.distrust(earlier);
            self.challenge = Challenge::default();
        }
        (self.seen, self.content) = (Some(value), Content::Valid);
    }

    pub(super) fn distrust(&mut self, identity: StoreId) {
        self.content = Content::Restored;
        if !self.former.contains(&identity) {
            self.former.truncate(FORMER_MAX - 1);
            self.former.push_front(identity);
        }
    }

    /// The voter that the store holds, unless the store has failed.
    pub(crate) fn usable_identity(&self) -> Option<StoreId> {
        self.identity().filter(|_| self.failure.is_none())
    }

    pub(crate) fn deadline(&self) -> Option<Time> {
        self.wake_at
    }
}

/// Leaves out the time of the next probe while all is well. Otherwise hardly any two states would
/// be equal.
impl Hash for StoreClient {
    fn hash<H: Hasher>(&self, state: &mut H) {
        if self.store.is_none() {
            return;
        }
        (&self.open, self.verified_at.is_some(), &self.seen, self.content, self.gone).hash(state);
        std::mem::discriminant(&self.expected).hash(state);
        (self.waiting.map(|(demand, _)| demand), self.served, self.unfinished).hash(state);
        (self.wake_at, self.failures.min(3), self.conflicts, self.failure.is_some()).hash(state);
        self.refuses_writes.hash(state);
        let doubts = self.cross_check.checked.iter().filter(|(_, it)| it.1 != Finding::Seen);
        doubts.for_each(|(node, (_, finding))| (node, finding).hash(state));
        self.cross_check.answered_since_leave.hash(state);
        self.failure.as_ref().map(|_| self.probe_at).hash(state);
        let Challenge { value, unanswered, answered, quiet_until } = &self.challenge;
        (value.is_some(), unanswered, answered, quiet_until, self.has_won_a_challenge).hash(state);
    }
}
