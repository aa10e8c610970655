//! Creates the directories of a daemon or a witness with the right modes.

use super::{SystemDisk, make_directories};
use std::fs;
use std::os::unix::fs::DirBuilderExt;
use std::path::Path;

/// Creates a directory that only the daemon's user can access.
pub(crate) fn make_directory(path: &Path) -> Result<(), String> {
    make_directories(&SystemDisk, path)
        .map_err(|error| format!("{} cannot be created: {error}", path.display()))
}

/// Creates a world-readable directory. The socket inside is protected by its own mode.
pub(crate) fn make_run_directory(path: &Path) -> Result<(), String> {
    fs::DirBuilder::new()
        .recursive(true)
        .mode(0o755)
        .create(path)
        .map_err(|error| format!("{} cannot be created: {error}", path.display()))
}
