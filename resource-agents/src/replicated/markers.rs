//! Facts that one call leaves for the next, until the machine boots.

use std::path::PathBuf;
use std::time::Duration;

use crate::contract::{Call, Failure, Outcome};
use crate::shared::state_files;

/// The extension of a file in the state directory.
#[derive(Clone, Copy)]
pub(crate) struct Marker(pub(crate) &'static str);

/// The role that the server had when it last answered. It outlasts the server, until the next start.
pub(crate) const ROLE: Marker = Marker("role");
/// Exists from the start of the server until it has been seen connected to its primary.
pub(super) const UNCONNECTED: Marker = Marker("unconnected");
/// Exists while the last promotion has not succeeded.
pub(super) const UNPROMOTED: Marker = Marker("unpromoted");
/// Exists while the last status check got no answer.
pub(super) const UNANSWERED: Marker = Marker("unanswered");
/// Why the last start failed.
pub(super) const START_FAILURE: Marker = Marker("start-failure");

impl Marker {
    fn path(self, call: &Call) -> std::io::Result<PathBuf> {
        state_files::path(&call.context, self.0)
    }

    pub(crate) fn get(self, call: &Call) -> Option<String> {
        self.path(call).and_then(|path| state_files::load(&path)).ok().flatten()
    }

    pub(crate) fn exists(self, call: &Call) -> bool {
        self.get(call).is_some()
    }

    /// Leaves a file with the same text as it is.
    pub(crate) fn set(self, call: &Call, text: &str) -> Outcome {
        if self.get(call).as_deref() == Some(text) {
            return Ok(());
        }
        self.path(call).and_then(|path| state_files::store(&path, text)).map_err(|error| {
            let directory = call.context.state_dir.display();
            Failure::system(format!("cannot write to the state directory {directory}"), &error)
        })
    }

    pub(crate) fn clear(self, call: &Call) {
        // Removing a file from a tmpfs needs no resources.
        let _ = self.path(call).and_then(|path| state_files::remove(&path));
    }

    /// Sets the text, and returns for how long it has been the same.
    pub(crate) fn unchanged_for(self, call: &Call, text: &str) -> Duration {
        let written = self.set(call, text).ok().and_then(|()| self.path(call).ok());
        let modified = written.and_then(|path| path.metadata().and_then(|it| it.modified()).ok());
        modified.and_then(|time| time.elapsed().ok()).unwrap_or_default()
    }
}
