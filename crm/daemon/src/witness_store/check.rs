//! The test of a witness store for `crm check` and `crm apply`. It never changes the vote.

use super::client::{foreign, location, translate};
use crm_core::data::witness_store::StoreFailure;
use crm_core::model::{EtcdStore, WitnessStore};
use crm_wire::{AuthKeys, ClusterId, Unopened};
use crm_witness_store::{Item, Store, verify};
use std::time::{Duration, Instant};

const STORE_TIMEOUT: Duration = Duration::from_secs(10);
const ENDPOINT_TIMEOUT: Duration = Duration::from_secs(2);

/// Proves that the store refuses conflicting writes, and that the vote can be read. With `keys`, it
/// also checks that the place is not taken by another value. Returns what is wrong with single
/// endpoints, which a daemon notices only when it needs them.
///
/// # Errors
/// What the daemon would report about this store.
pub fn check_witness_store(
    store: &WitnessStore,
    cluster: &str,
    keys: Option<&AuthKeys>,
) -> Result<Vec<String>, StoreFailure> {
    let (connection, deadline) = (location(store).open(), Instant::now() + STORE_TIMEOUT);
    verify(&*connection, deadline).map_err(translate)?;
    let found = connection.read(Item::Vote, deadline).map_err(translate)?;
    let opened =
        found.zip(keys).map(|(it, keys)| keys.open_vote(ClusterId::of(cluster), &it.value));
    if opened == Some(Err(Unopened::Foreign)) {
        return Err(foreign());
    }
    let WitnessStore::Etcd(etcd) = store else { return Ok(Vec::new()) };
    Ok(etcd
        .endpoints
        .iter()
        .filter_map(|url| check_endpoint(etcd, url, &*connection).err())
        .collect())
}

/// The endpoint must show the same scratch value as the store that has just been verified.
fn check_endpoint(etcd: &EtcdStore, url: &str, verified: &dyn Store) -> Result<(), String> {
    let alone = WitnessStore::Etcd(EtcdStore { endpoints: vec![url.to_owned()], ..etcd.clone() });
    let read = |store: &dyn Store| {
        store.read(Item::Scratch, Instant::now() + ENDPOINT_TIMEOUT).map_err(|it| it.detail)
    };
    let (before, shown, after) =
        (read(verified)?, read(&*location(&alone).open())?, read(verified)?);
    // If the value has changed meanwhile, a node is running the same test.
    if before == after && shown != before {
        return Err(format!("{url} belongs to another etcd cluster than the other endpoints"));
    }
    Ok(())
}
