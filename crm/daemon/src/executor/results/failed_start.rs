//! Adds to the reason of a failed start what the agent may not report: a full filesystem, and the
//! file that holds its whole output.

use crm_linux::mountinfo::{Mount, Table};
use nix::sys::statvfs::statvfs;
use std::fs;
use std::io::{self, Write};
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::time::Duration;

/// The takeover waits for this result, so a disk that hangs must not hold it up.
const TIMEOUT: Duration = Duration::from_millis(500);
/// Network filesystems are left out, because asking them can block.
const LOCAL_KINDS: [&str; 9] =
    ["btrfs", "ext2", "ext3", "ext4", "f2fs", "overlay", "tmpfs", "xfs", "zfs"];
/// A filesystem is full with less than this, if that is also less than a hundredth of its size.
const FREE_BYTES_MIN: u128 = 1024 * 1024;
const NAMED_MAX: usize = 2;

/// Saves `output` in `file` if given, and returns the clauses for the reason. Call it before the
/// group is stopped, while its filesystems are still mounted.
pub(in crate::executor) async fn findings(file: PathBuf, output: Option<String>) -> Vec<String> {
    let find = tokio::task::spawn_blocking(move || {
        let mut found = full_filesystems();
        if output.is_some_and(|output| save(&file, &output).is_ok()) {
            found.push(format!("whole output in {}", file.display()));
        }
        found
    });
    tokio::time::timeout(TIMEOUT, find).await.ok().and_then(Result::ok).unwrap_or_default()
}

fn save(file: &Path, output: &str) -> io::Result<()> {
    if let Some(directory) = file.parent() {
        fs::DirBuilder::new().recursive(true).mode(0o700).create(directory)?;
    }
    let mut options = fs::File::options();
    options.write(true).create(true).truncate(true).mode(0o600);
    options.open(file)?.write_all(output.as_bytes())
}

fn full_filesystems() -> Vec<String> {
    let Ok(table) = Table::read() else { return Vec::new() };
    let is_local = |mount: &&Mount| LOCAL_KINDS.contains(&mount.kind.as_str());
    let mut mounts: Vec<&Mount> = table.mounts.iter().filter(is_local).collect();
    mounts.retain(|mount| !mount.is_read_only() && !mount.flags.split(',').any(|it| it == "ro"));
    // Of several mounts of one filesystem, name the shortest path.
    mounts.sort_by_key(|mount| (mount.device, mount.at.as_os_str().len()));
    let mut named = None;
    let full = mounts.into_iter().filter_map(|mount| {
        let found = statvfs(&mount.at).ok()?;
        let blocks = (u128::from(found.blocks_available()), u128::from(found.blocks()));
        let no_inodes = found.files() > 0 && found.files_available() == 0;
        let state = shortage(blocks, u128::from(found.fragment_size()), no_inodes)?;
        // The path of a covered mount leads to another filesystem.
        let is_new =
            table.covering(mount).is_none() && named.replace(mount.device) != Some(mount.device);
        is_new.then(|| format!("filesystem {} {state}", mount.at.display()))
    });
    full.take(NAMED_MAX).collect()
}

fn shortage((free, all): (u128, u128), block_bytes: u128, no_inodes: bool) -> Option<&'static str> {
    if free * block_bytes < FREE_BYTES_MIN && free * 100 < all {
        return Some("is full");
    }
    no_inodes.then_some("has no free inodes")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_small_or_unlimited_filesystem_is_not_full() {
        assert_eq!(shortage((3, 1_000_000), 4096, false), Some("is full"));
        assert_eq!(shortage((900, 1000), 4096, true), Some("has no free inodes"));
        for blocks in [(30, 32), (0, 0), (5_000, 1_000_000)] {
            assert_eq!(shortage(blocks, 4096, false), None, "{blocks:?}");
        }
    }
}
