//! Reaps the processes that became children of this daemon because their parent exited.

use crate::executor::launch::child::AwaitedChildren;
use nix::sys::wait::{Id, WaitPidFlag, WaitStatus, waitid, waitpid};
use std::cell::RefCell;
use std::collections::VecDeque;

/// The attribute with which an agent names a process that it started and found ended.
pub(in crate::executor) const ENDED_PROCESS: &str = "ended-process";
const REMEMBERED: usize = 256;

thread_local! {
    /// How the last orphans ended, oldest first. Only their parent learns that.
    static ENDS: RefCell<VecDeque<WaitStatus>> = const { RefCell::new(VecDeque::new()) };
}

/// A clause about the end of this process, if it was reaped here.
pub(in crate::executor) fn describe_end(pid: &str) -> Option<String> {
    let pid = nix::unistd::Pid::from_raw(pid.parse().ok()?);
    match ENDS.with_borrow(|ends| ends.iter().rfind(|end| end.pid() == Some(pid)).copied())? {
        WaitStatus::Exited(_, code) => Some(format!("exit code {code}")),
        WaitStatus::Signaled(_, nix::sys::signal::Signal::SIGKILL, _) => {
            Some("killed by SIGKILL, from a user or the kernel's out-of-memory killer".to_owned())
        }
        WaitStatus::Signaled(_, signal, _) => Some(format!("killed by {signal}")),
        _ => None,
    }
}

/// Reaps orphans, but never a child that a task is waiting for.
#[derive(Debug)]
pub(crate) struct Reaper {
    awaited: AwaitedChildren,
}

/// Whether all exited orphans were reaped.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Reaped {
    All,
    /// The kernel reports one exited child at a time, and the next one belongs to a waiting task.
    /// More may be queued behind it.
    UpToAwaited,
}

impl Reaper {
    /// Makes the daemon the parent of every process that leaves an agent's tree.
    ///
    /// # Errors
    /// The kernel does not support child subreapers.
    pub(crate) fn adopt_orphans(awaited: AwaitedChildren) -> nix::Result<Reaper> {
        nix::sys::prctl::set_child_subreaper(true)?;
        Ok(Reaper { awaited })
    }

    /// Call this after each `SIGCHLD`. Its cost does not depend on the number of live children.
    pub(crate) fn reap(&self) -> Reaped {
        let flags = WaitPidFlag::WEXITED | WaitPidFlag::WNOHANG | WaitPidFlag::WNOWAIT;
        while let Some(pid) = waitid(Id::All, flags).ok().as_ref().and_then(WaitStatus::pid) {
            if self.awaited.borrow().contains(&pid.as_raw()) {
                return Reaped::UpToAwaited;
            }
            super::process_tree::forget(pid.as_raw());
            let Ok(end) = waitpid(pid, Some(WaitPidFlag::WNOHANG)) else { break };
            ENDS.with_borrow_mut(|ends| {
                ends.push_back(end);
                ends.drain(..ends.len().saturating_sub(REMEMBERED));
            });
        }
        Reaped::All
    }
}
