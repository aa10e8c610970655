//! What a node has told the others, and what its disk must therefore still hold.

use crm_core::data::record::Stored;
use crm_core::types::id::{Epoch, NodeId, Stamp};
use crm_sim::world::write_log::Claim;

/// The highest values announced so far.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Promises {
    epoch: Epoch,
    /// Its vote in that epoch.
    vote: Option<NodeId>,
    stamp: Stamp,
    writes: u64,
}

/// How the state found after a restart breaks a promise.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Violation {
    /// The file is damaged.
    Refused(String),
    /// The file is missing.
    Forgotten,
    OlderEpoch,
    /// It could vote for another node in an epoch in which it has voted.
    VotesTwice,
    OlderRecord,
    /// It would be mistaken for a store that was rolled back.
    FewerWrites,
    /// The daemon could not write again.
    CannotGoOn(String),
}

impl Promises {
    /// # Errors
    /// The claim contradicts an earlier one.
    pub(super) fn record(&mut self, claim: &Claim) -> Result<(), Violation> {
        if claim.epoch > self.epoch {
            self.epoch = claim.epoch;
            self.vote = None;
        }
        if claim.epoch == self.epoch && claim.vote.is_some() {
            if self.vote.is_some() && self.vote != claim.vote {
                return Err(Violation::VotesTwice);
            }
            self.vote = claim.vote.clone();
        }
        self.stamp = self.stamp.max(claim.stamp);
        self.writes = self.writes.max(claim.writes);
        Ok(())
    }

    /// Records everything that a daemon announces once its store is durable.
    pub(super) fn record_store(&mut self, stored: &Stored) -> Result<(), Violation> {
        self.record(&Claim {
            what: "its store",
            epoch: stored.epoch,
            vote: stored.vote.clone(),
            stamp: stored.stamp(),
            writes: stored.writes,
        })
    }

    /// # Errors
    /// The promise that a daemon would break if it started with this state.
    pub(super) fn allows(&self, found: &Result<Option<Stored>, String>) -> Result<(), Violation> {
        let stored = match found {
            Err(problem) => return Err(Violation::Refused(problem.clone())),
            Ok(None) if *self == Promises::default() => return Ok(()),
            Ok(None) => return Err(Violation::Forgotten),
            Ok(Some(stored)) => stored,
        };
        if stored.epoch < self.epoch {
            return Err(Violation::OlderEpoch);
        }
        if stored.epoch == self.epoch && self.vote.is_some() && stored.vote != self.vote {
            return Err(Violation::VotesTwice);
        }
        if stored.stamp() < self.stamp {
            return Err(Violation::OlderRecord);
        }
        if stored.writes < self.writes { Err(Violation::FewerWrites) } else { Ok(()) }
    }
}
