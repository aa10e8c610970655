//! Whether a directory can hold the file of a volume as safely as a disk would.

use crm_api::replication::bytes;
use crm_linux::mountinfo::{Mount, Table};
use std::path::{Path, PathBuf};

/// The machine keeps a tenth of the filesystem for itself, but at most this much.
const SPARE_BYTES_MAX: u64 = 1 << 30;
const DRBD_MAJOR: u32 = 147;
const CLEANED: [&str; 2] = ["/tmp", "/var/tmp"];

/// `volume_at` is where the volume will be mounted.
pub(super) fn check_location(file: &Path, volume_at: Option<&str>) -> Result<(), String> {
    let (directory, table) = (directory_of(file)?, Table::read().unwrap_or_default());
    let above = table.mounts.iter().filter(|mount| directory.starts_with(&mount.at));
    let mount = above.max_by_key(|mount| mount.at.as_os_str().len());
    let is_below =
        |top: &str| directory.starts_with(std::fs::canonicalize(top).unwrap_or(top.into()));

    let why = match mount.map_or(Some("its filesystem is unknown".to_owned()), objection) {
        Some(why) => why,
        None if volume_at.is_some_and(is_below) => "the volume would be mounted over it".to_owned(),
        None if CLEANED.into_iter().any(is_below) => {
            "the system deletes old files there".to_owned()
        }
        None => return Ok(()),
    };
    Err(format!(
        "{} cannot hold a volume: {why}; choose a file on a local ext4 or XFS, such as /srv/r0.img",
        file.display()
    ))
}

fn objection(mount: &Mount) -> Option<String> {
    let (kind, at) = (mount.kind.as_str(), mount.at.display());
    let why = match kind {
        "tmpfs" | "ramfs" | "devtmpfs" => "keeps it only in memory",
        "nfs" | "nfs4" | "cifs" | "smb3" | "ceph" | "9p" | "virtiofs" => {
            "depends on another machine, which both nodes could lose together"
        }
        "btrfs" | "zfs" | "bcachefs" | "f2fs" | "nilfs2" | "overlay" => {
            "copies on write, so a full disk would fail the volume's writes"
        }
        "ext4" | "xfs" if mount.device.0 == DRBD_MAJOR => "is itself on DRBD",
        "ext4" | "xfs" if mount.is_read_only() => "is read-only",
        "ext4" if mount.has_option("nobarrier") => "has `nobarrier`, so a power cut loses writes",
        "ext4" if mount.has_option("data=journal") => "has `data=journal`, and so no direct I/O",
        "ext4" | "xfs" => return None,
        _ => "is not known to keep a file's blocks in place",
    };
    Some(format!("the {kind} at {at} {why}"))
}

/// Whether the file can grow by this much, and leave the machine some room.
pub(super) fn check_room(file: &Path, more: u64) -> Result<(), String> {
    let directory = directory_of(file)?;
    let about = nix::sys::statvfs::statvfs(&directory)
        .map_err(|error| format!("{}: {error}", directory.display()))?;
    let free = about.blocks_available().saturating_mul(about.fragment_size());
    let spare = (about.blocks().saturating_mul(about.fragment_size()) / 10).min(SPARE_BYTES_MAX);
    if more == 0 || more.saturating_add(spare) <= free {
        return Ok(());
    }
    Err(format!(
        "{} needs {} more, but its filesystem has {} free, and {} must stay free; make room, or give \
         a smaller --size",
        file.display(),
        bytes(more),
        bytes(free),
        bytes(spare)
    ))
}

fn directory_of(file: &Path) -> Result<PathBuf, String> {
    let directory = file.parent().unwrap_or(file);
    directory.canonicalize().map_err(|error| format!("{}: {error}", directory.display()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_local_filesystem_that_writes_in_place_may_hold_the_file() {
        for (device, filesystem, expected) in [
            ("254:1", "ext4 /dev/vda1 rw,discard,errors=remount-ro", None),
            ("253:0", "xfs /dev/mapper/root rw,attr2,inode64", None),
            ("0:30", "tmpfs tmpfs rw", Some("only in memory")),
            ("0:51", "nfs4 filer:/export rw", Some("another machine")),
            ("0:33", "btrfs /dev/vda2 rw", Some("copies on write")),
            ("0:60", "fuse.sshfs host: rw", Some("not known")),
            ("147:0", "ext4 /dev/drbd0 rw", Some("itself on DRBD")),
            ("254:1", "ext4 /dev/vda1 rw,nobarrier", Some("nobarrier")),
        ] {
            let table =
                Table::parse(format!("25 1 {device} / /srv rw - {filesystem}\n").as_bytes());
            let found = objection(&table.mounts[0]);
            assert_eq!(found.is_some(), expected.is_some(), "{filesystem}: {found:?}");
            assert!(found.unwrap_or_default().contains(expected.unwrap_or_default()));
        }
    }
}
