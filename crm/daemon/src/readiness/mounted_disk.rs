//! Finds a resource's disk that is mounted on this standby although the resource does not run.

use crate::executor::ReadOnlyCalls;
use crate::executor::external_mounts::{DISK_MOUNTED, as_built_in};
use crm_core::data::operation::{OpResult, Operation};
use crm_core::data::readiness::ReadinessFault;
use tokio::sync::oneshot;

const DETAIL_CHARS_MAX: usize = 200;

/// `status` is the result of `operation`.
pub(super) async fn find(
    calls: ReadOnlyCalls<'_>,
    operation: &Operation,
    mut status: OpResult,
    cancelled: &mut oneshot::Receiver<()>,
) -> Option<ReadinessFault> {
    // An external agent checks only its own mount point.
    if let Some(operation) = as_built_in(operation) {
        status = calls.status(&operation, cancelled).await;
    }
    let (mode, detail) = status.attributes.get(DISK_MOUNTED)?.split_once(' ')?;
    Some(ReadinessFault::DiskMounted {
        resource: operation.resource.clone(),
        writable: mode != "ro",
        detail: detail.chars().take(DETAIL_CHARS_MAX).collect(),
    })
}
