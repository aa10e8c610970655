//! Resolves symlinks in a mount point, as the kernel does. The mounted filesystem itself is never
//! accessed, because a dead network filesystem may hang.

use std::fs;
use std::path::{Path, PathBuf};

use super::mountinfo::Table;
use crate::contract::Failure;

/// Follows every symlink, including the last component, because the kernel mounts at the target.
pub(super) fn resolve(named: &Path, table: &Table) -> Result<PathBuf, Failure> {
    let refused = || Failure::configured(format!("{named:?} cannot be used as a mount point"));
    let mut path = resolve_parent(named).ok_or_else(refused)?;
    for _ in 0..MAX_LINKS {
        // A path that is mounted on cannot be a symlink.
        if table.mounts.iter().any(|mount| mount.at == path) {
            return Ok(path);
        }
        let Ok(target) = fs::read_link(&path) else { return Ok(path) };
        let target = path.parent().unwrap_or(Path::new("/")).join(target);
        path = resolve_parent(&target).ok_or_else(refused)?;
    }
    Err(Failure::configured(format!("the mount point {named:?} is a symlink loop")))
}

/// Resolves symlinks in all but the last component. `None` for the root directory.
fn resolve_parent(path: &Path) -> Option<PathBuf> {
    let (Some(parent), Some(name)) = (path.parent(), path.file_name()) else {
        // It ends in `..`.
        return fs::canonicalize(path).ok().filter(|whole| whole.parent().is_some());
    };
    match fs::canonicalize(parent) {
        Ok(parent) => Some(parent.join(name)),
        // Only `start` treats a missing parent as an error.
        Err(_) => Some(path.to_owned()),
    }
}

/// The kernel's limit.
const MAX_LINKS: usize = 40;

#[cfg(test)]
mod tests {
    use super::*;
    use crm_test_support::TempDir;
    use std::os::unix::fs::symlink;

    #[test]
    fn links_are_followed_to_the_end() {
        let base = TempDir::new();
        fs::create_dir_all(base.join("deep/volume")).expect("directory");
        let base = fs::canonicalize(&base).expect("base");
        symlink("deep/volume", base.join("data")).expect("link");
        symlink("data/", base.join("twice")).expect("link");
        symlink("missing", base.join("dangling")).expect("link");
        symlink("circle", base.join("circle")).expect("link");
        let find = |name: &str| resolve(&base.join(name), &Table::default());
        assert_eq!(find("data"), Ok(base.join("deep/volume")));
        assert_eq!(find("twice"), Ok(base.join("deep/volume")));
        assert_eq!(find("twice/x"), Ok(base.join("deep/volume/x")));
        assert_eq!(find("dangling"), Ok(base.join("missing")));
        assert_eq!(find("deep/volume/.."), Ok(base.join("deep")));
        assert!(find("circle").expect_err("refused").reason.contains("symlink loop"));
        assert!(resolve(Path::new("/"), &Table::default()).is_err());
    }
}
