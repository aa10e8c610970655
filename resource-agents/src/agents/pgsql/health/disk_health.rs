//! Checks that the data's disks accept writes. A server keeps answering on a disk that is full, hangs or is read-only.
//!
//! Everything that touches them runs in a child that can be left behind, one at a time: a process that waits in the
//! kernel for a disk cannot be killed.

use std::fs::{self, File};
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use nix::libc;

use crate::agents::pgsql::Instance;
use crate::contract::deadline::{Deadline, Pause};
use crate::contract::{Call, Failure};
use crate::replicated::as_owner;
use crate::shared::child;
use crate::shared::state_files;
use crate::shared::syscall;

/// The result of the write test.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Disk {
    Writes,
    /// The server keeps running until it needs more space.
    Full(String),
    /// Read-only or broken.
    Fails(String),
    Hangs(String),
}

/// Writes a small file beside the data, the log and each tablespace, and flushes it.
///
/// # Errors
/// The test could not be run.
pub(crate) fn probe(call: &Call, instance: &Instance, deadline: Deadline) -> Result<Disk, Failure> {
    let datadir = instance.datadir.display();
    // Held until this child has ended too: while it hangs, no further test is started.
    let Some(_lock) = lock_probe(call, deadline)? else {
        return Ok(Disk::Hangs(format!(
            "the disk of {datadir} has not answered since an earlier status check"
        )));
    };
    let owner = instance.owner()?.credentials;
    let written = child::call(deadline, || {
        call.channel.close();
        syscall::detach()?;
        as_owner(&owner, || write_all(&instance.datadir))
    });
    let written = written.map_err(|error| Failure::system("cannot test the disk", &error))?;
    Ok(match written {
        None => {
            // The child cannot be killed before its write has ended.
            call.channel.attribute("background", "always");
            Disk::Hangs(format!("the disk of {datadir} took no write in time"))
        }
        Some(Ok(())) => Disk::Writes,
        Some(Err(error)) if is_full(&error) => {
            Disk::Full(format!("the disk of {datadir} is full: {error}"))
        }
        Some(Err(error)) => Disk::Fails(format!("the disk of {datadir} takes no writes: {error}")),
    })
}

/// `None`: an earlier child still holds the lock.
fn lock_probe(call: &Call, deadline: Deadline) -> Result<Option<File>, Failure> {
    let failed = |error: io::Error| Failure::system("cannot lock the disk test", &error);
    let path = state_files::path(&call.context, "disk").map_err(failed)?;
    let file = File::options().create(true).append(true).mode(0o600).open(path).map_err(failed)?;
    let mut pause = Pause::new();
    loop {
        match file.try_lock() {
            Ok(()) => return Ok(Some(file)),
            Err(fs::TryLockError::WouldBlock) if pause.sleep(deadline) => {}
            Err(fs::TryLockError::WouldBlock) => return Ok(None),
            Err(fs::TryLockError::Error(error)) => return Err(failed(error)),
        }
    }
}

fn is_full(error: &io::Error) -> bool {
    matches!(error.raw_os_error(), Some(libc::ENOSPC | libc::EDQUOT))
}

fn write_all(datadir: &Path) -> io::Result<()> {
    let mut places = vec![datadir.to_owned(), datadir.join("pg_wal")];
    places.extend(tablespaces(datadir)?);
    places.iter().try_for_each(|place| write(place))?;
    room_for_log(&datadir.join("pg_wal"))
}

fn tablespaces(datadir: &Path) -> io::Result<Vec<PathBuf>> {
    fs::read_dir(datadir.join("pg_tblspc"))?.map(|entry| Ok(entry?.path())).collect()
}

fn write(place: &Path) -> io::Result<()> {
    let path = place.join(NAME);
    let mut options = File::options();
    let file = options.write(true).create(true).truncate(true).mode(0o600).open(&path);
    let written = file.and_then(|mut file| {
        file.write_all(&[0x5a; PAGE])?;
        file.sync_all()
    });
    // One that is left behind is written over the next time.
    let _ = fs::remove_file(&path);
    written
}

/// The server looks healthy until it cannot create the next WAL segment, and then exits.
fn room_for_log(directory: &Path) -> io::Result<()> {
    let found = nix::sys::statvfs::statvfs(directory).map_err(io::Error::from)?;
    let free = found.blocks_available().saturating_mul(found.fragment_size());
    match free < SEGMENTS * SEGMENT {
        true => Err(io::Error::from_raw_os_error(libc::ENOSPC)),
        false => Ok(()),
    }
}

/// Neither `pg_basebackup` nor `pg_rewind` copies files whose names begin so.
const NAME: &str = "pgsql_tmp.crm";
const PAGE: usize = 8192;
const SEGMENTS: u64 = 3;
const SEGMENT: u64 = 16 * 1024 * 1024;
