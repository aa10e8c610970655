//! The one value that the store holds.

use crate::data::encoding::{self, Error};
use crate::data::record::Stored;
use crate::types::id::{NodeId, StoreId};
use serde::{Deserialize, Serialize};

/// The whole state of the witness. The record in it contains `cluster.yaml`, so the shell encrypts
/// it.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct StoreValue {
    /// What a witness process has on its disk.
    pub stored: Stored,
    /// The node that relies on the witness's vote now. It only delays other candidates (R1).
    #[serde(default)]
    pub holder: Option<NodeId>,
    /// Another node wants the vote. A live holder clears this.
    #[serde(default)]
    pub challenged: bool,
}

impl StoreValue {
    /// The first value of a new voter.
    #[must_use]
    pub fn new(identity: StoreId) -> StoreValue {
        let stored = Stored { writes: 1, ..Stored::new(identity) };
        StoreValue { stored, holder: None, challenged: false }
    }

    /// # Errors
    /// It contains a type that is never encoded.
    pub fn encode(&self) -> Result<Vec<u8>, Error> {
        encoding::write_store_value(self)
    }

    /// # Errors
    /// The bytes are not the output of [`StoreValue::encode`], or need a newer program.
    pub fn decode(bytes: &[u8]) -> Result<StoreValue, Error> {
        encoding::read_store_value(bytes)
    }

    /// H20: whether the same voter can have this value at the same time as `earlier`, or after it.
    pub(crate) fn may_follow(&self, earlier: &StoreValue) -> bool {
        let (now, then) = (&self.stored, &earlier.stored);
        if now.writes <= then.writes {
            return now.writes == then.writes
                && self.is_same_vote(earlier)
                && (&self.holder, self.challenged) == (&earlier.holder, earlier.challenged);
        }
        now.stamp() >= then.stamp()
            && (now.epoch > then.epoch || (now.epoch, &now.vote) == (then.epoch, &then.vote))
    }

    /// Whether both have the same epoch, vote and record.
    pub(crate) fn is_same_vote(&self, other: &StoreValue) -> bool {
        let (one, other) = (&self.stored, &other.stored);
        (one.epoch, &one.vote, one.stamp()) == (other.epoch, &other.vote, other.stamp())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::data::record::Record;
    use crate::types::id::{Epoch, Stamp};

    fn value(writes: u64, epoch: u64, vote: &str, version: u64) -> StoreValue {
        let stamp = Stamp { epoch: Epoch(1), version };
        let record = Record { stamp, ..Record::founding("cluster: x", &"a".into(), StoreId(2)) };
        let (epoch, vote, record) = (Epoch(epoch), Some(vote.into()), Some(record));
        let stored = Stored { writes, epoch, vote, record, ..Stored::new(StoreId(1)) };
        StoreValue { stored, holder: Some("a".into()), challenged: true }
    }

    #[test]
    fn a_value_is_read_back_and_a_cut_one_is_refused() {
        let bytes = value(5, 3, "a", 7).encode().unwrap();
        assert_eq!(StoreValue::decode(&bytes), Ok(value(5, 3, "a", 7)));
        assert!((0..bytes.len()).all(|end| StoreValue::decode(&bytes[..end]).is_err()));
    }

    #[test]
    fn h20_a_restored_value_is_recognised_even_after_further_writes() {
        let seen = value(5, 3, "a", 7);
        for later in [value(5, 3, "a", 7), value(6, 3, "a", 8), value(6, 4, "b", 7)] {
            assert!(later.may_follow(&seen), "{later:?}");
        }
        let restored =
            [(4, 3, "a", 7), (5, 4, "b", 7), (9, 2, "a", 7), (9, 3, "b", 7), (9, 4, "b", 6)];
        for (writes, epoch, vote, version) in restored {
            assert!(!value(writes, epoch, vote, version).may_follow(&seen), "{writes} {epoch}");
        }
    }
}
