//! Tries out the witness store of a configuration, for `crm check` and `crm apply`.

use crate::args::NodePaths;
use crm_config::Severity;
use crm_core::data::witness_store::{StoreFailure, StoreFault};
use crm_core::model::Cluster;
use std::fmt;

/// The result of this machine's check of the store.
pub(crate) struct StoreCheck {
    location: String,
    failure: Option<StoreFailure>,
    /// Why members of etcd cannot be used, although the store as a whole can.
    failed_endpoints: Vec<String>,
}

impl StoreCheck {
    /// `None` if the cluster has no witness store.
    pub(crate) fn run(place: &NodePaths, cluster: &Cluster) -> Option<StoreCheck> {
        let store = cluster.witness_store.as_ref()?;
        let keys = crm_daemon::load_keys(&place.authkeys()).ok();
        let result = crm_daemon::check_witness_store(store, &cluster.name, keys.as_ref());
        let failure = result.as_ref().err().cloned();
        let failed_endpoints = result.unwrap_or_default();
        Some(StoreCheck { location: store.location(), failure, failed_endpoints })
    }

    /// Only a store that is proved unsafe is an error. A store that is merely down must not block other changes, and this
    /// machine may not be a node.
    pub(crate) fn severity(&self) -> Option<Severity> {
        match &self.failure {
            Some(StoreFailure { kind: StoreFault::NoCompareAndSwap, .. }) => Some(Severity::Error),
            None if self.failed_endpoints.is_empty() => None,
            _ => Some(Severity::Warning),
        }
    }

    pub(crate) fn json(&self) -> serde_json::Value {
        serde_json::json!({
            "location": self.location,
            "verified": self.failure.is_none(),
            "fault": self.failure.as_ref().map(|failure| failure.kind),
            "detail": self.failure.as_ref().map(|failure| &failure.detail),
            "failed_endpoints": self.failed_endpoints,
        })
    }
}

impl fmt::Display for StoreCheck {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let location = &self.location;
        match &self.failure {
            None => {
                write!(f, "witness store ({location}): reachable, and refuses conflicting writes")?;
                match self.failed_endpoints.join("; ") {
                    failed if failed.is_empty() => Ok(()),
                    failed => write!(f, "\nwarning: not every endpoint can be used: {failed}"),
                }
            }
            Some(StoreFailure { kind: StoreFault::NoCompareAndSwap, detail }) => write!(
                f,
                "error: the witness store ({location}) is not safe, because both nodes could get its vote: {detail}\n\
                 hint: use a server that supports conditional writes, or a newer version of this one"
            ),
            Some(StoreFailure { detail, .. }) => write!(
                f,
                "warning: the witness store ({location}) cannot be used from this machine: {detail}\n\
                 hint: a node that cannot use the store takes nothing over; run `crm check` as root on each node"
            ),
        }
    }
}
