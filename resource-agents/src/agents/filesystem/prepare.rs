//! Writes the dirty pages before a planned move, so that the unmount has little left to do.

use super::MountSpec;
use super::source::Source;
use crate::contract::deadline::Pause;
use crate::contract::{Call, Failure, Outcome};
use crate::shared::preparation::Preparation;
use std::fs::File;

pub(super) fn prepare(call: &Call, spec: &MountSpec) -> Outcome {
    if !matches!(spec.source, Source::Device(_) | Source::Label(_) | Source::Uuid(_)) {
        return Ok(());
    }
    Preparation::begin(call, "")?;
    let synced = File::open(&spec.at).and_then(|root| Ok(nix::unistd::syncfs(root)?));
    Preparation::end(call);
    synced.map_err(|error| Failure::system(format!("cannot sync {}", spec.at.display()), &error))
}

/// A sync cannot be killed, and keeps the filesystem busy. The unmount would write the same pages.
pub(super) fn await_sync(call: &Call) {
    if let Some(sync) = Preparation::find(call) {
        let mut pause = Pause::new();
        while sync.process.is_alive() && pause.sleep(call.context.deadline) {}
        Preparation::end(call);
    }
}
