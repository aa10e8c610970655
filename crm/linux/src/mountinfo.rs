//! The mounts of this mount namespace, as a tree (`/proc/self/mountinfo`).

use std::ffi::OsString;
use std::fs;
use std::os::unix::ffi::OsStringExt;
use std::path::{Path, PathBuf};

use crate::procfs::{self, Unreadable};
use crate::syscall;

/// One mount.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Mount {
    pub id: u64,
    pub parent: u64,
    pub device: (u32, u32),
    /// The directory within the filesystem that is mounted. It is `/` except for a bind mount.
    pub root: PathBuf,
    pub at: PathBuf,
    pub flags: String,
    pub kind: String,
    pub source: String,
    /// The options of the filesystem itself, wherever it is mounted.
    pub superblock: String,
}

/// All mounts, in the kernel's order: a mount comes after the one that it covers.
#[derive(Debug, Default)]
pub struct Table {
    pub mounts: Vec<Mount>,
}

impl Table {
    /// The table of this process.
    pub const OWN: &str = "/proc/self/mountinfo";

    /// Waits while descriptors are short: a mount that is not listed would count as unmounted.
    pub fn read() -> Result<Table, Unreadable> {
        Ok(Table::parse(&procfs::read_bytes(Table::OWN).map_err(Unreadable::at(Table::OWN))?))
    }

    pub fn parse(text: &[u8]) -> Table {
        Table { mounts: text.split(|byte| *byte == b'\n').filter_map(Mount::parse).collect() }
    }

    /// The mounts that a process sees.
    pub fn of(pid: i32) -> Option<Table> {
        procfs::read_bytes(format!("/proc/{pid}/mountinfo")).ok().map(|text| Table::parse(&text))
    }

    /// The mount and everything that is mounted on or below it, the deepest last.
    pub fn tree(&self, top: &Mount) -> Vec<&Mount> {
        let mut tree: Vec<&Mount> = self.mounts.iter().filter(|m| m.id == top.id).collect();
        let mut next = 0;
        while let Some(parent) = tree.get(next).map(|mount| mount.id) {
            for child in self.mounts.iter().filter(|mount| mount.parent == parent) {
                if tree.iter().all(|known| known.id != child.id) {
                    tree.push(child);
                }
            }
            next += 1;
        }
        tree
    }

    /// The device that holds a path, and the path within that filesystem (like `root` of a bind mount).
    pub fn origin(&self, path: &Path) -> Option<((u32, u32), PathBuf)> {
        let path = procfs::retry_on_shortage(|| fs::canonicalize(path)).ok()?;
        let location = procfs::retry_on_shortage(|| syscall::locate(&path)).ok()?;
        let holder = match location.mount {
            Some(id) => self.mounts.iter().find(|mount| mount.id == id)?,
            // Before Linux 5.8: the deepest mount point above the path.
            None => self
                .mounts
                .iter()
                .filter(|mount| mount.device == location.device && path.starts_with(&mount.at))
                .max_by_key(|mount| mount.at.components().count())?,
        };
        let below = path.strip_prefix(&holder.at).ok()?;
        Some((holder.device, holder.root.join(below)))
    }

    /// Finds the mount that covers `mount` or a directory above it. The path of a covered mount no
    /// longer leads to that mount.
    pub fn covering(&self, mount: &Mount) -> Option<&Mount> {
        let right_over = |other: &&Mount| other.parent == mount.id && other.at == mount.at;
        self.mounts.iter().find(right_over).or_else(|| self.hiding(mount))
    }

    /// The mount that covers a directory above this one. Then no path leads to this one, not even for an unmount.
    pub fn hiding(&self, mount: &Mount) -> Option<&Mount> {
        let mut below = mount;
        for _ in &self.mounts {
            let later = self.mounts.iter().find(|other| {
                other.parent == below.parent
                    && other.at != below.at
                    && below.at.starts_with(&other.at)
            });
            if later.is_some() {
                return later;
            }
            let parent = |other: &&Mount| other.id == below.parent && other.id != below.id;
            below = self.mounts.iter().find(parent)?;
        }
        None
    }
}

impl Mount {
    /// Parses one line; see proc(5). Any number of optional fields stand between field 6 and ` - `.
    fn parse(line: &[u8]) -> Option<Mount> {
        let mut fields = line.split(|byte| *byte == b' ');
        let mut number = || std::str::from_utf8(fields.next()?).ok()?.parse::<u64>().ok();
        let id = number()?;
        let parent = number()?;
        let device = std::str::from_utf8(fields.next()?).ok()?;
        let (major, minor) = device.split_once(':')?;
        let root = unescape(fields.next()?);
        let at = unescape(fields.next()?);
        let flags = text(fields.next()?);
        fields.find(|field| *field == b"-")?;
        let kind = text(fields.next()?);
        let source = unescape(fields.next()?).into_os_string().to_string_lossy().into_owned();
        let superblock = unescape(fields.next().unwrap_or_default());
        Some(Mount {
            id,
            parent,
            device: (major.parse().ok()?, minor.parse().ok()?),
            root,
            at,
            flags,
            kind,
            source,
            superblock: superblock.to_string_lossy().into_owned(),
        })
    }

    /// True if the filesystem itself is read-only, through whichever mount it is reached.
    pub fn is_read_only(&self) -> bool {
        // ext4 that has given up: the second one, from Linux 6.15 on.
        self.has_option("ro") || self.has_option("emergency_ro")
    }

    /// The directories that make up an overlay. The overlay keeps their filesystems alive after an
    /// unmount.
    pub fn layers(&self) -> impl Iterator<Item = &Path> {
        let options = (self.kind == "overlay").then_some(self.superblock.as_str());
        let options = options.unwrap_or_default().split(',');
        let values = options.filter_map(|option| {
            ["lowerdir=", "lowerdir+=", "upperdir="]
                .iter()
                .find_map(|name| option.strip_prefix(name))
        });
        values.flat_map(|value| value.split(':')).map(Path::new)
    }

    pub fn has_option(&self, name: &str) -> bool {
        self.superblock.split(',').any(|option| option == name)
    }
}

fn text(field: &[u8]) -> String {
    String::from_utf8_lossy(field).into_owned()
}

/// The kernel writes space, tab, newline and backslash as `\040` and so on.
fn unescape(field: &[u8]) -> PathBuf {
    let mut out = Vec::with_capacity(field.len());
    let mut rest = field;
    while let Some((first, after)) = rest.split_first() {
        let code = (*first == b'\\')
            .then(|| after.get(..3))
            .flatten()
            .and_then(|digits| std::str::from_utf8(digits).ok())
            .and_then(|digits| u8::from_str_radix(digits, 8).ok());
        match code {
            Some(byte) => {
                out.push(byte);
                rest = after.get(3..).unwrap_or_default();
            }
            None => {
                out.push(*first);
                rest = after;
            }
        }
    }
    PathBuf::from(OsString::from_vec(out))
}

#[cfg(test)]
mod tests {
    use super::*;

    const TEXT: &str = "\
20 1 8:1 / / rw,relatime shared:1 - ext4 /dev/sda1 rw
30 20 147:0 / /data1 rw,noatime shared:2 master:1 - ext4 /dev/drbd0 rw,errors=remount-ro
31 30 0:40 / /data1/tmp rw - tmpfs tmpfs ro,size=1k
32 30 147:0 /www /data1/a\\040b rw - ext4 /dev/drbd0 rw
33 30 0:41 / /data1 rw - tmpfs cover rw
34 31 0:42 / /data1/tmp/deep rw - tmpfs tmpfs rw
nonsense
35 20 x:y / / rw - a b c
";

    #[test]
    fn reads_lines_with_and_without_optional_fields() {
        let table = Table::parse(TEXT.as_bytes());
        assert_eq!(table.mounts.len(), 6);
        let data = &table.mounts[1];
        assert_eq!((data.id, data.parent, data.device), (30, 20, (147, 0)));
        assert_eq!((data.kind.as_str(), data.source.as_str()), ("ext4", "/dev/drbd0"));
        assert!(!data.is_read_only() && table.mounts[2].is_read_only());
        assert_eq!(table.mounts[3].at, PathBuf::from("/data1/a b"));
        assert_eq!(table.mounts[3].root, PathBuf::from("/www"));
    }

    #[test]
    fn the_directories_of_an_overlay_are_known() {
        let line = "40 20 0:50 / /m rw - overlay o rw,lowerdir=/a:/b,upperdir=/c\\040d,workdir=/w";
        let overlay = Mount::parse(line.as_bytes()).expect("a mount");
        assert_eq!(overlay.layers().collect::<Vec<_>>(), ["/a", "/b", "/c d"].map(Path::new));
        assert_eq!(Table::parse(TEXT.as_bytes()).mounts[0].layers().count(), 0);
    }

    #[test]
    fn the_tree_holds_what_is_below_and_nothing_beside() {
        let table = Table::parse(TEXT.as_bytes());
        let ids: Vec<u64> = table.tree(&table.mounts[1]).iter().map(|mount| mount.id).collect();
        assert_eq!(ids, [30, 31, 32, 33, 34]);
        let ids: Vec<u64> = table.tree(&table.mounts[2]).iter().map(|mount| mount.id).collect();
        assert_eq!(ids, [31, 34]);
    }

    #[test]
    fn i1_without_a_free_descriptor_mounts_are_waited_for() {
        let table = crate::testing::waits_for_a_descriptor(Table::read);
        assert!(table.is_ok_and(|table| !table.mounts.is_empty()));
    }

    #[test]
    fn a_mount_over_a_mount_is_seen() {
        let table = Table::parse(TEXT.as_bytes());
        assert_eq!(table.covering(&table.mounts[1]).map(|mount| mount.id), Some(33));
        assert_eq!(table.covering(&table.mounts[2]).map(|mount| mount.id), Some(33), "from above");
        assert_eq!(table.hiding(&table.mounts[5]).map(|mount| mount.id), Some(33));
        assert_eq!(table.hiding(&table.mounts[1]), None);
        assert_eq!(table.covering(&table.mounts[4]), None);
    }
}
