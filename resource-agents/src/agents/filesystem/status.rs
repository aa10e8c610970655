//! Status: checks that the filesystem is mounted at its mount point, not covered and healthy. An
//! unmounted filesystem counts as stopped only if nothing on this node still uses it.

use super::disk_probe;
use std::io::Write;

use super::can_stop::blocking_users;
use super::identity::FoundMount;
use super::mount::is_remote;
use super::mountinfo::{Mount, Table};
use super::other_mounts::RemainingUsers;
use super::recorded_mount::{OtherResourceMounts, RecordedMount};
use super::{MountSpec, bind, health, users};
use crate::contract::{Call, Failure, Outcome, Watch};
use crate::shared::procfs;

pub(super) fn status(call: &Call, spec: &MountSpec) -> Outcome {
    let table = Table::read()?;
    let recorded = RecordedMount::read(call, spec);
    let outcome = check(call, spec, &table, recorded.as_ref());

    // On a standby, any mount of the disk is a second copy.
    if outcome.is_err()
        && let Some(disks) = spec.disks(&table, recorded.as_ref())
        && let Ok(Some(users)) = disks.unmanaged_users(&OtherResourceMounts::read(call))
        && users.are_visible()
    {
        let mode = if users.is_read_only() { "ro" } else { "rw" };
        let text = format!("{mode} {} is {}", spec.source, users.describe());
        call.channel.attribute("disk_mounted", text);
    }
    outcome
}

fn check(
    call: &Call,
    spec: &MountSpec,
    table: &Table,
    recorded: Option<&RecordedMount>,
) -> Outcome {
    let there = match spec.find(table, recorded) {
        FoundMount::Ours(mount) => return mounted(call, spec, table, mount, recorded),
        FoundMount::Unclear(other, why) => {
            return Err(Failure::generic(format!(
                "{} at {} may be {}: {why}",
                other.source,
                spec.at.display(),
                spec.source
            )));
        }
        FoundMount::Other(other) => format!(": {} is there", other.source),
        FoundMount::Nothing => String::new(),
    };
    let not_mounted = format!("{} is not mounted at {}{there}", spec.source, spec.at.display());
    if let Some(left) = in_use(call, spec, table, recorded)? {
        return Err(Failure::generic(format!(
            "{not_mounted}, and it is still in use here: {left}"
        )));
    }
    print("unmounted (stopped)");
    Err(Failure::not_running(not_mounted))
}

fn mounted(
    call: &Call,
    spec: &MountSpec,
    table: &Table,
    mount: &Mount,
    recorded: Option<&RecordedMount>,
) -> Outcome {
    if mount.at != spec.at {
        return Err(Failure::generic(format!(
            "{} is mounted at {}, expected it at {}",
            spec.source,
            mount.at.display(),
            spec.at.display()
        )));
    }
    // It was mounted by hand, or the start record is lost.
    if !recorded.is_some_and(|recorded| recorded.names(mount)) {
        // If this fails, the mount can still be found without the record.
        let _ = RecordedMount::note(spec, table, mount).store(&call.context);
    }
    check_not_covered(spec, table, mount)?;
    disk_probe::check_mounted(call, spec, mount)?;
    // A file server that does not answer only degrades the mount, so it needs no more time.
    let deadline = match is_remote(&mount.kind) {
        true => call.context.deadline.for_probe(),
        false => call.context.probe_deadline(),
    };
    let warning = health::check(spec, mount, deadline).map_err(|found| {
        Failure::generic(format!(
            "{} {found}; look for errors of {} in the kernel's log",
            spec.at.display(),
            spec.source
        ))
        .silent_after(deadline)
    })?;
    if let Some(warning) = warning.or_else(|| bind::replaced_source(spec, table, mount)) {
        call.channel.attribute("degraded", warning);
    }
    // The agent must not kill the mount's users, so warn the operator before a move.
    if spec.steps.is_empty()
        && let Ok(Some(users)) = blocking_users(call, spec, table, mount)
    {
        call.channel.attribute("in_use", format!("{} is in use: {users}", spec.at.display()));
    }
    call.channel.watch(Watch::Mount(spec.at.clone()));
    print("mounted (running)");
    Ok(())
}

/// Checks that no other filesystem is mounted over ours.
pub(super) fn check_not_covered(spec: &MountSpec, table: &Table, mount: &Mount) -> Outcome {
    let Some(cover) = table.covering(mount) else { return Ok(()) };
    Err(Failure::generic(format!(
        "{} is mounted over {} at {}; unmount it",
        cover.source,
        spec.source,
        cover.at.display()
    )))
}

/// Describes what still uses a disk that is not mounted at its mount point.
fn in_use(
    call: &Call,
    spec: &MountSpec,
    table: &Table,
    recorded: Option<&RecordedMount>,
) -> Result<Option<String>, Failure> {
    if let Some(disks) = spec.disks(table, recorded) {
        if disks.are_free(&OtherResourceMounts::read(call))? {
            return Ok(None);
        }
        let left = RemainingUsers::of(&disks)?;
        return Ok(Some(left).filter(|left| !left.is_read_only()).map(|left| left.describe()));
    }
    let pids = recorded.map(users::of_detached_mount).transpose()?.unwrap_or_default();
    Ok((!pids.is_empty()).then(|| format!("by {}", procfs::describe_all(&pids))))
}

fn print(text: &str) {
    // Ignore a closed pipe.
    let _ = writeln!(std::io::stdout(), "{text}");
}
