//! A directory for one test.

use std::fs::{self, Permissions};
use std::ops::Deref;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

/// A temporary directory that is removed on drop, also when the test fails.
///
/// Every user may enter it, because some tests change their user. Its name is short, because the
/// path of a socket is limited to 107 bytes.
#[derive(Debug)]
pub struct TempDir(tempfile::TempDir);

impl TempDir {
    #[expect(clippy::new_without_default, reason = "a default value should not write to the disk")]
    pub fn new() -> TempDir {
        let directory = tempfile::TempDir::with_prefix("crm-test-").expect("a temporary directory");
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
