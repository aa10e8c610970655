//! Locks a store for one process, because two processes that share it could vote twice (AS1).

use crm_core::types::id::LockId;
use nix::fcntl::{Flock, FlockArg};
use std::fs::{File, OpenOptions};
use std::os::unix::fs::MetadataExt;
use std::path::Path;

/// Locks `file`, creating it if necessary, until the lock is dropped or the process exits.
///
/// # Errors
/// The file cannot be opened or is locked. The message then names `other` and ends with `hint`.
pub(crate) fn hold(file: &Path, other: &str, hint: &str) -> Result<Flock<File>, String> {
    let opened = OpenOptions::new()
        .write(true)
        .create(true)
        .truncate(false)
        .open(file)
        .map_err(|error| format!("{} cannot be opened: {error}", file.display()))?;
    Flock::lock(opened, FlockArg::LockExclusiveNonblock).map_err(|(_, error)| {
        format!("{} is held by {other} ({error})\nhint: {hint}", file.display())
    })
}

/// Identifies a lock by boot id, device and inode. Two daemons with the same lock id cannot run at
/// once, and a copy of the directory or of the machine gets a different id (R27).
pub(crate) fn id(lock: &Flock<File>) -> Option<LockId> {
    let boot = std::fs::read_to_string("/proc/sys/kernel/random/boot_id").ok()?;
    let file = lock.metadata().ok()?;
    let text = format!("{boot} {} {}", file.dev(), file.ino());
    Some(LockId(crm_core::types::digest::digest(text.as_bytes()).0 as u64))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crm_test_support::TempDir;

    #[test]
    fn r27_a_lock_id_survives_a_restart_but_not_a_copy() {
        let dir = TempDir::new();
        let name = |file: &str| id(&hold(&dir.path().join(file), "", "").expect("a lock"));
        let first = name("lock");
        assert!(first.is_some());
        assert_eq!(name("lock"), first);
        std::fs::copy(dir.path().join("lock"), dir.path().join("copy")).expect("a copy");
        assert_ne!(name("copy"), first);
    }
}
