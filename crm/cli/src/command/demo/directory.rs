//! The demo's directory: private, and removed also after a demo that was killed outright.

use crate::output::Failure;
use std::fs::DirBuilder;
use std::io::ErrorKind;
use std::os::unix::fs::{DirBuilderExt, MetadataExt};
use std::path::{Path, PathBuf};

const PREFIX: &str = "crm-demo-";

/// Creates the directory, and removes those left by earlier demos.
pub(super) fn make() -> Result<PathBuf, Failure> {
    let place = std::env::temp_dir();
    sweep(&place);
    for attempt in 0..100 {
        let path = place.join(format!("{PREFIX}{}-{attempt}", std::process::id()));
        // Never reuse an existing directory: another user may have planted it.
        match DirBuilder::new().mode(0o700).create(&path) {
            Ok(()) => return Ok(path),
            Err(error) if error.kind() == ErrorKind::AlreadyExists => {}
            Err(error) => {
                return Err(Failure::failed(format!(
                    "the demo needs a directory: {}: {error}",
                    path.display()
                )));
            }
        }
    }
    Err(Failure::failed(format!("{} is full of old demos", place.display())))
}

fn sweep(place: &Path) {
    let own = nix::unistd::geteuid().as_raw();
    for entry in std::fs::read_dir(place).into_iter().flatten().flatten() {
        let name = entry.file_name();
        let Some(pid) = owner(&name.to_string_lossy()) else { continue };
        let alive = Path::new("/proc").join(pid.to_string()).exists();
        // `DirEntry::metadata` does not follow symbolic links.
        let ours = entry.metadata().is_ok_and(|entry| entry.is_dir() && entry.uid() == own);
        if !alive && ours {
            let _ = std::fs::remove_dir_all(entry.path());
        }
    }
}

/// The process that made a directory of this name.
fn owner(name: &str) -> Option<u32> {
    let (pid, attempt) = name.strip_prefix(PREFIX)?.split_once('-')?;
    attempt.parse::<u32>().ok()?;
    pid.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crm_test_support::TempDir;

    #[test]
    fn only_demo_directory_names_are_cleaned_up() {
        assert_eq!(owner("crm-demo-12-0"), Some(12));
        for other in ["crm-demo-12", "crm-demo-x-0", "crm-demo-12-x", "crm-demo", "12-0"] {
            assert_eq!(owner(other), None, "{other}");
        }
    }

    #[test]
    fn cleanup_removes_directories_of_dead_demos_only() {
        let place = TempDir::new();
        // No process has a number this high.
        let (dead, living) = (place.join("crm-demo-4194399-0/x"), place.join(alive()));
        std::fs::create_dir_all(&dead).expect("directory");
        std::fs::create_dir_all(&living).expect("directory");
        sweep(&place);
        assert!(!place.join("crm-demo-4194399-0").exists());
        assert!(living.exists());
    }

    fn alive() -> String {
        format!("{PREFIX}{}-0", std::process::id())
    }
}
