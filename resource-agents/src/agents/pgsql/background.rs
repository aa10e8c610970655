//! Work that a status check starts and does not wait for, because it is slow or talks to other machines.

use std::fs::File;

use crate::contract::{Call, Outcome};
use crate::shared::{state_files, syscall};

/// Runs the work in a detached child, unless the last child with this name is still at it.
/// If it fails, the next status check tries again.
pub(super) fn run(call: &Call, name: &str, work: impl FnOnce() -> Outcome) {
    let lock = state_files::path(&call.context, name).and_then(File::create);
    let Some(_lock) = lock.ok().filter(|lock| lock.try_lock().is_ok()) else { return };
    // Otherwise the daemon kills the child when the status check ends.
    call.channel.attribute("background", "yes");
    let _ = syscall::fork(|| {
        call.channel.close();
        i32::from(syscall::detach().is_err() || work().is_err())
    });
}
