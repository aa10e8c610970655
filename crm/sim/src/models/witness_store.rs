//! A model of etcd or S3 that holds the witness's vote (R31): one value with compare-and-swap. It
//! answers late, twice or not at all, and can be emptied or restored.
//!
//! In the network it has the seat after the last machine, so a cut can separate a node from it.

use crate::clock::{MILLI, Micros};
use crate::queue::{Seat, WorldEvent};
use crate::random::Random;
use crate::world::World;
use crm_collections::{SortedMap, SortedSet};
use crm_core::Input;
use crm_core::data::record::Record;
use crm_core::data::witness_store::{
    StoreAction, StoreAnswer, StoreFailure, StoreFault, StoreRequest, StoreValue, StoreVersion,
};
use crm_core::model::WITNESS;
use crm_core::rules::Rule;
use crm_core::types::id::{NodeId, StoreId};
use std::collections::VecDeque;
use std::sync::Arc;

/// How many earlier values can be restored.
pub const BACKUPS_MAX: usize = 8;

/// How a store misbehaves. The rates are per thousand requests.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Trouble {
    /// The request is never carried out, and not answered.
    pub lost: u64,
    /// The request is rejected with an error.
    pub rejected: u64,
    /// The request is carried out, and the answer is lost or replaced by an error.
    pub unanswered: u64,
    /// The request is carried out twice, or answered twice.
    pub twice: u64,
    /// The request or its answer is delayed by up to `delay`.
    pub late: u64,
    pub delay: Micros,
}

impl Trouble {
    /// The store is unreachable.
    pub const DOWN: Trouble =
        Trouble { lost: 1000, rejected: 0, unanswered: 0, twice: 0, late: 0, delay: 0 };
}

/// A value, and its encoding, which serves as its version.
type Version = Arc<(StoreValue, StoreVersion)>;

#[derive(Clone, Debug)]
pub struct Store {
    value: Option<Version>,
    /// A node that reaches a second copy of the store, and the value there.
    copy: Option<(Seat, Option<Version>)>,
    /// Earlier values, the newest first.
    backups: VecDeque<Version>,
    identities: SortedSet<StoreId>,
    /// By the number of the fault.
    pub troubles: SortedMap<usize, Trouble>,
    /// The time of one round trip.
    pub latency: Micros,
    pub ignores_conditions: bool,
    pub requests: u64,
    pub writes: u64,
    pub(crate) random: Random,
}

impl Store {
    pub(crate) fn new(mut random: Random) -> Store {
        Store {
            value: None,
            copy: None,
            backups: VecDeque::new(),
            identities: SortedSet::new(),
            troubles: SortedMap::new(),
            latency: random.spread(2 * MILLI, 300 * MILLI),
            ignores_conditions: false,
            requests: 0,
            writes: 0,
            random,
        }
    }

    #[must_use]
    pub fn value(&self) -> Option<&StoreValue> {
        self.value.as_ref().map(|value| &value.0)
    }

    pub fn is_current(&self, version: Option<&StoreVersion>) -> bool {
        self.value.as_ref().map(|value| &value.1) == version
    }

    /// Leads one node to a new copy of the store, or all nodes back to the original.
    pub fn copy_for(&mut self, seat: Option<Seat>) {
        self.copy = seat.map(|seat| (seat, self.value.clone()));
    }

    fn swap_copy_of(&mut self, seat: Seat) {
        if let Some((_, value)) = self.copy.as_mut().filter(|(user, _)| *user == seat) {
            std::mem::swap(value, &mut self.value);
        }
    }

    pub fn empty(&mut self) {
        self.replace(None);
    }

    /// Restores the value from `writes` writes ago, or the oldest one.
    pub fn restore(&mut self, writes: usize) {
        if let Some(backup) = self.backups.iter().take(writes).next_back() {
            self.value = Some(backup.clone());
        }
    }

    fn replace(&mut self, value: Option<Version>) {
        if let Some(earlier) = std::mem::replace(&mut self.value, value) {
            self.backups.truncate(BACKUPS_MAX - 1);
            self.backups.push_front(earlier);
        }
    }

    fn happens(&mut self, rate: fn(&Trouble) -> u64) -> bool {
        let rate = self.troubles.values().map(rate).max().unwrap_or(0);
        rate >= 1000 || (rate > 0 && self.random.chance(rate))
    }

    /// The time for one direction.
    fn travel(&mut self) -> Micros {
        let longest = self.troubles.values().map(|trouble| trouble.delay).max().unwrap_or(0);
        let delay = if self.happens(|it| it.late) { self.random.below(longest) } else { 0 };
        self.latency / 2 + delay
    }
}

fn failed(kind: StoreFault) -> StoreAnswer {
    StoreAnswer::Failed(StoreFailure { kind, detail: "simulated".to_owned() })
}

impl World {
    pub fn store_seat(&self) -> Seat {
        self.machines.len()
    }

    /// The machines and the store.
    pub fn parties(&self) -> usize {
        self.machines.len() + usize::from(self.plan.layout.store)
    }

    /// The seat of a voter, which may be the store.
    pub(crate) fn seat_of_voter(&self, name: &NodeId, identity: StoreId) -> Option<Seat> {
        match name.as_str() == WITNESS && self.store.identities.contains(&identity) {
            true => Some(self.store_seat()),
            false => self.seat_of(name),
        }
    }

    /// Whether every node and the witness vote in this record, a store with its present identity.
    pub fn all_vote_in(&self, record: &Record) -> bool {
        let layout = &self.plan.layout;
        let identity = self.store.value().map(|value| &value.stored.store);
        record.voters.len() == layout.nodes.len() + usize::from(layout.witness || layout.store)
            && record.old_voters == record.voters
            && (!layout.store || record.voters.get(&NodeId::new(WITNESS)) == identity)
    }

    pub(crate) fn ask_store(&mut self, seat: Seat, request: StoreRequest) {
        self.store.requests += 1;
        if self.network.is_cut(seat, self.store_seat(), 0) || self.store.happens(|it| it.lost) {
            return;
        }
        let (run, id, action) = (self.machines[seat].run, request.id, Arc::new(request.action));
        if self.store.happens(|it| it.rejected) {
            return self.answer_from_store(seat, run, id, failed(StoreFault::Throttled));
        }
        for _ in 0..=u8::from(self.store.happens(|it| it.twice)) {
            let (at, action) = (self.now + self.store.travel(), action.clone());
            self.queue.push(at, WorldEvent::StoreExecutes { seat, run, id, action });
        }
    }

    pub(crate) fn store_executes(&mut self, seat: Seat, run: u32, id: u64, action: &StoreAction) {
        self.store.swap_copy_of(seat);
        let answer = self.store_answer(seat, action);
        self.store.swap_copy_of(seat);
        if !self.store.happens(|it| it.unanswered) {
            self.answer_from_store(seat, run, id, answer);
        } else if self.store.random.chance(500) {
            self.answer_from_store(seat, run, id, failed(StoreFault::Unavailable));
        }
    }

    /// Carries out a request, in one instant.
    pub(crate) fn store_answer(&mut self, seat: Seat, action: &StoreAction) -> StoreAnswer {
        let compares = !self.store.ignores_conditions && Rule::StoreComparesAndSwaps.holds();
        match action {
            StoreAction::Verify if compares => StoreAnswer::Verified,
            StoreAction::Verify => failed(StoreFault::NoCompareAndSwap),
            StoreAction::Read => match self.store.value.as_deref().cloned() {
                Some((value, version)) => {
                    StoreAnswer::Found { version, value: Box::new(value), reseal: false }
                }
                None => StoreAnswer::Absent,
            },
            StoreAction::Write { expected, .. }
                if compares && !self.store.is_current(expected.as_ref()) =>
            {
                StoreAnswer::Conflict
            }
            StoreAction::Write { value, .. } => self.store_writes(seat, value),
        }
    }

    fn store_writes(&mut self, seat: Seat, value: &StoreValue) -> StoreAnswer {
        let bytes = value.encode().unwrap_or_default();
        if !self.unsealed && StoreValue::decode(&bytes).as_ref() != Ok(value) {
            self.blame("a_stored_value_is_read_back", format!("{value:?}"));
        }
        let (stored, version) = (&value.stored, StoreVersion(bytes));
        self.store.writes += 1;
        self.store.identities.insert(stored.store);
        self.store.replace(Some(Arc::new((value.clone(), version.clone()))));
        let store_seat = self.store_seat();
        if let Some(seen) = self.truth.records.get_mut(&stored.stamp()) {
            let mut voters = seen.record.voters.values().chain(seen.record.old_voters.values());
            if voters.any(|identity| *identity == stored.store) {
                seen.durable.insert(store_seat);
            }
        }
        self.trace.note(&[21, seat as u64, self.now, stored.writes]);
        let (by, StoreValue { holder, challenged, .. }) = (&self.machines[seat].id, value);
        let (identity, epoch, vote, stamp) =
            (stored.store, stored.epoch, &stored.vote, stored.stamp());
        self.trace.line(
            self.now,
            "store",
            "writes",
            format_args!(
                "for {by}: {identity} epoch {epoch} vote {vote:?} record {stamp} holder {holder:?} challenged {challenged}"
            ),
        );
        StoreAnswer::Written { version }
    }

    fn answer_from_store(&mut self, seat: Seat, run: u32, id: u64, answer: StoreAnswer) {
        if self.network.is_cut(self.store_seat(), seat, 0) {
            return;
        }
        let answer = Arc::new(answer);
        for _ in 0..=u8::from(self.store.happens(|it| it.twice)) {
            let (at, answer) = (self.now + self.store.travel(), answer.clone());
            self.queue.push(at, WorldEvent::StoreAnswers { seat, run, id, answer });
        }
    }

    pub(crate) fn store_answers(&mut self, seat: Seat, run: u32, id: u64, answer: StoreAnswer) {
        if self.machines[seat].runs(run) {
            self.truth.heard.insert((seat, self.store_seat()), self.now);
            self.give(seat, Input::WitnessStore { id, answer });
        }
    }

    /// A restore that makes the witness forget what a node does not know yet is outside the
    /// assumptions, like a restored disk (AS1). So it happens only while every node has a record of
    /// the value's epoch that is at least as new as the value's.
    pub(crate) fn restore_store(&mut self, writes: usize) {
        let nodes = self.machines.iter().take(self.plan.layout.nodes.len());
        let mut stamps = nodes.map(|machine| machine.disk.durable().stamp());
        let is_known = self.store.value().map(|value| &value.stored).is_some_and(|stored| {
            stamps.all(|stamp| stamp.epoch >= stored.epoch && stamp >= stored.stamp())
        });
        if is_known {
            *self.figures.faults.entry("store-went-back").or_default() += 1;
            self.store.restore(writes);
        }
    }
}
