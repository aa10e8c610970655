//! Rejects numbers that no healthy cluster can have reached. A peer that sends one is broken, and
//! this node does not follow it.

use super::View;
use crate::data::packet::Message;
use crate::types::id::{Epoch, Stamp};

/// One election or change each microsecond for an hour. Even a node that was away for years is not
/// this far behind.
const AHEAD_MAX: u64 = 1 << 32;

impl View<'_> {
    /// Whether the epochs and versions of a message are plausible after those known here. An epoch
    /// that overflowed would start again at the lowest, and a node could vote twice in it (I6).
    pub(crate) fn is_plausible(self, message: &Message) -> bool {
        let (epoch, stamp) = numbers(message);
        let known = self
            .consensus
            .election
            .highest_epoch()
            .max(self.stored().epoch)
            .0
            .saturating_add(AHEAD_MAX);
        let version = self.stamp().version.saturating_add(AHEAD_MAX);
        epoch.is_none_or(|epoch| epoch.0 <= known)
            && stamp.is_none_or(|stamp| stamp.epoch.0 <= known && stamp.version <= version)
    }
}

/// The epoch and stamp that a message makes this node adopt.
fn numbers(message: &Message) -> (Option<Epoch>, Option<Stamp>) {
    match message {
        Message::Heartbeat(beat) => (Some(beat.epoch), Some(beat.stamp)),
        Message::Propose { epoch, record } => (Some(*epoch), Some(record.stamp)),
        Message::Vote { epoch, record, .. } => (Some(*epoch), record.as_ref().map(|r| r.stamp)),
        Message::Removed { record } => (Some(record.stamp.epoch), Some(record.stamp)),
        Message::Committed { epoch, stamp } => (Some(*epoch), Some(*stamp)),
        Message::PreVote { epoch } | Message::VoteRequest { epoch } | Message::Behind { epoch } => {
            (Some(*epoch), None)
        }
        _ => (None, None),
    }
}
