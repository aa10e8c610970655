//! One configured store: translates between the core's types and the store's, and seals and opens
//! the vote.

use crate::system::random;
use crm_core::data::witness_store::{
    StoreAction, StoreAnswer, StoreFailure, StoreFault, StoreValue, StoreVersion,
};
use crm_core::model::WitnessStore;
use crm_wire::{AuthKeys, ClusterId, Unopened};
use crm_witness_store::{
    Failure, FailureKind, Item, Location, Store, TlsFiles, Version, Versioned, Write, verify,
};
use std::fmt;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Instant;

pub(super) struct Client {
    pub(super) store: WitnessStore,
    pub(super) cluster: ClusterId,
    connection: Arc<dyn Store>,
    /// The keys that last opened or sealed the vote. After a rotation they open it until it has
    /// been sealed again.
    keys_of_vote: Mutex<Option<AuthKeys>>,
}

impl fmt::Debug for Client {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Client").field("store", &self.store).finish_non_exhaustive()
    }
}

impl Client {
    pub(super) fn new(store: WitnessStore, cluster: ClusterId) -> Client {
        let connection = location(&store).open();
        Client { store, cluster, connection, keys_of_vote: Mutex::default() }
    }

    /// Blocks until the deadline at most.
    pub(super) fn perform(
        &self,
        action: StoreAction,
        is_probe: bool,
        keys: &AuthKeys,
        deadline: Instant,
    ) -> Result<StoreAnswer, StoreFailure> {
        if keys.witness_key().is_none() {
            let detail = "this node has no usable witness.authkeys; run `crm keygen --witness` while all nodes are running";
            return Err(failure(StoreFault::LocalFile, detail));
        }
        match action {
            StoreAction::Verify => {
                verify(&*self.connection, deadline).map_err(translate)?;
                Ok(StoreAnswer::Verified)
            }
            StoreAction::Read => {
                let found = match is_probe {
                    true => self.connection.probe(deadline),
                    false => self.connection.read(Item::Vote, deadline),
                };
                match found.map_err(translate)? {
                    Some(found) => self.open(found, keys),
                    None => Ok(StoreAnswer::Absent),
                }
            }
            StoreAction::Write { expected, value } => {
                let (sealed, expected) =
                    (self.seal(&value, keys)?, expected.map(|it| Version(it.0)));
                let write = self.connection.write(Item::Vote, &sealed, expected.as_ref(), deadline);
                match write.map_err(translate)? {
                    Write::Done(Version(version)) => {
                        *self.keys_of_vote() = Some(keys.clone());
                        Ok(StoreAnswer::Written { version: StoreVersion(version) })
                    }
                    Write::Conflict => Ok(StoreAnswer::Conflict),
                }
            }
        }
    }

    fn seal(&self, value: &StoreValue, keys: &AuthKeys) -> Result<Vec<u8>, StoreFailure> {
        let cannot = |cause: &dyn fmt::Display| {
            failure(StoreFault::Protocol, format!("the vote cannot be sealed: {cause}"))
        };
        let vote = value.encode().map_err(|error| cannot(&error))?;
        let salt = random::bits().map_err(|error| cannot(&error))?.to_le_bytes();
        keys.seal_vote(self.cluster, salt, &vote).ok_or_else(|| cannot(&"it is too large"))
    }

    fn open(&self, found: Versioned, keys: &AuthKeys) -> Result<StoreAnswer, StoreFailure> {
        let version = StoreVersion(found.version.0);
        let mut keys_of_vote = self.keys_of_vote();
        let (vote, reseal) = match keys.open_vote(self.cluster, &found.value) {
            Ok(vote) => {
                *keys_of_vote = Some(keys.clone());
                (vote, false)
            }
            Err(now) => {
                match keys_of_vote.as_ref().map(|old| old.open_vote(self.cluster, &found.value)) {
                    Some(Ok(vote)) => (vote, true),
                    _ if now == Unopened::Own => return Ok(StoreAnswer::Unreadable { version }),
                    _ => return Err(foreign()),
                }
            }
        };
        let value = StoreValue::decode(&vote).map_err(|error| {
            let detail = format!(
                "the vote cannot be decoded, perhaps because a newer crm wrote it: {error}"
            );
            failure(StoreFault::ForeignValue, detail)
        })?;
        Ok(StoreAnswer::Found { version, value: Box::new(value), reseal })
    }

    fn keys_of_vote(&self) -> MutexGuard<'_, Option<AuthKeys>> {
        self.keys_of_vote.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

pub(super) fn location(store: &WitnessStore) -> Location {
    let path = |file: &Option<String>| file.as_ref().map(PathBuf::from);
    match store {
        WitnessStore::Etcd(etcd) => Location::Etcd {
            endpoints: etcd.endpoints.clone(),
            key: etcd.key.clone(),
            tls: TlsFiles {
                ca_file: path(&etcd.ca_file),
                cert_and_key_file: path(&etcd.cert_file).zip(path(&etcd.key_file)),
            },
            credentials_file: path(&etcd.credentials_file),
        },
        WitnessStore::S3(s3) => Location::S3 {
            url: s3.url.clone(),
            region: s3.region.clone(),
            tls: TlsFiles { ca_file: path(&s3.ca_file), cert_and_key_file: None },
            credentials_file: PathBuf::from(&s3.credentials_file),
        },
    }
}

pub(super) fn translate(Failure { kind, detail }: Failure) -> StoreFailure {
    let kind = match kind {
        FailureKind::Unreachable => StoreFault::Unreachable,
        FailureKind::TimedOut => StoreFault::TimedOut,
        FailureKind::Unavailable => StoreFault::Unavailable,
        FailureKind::Throttled => StoreFault::Throttled,
        FailureKind::Denied => StoreFault::Denied,
        FailureKind::Certificate => StoreFault::Certificate,
        FailureKind::File => StoreFault::LocalFile,
        FailureKind::NotFound => StoreFault::NotFound,
        FailureKind::NoCompareAndSwap => StoreFault::NoCompareAndSwap,
        FailureKind::BadAnswer => StoreFault::Protocol,
    };
    StoreFailure { kind, detail }
}

pub(super) fn foreign() -> StoreFailure {
    let detail = "the value there is not sealed with this cluster's keys, so it is not overwritten";
    failure(StoreFault::ForeignValue, detail)
}

fn failure(kind: StoreFault, detail: impl Into<String>) -> StoreFailure {
    StoreFailure { kind, detail: detail.into() }
}
