//! Remembers, across boots, that an observed service was last a primary on this node.
//!
//! A promotion without a quorum does not reach the cluster state. If the server is down when the
//! quorum returns, only this note shows that the former primary is stale (R49).

use crate::executor::CallContext;
use crate::store::replace_file;
use crm_core::placement::is_exclusive;
use crm_core::types::id::ServiceId;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::{fs, io};

#[derive(Debug)]
pub(super) struct WasPrimary {
    note: Arc<Note>,
    /// This daemon has seen the promotion, and the server has been the primary ever since.
    is_fresh: bool,
}

#[derive(Debug)]
struct Note {
    file: PathBuf,
    is_set: AtomicBool,
    writing: Mutex<()>,
}

fn file(context: &CallContext, service: &ServiceId) -> PathBuf {
    context.paths.device_times.with_file_name(format!("{service}.was-primary"))
}

impl WasPrimary {
    pub(super) fn load(context: &CallContext, service: &ServiceId) -> WasPrimary {
        let file = file(context, service);
        let note = Note { is_set: file.exists().into(), file, writing: Mutex::new(()) };
        WasPrimary { note: Arc::new(note), is_fresh: false }
    }

    /// Takes note of the present role. Returns whether the server was a primary earlier.
    pub(super) fn update(&mut self, role: Option<&str>) -> bool {
        let was_set = self.note.is_set.load(Ordering::SeqCst);
        let is_primary = role.is_some_and(is_exclusive);
        let is_set = is_primary || (was_set && matches!(role, None | Some("mounted-primary")));
        self.is_fresh = is_primary && (self.is_fresh || !was_set);

        if is_set != was_set {
            self.note.is_set.store(is_set, Ordering::SeqCst);
            // A slow disk must not delay the agents' calls.
            let note = self.note.clone();
            tokio::task::spawn_blocking(move || {
                if let Err(error) = note.write() {
                    crate::log::debug(format_args!("{}: {error}", note.file.display()));
                }
            });
        }
        is_set && !self.is_fresh
    }
}

impl Note {
    fn write(&self) -> io::Result<()> {
        let _alone = self.writing.lock();
        if self.is_set.load(Ordering::SeqCst) {
            return replace_file(&self.file, b"", 0o600);
        }
        fs::remove_file(&self.file)?;
        fs::File::open(self.file.parent().unwrap_or(Path::new(".")))?.sync_all()
    }
}

pub(super) fn forget(context: &CallContext, service: &ServiceId) {
    // There is no file unless the service was a primary here.
    let _ = fs::remove_file(file(context, service));
}
