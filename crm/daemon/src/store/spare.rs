//! A file that is replaced often alternates with a spare file. Both already have their blocks and
//! only swap names, so a full disk does not make the write fail.

use crm_linux::durable::{Disk, directory_of, hidden_sibling, remove_if_there};
use std::io;
use std::path::{Path, PathBuf};

/// Bytes preallocated for such a file: enough for the largest cluster state and its configuration.
const PREALLOCATE_BYTES: u64 = 1024 * 1024;

/// Whether a file has a spare that may be overwritten.
///
/// That holds only within one daemon instance, after a completely successful replacement. Otherwise
/// the spare's name may be the only durable name of the current file.
#[derive(Debug, Default)]
#[cfg_attr(test, derive(Clone, Copy))]
pub(crate) struct Spare {
    there: bool,
}

impl Spare {
    /// Simulates a daemon that wrongly trusts the spare of an earlier instance.
    #[cfg(test)]
    pub(crate) fn believed() -> Spare {
        Spare { there: true }
    }
}

/// Like [`super::replace_file`], but swaps with a spare file. The first call removes any old spare.
///
/// # Errors
/// The write failed; the disk may hold either version.
pub(crate) fn replace_with_spare<D: Disk>(
    disk: &D,
    path: &Path,
    bytes: &[u8],
    mode: u32,
    spare: &mut Spare,
) -> io::Result<()> {
    let spare_path = spare_of(path);
    let old = match std::mem::take(&mut spare.there) {
        true => disk.open(&spare_path, path).ok(),
        false => None,
    };
    let mut file = match old {
        Some(old) => old,
        None => {
            remove_if_there(disk, &spare_path)?;
            disk.create(&spare_path, mode, path)?
        }
    };
    disk.write(&mut file, bytes)?;
    disk.reserve(&file, PREALLOCATE_BYTES);
    disk.sync(&file)?;
    let exchanged = match disk.exchange(&spare_path, path) {
        Ok(()) => true,
        // The file does not exist yet, or the file system cannot swap names.
        Err(error) if has_not_exchanged(&error) => {
            disk.rename(&spare_path, path)?;
            false
        }
        Err(error) => return Err(error),
    };
    disk.sync_directory(&directory_of(path))?;
    spare.there = exchanged;
    Ok(())
}

fn has_not_exchanged(error: &io::Error) -> bool {
    use nix::libc::{EINVAL, ENOENT, ENOSYS, EOPNOTSUPP};
    matches!(error.raw_os_error(), Some(ENOENT | EINVAL | ENOSYS | EOPNOTSUPP))
}

/// Holds the previous version, or the next one while it is written. It must never be read.
pub(crate) fn spare_of(path: &Path) -> PathBuf {
    hidden_sibling(path, ".spare")
}
