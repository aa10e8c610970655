//! Identifies the block devices below a filesystem by device number, because names and symlinks can
//! change. Also detects whether a filesystem on a device is still active, even if no visible mount
//! table lists it.

use std::ffi::OsStr;
use std::fs::{self, File};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use nix::libc;

use super::mountinfo::Mount;
use super::source::device_number;
use crate::shared::procfs;

/// A device number: major and minor.
pub(super) type Number = (u32, u32);

/// A disk, as recorded by a start.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Disk {
    pub(super) number: Number,
    /// The kernel's `diskseq` (since Linux 5.15), which tells apart disks that reuse a number.
    sequence: Option<u64>,
}

impl Disk {
    pub(super) fn of(number: Number) -> Disk {
        Disk { number, sequence: sequence(number) }
    }

    /// False if the number now belongs to another disk. A disk that has disappeared counts as the
    /// same, because it may still be mounted.
    pub(super) fn is_the_same(self) -> bool {
        let now = sequence(self.number);
        now.is_none() || self.sequence.is_none() || now == self.sequence
    }

    pub(super) fn text(self) -> String {
        format!("{} {}", number_text(self.number), self.sequence.unwrap_or_default())
    }

    pub(super) fn parse(text: &str) -> Option<Disk> {
        let (number, sequence) = text.split_once(' ')?;
        let sequence = sequence.parse().ok().filter(|sequence| *sequence != 0);
        Some(Disk { number: parse_number(number)?, sequence })
    }
}

pub(super) fn number_text((major, minor): Number) -> String {
    format!("{major}:{minor}")
}

fn sequence(number: Number) -> Option<u64> {
    let device = fs::canonicalize(sysfs(number)).ok()?;
    // A partition uses the sequence number of its disk.
    let file = [device.join("diskseq"), device.parent()?.join("diskseq")];
    file.iter().find_map(|file| fs::read_to_string(file).ok())?.trim().parse().ok()
}

/// The disks behind a mount: one, several for btrfs, or none.
pub(super) fn below(mount: &Mount) -> Vec<Number> {
    if mount.device.0 != 0 {
        return vec![mount.device];
    }
    // btrfs reports an anonymous device number and names one of its disks as the source. Sources
    // outside /dev are not looked up, because a network server may hang.
    let disk = Some(Path::new(&mount.source)).filter(|path| path.starts_with("/dev"));
    disk.and_then(device_number).map(with_btrfs_members).unwrap_or_default()
}

/// Returns the disk and, if the disk is part of a mounted btrfs, the other members.
pub(super) fn with_btrfs_members(number: Number) -> Vec<Number> {
    let members = || {
        let name = name(number)?;
        let lists = procfs::names(BTRFS).ok()?.into_iter();
        let mut lists = lists.map(|uuid| Path::new(BTRFS).join(uuid).join("devices"));
        procfs::names(lists.find(|list| list.join(&name).exists())?).ok()
    };
    let numbers: Vec<Number> =
        members().unwrap_or_default().iter().filter_map(|name| number_by_name(name)).collect();
    if numbers.contains(&number) { numbers } else { vec![number] }
}

pub(super) fn exists(number: Number) -> bool {
    sysfs(number).exists()
}

/// Whether the disk is a DRBD device, or is stacked on one.
pub(super) fn is_on_drbd(number: Number) -> bool {
    let below = procfs::names(sysfs(number).join("slaves")).unwrap_or_default();
    u64::from(number.0) == crate::agents::drbd::MAJOR
        || below.iter().filter_map(|name| number_by_name(name)).any(is_on_drbd)
}

/// The backing disks of the DRBD devices that this disk is, or is stacked on.
pub(super) fn below_drbd(number: Number) -> Vec<Number> {
    let names = procfs::names(sysfs(number).join("slaves")).unwrap_or_default();
    let below = names.iter().filter_map(|name| number_by_name(name));
    match u64::from(number.0) == crate::agents::drbd::MAJOR {
        true => below.collect(),
        false => below.flat_map(below_drbd).collect(),
    }
}

/// The disk's device node in `/dev`.
pub(super) fn node(number: Number) -> Option<PathBuf> {
    let named = Path::new("/dev").join(name(number)?.replace('!', "/"));
    let by_number = Path::new("/dev/block").join(number_text(number));
    [named, by_number].into_iter().find(|path| device_number(path) == Some(number))
}

/// True if a filesystem of this type is active on the disk or on a device stacked on it (LVM,
/// encryption). This includes invisible mounts: lazily unmounted, or in another namespace.
pub(super) fn has_active_filesystem(number: Number, kind: &str) -> bool {
    let Some(name) = name(number) else { return false };
    if is_listed_in_sysfs(&name) {
        return true;
    }
    let above = procfs::names(sysfs(number).join("holders")).unwrap_or_default();
    if !above.is_empty() {
        return above
            .iter()
            .filter_map(|name| number_by_name(name))
            .any(|one| has_active_filesystem(one, kind));
    }
    // An exclusive open briefly locks others out, so it is the last resort.
    !LISTED_IN_SYSFS.contains(&kind) && node(number).is_some_and(|node| is_held_exclusively(&node))
}

/// Many filesystem types have a directory in /sys/fs for each active filesystem.
fn is_listed_in_sysfs(name: &str) -> bool {
    let types = procfs::names("/sys/fs").unwrap_or_default();
    types.iter().any(|kind| Path::new("/sys/fs").join(kind).join(name).exists())
        || procfs::names(BTRFS)
            .unwrap_or_default()
            .iter()
            .any(|uuid| Path::new(BTRFS).join(uuid).join("devices").join(name).exists())
}

/// True if a filesystem, a program or another device has opened the disk exclusively.
pub(super) fn is_held_exclusively(device: &Path) -> bool {
    let mut alone = File::options();
    alone.read(true).custom_flags(libc::O_EXCL | libc::O_NONBLOCK);
    procfs::retry_on_shortage(|| alone.open(device))
        .is_err_and(|error| error.raw_os_error() == Some(libc::EBUSY))
}

/// The kernel's name, such as `dm-3`.
pub(super) fn name(number: Number) -> Option<String> {
    let device = procfs::link(sysfs(number)).ok()?;
    Some(device.file_name()?.to_str()?.to_owned())
}

fn number_by_name(name: &OsStr) -> Option<Number> {
    let text = fs::read_to_string(Path::new("/sys/class/block").join(name).join("dev")).ok()?;
    parse_number(text.trim())
}

pub(super) fn parse_number(text: &str) -> Option<Number> {
    let (major, minor) = text.split_once(':')?;
    Some((major.parse().ok()?, minor.parse().ok()?))
}

fn sysfs(number: Number) -> PathBuf {
    Path::new("/sys/dev/block").join(number_text(number))
}

const BTRFS: &str = "/sys/fs/btrfs";
/// Types that list every active filesystem in /sys/fs.
const LISTED_IN_SYSFS: &[&str] = &["btrfs", "ext3", "ext4", "f2fs", "xfs"];

#[cfg(test)]
mod tests {
    use super::*;
    use crm_linux::testing::waits_for_a_descriptor;

    /// Otherwise a device that is mounted in another namespace would count as released.
    #[test]
    fn i1_without_a_free_descriptor_a_device_is_waited_for() {
        assert!(!waits_for_a_descriptor(|| is_held_exclusively(Path::new("/dev/null"))));
    }

    #[test]
    fn a_disk_is_recorded_with_its_sequence_number() {
        let disk = Disk { number: (0, 0), sequence: Some(7) };
        assert_eq!(Disk::parse(&disk.text()), Some(disk));
        let unknown = Disk { sequence: None, ..disk };
        assert_eq!(Disk::parse(&unknown.text()), Some(unknown));
        assert!(disk.is_the_same(), "it has gone, and may still be mounted");
        for bad in ["", "8:1", "8 1", "x:1 2"] {
            assert_eq!(Disk::parse(bad), None, "{bad}");
        }
    }
}
