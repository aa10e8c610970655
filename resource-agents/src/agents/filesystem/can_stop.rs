//! Predicts whether a stop would succeed: finds the users that it could not or must not end.

use crate::agents::group_processes::GroupProcesses;

use super::block_devices;
use super::identity::FoundMount;
use super::mountinfo::{Mount, Table};
use super::recorded_mount::{OtherResourceMounts, RecordedMount};
use super::source::device_number;
use super::{MountSpec, users};
use crate::contract::{Call, Failure, Outcome};
use crate::shared::procfs;
use std::path::Path;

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
    let (tree, recorded) = (table.tree(mount), RecordedMount::read(call, spec));
    let (group, claims) = (GroupProcesses::of(call), OtherResourceMounts::read(call));
    let foreign = |mut pids: Vec<i32>| {
        pids.retain(|pid| !group.holds(*pid));
        (!pids.is_empty()).then(|| procfs::describe_all(&pids))
    };
    // The stop removes the nested mounts, and other resources remove their own.
    let is_unmanaged = |it: &&Mount| {
        tree.iter().all(|own| own.id != it.id)
            && !claims.are_of_group(it)
            && claims.other(it).is_none()
    };

    // The stop also needs the disk free of other mounts, unless the root filesystem is on it.
    let disks = spec.disks(table, recorded.as_ref());
    let of_disks = table.mounts.iter().filter(|it| disks.iter().any(|own| own.are_used_by(it)));
    let mut others = Vec::from_iter(of_disks.filter(is_unmanaged));
    let is_shared = recorded.is_some_and(|it| it.is_shared);
    if others.iter().any(|it| it.at == Path::new("/"))
        || (is_shared && others.iter().all(|it| it.is_read_only()))
    {
        others.clear();
    }

    let is_forced = !spec.steps.is_empty();
    let mut blocking = Vec::new();
    match foreign(users::find(&tree)?) {
        Some(names) if is_forced => call.channel.progress(format!(
            "a stop would terminate the users of {}: {names}",
            spec.at.display()
        )),
        names => blocking.extend(names.map(|names| format!("processes {names}"))),
    }
    if !others.is_empty() && (is_shared || !is_forced) {
        let names = foreign(users::find(&others)?);
        blocking.extend(names.map(|names| format!("processes {names}, through another mount")));
    }

    for (name, file) in users::loops_on(&tree) {
        let mounts = Vec::from_iter(table.mounts.iter().filter(|it| is_on_loop(it, &name)));
        let device = Path::new("/dev").join(&name);
        // A forced unmount detaches a loop device, but only an idle one lets go of its file.
        let usage = match mounts.iter().copied().find(is_unmanaged) {
            Some(other) => Some(format!(", mounted at {}", other.at.display())),
            None if !mounts.is_empty() => None,
            None if !is_forced => Some(String::new()),
            None if block_devices::is_held_exclusively(&device) => {
                Some(", which is in use".to_owned())
            }
            None => (device_number(&device).map(users::openers_of).transpose()?)
                .and_then(foreign)
                .map(|names| format!(", open in {names}")),
        };
        blocking.extend(usage.map(|usage| format!("loop device {name} on {file}{usage}")));
    }
    blocking.extend(users::swap_files(&tree));
    blocking.extend(users::kernel_users(&others));
    Ok((!blocking.is_empty()).then(|| blocking.join("; ")))
}

/// Whether the mount is of this loop device, or of one of its partitions.
fn is_on_loop(mount: &Mount, name: &str) -> bool {
    let mut disks = block_devices::below(mount).into_iter().filter_map(block_devices::name);
    disks.any(|disk| disk.strip_prefix(name).is_some_and(|it| it.is_empty() || it.starts_with('p')))
}
