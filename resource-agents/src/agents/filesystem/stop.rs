//! Stop: terminate the users, unmount and flush, or report what prevents it. The stop succeeds only
//! when the disk itself is free on this machine.

use crm_linux::mountinfo::Mount;
use std::path::Path;
use std::time::Duration;

use super::block_devices::{self, Number};
use super::evict_users::{
    MAX_MOUNTS, MIN_UNMOUNT_TIME, Releasable, Tree, busy, release, release_within, unmount_tree,
};
use super::identity::FoundMount;
use super::mountinfo::Table;
use super::other_mounts::{Disks, RemainingUsers, unmount_elsewhere};
use super::recorded_mount::{OtherResourceMounts, RecordedMount};
use super::{MountSpec, mount, users};
use crate::contract::deadline::{Deadline, Pause};
use crate::contract::{Call, Failure, Outcome};
use crate::shared::procfs;
use crate::shared::start_record::StartRecord;

pub(super) fn stop(call: &Call, spec: &MountSpec) -> Outcome {
    // Our inherited working directory may be on the filesystem.
    let _ = std::env::set_current_dir("/");
    let recorded = RecordedMount::read(call, spec);
    // Do this before the unmount: btrfs lists its disks only while it is mounted.
    let disks = spec.disks(&Table::read()?, recorded.as_ref());
    let ended = unmount_ours(call, spec, recorded.as_ref())?;
    match (&disks, &recorded) {
        (Some(disks), _) => free(call, spec, disks, recorded.as_ref(), ended)?,
        (None, Some(recorded)) if !ended => release(call, spec, &DetachedMount(recorded))?,
        _ => {}
    }
    StartRecord::forget(&call.context);
    Ok(())
}

/// Unmounts our filesystem, repeatedly if it is stacked. Returns true if it was mounted.
fn unmount_ours(
    call: &Call,
    spec: &MountSpec,
    recorded: Option<&RecordedMount>,
) -> Result<bool, Failure> {
    for round in 0..MAX_MOUNTS {
        let table = Table::read()?;
        match spec.find(&table, recorded) {
            FoundMount::Ours(ours) => release(call, spec, &Tree(ours))?,
            _ if round > 0 => return Ok(true),
            // Already stopped.
            FoundMount::Nothing => {
                call.channel.progress(format!("{} is not mounted", spec.at.display()));
                return Ok(false);
            }
            FoundMount::Other(other) => {
                call.channel.progress(format!(
                    "{} is not mounted; {} at {} is left alone",
                    spec.source,
                    other.source,
                    spec.at.display()
                ));
                return Ok(false);
            }
            // Do not kill the users of a filesystem that may not be ours.
            FoundMount::Unclear(other, why) => {
                if unmount_tree(other, call.context.deadline, call.context.deadline)? {
                    return Ok(false);
                }
                let reason = busy(other, false).reason;
                return Err(Failure::generic(format!(
                    "{reason}; it may be {}, because {why}",
                    spec.source
                )));
            }
        }
    }
    Ok(true)
}

/// The other mounts of the disks, once the resource's own mount is gone.
struct RemainingMounts<'a> {
    disks: &'a Disks,
    claims: OtherResourceMounts,
    /// The name for messages.
    name: String,
}

impl Releasable for RemainingMounts<'_> {
    fn name(&self) -> String {
        self.name.clone()
    }

    fn users(&self) -> Result<Vec<i32>, Failure> {
        Ok(RemainingUsers::of(self.disks)?.users)
    }

    fn end(&self, step: Deadline, deadline: Deadline) -> Result<bool, Failure> {
        if self.disks.are_free(&self.claims)? {
            return Ok(true);
        }
        let left = RemainingUsers::of(self.disks)?;
        for mount in &left.mounts {
            unmount_tree(mount, step, deadline)?;
        }
        for (pid, mounts) in &left.elsewhere {
            // In reverse order, because mounts may be nested.
            for mount in mounts.iter().rev() {
                unmount_elsewhere(*pid, mount, step.at_least(MIN_UNMOUNT_TIME));
            }
        }
        self.disks.are_free(&self.claims)
    }

    fn failure(&self, never: bool) -> Failure {
        let left = match RemainingUsers::of(self.disks) {
            Ok(left) => left.describe(),
            Err(failure) => failure.reason,
        };
        let advice = if never { " (`force_unmount: never`)" } else { "" };
        Failure::generic(format!("{} is still in use here{advice}: {left}", self.name))
    }

    fn mounts(&self) -> Vec<Mount> {
        RemainingUsers::of(self.disks).map(|it| it.mounts).unwrap_or_default()
    }
}

/// A mount without a disk that was lazily unmounted while in use.
struct DetachedMount<'a>(&'a RecordedMount);

impl Releasable for DetachedMount<'_> {
    fn name(&self) -> String {
        self.0.source().to_owned()
    }

    fn users(&self) -> Result<Vec<i32>, Failure> {
        users::of_detached_mount(self.0)
    }

    fn end(&self, _: Deadline, _: Deadline) -> Result<bool, Failure> {
        Ok(self.users()?.is_empty())
    }

    fn failure(&self, never: bool) -> Failure {
        let advice = if never { " (`force_unmount: never`)" } else { "" };
        let pids = self.users().unwrap_or_default();
        Failure::generic(format!(
            "{} was lazily unmounted and is still in use{advice}: {}",
            self.name(),
            procfs::describe_all(&pids)
        ))
    }
}

/// Makes sure that nothing else uses the disks, and flushes their buffers. `ended` is true if this
/// stop unmounted the resource's own mount.
fn free(
    call: &Call,
    spec: &MountSpec,
    disks: &Disks,
    recorded: Option<&RecordedMount>,
    ended: bool,
) -> Outcome {
    let rest = RemainingMounts {
        disks,
        claims: OtherResourceMounts::read(call),
        name: spec.source.to_string(),
    };
    if let Some((at, resource)) = disks.claimed(&rest.claims)?
        && !disks.are_free(&rest.claims)?
    {
        return Err(Failure::generic(format!(
            "{} is still mounted at {}, by {resource} of another group, so no other node may use \
             the disk; put resources that share a disk into one group",
            rest.name,
            at.display()
        )));
    }
    if !release_within(&rest, RELEASE_DELAY, call.context.deadline)? {
        // Kill users only if the disk was not shared when the resource started.
        if recorded.is_some_and(|recorded| !recorded.is_shared) {
            release(call, spec, &rest)?;
        } else {
            // We did not make these mounts, so leave their users alone.
            let left = RemainingUsers::of(disks)?;
            if !left.is_read_only() {
                return Err(rest.failure(false));
            }
            call.channel.progress(format!(
                "{} is still mounted here, but read-only: {}",
                rest.name,
                left.describe()
            ));
        }
    }
    if !ended && recorded.is_none() {
        return Ok(());
    }
    for number in &disks.numbers {
        let Some(node) = block_devices::node(*number) else { continue };
        if !block_devices::has_active_filesystem(*number, &disks.kind) {
            check_claim(call, *number, &node)?;
        }
        if ended {
            mount::flush(&node)?;
        }
    }
    Ok(())
}

/// Fails if a program such as fsck has the disk open exclusively for writing.
fn check_claim(call: &Call, number: Number, node: &Path) -> Outcome {
    let deadline = call.context.deadline.at_most(RELEASE_DELAY);
    let mut pause = Pause::new();
    while block_devices::is_held_exclusively(node) {
        if pause.sleep(deadline) {
            continue;
        }
        let pids = users::writers_of(number)?;
        if pids.is_empty() {
            // The kernel holds it, for a stacked device.
            break;
        }
        return Err(Failure::generic(format!(
            "{} is unmounted, and {} still writes to it",
            node.display(),
            procfs::describe_all(&pids)
        )));
    }
    Ok(())
}

/// The kernel releases a disk shortly after the unmount.
const RELEASE_DELAY: Duration = Duration::from_millis(500);
