//! Mounts a filesystem, directly or through a mount helper, and flushes devices.

use std::fs::File;
use std::io;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use nix::libc;
use sys_mount::{Mount, MountFlags};

use super::MountSpec;
use super::mountinfo::Table;
use super::source::Source;
use crate::contract::deadline::Deadline;
use crate::contract::{Failure, Outcome};
use crate::shared::child;
use crate::shared::procfs;
use crate::shared::syscall;

/// Types that need a `mount.TYPE` helper program.
pub(super) fn needs_helper(kind: &str) -> bool {
    matches!(kind, "ceph" | "cifs" | "glusterfs" | "nfs" | "nfs4" | "ntfs-3g" | "smb3" | "fuse")
        || kind.starts_with("fuse.")
}

/// Types that depend on a server or a daemon, which may be temporarily unreachable.
pub(super) fn is_remote(kind: &str) -> bool {
    needs_helper(kind) && kind != "ntfs-3g"
}

/// Makes sure that the kernel supports the type, loading its module if necessary.
pub(super) fn load_type(kind: &str, deadline: Deadline) -> Outcome {
    if kind == "none" || needs_helper(kind) || is_known(kind) {
        return Ok(());
    }
    if let Some(tool) = child::find_tool("modprobe") {
        let mut command = Command::new(tool);
        command.arg("-q").arg(format!("fs-{kind}"));
        // The result is checked below.
        let _ = child::run(&mut command, deadline.at_most(MODPROBE_LIMIT));
    }
    if is_known(kind) {
        return Ok(());
    }
    Err(Failure::installed(format!(
        "this kernel does not know the filesystem type {kind:?} (see /proc/filesystems)"
    )))
}

fn is_known(kind: &str) -> bool {
    procfs::read("/proc/filesystems")
        .is_ok_and(|text| text.lines().any(|line| line.split_whitespace().last() == Some(kind)))
}

pub(super) fn mount(spec: &MountSpec, device: &Path, deadline: Deadline) -> Outcome {
    if needs_helper(&spec.kind) {
        return mount_with_helper(spec, device, deadline);
    }
    let mut result = child::call(deadline, || mount_directly(spec, device));
    if spec.kind == "btrfs" && matches!(result, Ok(Some(Err(_)))) {
        find_all_disks(deadline);
        result = child::call(deadline, || mount_directly(spec, device));
    }
    match result {
        Ok(Some(Ok(()))) => Ok(()),
        Ok(Some(Err(error))) => {
            Err(Failure::system(format!("{}{}", spec.label(device), hint(&error)), &error))
        }
        Ok(None) => Err(Failure::generic(format!(
            "{}: the kernel did not answer in time; look for errors of the device in its log",
            spec.label(device)
        ))),
        Err(error) => Err(Failure::system(spec.label(device), &error)),
    }
}

impl MountSpec {
    fn label(&self, device: &Path) -> String {
        format!("cannot mount {} at {}", device.display(), self.at.display())
    }
}

/// The kernel can mount a multi-device btrfs only after each device has been scanned.
fn find_all_disks(deadline: Deadline) {
    if let Some(tool) = child::find_tool("btrfs") {
        let mut command = Command::new(tool);
        command.args(["device", "scan"]);
        // If a device is missing, the mount reports it.
        let _ = child::run(&mut command, deadline.at_most(SCAN_LIMIT));
    }
}

/// Applies the propagation options, such as `private` and `shared`.
pub(super) fn set_propagation(spec: &MountSpec) -> Outcome {
    for flags in &spec.options.propagation {
        let set = Mount::builder().fstype("none").flags(*flags).mount("none", &spec.at);
        if let Err(error) = set {
            let at = spec.at.display();
            return Err(Failure::system(
                format!("cannot set the mount propagation of {at}"),
                &error,
            ));
        }
    }
    Ok(())
}

fn mount_directly(spec: &MountSpec, device: &Path) -> io::Result<()> {
    let options = &spec.options;
    let builder = Mount::builder().fstype(spec.kind.as_str());
    if !matches!(spec.source, Source::Bind(_)) {
        return builder
            .flags(options.flags)
            .data(&options.data)
            .mount(device, &spec.at)
            .map(|_| ());
    }
    builder.flags(options.flags - options.remount_flags()).mount(device, &spec.at)?;
    let beside = options.remount_flags();
    if beside.is_empty() {
        return Ok(());
    }
    // In a user namespace, the flags of the original mount must not be dropped.
    let flags = beside | inherited_flags(&spec.at) | MountFlags::BIND | MountFlags::REMOUNT;
    let limited = Mount::builder().fstype("none").flags(flags).mount(device, &spec.at).map(|_| ());
    if limited.is_err() {
        // Undo the mount, which would otherwise be writable although `ro` was requested.
        let _ = sys_mount::unmount(&spec.at, sys_mount::UnmountFlags::empty());
    }
    limited
}

fn inherited_flags(at: &Path) -> MountFlags {
    let Ok(table) = Table::read() else { return MountFlags::empty() };
    let top = table.mounts.iter().rev().find(|mount| mount.at == at);
    top.map_or(MountFlags::empty(), |mount| super::options::Options::parse(&mount.flags).flags)
}

fn mount_with_helper(spec: &MountSpec, device: &Path, deadline: Deadline) -> Outcome {
    let name = format!("mount.{}", spec.kind);
    let tool: PathBuf = child::find_tool(&name)
        .ok_or_else(|| Failure::installed(format!("the program {name} is not installed")))?;
    let mut command = Command::new(tool);
    command.arg(device).arg(&spec.at);
    let options = spec.options.for_helper();
    if !options.is_empty() {
        command.arg("-o").arg(options);
    }
    let finished = child::run(&mut command, deadline)
        .map_err(|error| Failure::system(format!("cannot run {name}"), &error))?;
    if finished.succeeded() {
        return Ok(());
    }
    Err(Failure::generic(format!("{}: {name}: {}", spec.label(device), finished.summary())))
}

/// Explains the likely cause of a mount error.
fn hint(error: &io::Error) -> &'static str {
    match error.raw_os_error() {
        Some(libc::EINVAL) => " (wrong type, wrong option, or a damaged superblock)",
        Some(libc::EMEDIUMTYPE) => " (a DRBD device that is not Primary here)",
        Some(libc::EROFS | libc::EACCES) => " (a read-only device needs `options: ro`)",
        Some(libc::EBUSY) => " (the device is in use by something else)",
        _ => "",
    }
}

/// Writes out and drops the kernel's buffers for the device.
pub(super) fn flush(device: &Path) -> Outcome {
    // Open without blocking, so that a device that has disappeared cannot hang the agent.
    let mut options = File::options();
    options.read(true).custom_flags(libc::O_NONBLOCK);
    match procfs::retry_on_shortage(|| options.open(device))
        .and_then(|file| syscall::flush_block_device(&file))
    {
        // Not permitted in a user namespace. The unmount has written everything anyway.
        Err(error) if error.kind() == io::ErrorKind::PermissionDenied => Ok(()),
        // DRBD cannot be opened without good data, its quorum or the Primary role. It takes no writes then.
        Err(error)
            if matches!(
                error.raw_os_error(),
                Some(libc::ENODATA | libc::EMEDIUMTYPE | libc::EAGAIN)
            ) =>
        {
            Ok(())
        }
        Err(error) => Err(Failure::system(format!("cannot flush {}", device.display()), &error)),
        Ok(()) => Ok(()),
    }
}

/// An unresponsive disk must not prevent mounting the others.
const SCAN_LIMIT: Duration = Duration::from_secs(10);
/// Large modules take seconds on a busy machine.
const MODPROBE_LIMIT: Duration = Duration::from_secs(30);
