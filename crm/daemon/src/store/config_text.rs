//! Reads the text of a configuration, and remembers which text was last applied.

use super::{Disk, StateFile, SystemDisk, replace};
use std::path::Path;
use std::{fs, io};

/// Largest configuration that is read, in bytes.
pub(crate) const CONFIG_BYTES_MAX: u64 = 1024 * 1024;

/// The configuration in the state file, if this node belongs to a cluster.
pub(crate) fn stored_config(state: &Path) -> Result<Option<String>, String> {
    let record = StateFile::new(state).load()?.and_then(|stored| stored.record);
    Ok(record.map(|record| record.config.text.to_string()))
}

/// Saves the digest of the text last written to or read from `cluster.yaml`. If the file later has
/// another digest, an operator has edited it.
pub(crate) fn remember_applied(state: &Path, text: &str) -> io::Result<()> {
    remember_applied_on(&SystemDisk, state, text)
}

pub(super) fn remember_applied_on<D: Disk>(disk: &D, state: &Path, text: &str) -> io::Result<()> {
    let digest = crm_core::types::digest::digest(text.as_bytes());
    replace(disk, &state.join("applied"), format!("{:032x}\n", digest.0).as_bytes(), 0o600)
}

pub(crate) fn read_limited(file: &Path) -> Result<String, String> {
    use io::Read;
    let mut bytes = Vec::new();
    fs::File::open(file)
        .and_then(|opened| opened.take(CONFIG_BYTES_MAX + 1).read_to_end(&mut bytes))
        .map_err(|error| format!("{} cannot be read: {error}", file.display()))?;
    if bytes.len() as u64 > CONFIG_BYTES_MAX {
        return Err(format!("{} is larger than {CONFIG_BYTES_MAX} bytes", file.display()));
    }
    Ok(crm_text::decode(&bytes))
}
