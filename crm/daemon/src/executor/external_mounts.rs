//! The built-in `filesystem` agent does for external agents what those leave out.

use super::{CallContext, READINESS_OP, ReadOnlyCalls};
use crm_agents::metadata::{READ_DISK, RELEASE_NFS};
use crm_core::data::operation::{Action, Operation};
use crm_core::model::{AgentClass, AgentRef, Resource};
use std::path::Path;
use tokio::sync::oneshot;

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
