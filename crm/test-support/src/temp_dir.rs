//! A directory for one test.

use std::fs::{self, Permissions};
use std::ops::Deref;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

/// Where tests make their directories: `TMPDIR`, unless it is too long for the paths of sockets, or
/// would need quotes in the tests' shell scripts.
///
/// This also sets the usual umask, because other users, such as `postgres`, read the tests' files.
pub fn scratch_root() -> PathBuf {
    nix::sys::stat::umask(nix::sys::stat::Mode::from_bits_truncate(0o022));
    let root = std::env::temp_dir();
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"/._-".contains(&byte);
    let is_usable = root.to_str().is_some_and(|it| it.len() <= 32 && it.bytes().all(is_plain));
    if is_usable { root } else { PathBuf::from("/tmp") }
}

/// A temporary directory that is removed on drop, also when the test fails.
///
/// Every user may enter it, because some tests change their user. Its name is short, because the
/// path of a socket is limited to 107 bytes.
#[derive(Debug)]
pub struct TempDir(tempfile::TempDir);

impl TempDir {
    #[expect(clippy::new_without_default, reason = "a default value should not write to the disk")]
    pub fn new() -> TempDir {
        let directory = tempfile::TempDir::with_prefix_in("crm-test-", scratch_root())
            .expect("a temporary directory");
        fs::set_permissions(&directory, Permissions::from_mode(0o755)).expect("its mode");
        TempDir(directory)
    }

    pub fn path(&self) -> &Path {
        self.0.path()
    }
}

impl Deref for TempDir {
    type Target = Path;

    fn deref(&self) -> &Path {
        self.path()
    }
}

impl AsRef<Path> for TempDir {
    fn as_ref(&self) -> &Path {
        self.path()
    }
}
