//! A check that may hang in the kernel, such as a read from a disk. It runs in a process that
//! outlives the agent's call if it has to, and a later call picks up its result.

use std::io;
use std::path::PathBuf;
use std::time::Duration;

use nix::sys::wait::{WaitPidFlag, WaitStatus, waitpid};

use super::child::ExitWatch;
use super::procfs::{Process, Stat};
use super::{state_files, syscall};
use crate::contract::Call;
use crate::contract::deadline::Deadline;

pub(crate) struct BackgroundCheck<'a> {
    call: &'a Call,
    pid_file: PathBuf,
    result_file: PathBuf,
}

impl<'a> BackgroundCheck<'a> {
    pub(crate) fn named(call: &'a Call, name: &str) -> io::Result<BackgroundCheck<'a>> {
        let path = |ending: &str| state_files::path(&call.context, &format!("{name}-{ending}"));
        Ok(BackgroundCheck { call, pid_file: path("pid")?, result_file: path("result")? })
    }

    /// Starts the check, and waits for it until the deadline. Returns whether it has ended.
    /// While an earlier one hangs, no other is started.
    pub(crate) fn run(
        &self,
        deadline: Deadline,
        work: impl FnOnce() -> String,
    ) -> io::Result<bool> {
        if self.process().is_some_and(Process::is_alive) {
            return Ok(false);
        }
        state_files::remove(&self.pid_file)?;
        let child = syscall::fork(|| {
            self.call.channel.close();
            let stored =
                syscall::detach().and_then(|()| state_files::store(&self.result_file, &work()));
            i32::from(stored.is_err())
        })?;

        let mut exit = ExitWatch::new(child.as_raw());
        while waitpid(child, Some(WaitPidFlag::WNOHANG))? == WaitStatus::StillAlive {
            if !exit.sleep(deadline) {
                self.call.channel.attribute("background", "always");
                let started = Stat::of(child.as_raw()).map_or(0, |it| it.started);
                state_files::store(&self.pid_file, &format!("{child} {started}"))?;
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// The result of the last completed check.
    pub(crate) fn result(&self) -> Option<String> {
        state_files::load(&self.result_file).ok()?
    }

    pub(crate) fn has_ended_within(&self, span: Duration) -> bool {
        let ended = self.result_file.metadata().and_then(|it| it.modified());
        ended.is_ok_and(|at| at.elapsed().is_ok_and(|age| age < span))
    }

    pub(crate) fn forget_result(&self) {
        let _ = state_files::remove(&self.result_file);
    }

    fn process(&self) -> Option<Process> {
        let text = state_files::load(&self.pid_file).ok()??;
        let (pid, started) = text.split_once(' ')?;
        Some(Process { pid: pid.parse().ok()?, started: started.parse().ok()? })
    }
}
