//! Makes and grows the file of a volume.
//!
//! Every block is written once. A block that is only reserved needs more room when it is first used,
//! and a full disk may have none. The zeros are appended, so they can never replace data, and the
//! file's length shows how far an interrupted run has got.

use super::file_location::{check_location, check_room};
use super::inspect::Wish;
use super::progress::{Progress, Stage};
use crm_agents::agents::drbd::{FileFault, VolumeFile};
use crm_linux::deadline::Deadline;
use nix::fcntl::{PosixFadviseAdvice, posix_fadvise};
use std::fs::{self, File};
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::time::Duration;

/// The other node takes only short steps.
const STEP_TIME: Duration = Duration::from_secs(10);
/// This much is written and flushed at a time, so that the machine's servers keep their share of the
/// disk and of the cache.
const PART_BYTES: u64 = 8 << 20;
const ATTACH_TIMEOUT: Duration = Duration::from_secs(30);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum FileContents {
    /// The file has yet to be made, or to be written to its end.
    Unwritten,
    /// It has its loop device now, and can be inspected like a disk.
    Whole,
    /// The volume has had this file, and it is gone.
    Lost,
}

pub(super) fn inspect(
    file: &VolumeFile,
    wish: &Wish,
    progress: Option<&Progress>,
) -> Result<FileContents, String> {
    let (own, path) = (progress.filter(|it| it.disk().path == wish.disk), file.path().display());
    let found = match file.check() {
        Ok(_) => FileContents::Whole,
        // It may be the last copy, which the other node is then to get.
        Err(fault) if file.is_in_use() && fault != FileFault::Shortened => {
            return Ok(FileContents::Whole);
        }
        Err(_) if own.is_some_and(is_lost) => FileContents::Lost,
        Err(FileFault::Missing) => FileContents::Unwritten,
        Err(fault) if own.is_some_and(|it| is_unfinished(it, file, &fault)) => {
            FileContents::Unwritten
        }
        Err(fault @ FileFault::Unreadable(_)) => return Err(file.describe(&fault)),
        Err(fault) if own.is_some() => {
            let what = file.describe(&fault);
            return Err(format!("{what}; move it away after `chattr -a`, to get a new copy"));
        }
        Err(_) => return Err(format!("{path} exists already; choose another name")),
    };

    let wanted = VolumeFile::length_for(wish.size.unwrap_or_default());
    let lacking = wanted.saturating_sub(length(file));
    if lacking > 0 {
        check_location(file.path(), wish.mount.as_deref())?;
        check_room(file.path(), lacking)?;
    }
    if found == FileContents::Whole {
        file.attach(Deadline::after(ATTACH_TIMEOUT))?;
    }
    Ok(found)
}

/// Whether the volume has had a whole file on this node, and that is gone.
pub(super) fn is_lost(progress: &Progress) -> bool {
    let is_gone = |file: VolumeFile| file.check() == Err(FileFault::Missing) && !file.is_in_use();
    progress.stage > Stage::Planned && progress.disk().file().is_some_and(is_gone)
}

/// Whether the fault only shows that this node is still making its file. An empty file may have
/// lost its label in a power cut.
fn is_unfinished(progress: &Progress, file: &VolumeFile, fault: &FileFault) -> bool {
    progress.stage == Stage::Planned
        && match fault {
            FileFault::Missing | FileFault::Shortened => true,
            FileFault::Replaced => length(file) == 0 && file.path().is_file(),
            FileFault::Unprotected | FileFault::Unreadable(_) => false,
        }
}

fn length(file: &VolumeFile) -> u64 {
    fs::symlink_metadata(file.path()).map_or(0, |about| about.len())
}

/// Writes for some seconds, and returns the bytes that are left. With the last of them, the file
/// gets its loop device, or that grows.
pub(super) fn write_part(progress: &Progress, device_bytes: u64) -> Result<u64, String> {
    let Some(file) = progress.disk().file().filter(|_| device_bytes > 0) else { return Ok(0) };
    let is_new = match file.check() {
        Ok(_) => false,
        Err(fault) if is_unfinished(progress, &file, &fault) => true,
        Err(fault) => return Err(file.describe(&fault)),
    };
    if is_new {
        // The device of a deleted file still takes up its room.
        file.release(Deadline::after(ATTACH_TIMEOUT))?;
    }

    let wanted = VolumeFile::length_for(device_bytes);
    check_room(file.path(), wanted.saturating_sub(length(&file)))?;
    let left = append_zeros(&file, wanted, is_new)
        .map_err(|error| format!("{} cannot be written: {error}", file.path().display()))?;
    if left == 0 {
        file.attach_whole(Deadline::after(ATTACH_TIMEOUT))?;
    }
    Ok(left)
}

fn append_zeros(file: &VolumeFile, wanted: u64, is_new: bool) -> io::Result<u64> {
    let mut options = File::options();
    options.append(true).create(is_new).mode(0o600).custom_flags(nix::libc::O_NOFOLLOW);
    let mut open = options.open(file.path())?;
    if is_new {
        file.label(&open, wanted)?;
        file.path().parent().map_or(Ok(()), |directory| File::open(directory)?.sync_all())?;
    }

    let (deadline, zeros) = (Deadline::after(STEP_TIME), vec![0; PART_BYTES as usize]);
    loop {
        let length = open.metadata()?.len();
        match wanted.saturating_sub(length) {
            0 => return file.label(&open, length).map(|()| 0),
            left if deadline.passed() => return Ok(left),
            left => open.write_all(&zeros[..left.min(PART_BYTES) as usize])?,
        }
        open.sync_data()?;
        posix_fadvise(&open, 0, 0, PosixFadviseAdvice::POSIX_FADV_DONTNEED)?;
    }
}
