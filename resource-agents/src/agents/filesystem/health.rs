//! Checks that a mounted filesystem still works. The kernel does not always remount a failed
//! filesystem read-only: some fail all writes, or all I/O, while the mount looks normal.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;

use nix::errno::Errno;
use nix::libc;
use nix::sys::statvfs::statvfs;

use super::MountSpec;
use super::block_devices::{self, Number};
use super::mount::is_remote;
use super::mountinfo::Mount;
use crate::contract::deadline::Deadline;
use crate::shared::child;

/// A warning about a filesystem that still works.
pub(super) type Warning = Option<String>;

/// The error describes how the filesystem has failed.
pub(super) fn check(
    spec: &MountSpec,
    mount: &Mount,
    deadline: Deadline,
) -> Result<Warning, String> {
    if mount.has_option("shutdown") {
        return Err("has been shut down by the kernel because its disk failed".to_owned());
    }
    if mount.device.0 != 0 && !block_devices::exists(mount.device) {
        return Err(format!("has lost its disk: {} is gone", mount.source));
    }
    let must_take_writes = spec.source.is_block_device() && !spec.options.read_only();
    if must_take_writes && mount.is_read_only() {
        return Err("has become read-only".to_owned());
    }
    let warning = open(mount, deadline)?.or_else(|| lack_of_space(mount));
    if !must_take_writes {
        return Ok(warning);
    }
    let Some(errors) = ext4_errors(mount.device, Path::new("/sys")) else { return Ok(warning) };
    match try_temporary_file(&mount.at) {
        Err(error) if is_filesystem_failure(&error) => {
            Err(format!("no longer accepts writes ({error})"))
        }
        _ => Ok(Some(format!(
            "ext4 has found {errors} errors in {} since its last check: stop the group and run `e2fsck`",
            mount.source
        ))),
    }
}

/// The text has no exact figure, because each change of it is an event.
fn lack_of_space(mount: &Mount) -> Warning {
    let may_hang = is_remote(&mount.kind) || mount.kind.starts_with("fuse");
    if may_hang || mount.is_read_only() {
        return None;
    }

    let found = statvfs(&mount.at).ok()?;
    // As in `df`, the blocks that are reserved for root do not count.
    let blocks = (found.blocks().saturating_sub(found.blocks_free()), found.blocks_available());
    let inodes = (found.files().saturating_sub(found.files_free()), found.files_free());
    let mut both = [("space", blocks), ("inodes", inodes)].into_iter();
    let (what, (_, free)) = both.find(|(_, (used, free))| free.saturating_mul(19) < *used)?;
    let state = match free {
        0 => format!("is full: it has no {what} left"),
        _ => format!("is nearly full: over 95 % of its {what} in use"),
    };
    Some(format!("{} {state}, and a move would not help", mount.at.display()))
}

/// Opens the mount point and calls statvfs, which a network filesystem cannot answer from its
/// cache.
fn open(mount: &Mount, deadline: Deadline) -> Result<Warning, String> {
    let remote = is_remote(&mount.kind);
    let answered = child::call(deadline, || {
        File::open(&mount.at)?;
        match statvfs(&mount.at) {
            // Not every file server implements `statvfs`.
            Ok(_) | Err(Errno::ENOSYS) => Ok(()),
            Err(error) => Err(error.into()),
        }
    });
    match answered {
        Ok(Some(Err(error)))
            if is_permanent(&error, mount) || is_filesystem_failure(&error) && !remote =>
        {
            Err(format!("cannot be used any more ({error})"))
        }
        // The server may come back, and remounting would not help until then.
        Ok(Some(Err(error))) if remote => Ok(Some(format!("its server returns an error: {error}"))),
        Ok(None) if remote => Ok(Some("its server does not answer".to_owned())),
        Ok(None) => Err("does not answer".to_owned()),
        _ => Ok(None),
    }
}

/// True if the FUSE daemon has exited, or the server no longer exports the directory.
fn is_permanent(error: &io::Error, mount: &Mount) -> bool {
    match error.raw_os_error() {
        Some(libc::ENOTCONN | libc::ECONNABORTED) => mount.kind.starts_with("fuse"),
        Some(libc::ESTALE) => true,
        _ => false,
    }
}

fn is_filesystem_failure(error: &io::Error) -> bool {
    let codes = [libc::EIO, libc::EROFS, libc::ENODEV, libc::ESHUTDOWN];
    error.raw_os_error().is_some_and(|code| codes.contains(&code))
}

/// The error count of an ext4 filesystem, if it is not zero.
fn ext4_errors(number: Number, sys: &Path) -> Option<u64> {
    let device =
        fs::read_link(sys.join(format!("dev/block/{}", block_devices::number_text(number))))
            .ok()?;
    let file = sys.join("fs/ext4").join(device.file_name()?).join("errors_count");
    let errors = fs::read_to_string(file).ok()?.trim().parse().ok()?;
    (errors > 0).then_some(errors)
}

/// Tests a write with an unnamed temporary file. Used only after known errors, because it causes
/// disk I/O.
fn try_temporary_file(at: &Path) -> io::Result<()> {
    File::options().write(true).custom_flags(libc::O_TMPFILE).mode(0o600).open(at).map(drop)
}
