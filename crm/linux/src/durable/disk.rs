//! The file operations on which durable writes are built. The daemon uses the real file system; the
//! tests use a simulated disk that loses unsynced data and fails on demand.

use nix::fcntl::{AT_FDCWD, FallocateFlags, RenameFlags, fallocate, renameat2};
use std::fs::{DirBuilder, File, Metadata, OpenOptions, Permissions};
use std::io::{self, Read, Write};
use std::os::unix::fs::{DirBuilderExt, MetadataExt, OpenOptionsExt, PermissionsExt, fchown};
use std::path::Path;

/// Each method is one step, so that a test can cut the power between any two.
pub trait Disk: Clone {
    /// A file that is open for writing.
    type OpenFile;

    /// Creates an empty file; fails if it exists. It takes the mode and owner of `replaced` if that
    /// exists, and `mode` otherwise.
    fn create(&self, path: &Path, mode: u32, replaced: &Path) -> io::Result<Self::OpenFile>;
    /// Opens an existing file for overwriting. It will later take the place of `replaced`.
    fn open(&self, path: &Path, replaced: &Path) -> io::Result<Self::OpenFile>;
    /// Preallocates blocks if possible, without changing the file's length.
    fn reserve(&self, _: &Self::OpenFile, _: u64) {}
    /// Replaces the file's contents, reusing its blocks.
    fn write(&self, file: &mut Self::OpenFile, bytes: &[u8]) -> io::Result<()>;
    /// After an error the contents on disk are unknown, and a retry proves nothing (AS1).
    fn sync(&self, file: &Self::OpenFile) -> io::Result<()>;
    fn rename(&self, from: &Path, to: &Path) -> io::Result<()>;
    /// Swaps two names atomically.
    fn exchange(&self, one: &Path, other: &Path) -> io::Result<()>;
    fn remove(&self, path: &Path) -> io::Result<()>;
    /// Makes the names in a directory durable.
    fn sync_directory(&self, path: &Path) -> io::Result<()>;
    /// Creates one directory with mode 0700. Its parent must exist.
    fn make_directory(&self, path: &Path) -> io::Result<()>;
    fn is_directory(&self, path: &Path) -> bool;
    /// Reads at most `limit` bytes.
    fn read(&self, path: &Path, limit: u64) -> io::Result<Vec<u8>>;
}

/// The real file system.
#[derive(Clone, Copy, Debug, Default)]
pub struct SystemDisk;

impl Disk for SystemDisk {
    type OpenFile = File;

    fn create(&self, path: &Path, mode: u32, replaced: &Path) -> io::Result<File> {
        let file = OpenOptions::new().write(true).create_new(true).mode(mode).open(path)?;
        match std::fs::symlink_metadata(replaced) {
            Ok(old) if old.is_file() => copy_owner_and_mode(&file, &old)?,
            Ok(_) => {}
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            Err(error) => return Err(error),
        }
        Ok(file)
    }

    fn open(&self, path: &Path, _: &Path) -> io::Result<File> {
        OpenOptions::new().write(true).custom_flags(nix::libc::O_NOFOLLOW).open(path)
    }

    fn reserve(&self, file: &File, room: u64) {
        let room = nix::libc::off_t::try_from(room).unwrap_or(nix::libc::off_t::MAX);
        // Best effort: the file system may be full or lack support.
        let _ = fallocate(file, FallocateFlags::FALLOC_FL_KEEP_SIZE, 0, room);
    }

    fn write(&self, file: &mut File, bytes: &[u8]) -> io::Result<()> {
        file.write_all(bytes)?;
        // Truncating to the same length would release the preallocated blocks.
        match file.metadata()?.len() == bytes.len() as u64 {
            true => Ok(()),
            false => file.set_len(bytes.len() as u64),
        }
    }

    fn sync(&self, file: &File) -> io::Result<()> {
        file.sync_all()
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        std::fs::rename(from, to)
    }

    fn exchange(&self, one: &Path, other: &Path) -> io::Result<()> {
        Ok(renameat2(AT_FDCWD, one, AT_FDCWD, other, RenameFlags::RENAME_EXCHANGE)?)
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        std::fs::remove_file(path)
    }

    fn sync_directory(&self, path: &Path) -> io::Result<()> {
        File::open(path)?.sync_all()
    }

    fn make_directory(&self, path: &Path) -> io::Result<()> {
        DirBuilder::new().mode(0o700).create(path)
    }

    fn is_directory(&self, path: &Path) -> bool {
        path.is_dir()
    }

    fn read(&self, path: &Path, limit: u64) -> io::Result<Vec<u8>> {
        let mut bytes = Vec::new();
        File::open(path)?.take(limit).read_to_end(&mut bytes)?;
        Ok(bytes)
    }
}

fn copy_owner_and_mode(file: &File, old: &Metadata) -> io::Result<()> {
    let new = file.metadata()?;
    if (new.uid(), new.gid()) != (old.uid(), old.gid()) {
        match fchown(file, Some(old.uid()), Some(old.gid())) {
            // A user other than root may replace another user's file, and then becomes its owner.
            Err(error) if error.kind() != io::ErrorKind::PermissionDenied => return Err(error),
            _ => {}
        }
    }
    file.set_permissions(Permissions::from_mode(old.mode() & 0o777))
}
