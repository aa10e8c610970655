//! The state on the disk, and the writes that are under way.

use crate::data::record::Stored;
use crate::types::hashing::hash_by;
use crate::types::id::{Digest, Epoch, NodeId, Stamp, WriteId};
use crate::types::time::{Span, Time};
use std::collections::VecDeque;

#[derive(Clone, Debug)]
pub(super) struct Store {
    /// The state that the disk holds once every open write is done.
    pub(super) newest: Stored,
    durable: Durable,
    writing: VecDeque<Pending>,
    next_write: WriteId,
    /// The slow disk has been reported.
    pub(super) slow: bool,
    /// When this node last stepped down because of a slow disk.
    pub(super) gave_way: Option<Time>,
}

hash_by!(Store: newest durable writing; without next_write slow gave_way);

impl Store {
    pub(super) fn new(found: Stored) -> Store {
        Store {
            newest: found,
            durable: Durable::default(),
            writing: VecDeque::new(),
            next_write: WriteId(1),
            slow: false,
            gave_way: None,
        }
    }

    /// Changes only when the shell reports a write.
    pub(super) fn durable(&self) -> Durable {
        self.durable
    }

    /// Notes a write of `newest`, and the action to follow it.
    pub(super) fn begin_write(&mut self, now: Time, after: After) -> WriteId {
        self.newest.writes += 1;
        let (write, newest) = (self.next_write, &self.newest);
        self.next_write = WriteId(write.0 + 1);
        let durable = Durable {
            epoch: newest.epoch,
            stamp: newest.stamp(),
            config: newest.record.as_ref().map(|record| record.config.digest).unwrap_or_default(),
            writes: newest.writes,
        };
        self.writing.push_back(Pending { write, durable, after, given: now });
        write
    }

    /// Ends the oldest open write if `written` covers it. Returns the action that follows it, and
    /// when it began.
    pub(super) fn end_write(&mut self, written: WriteId) -> Option<(After, Time)> {
        let pending = self.writing.pop_front_if(|pending| pending.write <= written)?;
        self.durable = pending.durable;
        Some((pending.after, pending.given))
    }

    /// Only for a rule that the simulator breaks: treats the last write as complete.
    pub(super) fn believe_too_early(&mut self) {
        self.durable = self.writing.back().map_or(self.durable, |pending| pending.durable);
    }

    /// When the oldest open write began.
    pub(super) fn writes_since(&self) -> Option<Time> {
        self.writing.front().map(|pending| pending.given)
    }

    /// The node did not run for `gap`. That time does not count against the disk.
    pub(super) fn after_stall(&mut self, now: Time, gap: Span) {
        for pending in &mut self.writing {
            pending.given = now.min(pending.given + gap);
        }
    }
}

/// The state that is known to be on disk. Only this is sent to other nodes (H21).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Durable {
    pub(crate) epoch: Epoch,
    pub(crate) stamp: Stamp,
    pub(crate) config: Digest,
    /// H20: if this were sent before it is on disk, a power cut would look like a rollback.
    pub(crate) writes: u64,
}

hash_by!(Durable: epoch stamp config; without writes);

/// A write under way.
#[derive(Clone, Debug)]
struct Pending {
    write: WriteId,
    durable: Durable,
    after: After,
    given: Time,
}

// The start time matters only for a hung disk, which the exhaustive search does not model.
hash_by!(Pending: write durable after; without given);

/// The action that follows a write.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) enum After {
    Nothing,
    /// R2: answer the candidate.
    Vote {
        to: NodeId,
        epoch: Epoch,
    },
    /// R4: ask for votes, and fence in a tie.
    Stand {
        epoch: Epoch,
    },
    /// R8: send the record and count the own acknowledgement.
    Proposed {
        stamp: Stamp,
    },
    /// R9: acknowledge the record.
    Accepted {
        to: NodeId,
        epoch: Epoch,
        stamp: Stamp,
    },
    /// R19: apply a committed record that a member has sent.
    Learnt,
}
