//! Saves the protocol version of each other node, so that a restarted daemon knows it even if that
//! node is down. Each line has a node name and a version. Losing the file only means waiting for
//! that node again.

use super::replace_file;
use crm_collections::SortedMap;
use crm_core::types::id::NodeId;
use std::io;
use std::path::{Path, PathBuf};

fn file(state: &Path) -> PathBuf {
    state.join("versions")
}

/// Loads the file, skipping unreadable lines. A missing file is empty.
pub(crate) fn load(state: &Path) -> SortedMap<NodeId, u8> {
    let text = std::fs::read_to_string(file(state)).unwrap_or_default();
    let line = |line: &str| {
        let (name, minor) = line.split_once(' ')?;
        Some((NodeId::new(name), minor.parse().ok()?))
    };
    text.lines().filter_map(line).collect()
}

/// # Errors
/// The file cannot be written.
pub(crate) fn save(state: &Path, versions: &SortedMap<NodeId, u8>) -> io::Result<()> {
    let text: String = versions.iter().map(|(name, minor)| format!("{name} {minor}\n")).collect();
    replace_file(&file(state), text.as_bytes(), 0o600)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crm_test_support::TempDir;

    #[test]
    fn the_readable_lines_of_saved_versions_are_loaded() {
        let dir = TempDir::new();
        assert_eq!(load(dir.path()), SortedMap::new());
        let versions = [(NodeId::new("beta"), 3), (NodeId::new("witness"), 2)].into();
        save(dir.path(), &versions).expect("written");
        assert_eq!(load(dir.path()), versions);
        std::fs::write(file(dir.path()), "beta 3\nnonsense\ngamma x\n").expect("write");
        assert_eq!(load(dir.path()), [(NodeId::new("beta"), 3)].into());
    }
}
