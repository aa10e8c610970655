//! Finds what keeps a DRBD device open: mounts, processes and stacked devices.

use super::MAJOR;
use crate::agents::group_processes::GroupProcesses;
use crate::contract::absent_parts::LATER_SERVERS;
use crate::contract::{Call, Failure, Outcome};
use std::fs;
use std::os::unix::fs::{FileTypeExt, MetadataExt};
use std::path::{Path, PathBuf};

use crm_linux::{mountinfo::Table, procfs};

/// Describes the users of `/dev/drbdN` for each of the minor numbers.
pub(super) fn of(minors: &[u32]) -> Vec<String> {
    minors.iter().flat_map(|minor| of_one(*minor)).collect()
}

fn of_one(minor: u32) -> Vec<String> {
    let mut found = kernel_users(minor);
    match openers(device_number(minor)) {
        Ok(pids) if pids.is_empty() => {}
        Ok(pids) => found.push(open_in(minor, &pids)),
        Err(failure) => {
            found.push(format!("cannot find out what has /dev/drbd{minor} open: {failure}"))
        }
    }
    found
}

/// Fails if a process has the device open that the stop of the group would not end.
pub(super) fn can_release(call: &Call, minor: u32) -> Outcome {
    // A guest or an iSCSI target opens the bare device in a process that no agent has started.
    if std::env::var_os(LATER_SERVERS).is_some() && kernel_users(minor).is_empty() {
        return Ok(());
    }
    let (group, mut pids) = (GroupProcesses::of(call), openers(device_number(minor))?);
    pids.retain(|pid| !group.holds(*pid));
    if pids.is_empty() {
        return Ok(());
    }
    let text = open_in(minor, &pids);
    call.channel.attribute("in_use", &text);
    Err(Failure::generic(text))
}

fn open_in(minor: u32, pids: &[i32]) -> String {
    format!("/dev/drbd{minor} is open in {}", procfs::describe_all(pids))
}

fn device_number(minor: u32) -> u64 {
    let file = fs::metadata(format!("/dev/drbd{minor}"))
        .ok()
        .filter(|it| it.file_type().is_block_device());
    file.map_or_else(|| nix::sys::stat::makedev(MAJOR, u64::from(minor)), |it| it.rdev())
}

/// Describes the device's mounts, and the devices that are stacked on it.
fn kernel_users(minor: u32) -> Vec<String> {
    let device = device_number(minor);
    let number = (nix::sys::stat::major(device) as u32, nix::sys::stat::minor(device) as u32);
    let mut found = Vec::new();
    for mount in Table::read().unwrap_or_default().mounts.iter().filter(|it| it.device == number) {
        found.push(format!("/dev/drbd{minor} is mounted at {}", mount.at.display()));
    }
    for holder in
        fs::read_dir(format!("/sys/block/drbd{minor}/holders")).into_iter().flatten().flatten()
    {
        found.push(format!("/dev/drbd{minor} is used by {}", holder.file_name().to_string_lossy()));
    }
    found
}

/// The other processes that have this block device open.
fn openers(device: u64) -> Result<Vec<i32>, Failure> {
    let own = i32::try_from(std::process::id()).unwrap_or(0);
    let is_it = |path: &Path| {
        fs::metadata(path)
            .is_ok_and(|meta| meta.file_type().is_block_device() && meta.rdev() == device)
    };
    let opens = |pid: i32| {
        let fds = PathBuf::from(format!("/proc/{pid}/fd"));
        procfs::names(&fds).is_ok_and(|names| names.iter().any(|name| is_it(&fds.join(name))))
    };
    let mut pids = procfs::pids()?;
    pids.retain(|pid| *pid != own && opens(*pid));
    Ok(pids)
}
