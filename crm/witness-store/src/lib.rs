//! Keeps one small value in etcd or in an S3 bucket, and changes it by compare-and-swap. The value is a witness's vote, but this
//! crate does not interpret it.
//!
//! Every call blocks until its deadline at most, and several may run at once.
//! Credentials come only from the named files, which are read again for each call.
//! No proxy is used, no redirect is followed, and no failure contains a secret.
//!
//! Read in this order: [`Store`], `transport` (the choice of a member), `etcd`, `s3`, and [`verify()`] (the proof
//! that a conflicting write is refused).

// No panic on any input.
#![cfg_attr(not(test), warn(clippy::unwrap_used, clippy::expect_used, clippy::panic))]

mod etcd;
mod failure;
mod files;
mod s3;
#[cfg(test)]
mod tests;
mod transport;
mod verify;

pub use failure::{Failure, FailureKind};
pub use files::TlsFiles;
pub use verify::verify;

use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Instant;

pub trait Store: Send + Sync {
    /// A linearizable read: the result includes every write that was complete when the call began. `None` if there is no value.
    fn read(&self, item: Item, deadline: Instant) -> Result<Option<Versioned>, Failure>;

    /// Reads the vote. If the store can tell in the same request that it would refuse a write, this fails.
    fn probe(&self, deadline: Instant) -> Result<Option<Versioned>, Failure> {
        self.read(Item::Vote, deadline)
    }

    /// Writes the value if the store still has the version `expected`, or still has no value if that is `None`.
    ///
    /// No two calls may write the same bytes, because the version is derived from them. After a failure it is unknown whether the
    /// value was written, or still will be.
    fn write(
        &self,
        item: Item,
        value: &[u8],
        expected: Option<&Version>,
        deadline: Instant,
    ) -> Result<Write, Failure>;
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Item {
    /// The value at the configured key or URL.
    Vote,
    /// The value beside it, on which [`verify()`] tries conflicting writes.
    Scratch,
}

impl Item {
    /// What is appended to the configured key or URL.
    fn suffix(self) -> &'static str {
        match self {
            Item::Vote => "",
            Item::Scratch => ".check",
        }
    }
}

/// Identifies the content of a value, also after the store was emptied or restored. For S3 it is the ETag. For etcd it is the
/// value itself, because a restored etcd repeats its revisions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Version(pub Vec<u8>);

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Versioned {
    pub value: Vec<u8>,
    pub version: Version,
}

/// The result of a conditional write.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Write {
    Done(Version),
    /// The store has another version. This call may have written the value before another call replaced it.
    Conflict,
}

/// Where the value is kept.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Location {
    Etcd {
        endpoints: Vec<String>,
        key: String,
        tls: TlsFiles,
        credentials_file: Option<PathBuf>,
    },
    /// `url` is that of the object, with the bucket in its host name or in its path.
    S3 {
        url: String,
        region: Option<String>,
        tls: TlsFiles,
        credentials_file: PathBuf,
    },
}

impl Location {
    /// The client connects at its first call.
    pub fn open(self) -> Arc<dyn Store> {
        match self {
            Location::Etcd { endpoints, key, tls, credentials_file } => {
                Arc::new(etcd::Etcd::new(endpoints, key, tls, credentials_file))
            }
            Location::S3 { url, region, tls, credentials_file } => {
                Arc::new(s3::Bucket::new(url, region, tls, credentials_file))
            }
        }
    }
}

/// Locks a mutex that guards only a cache, which a panic cannot leave inconsistent.
fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
