//! The requests that the core gives its shell for the store, and their answers.

use super::StoreValue;
use crate::model::WitnessStore;
use crate::types::time::Span;
use serde::{Deserialize, Serialize};

/// A request to the store. The shell tries it once, and never queues it behind an earlier request.
/// Late, repeated and missing answers are harmless.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoreRequest {
    pub id: u64,
    pub store: WitnessStore,
    /// The core ignores an answer that takes longer.
    pub timeout: Span,
    pub action: StoreAction,
    /// The vote is not needed now. Such a read may also fail because the store would refuse a
    /// write.
    pub is_probe: bool,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum StoreAction {
    /// Prove on a scratch key that the store refuses conflicting writes.
    Verify,
    /// A linearizable read.
    Read,
    /// Write if the store holds the `expected` version, or if it holds nothing and none is
    /// expected.
    Write { expected: Option<StoreVersion>, value: Box<StoreValue> },
}

/// Identifies the content of a value, even after the store was emptied or restored. A revision
/// number does not, because a restored store uses the same numbers again.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoreVersion(pub Vec<u8>);

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum StoreAnswer {
    Verified,
    Absent,
    /// An authentic value. With `reseal` it was sealed with an earlier key, and is to be written
    /// again.
    Found {
        version: StoreVersion,
        value: Box<StoreValue>,
        reseal: bool,
    },
    /// The value is certainly this cluster's, but its key is gone.
    Unreadable {
        version: StoreVersion,
    },
    Written {
        version: StoreVersion,
    },
    /// The store does not hold the expected version.
    Conflict,
    /// A write may have happened nevertheless, or may still happen.
    Failed(StoreFailure),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoreFailure {
    pub kind: StoreFault,
    /// One line for the operator, without secrets.
    pub detail: String,
}

/// Why a request failed. It travels in packets: append new variants.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, thiserror::Error)]
#[serde(rename_all = "kebab-case")]
pub enum StoreFault {
    #[error("it cannot be reached")]
    Unreachable,
    #[error("it does not answer in time")]
    TimedOut,
    /// It has no leader, or reports an internal error.
    #[error("it is out of service")]
    Unavailable,
    #[error("it is full, or limits the rate of requests")]
    Throttled,
    #[error("it denies access")]
    Denied,
    #[error("a certificate is not accepted")]
    Certificate,
    #[error("a file with credentials or certificates is unusable")]
    LocalFile,
    #[error("the bucket does not exist")]
    NotFound,
    #[error("it accepts conflicting writes")]
    NoCompareAndSwap,
    #[error("it holds a value that this cluster cannot open")]
    ForeignValue,
    #[error("its answer is not understood")]
    Protocol,
    #[error("the nodes reach different copies of it")]
    TwoCopies,
}

impl StoreFault {
    /// Whether the store answers, and it is the cluster that refuses to use it.
    #[must_use]
    pub fn is_refusal(self) -> bool {
        matches!(
            self,
            StoreFault::NoCompareAndSwap | StoreFault::ForeignValue | StoreFault::TwoCopies
        )
    }
}
