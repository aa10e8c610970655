//! The true state, against which the invariants are checked. No node can see it.

use crate::clock::Micros;
use crate::promises::definitions::Definitions;
use crate::queue::Seat;
use crm_collections::{SortedMap, SortedSet};
use crm_core::data::record::Record;
use crm_core::types::id::{
    Epoch, GroupId, Incarnation, NodeId, RequestId, ResourceId, Stamp, StoreId,
};
use std::sync::Arc;

/// A broken promise.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violation {
    /// Name of the invariant: a function of [`crate::promises::invariants`] or
    /// [`crate::promises::liveness`].
    pub invariant: &'static str,
    pub detail: String,
    pub at: Micros,
}

/// A record that some node has written.
#[derive(Clone, Debug)]
pub struct SeenRecord {
    pub record: Arc<Record>,
    pub fingerprint: u64,
    /// Seats whose disk held it at some time.
    pub durable: SortedSet<Seat>,
}

/// What a daemon has learnt about a resource from its own calls. The true state may have changed
/// since.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Belief {
    Unknown,
    Running,
    Stopped,
    /// A call that may change it is open, or ended in doubt.
    Doubtful,
}

/// The true state of one machine's copy of replicated data.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CopyState {
    /// The copy has every acknowledged write.
    pub is_complete: bool,
    /// The clients' writes go to this copy.
    pub is_written: bool,
    /// The copy receives data from the copy that is written.
    pub is_receiving: bool,
    /// The copy has caught up, and synchronous writes wait for it.
    pub is_in_sync: bool,
    /// The copy has much to receive before a new write reaches it.
    pub is_lagging: bool,
}

/// A resource on one machine.
pub type LocalResource = (Seat, GroupId, ResourceId);

/// All that the simulator has observed of a run.
#[derive(Clone, Debug, Default)]
pub struct GroundTruth {
    pub records: SortedMap<Stamp, SeenRecord>,
    /// Stamps that a coordinator claimed to be committed, and which it was.
    pub committed: SortedMap<Stamp, u64>,
    pub coordinators: SortedMap<Epoch, (Seat, Incarnation)>,
    /// The highest epoch that each machine has sent.
    pub epochs: SortedMap<Seat, Epoch>,
    /// Votes given, by voter, its store and epoch.
    pub votes: SortedMap<(Seat, StoreId, Epoch), NodeId>,
    /// Committed notices that reached a daemon in its present incarnation, by seat and run.
    pub told: SortedMap<(Seat, u32), SortedSet<Stamp>>,
    /// Packets that reached a daemon, by seat and run: sender's incarnation and number. Kept only
    /// where an attacker replays some.
    pub delivered: SortedMap<(Seat, u32), SortedSet<(Incarnation, u64)>>,
    /// When a machine last received a packet from another machine that knew its current daemon
    /// instance.
    pub heard: SortedMap<(Seat, Seat), Micros>,
    pub(crate) definitions: Arc<Definitions>,
    pub beliefs: SortedMap<LocalResource, Belief>,
    /// The resources on top of which each one was started, until a call finds it stopped.
    pub started_on: SortedMap<LocalResource, Vec<LocalResource>>,
    /// The times at which each group was started, to detect a ping-pong.
    pub starts: SortedMap<GroupId, Vec<Micros>>,
    /// The intents that operators were promised, by a key such as `standby beta`.
    pub promises: SortedMap<String, Promise>,
    /// The daemon instances of clones, each with the seat and the boot of its original.
    pub clones: SortedMap<Incarnation, (Seat, u32)>,
    /// The machines that were off when an operator confirmed them as dead.
    pub confirmed: SortedSet<Seat>,
    /// Copies of a group's data that lack what its owner wrote alone (H24); only directed plans
    /// know of any.
    pub lacking: SortedMap<GroupId, SortedSet<Seat>>,
    /// The records that an operator has knowingly given up (H23).
    pub lost: Option<Lost>,
    /// The invariants that a directed plan has given up by a false confirmation.
    pub excused: &'static [&'static str],
    /// Whether a resource has changed its state, so that I1 must be checked again.
    pub resources_moved: bool,
    pub violation: Option<Violation>,
}

/// Committed records that an operator gave up by confirming as dead the node that had them. The
/// histories have diverged (H35).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Lost {
    /// The node that the operator confirmed as dead.
    pub node: Seat,
    /// The node's current daemon instance has learnt of a record of the side that continued.
    pub met: bool,
    /// The node has continued its own history, unaware of the other side. The manual allows that,
    /// and two histories then exist.
    pub apart: bool,
    /// The newest record that the other side knew then.
    pub after: Stamp,
    /// This epoch and later ones belong to the side that continued after the confirmation.
    pub until: Epoch,
}

impl Lost {
    /// Whether this record is of the history that was given up.
    #[must_use]
    pub fn has(&self, stamp: Stamp) -> bool {
        stamp > self.after && stamp.epoch < self.until
    }
}

/// What the newest record must say of one intent.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Promise {
    /// Values and stamp of the last acknowledged command, or commands, if one record took several.
    pub acknowledged: Option<(SortedSet<bool>, Stamp)>,
    /// The values of commands with an unknown outcome, which may take effect at any time.
    pub open: SortedMap<RequestId, bool>,
}

impl GroundTruth {
    /// Remembers the first broken promise; later ones are its consequences.
    pub fn blame(&mut self, at: Micros, invariant: &'static str, detail: String) {
        if self.violation.is_none() {
            self.violation = Some(Violation { invariant, detail, at });
        }
    }

    /// Drops what is too old to matter.
    pub fn forget_old(&mut self) {
        while self.records.len() > RECORDS_MAX {
            self.records.pop_first();
        }
        while self.committed.len() > RECORDS_MAX {
            self.committed.pop_first();
        }
        while self.votes.len() > RECORDS_MAX {
            self.votes.pop_first();
        }
    }
}

/// Records that the observer remembers.
const RECORDS_MAX: usize = 600;
