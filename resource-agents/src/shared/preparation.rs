//! The note that a `prepare` action leaves while it runs, for the case that it is killed.

use super::state_files;
use crate::contract::{Call, Failure, Outcome};
use crm_linux::procfs::{Process, Stat};

const FILE: &str = "prepare";

pub(crate) struct Preparation {
    pub(crate) process: Process,
    /// How to undo it.
    pub(crate) undo: String,
}

impl Preparation {
    pub(crate) fn begin(call: &Call, undo: &str) -> Outcome {
        let pid = nix::unistd::getpid().as_raw();
        let started = Stat::of(pid).map_or(0, |it| it.started);
        state_files::path(&call.context, FILE)
            .and_then(|path| state_files::store(&path, &format!("{pid} {started} {undo}")))
            .map_err(|error| Failure::system("cannot write a state file", &error))
    }

    pub(crate) fn find(call: &Call) -> Option<Preparation> {
        let text = state_files::load(&state_files::path(&call.context, FILE).ok()?).ok()??;
        let mut words = text.splitn(3, ' ');
        let process =
            Process { pid: words.next()?.parse().ok()?, started: words.next()?.parse().ok()? };
        Some(Preparation { process, undo: words.next().unwrap_or_default().to_owned() })
    }

    pub(crate) fn end(call: &Call) {
        let _ = state_files::path(&call.context, FILE).and_then(|it| state_files::remove(&it));
    }
}
