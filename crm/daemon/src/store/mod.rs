//! The node's durable state: one file that is replaced atomically (AS1).
//!
//! A missing file means a new voter that knows nothing (H22). A damaged file is refused, because a
//! voter that forgot its vote could vote twice.

pub(crate) mod config_text;
pub(crate) mod directories;
pub(crate) mod disk_counters;
mod format;
pub(crate) mod init_cluster;
pub(crate) mod revision_list;
mod spare;
pub(crate) mod state_lock;
#[cfg(fuzzing)]
pub(crate) use format::fuzzing;
pub(crate) mod peer_versions;
#[cfg(test)]
mod tests;
mod writer;

pub use crm_linux::durable::replace_file;
pub(crate) use crm_linux::durable::{Disk, SystemDisk, make_directories, replace};
pub(crate) use spare::{Spare, replace_with_spare};
pub(crate) use writer::StoreWriter;

use crm_core::data::record::Stored;
use std::io;
use std::path::{Path, PathBuf};

/// The largest file that is read: the largest cluster state, with room to grow.
const FILE_BYTES_MAX: u64 = 16 * 1024 * 1024;

/// The state file in a directory, on the real disk or on a simulated one.
#[derive(Clone, Debug)]
pub(crate) struct StateFile<D: Disk = SystemDisk> {
    disk: D,
    directory: PathBuf,
}

impl StateFile {
    pub(crate) fn new(directory: &Path) -> StateFile {
        StateFile::on(SystemDisk, directory)
    }
}

impl<D: Disk> StateFile<D> {
    pub(crate) fn on(disk: D, directory: &Path) -> StateFile<D> {
        StateFile { disk, directory: directory.to_owned() }
    }

    pub(crate) fn disk(&self) -> &D {
        &self.disk
    }

    pub(crate) fn file(&self) -> PathBuf {
        self.directory.join("state")
    }

    /// Loads the state, or `None` if nothing was ever written.
    ///
    /// # Errors
    /// The file is unreadable or damaged. The message has its path and, if damaged, the remedy.
    pub(crate) fn load(&self) -> Result<Option<Stored>, String> {
        let path = self.file();
        let bytes = match self.disk.read(&path, FILE_BYTES_MAX + 1) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            Err(error) => return Err(format!("{} cannot be read: {error}", path.display())),
            Ok(bytes) => bytes,
        };
        let refused = |problem: String| {
            format!(
                "{path} {problem}\nhint: this node has lost its votes, so it must rejoin as a new \
                 voter. Move {path} away, run `crm join` with the address of another node, and \
                 start crmd",
                path = path.display()
            )
        };
        if bytes.len() as u64 > FILE_BYTES_MAX {
            return Err(refused(format!("is larger than {FILE_BYTES_MAX} bytes")));
        }
        let mut stored = format::decode(&bytes).map_err(refused)?;
        self.load_revisions(&mut stored);
        Ok(Some(stored))
    }

    /// Saves the state durably. Blocks, so it is only for the writer thread and `crm init`.
    ///
    /// # Errors
    /// The contents on disk are unknown, so the node must stop answering (AS1).
    pub(crate) fn save(&self, stored: &Stored, spare: &mut Spare) -> io::Result<()> {
        self.save_revisions(stored);
        let bytes = format::encode(&revision_list::without_revisions(stored))?;
        replace_with_spare(&self.disk, &self.file(), &bytes, 0o600, spare)
    }
}
