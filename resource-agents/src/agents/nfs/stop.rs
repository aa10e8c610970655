//! Stop: first the threads, so that no client gets an error for a missing export, then the exports
//! and the helper daemons. Stopping the threads releases the files and locks on the volume.

use std::path::PathBuf;
use std::time::Duration;

use nix::sys::signal::Signal;

use super::helper_daemons::HelperDaemons;
use super::{EXPORTED_BELOW, Server, exports, kernel};
use crate::contract::{Call, Failure, Outcome};
use crate::shared::procfs;
use crate::shared::start_record::StartRecord;
use crate::supervised::stop;

pub(super) fn stop(call: &Call, server: &Server) -> Outcome {
    let deadline = call.context.deadline;
    let parts = HelperDaemons::load(call)?;
    if parts.is_ours() {
        kernel::stop_threads(deadline)?;
    }
    // Even if the server is not ours, it must release everything below this mount point.
    let noted = StartRecord::read(&call.context);
    let mut mounts = server.mounts.clone();
    mounts.extend(noted.iter().flat_map(|note| note.all(EXPORTED_BELOW)).map(PathBuf::from));
    exports::remove_below(&mounts, deadline)?;
    stop_helpers(call)
}

pub(super) fn stop_helpers(call: &Call) -> Outcome {
    for name in HelperDaemons::load(call)?.names() {
        stop::stop(&call.part(name), Signal::SIGTERM, STOP_GRACE)?;
    }
    let left = HelperDaemons::load(call)?.alive();
    if !left.is_empty() {
        let names = procfs::describe_all(&left);
        return Err(Failure::generic(format!("still running: {names}")));
    }
    StartRecord::forget(&call.context);
    Ok(())
}

/// Time between SIGTERM and SIGKILL. No daemon has anything to write when it exits.
const STOP_GRACE: Duration = Duration::from_secs(3);
