//! Predicts whether a stop would succeed, for a mount whose users must not be killed.

use crate::agents::group_processes::GroupProcesses;

use super::identity::FoundMount;
use super::mountinfo::{Mount, Table};
use super::recorded_mount::RecordedMount;
use super::{MountSpec, users};
use crate::contract::{Call, Failure, Outcome};
use crate::shared::procfs;

/// Changes nothing. Ignores processes of the same group, which are stopped before the mount.
pub(super) fn can_stop(call: &Call, spec: &MountSpec) -> Outcome {
    let table = Table::read()?;
    let FoundMount::Ours(ours) = spec.find(&table, RecordedMount::read(call, spec).as_ref()) else {
        return Ok(());
    };
    match blocking_users(call, spec, &table, ours)? {
        None => Ok(()),
        Some(users) => {
            let text =
                format!("{} is in use and could not be unmounted: {users}", spec.at.display());
            call.channel.attribute("in_use", &text);
            Err(Failure::generic(text))
        }
    }
}

/// Describes the users of this mount that are not stopped before it and must not be killed.
pub(super) fn blocking_users(
    call: &Call,
    spec: &MountSpec,
    table: &Table,
    mount: &Mount,
) -> Result<Option<String>, Failure> {
    let tree = table.tree(mount);
    let group = GroupProcesses::of(call);
    let mut pids = users::find(&tree)?;
    pids.retain(|pid| !group.holds(*pid));
    // A forced unmount detaches loop devices.
    let mut blocking_users =
        if spec.steps.is_empty() { users::kernel_users(&tree) } else { users::swap_files(&tree) };
    if !pids.is_empty() {
        let names = procfs::describe_all(&pids);
        match spec.steps.is_empty() {
            true => blocking_users.insert(0, format!("processes {names}")),
            false => call.channel.progress(format!(
                "a stop would terminate the users of {}: {names}",
                spec.at.display()
            )),
        }
    }
    Ok((!blocking_users.is_empty()).then(|| blocking_users.join("; ")))
}
