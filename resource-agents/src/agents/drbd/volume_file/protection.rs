//! Keeps other programs from changing the file of a volume.
//!
//! The file is append-only (`chattr +a`), so not even root can overwrite, shorten, rename or delete
//! it. The kernel checks that when a file is opened, so the loop device can still write.
//!
//! A file without the attribute may have been overwritten by its backup. While crm itself lifts the
//! attribute, "no dump" takes its place, so that a power cut does not leave such a suspicion.

use std::fs::File;
use std::io;
use std::path::Path;

use rustix::fs::{
    AtFlags, CWD, IFlags, StatxAttributes, StatxFlags, ioctl_getflags, ioctl_setflags, statx,
};

/// Whether nobody but crm has lifted the protection.
pub(super) fn is_intact(path: &Path) -> io::Result<bool> {
    let about = statx(CWD, path, AtFlags::SYMLINK_NOFOLLOW, StatxFlags::empty())?;
    Ok(about.stx_attributes.intersects(StatxAttributes::APPEND | StatxAttributes::NODUMP))
}

/// Does the work without the protection, and then protects the file. The agent and
/// `crm drbd create` may come at the same time, so the file stays locked until it is closed.
pub(super) fn lifted<T>(file: &File, work: impl FnOnce() -> io::Result<T>) -> io::Result<T> {
    file.lock()?;
    let others = ioctl_getflags(file)? - IFlags::APPEND - IFlags::NODUMP;
    ioctl_setflags(file, others | IFlags::NODUMP)?;
    let result = work();
    ioctl_setflags(file, others | IFlags::APPEND)?;
    result
}
