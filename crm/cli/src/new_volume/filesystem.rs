//! Formats the first node's disk, and puts the first data on it.

use super::inspect::check_before_writing;
use super::progress::Progress;
use crate::args::FilesystemKind as Kind;
use crate::machine::{entries, random_uuid};
use crate::output::say;
use nix::mount::{MsFlags, mount, umount};
use nix::sched::{CloneFlags, unshare};
use serde::{Deserialize, Serialize};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::{fs, io};

const MIB: u64 = 1 << 20;
/// One byte of DRBD's bitmap covers this many bytes of data.
const BITMAP_RATIO: u64 = 8 * 4096;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Filesystem {
    pub(crate) kind: Kind,
    pub(crate) bytes: u64,
    /// Identifies the filesystem after an interruption.
    pub(crate) uuid: String,
}

impl Filesystem {
    /// Leaves room for DRBD's metadata at the end of a disk of this size.
    pub(crate) fn fitting(kind: Kind, disk_bytes: u64) -> Result<Filesystem, String> {
        if kind != Kind::None {
            tool(&format!("mkfs.{}", kind.name()))?;
        }
        let mebibytes = disk_bytes.saturating_sub(disk_bytes / BITMAP_RATIO + MIB) / MIB;
        let least = if kind == Kind::Xfs { 300 } else { 16 };
        if mebibytes < least {
            return Err(format!("{} needs disks of at least {} MiB", kind.name(), least + 2));
        }
        Ok(Filesystem { kind, bytes: mebibytes * MIB, uuid: random_uuid() })
    }
}

/// Does nothing if an interrupted run has completed the filesystem.
pub(crate) fn format(progress: &Progress) -> Result<(), String> {
    let (Filesystem { kind, bytes, uuid }, disk) =
        (&progress.plan.filesystem, &progress.disk().path);
    let (checker, read_only) = match kind {
        Kind::Ext4 => ("e2fsck", "-fn"),
        Kind::Xfs => ("xfs_repair", "-n"),
        Kind::None => return Ok(()),
    };
    if !check_before_writing(progress)?.is_empty() && run(checker, &[read_only, disk]).is_ok() {
        return Ok(());
    }

    // Blocks of 4 KiB also work if the other node's disk has larger sectors.
    let size = format!("{}k", bytes / 1024);
    match kind {
        Kind::None => Ok(()),
        Kind::Ext4 => {
            // On a file, the kernel would log an error for each table that it clears later.
            let at_once = progress.disk().file().map(|_| "-Elazy_itable_init=0");
            let usual = ["-qF", "-b", "4096", "-U", uuid];
            run("mkfs.ext4", &[&usual[..], at_once.as_slice(), &[disk, &size]].concat())
        }
        Kind::Xfs => {
            let (uuid, size) = (format!("uuid={uuid}"), format!("size={size}"));
            run("mkfs.xfs", &["-qf", "-s", "size=4096", "-m", &uuid, "-d", &size, disk])
        }
    }
}

/// Runs the command while the disk is mounted. Only the command sees the mount, which therefore
/// ends with it, even if this process is killed.
pub(crate) fn fill(progress: &Progress, at: &str, command: &str) -> Result<(), String> {
    check_before_writing(progress)?;
    let (disk, kind) = (progress.disk().path.as_str(), progress.plan.filesystem.kind.name());
    let nothing = None::<&str>;
    let prepare = || -> io::Result<()> {
        fs::create_dir_all(at)?;
        unshare(CloneFlags::CLONE_NEWNS)?;
        mount(nothing, "/", nothing, MsFlags::MS_REC | MsFlags::MS_SLAVE, nothing)?;
        mount(Some(disk), at, Some(kind), MsFlags::empty(), nothing)?;
        set_leftovers_aside(Path::new(at))
    };
    prepare().map_err(|error| format!("cannot prepare {disk} at {at}: {error}"))?;

    let filled = run("sh", &["-c", command]).map_err(|error| format!("--init failed: {error}"));
    let unmounted = umount(at)
        .map_err(|error| format!("cannot unmount {at} ({error}); end what --init has started"));
    filled.and(unmounted)
}

/// Half a database could pass for a whole one. But the files may be the only copy of something.
fn set_leftovers_aside(root: &Path) -> io::Result<()> {
    let lost_and_found = root.join("lost+found");
    let mut leftovers = entries(root);
    leftovers.retain(|it| *it != lost_and_found);
    if leftovers.is_empty() {
        return Ok(());
    }

    let aside = lost_and_found.join(format!("interrupted-{}", entries(&lost_and_found).len() + 1));
    say(format!("moving the files of an interrupted --init to {}", aside.display()));
    fs::create_dir_all(&aside)?;
    leftovers
        .iter()
        .try_for_each(|it| fs::rename(it, aside.join(it.file_name().unwrap_or_default())))
}

fn tool(name: &str) -> Result<PathBuf, String> {
    crm_linux::child::find_tool(name).ok_or(format!("{name} is not installed"))
}

/// Without a time limit, and with its output on the operator's terminal.
fn run(name: &str, arguments: &[&str]) -> Result<(), String> {
    match Command::new(tool(name)?).args(arguments).stdout(io::stderr()).status() {
        Ok(status) if status.success() => Ok(()),
        Ok(status) => Err(format!("{name} ended with {status}")),
        Err(error) => Err(format!("cannot run {name}: {error}")),
    }
}
