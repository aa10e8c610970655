//! Finds the processes that use a mount or its submounts, but not its parent.
//!
//! Every open file refers to the mount through which it was opened. Mount ids therefore tell a bind
//! mount from the underlying filesystem, which device numbers and paths cannot.

use crm_collections::SortedMap;
use std::path::{Path, PathBuf};

use super::block_devices::Number;
use super::mountinfo::{Mount, Table};
use super::recorded_mount::RecordedMount;
use super::source::device_number;
use crate::contract::Failure;
use crate::shared::procfs;
use crate::shared::syscall::{self, Location};

/// Finds the other processes that use any of these mounts. This includes services that use a copy
/// of the mount in a private namespace, because such a copy also keeps the filesystem busy.
pub(super) fn find(mounts: &[&Mount]) -> Result<Vec<i32>, Failure> {
    let own = namespace("self");
    let mut copies: SortedMap<PathBuf, Vec<Mount>> = SortedMap::new();
    let sockets = sockets_on(mounts);
    all(|pid| match namespace(&pid.to_string()).filter(|theirs| Some(theirs) != own.as_ref()) {
        _ if holds_any(pid, &sockets) => true,
        None => uses(pid, mounts),
        Some(theirs) => {
            let copies = copies.entry(theirs).or_insert_with(|| copies_in(pid, mounts));
            !copies.is_empty() && uses(pid, &copies.iter().collect::<Vec<_>>())
        }
    })
}

/// The Unix sockets that are bound to a path on these mounts, named as `/proc/PID/fd` names them.
/// Such a socket keeps its mount busy, although its descriptor belongs to no mount.
fn sockets_on(mounts: &[&Mount]) -> Vec<PathBuf> {
    const INODE_COLUMN: usize = 6;
    let table = procfs::read("/proc/self/net/unix").unwrap_or_default();
    let sockets = table.lines().filter_map(|line| {
        let (columns, path) = line.split_at(line.find(" /")? + 1);
        let inode = columns.split_ascii_whitespace().nth(INODE_COLUMN)?;
        lies_within(Path::new(path), mounts).then(|| format!("socket:[{inode}]").into())
    });
    sockets.collect()
}

fn holds_any(pid: i32, sockets: &[PathBuf]) -> bool {
    !sockets.is_empty()
        && entries(&directory(pid).join("fd"))
            .any(|descriptor| procfs::link(descriptor).is_ok_and(|it| sockets.contains(&it)))
}

fn copies_in(pid: i32, mounts: &[&Mount]) -> Vec<Mount> {
    let mut copies = Table::of(pid).unwrap_or_default().mounts;
    copies.retain(|copy| {
        let same = |m: &&Mount| (m.device, &m.root, &m.at) == (copy.device, &copy.root, &copy.at);
        mounts.iter().any(same)
    });
    copies
}

/// The processes that have a file on these disks open, through any mount.
pub(super) fn of_disks(disks: &[Number]) -> Result<Vec<i32>, Failure> {
    let on_one = |path: &Path| locate(path).is_some_and(|found| disks.contains(&found.device));
    all(|pid| {
        let process = directory(pid);
        places(&process).any(|path| on_one(&path))
            || mapped_files(&process).iter().any(|(device, _)| disks.contains(device))
    })
}

/// The processes that use a mount that was lazily unmounted.
pub(super) fn of_detached_mount(recorded: &RecordedMount) -> Result<Vec<i32>, Failure> {
    let Some((id, device)) = recorded.mount() else { return Ok(Vec::new()) };
    // The mount id may have been reused. In that case it appears in a mount table.
    let is_seen = |table: Table| table.mounts.iter().any(|mount| mount.id == id);
    if is_seen(Table::read()?) {
        return Ok(Vec::new());
    }
    let there = Location { mount: Some(id), device };
    all(|pid| {
        places(&directory(pid)).any(|path| locate(&path) == Some(there))
            && !Table::of(pid).is_some_and(is_seen)
    })
}

/// The processes that have opened the disk itself for writing.
pub(super) fn writers_of(disk: Number) -> Result<Vec<i32>, Failure> {
    all(|pid| has_open(pid, disk, writes))
}

/// The processes that have opened the disk itself.
pub(super) fn openers_of(disk: Number) -> Result<Vec<i32>, Failure> {
    all(|pid| has_open(pid, disk, |_| true))
}

fn has_open(pid: i32, disk: Number, fdinfo_fits: impl Fn(&str) -> bool) -> bool {
    let process = directory(pid);
    procfs::names(process.join("fd")).unwrap_or_default().iter().any(|name| {
        let is_it = procfs::link(process.join("fd").join(name))
            .is_ok_and(|path| path.starts_with("/dev") && device_number(&path) == Some(disk));
        is_it && procfs::read(process.join("fdinfo").join(name)).is_ok_and(|it| fdinfo_fits(&it))
    })
}

/// Parses the octal `flags: 0100002`. The lowest two bits are 0 for read-only access.
fn writes(fdinfo: &str) -> bool {
    let flags = fdinfo.lines().find_map(|line| line.strip_prefix("flags:"));
    flags.and_then(|flags| i32::from_str_radix(flags.trim(), 8).ok()).is_some_and(|f| f & 3 != 0)
}

/// All other processes that satisfy the predicate.
fn all(mut is_one: impl FnMut(i32) -> bool) -> Result<Vec<i32>, Failure> {
    let own = std::process::id();
    let mut pids = procfs::pids()?;
    pids.retain(|pid| u32::try_from(*pid) != Ok(own) && is_one(*pid));
    Ok(pids)
}

fn directory(pid: i32) -> PathBuf {
    PathBuf::from(format!("/proc/{pid}"))
}

fn namespace(process: &str) -> Option<PathBuf> {
    procfs::link(format!("/proc/{process}/ns/mnt")).ok()
}

fn locate(path: &Path) -> Option<Location> {
    procfs::retry_on_shortage(|| syscall::locate(path)).ok()
}

/// The /proc links through which a process can keep a mount busy. Excludes mapped files.
fn places(process: &Path) -> impl Iterator<Item = PathBuf> + '_ {
    let own = ["cwd", "root", "exe"].into_iter().map(|name| process.join(name));
    // Threads may have working directories of their own.
    let threads = entries(&process.join("task")).map(|thread| thread.join("cwd"));
    own.chain(entries(&process.join("fd"))).chain(threads)
}

fn uses(pid: i32, mounts: &[&Mount]) -> bool {
    let process = directory(pid);
    places(&process).any(|path| lies_within(&path, mounts))
        // The device and path of a mapped file together identify the mount.
        || mapped_files(&process).iter().any(|(device, path)| {
            mounts.iter().any(|mount| mount.device == *device && path.starts_with(&mount.at))
        })
}

fn entries(directory: &Path) -> impl Iterator<Item = PathBuf> + use<> {
    let directory = directory.to_owned();
    let names = procfs::names(&directory).unwrap_or_default();
    names.into_iter().map(move |name| directory.join(name))
}

fn lies_within(path: &Path, mounts: &[&Mount]) -> bool {
    let Some(location) = locate(path) else { return false };
    match location.mount {
        Some(id) => mounts.iter().any(|mount| mount.id == id),
        // Before Linux 5.8 there is no mount id, so compare the device and the path.
        None => mounts.iter().any(|mount| {
            mount.device == location.device
                && procfs::link(path).is_ok_and(|target| target.starts_with(&mount.at))
        }),
    }
}

fn mapped_files(process: &Path) -> Vec<(Number, PathBuf)> {
    let text = procfs::read(process.join("maps")).unwrap_or_default();
    let files = text.lines().filter_map(mapped_file);
    files.map(|(device, path)| (device, PathBuf::from(path))).collect()
}

/// Parses a line of /proc/PID/maps: `00400000-00452000 r-xp 00000000 08:02 173521
/// /usr/bin/dbus-daemon`.
fn mapped_file(line: &str) -> Option<((u32, u32), &str)> {
    let path = line.get(line.find('/')?..)?;
    let device = line.split_ascii_whitespace().nth(3)?;
    let (major, minor) = device.split_once(':')?;
    let major = u32::from_str_radix(major, 16).ok()?;
    let minor = u32::from_str_radix(minor, 16).ok()?;
    Some(((major, minor), path))
}

/// The name and backing file of each loop device that is backed by a file on the mounts.
pub(super) fn loops_on(mounts: &[&Mount]) -> Vec<(String, String)> {
    let loops = entries(Path::new("/sys/block")).filter_map(|device| {
        let file = procfs::read(device.join("loop/backing_file")).ok()?.trim().to_owned();
        let name = device.file_name()?.to_string_lossy().into_owned();
        // A deleted file keeps its filesystem busy too.
        let place = match file.strip_suffix(" (deleted)") {
            Some(path) => Path::new(path).ancestors().skip(1).find(|it| locate(it).is_some())?,
            None => Path::new(&file),
        };
        lies_within(place, mounts).then_some((name, file))
    });
    loops.collect()
}

/// Describes the kernel's own users of the mounts: loop devices and swap files.
pub(super) fn kernel_users(mounts: &[&Mount]) -> Vec<String> {
    let loops = loops_on(mounts).into_iter();
    loops
        .map(|(name, file)| format!("loop device {name} on {file}"))
        .chain(swap_files(mounts))
        .collect()
}

pub(super) fn swap_files(mounts: &[&Mount]) -> Vec<String> {
    let within = |path: &str| lies_within(Path::new(&path.replace("\\040", " ")), mounts);
    let mut found = Vec::new();
    let swaps = procfs::read("/proc/swaps").unwrap_or_default();
    for file in swaps.lines().skip(1).filter_map(|line| line.split_ascii_whitespace().next()) {
        if within(file) {
            found.push(format!("swap file {file}"));
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn mapped_files_are_read() {
        let line = "7f00-7f01 r--p 00000000 fe:0a 173521      /data1/lib/a b.so (deleted)";
        assert_eq!(mapped_file(line), Some(((254, 10), "/data1/lib/a b.so (deleted)")));
        for line in ["", "7f00-7f01 rw-p 0 00:00 0", "7f00 rw-p 0 00:00 0 [heap]", "/ x"] {
            assert_eq!(mapped_file(line), None, "{line}");
        }
    }
}
