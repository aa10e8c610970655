//! Atomic, durable file replacement: a power failure leaves the old or the new contents (AS1).

mod disk;

pub use disk::{Disk, SystemDisk};

use std::ffi::OsString;
use std::io;
use std::path::{Path, PathBuf};

/// Replaces a file. After a power failure it holds either the old or the new bytes, and the new
/// ones once this has returned. An existing file keeps its mode and owner.
///
/// # Errors
/// The write failed; the disk may hold either version.
pub fn replace_file(path: &Path, bytes: &[u8], mode: u32) -> io::Result<()> {
    replace(&SystemDisk, path, bytes, mode)
}

/// Removes a file, which may be missing.
pub fn remove_if_there<D: Disk>(disk: &D, path: &Path) -> io::Result<()> {
    match disk.remove(path) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
        _ => Ok(()),
    }
}

/// Writes a temporary file, syncs it, renames it and syncs the directory.
pub fn replace<D: Disk>(disk: &D, path: &Path, bytes: &[u8], mode: u32) -> io::Result<()> {
    let directory = directory_of(path);
    let temporary_path = temporary_of(path);
    // Use a fixed name, so that power failures do not leave ever more temporary files behind.
    remove_if_there(disk, &temporary_path)?;
    let written = disk.create(&temporary_path, mode, path).and_then(|mut file| {
        disk.write(&mut file, bytes)?;
        disk.sync(&file)?;
        disk.rename(&temporary_path, path)
    });
    if let Err(error) = written {
        // Do not leave a full disk fuller. Report the original error.
        let _ = disk.remove(&temporary_path);
        return Err(error);
    }
    disk.sync_directory(&directory)
}

/// Durably creates a directory and its missing parents, with mode 0700.
pub fn make_directories<D: Disk>(disk: &D, path: &Path) -> io::Result<()> {
    if path.as_os_str().is_empty() || disk.is_directory(path) {
        return Ok(());
    }
    let parent = directory_of(path);
    make_directories(disk, &parent)?;
    match disk.make_directory(path) {
        Err(error) if error.kind() != io::ErrorKind::AlreadyExists => Err(error),
        _ => disk.sync_directory(&parent),
    }
}

/// The parent, or `.` for a bare name.
pub fn directory_of(path: &Path) -> PathBuf {
    match path.parent() {
        Some(parent) if !parent.as_os_str().is_empty() => parent.to_owned(),
        _ => PathBuf::from("."),
    }
}

/// The temporary file that holds the new bytes until they are complete.
pub fn temporary_of(path: &Path) -> PathBuf {
    hidden_sibling(path, ".new")
}

/// `.NAME` with an ending, in the same directory.
pub fn hidden_sibling(path: &Path, ending: &str) -> PathBuf {
    let mut name = OsString::from(".");
    name.push(path.file_name().unwrap_or_default());
    name.push(ending);
    path.with_file_name(name)
}
