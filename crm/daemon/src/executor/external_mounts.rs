//! The built-in `filesystem` agent does for external agents what those leave out.

use super::{CallContext, READINESS_OP, ReadOnlyCalls};
use crm_agents::metadata::{READ_DISK, RELEASE_NFS};
use crm_collections::SortedMap;
use crm_core::data::operation::{Action, OpOutcome, OpResult, Operation};
use crm_core::model::{AgentClass, AgentRef, Resource};
use crm_core::types::id::{GroupId, ResourceId};
use std::cell::RefCell;
use std::path::Path;
use tokio::sync::oneshot;

/// The attribute of `status` for a disk that is mounted although its resource does not run: `ro` or
/// `rw`, and then a description.
pub(crate) const DISK_MOUNTED: &str = "disk_mounted";

/// The device of each resource that has mounted one on this node.
#[derive(Debug, Default)]
pub(super) struct MountedDisks(RefCell<SortedMap<(GroupId, ResourceId), String>>);

impl MountedDisks {
    pub(super) fn note(&self, operation: &Operation, outcome: OpOutcome) {
        let Some((device, _)) = operation.spec.disk_mount() else { return };
        let name = (operation.group.clone(), operation.resource.clone());
        match (operation.action, outcome) {
            (Action::Stop, OpOutcome::Done) | (_, OpOutcome::NotRunning) => {
                self.0.borrow_mut().remove(&name);
            }
            (Action::Start | Action::Status, OpOutcome::Done) => {
                self.0.borrow_mut().insert(name, device);
            }
            _ => {}
        }
    }

    /// Refuses an external agent's start while something else has mounted its disk. That mount
    /// caches blocks that the last owner may have changed, and the resource would share its cache.
    pub(super) async fn refuse_start(
        &self,
        context: &CallContext,
        operation: &Operation,
        cancelled: &mut oneshot::Receiver<()>,
    ) -> Option<OpResult> {
        if operation.action != Action::Start {
            return None;
        }
        let (device, at) = operation.spec.disk_mount()?;
        // A group may mount a device twice, for example two subvolumes of it.
        if self.0.borrow().values().any(|mounted| *mounted == device) {
            return None;
        }

        let status = ReadOnlyCalls(context).status(&as_built_in(operation)?, cancelled).await;
        if cancelled.is_terminated() {
            return Some(OpResult::of(OpOutcome::Cancelled));
        }
        let found = match status.outcome {
            // The core starts only what it has found stopped.
            OpOutcome::Done => format!("{device} was mounted at {at} outside the cluster"),
            _ => status.attributes.get(DISK_MOUNTED)?.split_once(' ')?.1.to_owned(),
        };
        let reason = format!("{found}; the cache of that mount may be stale, so unmount it first");
        Some(OpResult { reason: Some(reason), ..OpResult::of(OpOutcome::Failed { code: 1 }) })
    }
}

/// Makes the kernel's NFS server release a mount before an external agent stops the resource.
/// External agents end the processes that use the mount, but know nothing of that server.
pub(super) async fn before_stop(context: &CallContext, operation: &Operation) {
    if operation.action == Action::Stop
        && let Some(operation) = as_built_in(operation)
        && Path::new("/proc/fs/nfsd/threads").exists()
    {
        let (_cancel, mut cancelled) = oneshot::channel();
        ReadOnlyCalls(context).beside_status(&operation, RELEASE_NFS, &mut cancelled).await;
    }
}

/// Why this standby cannot read the disk.
pub(crate) async fn unreadable_disk(
    calls: ReadOnlyCalls<'_>,
    operation: &Operation,
    cancelled: &mut oneshot::Receiver<()>,
) -> Option<String> {
    let mut result = calls.beside_status(&as_built_in(operation)?, READ_DISK, cancelled).await;
    result.attributes.remove("outside")
}

/// A status check of the same mount by the built-in agent.
pub(crate) fn as_built_in(operation: &Operation) -> Option<Operation> {
    let resource = &*operation.spec;
    let (device, at) = resource.disk_mount().filter(|_| resource.agent.class != AgentClass::Own)?;
    // With this default, the agent finds every filesystem that the kernel lists in sysfs.
    let kind = resource.params.get("fstype").map_or("ext4", String::as_str).to_owned();
    let params = [("device", device), ("at", at), ("type", kind)];
    let spec = Resource {
        agent: AgentRef { class: AgentClass::Own, name: "filesystem".to_owned() },
        params: params.map(|(name, value)| (name.to_owned(), value)).into(),
        args: Vec::new(),
        ..resource.clone()
    };
    let (op, action, timeout) = (READINESS_OP, Action::Status, spec.timeouts.status);
    Some(Operation { op, action, timeout, spec: spec.into(), ..operation.clone() })
}
