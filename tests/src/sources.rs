//! Reads the repository's own files, for the tests that keep them consistent.

use crm_collections::SortedSet;
use std::path::{Path, PathBuf};

pub(crate) fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..")
}

pub(crate) fn read(path: impl AsRef<Path>) -> String {
    let path = root().join(path);
    std::fs::read_to_string(&path).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}

/// The text of a Rust file, or of all those below a directory.
pub(crate) fn rust_code(path: &Path) -> String {
    if !path.is_dir() {
        return read(path);
    }

    let is_source = |path: &PathBuf| {
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        name.ends_with(".rs") || (path.is_dir() && name != "target" && !name.starts_with('.'))
    };
    let entries = std::fs::read_dir(path).expect("a directory").flatten();
    entries.map(|entry| entry.path()).filter(is_source).map(|path| rust_code(&path)).collect()
}

/// The names of the private functions in a Rust file, or in all those below a directory.
pub(crate) fn functions(path: &Path) -> SortedSet<String> {
    let name = |line: &str| {
        let signature = line.trim_start().trim_start_matches("async ").strip_prefix("fn ")?;
        Some(signature.split_once('(')?.0.to_owned())
    };
    rust_code(path).lines().filter_map(name).collect()
}
