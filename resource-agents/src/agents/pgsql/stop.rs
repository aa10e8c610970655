//! Stops the server with a fast shutdown, or else kills it. It succeeds only when no server runs on the directory.
//!
//! Only the postmaster gets the signal. A backend would take it for a query cancellation, and a commit
//! that waits for its standby would be acknowledged and lost.

use std::time::Duration;

use nix::sys::signal::Signal;

use super::Instance;
use super::server::server_log;
use crate::contract::deadline::Deadline;
use crate::contract::{Call, Failure, Outcome};
use crate::shared::child::ExitWatch;
use crate::shared::tracked_processes::{Process, pids};
use crate::supervised::record::Record;
use crate::supervised::{ready_marker, stop};

pub(super) fn stop(call: &Call, instance: &Instance) -> Outcome {
    stop_within(call, instance, stop::grace(call))
}

/// The server has `patience` for its shutdown.
pub(super) fn stop_within(call: &Call, instance: &Instance, patience: Duration) -> Outcome {
    if let Some(record) = Record::load(&call.context)?.filter(Record::main_is_alive) {
        let server = Process { pid: record.pid, started: record.started };
        shut_down(call, instance, server, stop::grace_deadline(call, patience))?;
    }
    server_log::keep_last_output(call);
    // Remaining processes get an immediate shutdown. PostgreSQL recovers at the next start.
    stop::stop(call, Signal::SIGQUIT, AFTER_SHUTDOWN)?;
    // Also stop a server that we did not start: it would keep the filesystem busy.
    instance.served().end(call, Signal::SIGINT, patience)?;
    ready_marker::forget_ready(call);
    Ok(())
}

/// Waits until the server and all its processes have ended, or until the deadline.
fn shut_down(
    call: &Call,
    instance: &Instance,
    server: Process,
    deadline: Deadline,
) -> Result<(), Failure> {
    let served = instance.served();
    let family = served.servers()?;
    stop::signal(&[server.pid], Signal::SIGINT);
    // A stopped process cannot handle the signal until it is continued.
    stop::signal(&pids(&family), Signal::SIGCONT);
    let mut exit = ExitWatch::new(server.pid);
    while server.is_alive() {
        if !exit.sleep(deadline) {
            call.channel.progress(
                "it did not shut down in time: it is killed, and will recover at its next start",
            );
            break;
        }
    }
    Ok(())
}

const AFTER_SHUTDOWN: Duration = Duration::from_secs(5);
