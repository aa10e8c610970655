//! `watch process PID`, through a pidfd.

use super::{Owner, WatchFired, changed};
use crate::event_sender::EventSender;
use tokio::io::Interest;
use tokio::task::AbortHandle;

#[derive(Debug)]
pub(super) struct ProcessWatch {
    pub(super) task: AbortHandle,
    /// The pidfd is open, so the kernel will report the exit.
    pub(super) works: bool,
}

pub(super) fn watch(to_loop: EventSender<WatchFired>, owner: Owner, pid: i32) -> ProcessWatch {
    // Open it now, not when the task first runs: the pid may have been reused by then.
    let pidfd = crm_linux::pidfd::open(pid)
        .and_then(|fd| crm_linux::syscall::register(fd, Interest::READABLE));
    let works = pidfd.is_ok();
    let task = tokio::task::spawn_local(async move {
        let what = match pidfd {
            Ok(pidfd) => match pidfd.readable().await {
                Ok(_) => format!("process {pid} ended"),
                Err(error) => format!("process {pid} cannot be watched: {error}"),
            },
            Err(error) => format!("process {pid} cannot be watched: {error}"),
        };
        changed(&to_loop, &owner, what);
    });
    ProcessWatch { task: task.abort_handle(), works }
}
