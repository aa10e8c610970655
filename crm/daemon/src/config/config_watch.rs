//! Watches the configuration directory with inotify, so that an idle daemon need not poll it.

use nix::sys::inotify::{AddWatchFlags, InitFlags, Inotify};
use std::io;
use std::os::fd::AsFd;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::Interest;

/// Everything that can change a file's contents, mode or name. The watch is one-shot, so that a
/// program that keeps writing there cannot keep the event loop busy.
const NEXT_CHANGE: AddWatchFlags = AddWatchFlags::IN_MODIFY
    .union(AddWatchFlags::IN_ATTRIB)
    .union(AddWatchFlags::IN_CREATE)
    .union(AddWatchFlags::IN_DELETE)
    .union(AddWatchFlags::IN_MOVE)
    .union(AddWatchFlags::IN_MOVE_SELF)
    .union(AddWatchFlags::IN_ONESHOT);
/// Time for an editor or a script to finish the file and set its mode.
const SETTLE: Duration = Duration::from_millis(500);

/// A watch on some files of one directory.
#[derive(Debug)]
pub(crate) struct ConfigWatch {
    inotify: Arc<Inotify>,
    files: Vec<PathBuf>,
}

impl ConfigWatch {
    /// Calls `changed` on the event loop each time a watch set by [`ConfigWatch::watch`] fires.
    ///
    /// # Errors
    /// The kernel's inotify limit is reached.
    pub(crate) fn open(
        files: Vec<PathBuf>,
        changed: impl Fn() + 'static,
    ) -> io::Result<ConfigWatch> {
        let inotify = Arc::new(Inotify::init(InitFlags::IN_CLOEXEC | InitFlags::IN_NONBLOCK)?);
        let descriptor = inotify.as_fd().try_clone_to_owned()?;
        let ready = crm_linux::syscall::register(descriptor, Interest::READABLE)?;
        let events = inotify.clone();
        tokio::task::spawn_local(async move {
            while let Ok(mut ready) = ready.readable().await {
                tokio::time::sleep(SETTLE).await;
                ready.clear_ready();
                while events.read_events().is_ok() {}
                changed();
            }
        });
        Ok(ConfigWatch { inotify, files })
    }

    /// Watches for the next change, and returns whether that works. May block on the disk.
    pub(crate) fn watch(&self) -> bool {
        let directory = self.files.first().and_then(|file| file.parent());
        // The target of a symbolic link can change without any event in this directory.
        directory.is_some_and(|directory| self.inotify.add_watch(directory, NEXT_CHANGE).is_ok())
            && !self.files.iter().any(|file| file.is_symlink())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::until;
    use crm_test_support::TempDir;
    use std::cell::Cell;
    use std::fs;
    use std::os::unix::fs::{PermissionsExt, symlink};
    use std::rc::Rc;
    use tokio::task::LocalSet;

    #[tokio::test(flavor = "current_thread")]
    async fn every_kind_of_change_is_reported() {
        let (dir, elsewhere) = (TempDir::new(), TempDir::new());
        let (file, other) = (dir.path().join("authkeys"), elsewhere.path().join("new"));
        fs::write(&other, "moved").expect("written");
        let changes: [(&str, &dyn Fn() -> io::Result<()>); 5] = [
            ("created", &|| fs::write(&file, "")),
            ("written", &|| fs::write(&file, "text")),
            ("a new mode", &|| fs::set_permissions(&file, fs::Permissions::from_mode(0o600))),
            ("replaced", &|| fs::rename(&other, &file)),
            ("removed", &|| fs::remove_file(&file)),
        ];
        let test = async {
            for (what, change) in changes {
                let changed = Rc::new(Cell::new(false));
                let flag = changed.clone();
                let config_watch =
                    ConfigWatch::open(vec![file.clone()], move || flag.set(true)).expect("open");
                assert!(config_watch.watch());
                change().expect(what);
                until(what, || changed.get()).await;
            }
        };
        LocalSet::new().run_until(test).await;
    }

    #[tokio::test(flavor = "current_thread")]
    async fn a_link_and_a_missing_directory_cannot_be_watched() {
        let dir = TempDir::new();
        let [plain, link, lost] = ["plain", "link", "gone/file"].map(|it| dir.path().join(it));
        symlink("/dev/null", &link).expect("a link");
        let watches = |files| ConfigWatch::open(files, || {}).expect("open").watch();
        let test = async { [vec![plain.clone()], vec![plain, link], vec![lost]].map(watches) };
        assert_eq!(LocalSet::new().run_until(test).await, [true, false, false]);
    }
}
