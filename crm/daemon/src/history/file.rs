//! One node's history file: one JSON object per line, in time order. A full file is rotated.

use crm_api::StampedEvent;
use crm_core::types::id::NodeId;
use std::fs::{File, OpenOptions};
use std::io::{self, Write};
use std::path::{Path, PathBuf};

/// The size at which the file is rotated. With the old file, a node's history takes twice this.
pub(super) const BYTES_MAX: u64 = 1024 * 1024;

#[derive(Debug)]
pub(super) struct Log {
    path: PathBuf,
    file: Option<File>,
    bytes: u64,
    /// Timestamp of the newest entry.
    pub(super) newest: u64,
}

impl Log {
    /// `newest` is the newest timestamp in the file, which is only opened at the first write.
    pub(super) fn new(directory: &Path, node: &NodeId, newest: u64) -> Log {
        Log { path: path(directory, node), file: None, bytes: 0, newest }
    }

    /// Does not sync: the entries of other nodes can be fetched again after a power failure.
    /// `before_rotation` gets the file's path.
    pub(super) fn append(
        &mut self,
        entries: &[StampedEvent],
        before_rotation: impl FnOnce(&Path),
    ) -> io::Result<()> {
        let mut lines = Vec::new();
        for entry in entries {
            serde_json::to_writer(&mut lines, entry)?;
            lines.push(b'\n');
            self.newest = self.newest.max(entry.number);
        }
        let mut file = match self.file.take() {
            Some(file) => file,
            None => self.open()?,
        };
        if self.bytes + lines.len() as u64 > BYTES_MAX {
            before_rotation(&self.path);
            std::fs::rename(&self.path, old(&self.path))?;
            file = self.open()?;
        }
        file.write_all(&lines)?;
        self.bytes += lines.len() as u64;
        self.file = Some(file);
        Ok(())
    }

    fn open(&mut self) -> io::Result<File> {
        let mut file = OpenOptions::new().create(true).append(true).read(true).open(&self.path)?;
        self.bytes = file.metadata()?.len();
        if self.bytes > 0 {
            // Terminate a line that a power failure may have cut short; readers skip it.
            file.write_all(b"\n")?;
            self.bytes += 1;
        }
        Ok(file)
    }
}

pub(super) fn path(directory: &Path, node: &NodeId) -> PathBuf {
    directory.join(format!("{node}.log"))
}

pub(super) fn old(path: &Path) -> PathBuf {
    path.with_extension("log.old")
}

/// Whether the node name is safe as a file name. Every name that a configuration accepts is.
pub(super) fn is_valid_file_name(node: &NodeId) -> bool {
    let name = node.as_str();
    !name.starts_with('.')
        && (1..=64).contains(&name.len())
        && name.bytes().all(|b| b.is_ascii_alphanumeric() || b"-_.".contains(&b))
}
