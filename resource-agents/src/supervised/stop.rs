//! Stop: signal every process that the command started, then kill those left, and return only when
//! all are gone.

use std::time::Duration;

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

use super::cgroup;
use super::descendants::Members;
use super::output;
use super::record::Record;
use crate::contract::deadline::{Deadline, Pause};
use crate::contract::{Call, Failure, Outcome};
use crate::shared::procfs;

pub(crate) fn stop(call: &Call, stop_signal: Signal, grace: Duration) -> Outcome {
    let mut found = Record::load(&call.context)?;
    if found.is_none() {
        call.channel.progress(super::status::NOT_STARTED);
    }
    // If the record was lost, several starts may have left processes.
    while let Some(record) = found {
        end(call, &record, stop_signal, grace)?;
        output::remove(&call.context);
        Record::remove(&call.context)?;
        found = Record::load(&call.context)?;
        if found.is_some() && call.context.deadline.passed() {
            return Err(Failure::generic("not all of its processes could be stopped in time"));
        }
    }
    Record::remove(&call.context)
}

/// How long a database may take to shut down: `stop_timeout`, or else all the time of the call.
pub(crate) fn grace(call: &Call) -> Duration {
    match call.parameters.text("stop_timeout") {
        Some(_) => call.parameters.duration("stop_timeout"),
        None => call.context.deadline.remaining(),
    }
}

/// Leaves a part of the call's time for SIGKILL.
pub(crate) fn grace_deadline(call: &Call, grace: Duration) -> Deadline {
    let deadline = call.context.deadline;
    deadline.at_most(grace.min(deadline.remaining().mul_f64(GRACEFUL_SHARE)))
}

fn end(call: &Call, record: &Record, stop_signal: Signal, grace: Duration) -> Outcome {
    let deadline = call.context.deadline;
    let grace_deadline = grace_deadline(call, grace);
    let mut members = Members::of(&call.context, record);
    let found = members.scan()?;
    if !found.is_empty() {
        signal(&found, stop_signal);
        // A stopped process cannot handle the signal until it is continued.
        signal(&members.scan()?, Signal::SIGCONT);
        if !wait_until_gone(&mut members, grace_deadline, &mut || {})? {
            let left = members.scan()?;
            call.channel.progress(format!(
                "killing what did not exit after {stop_signal}: {}",
                procfs::describe_all(&left)
            ));
            let left = kill_all(&mut members, deadline, &mut || {})?;
            if !left.is_empty() {
                return Err(Failure::generic(cannot_be_killed(&left)));
            }
        }
    }
    record.cgroup.iter().for_each(cgroup::release);
    record.delegated.iter().try_for_each(|delegated| delegated.wait_until_closed(deadline))
}

pub(crate) fn signal(pids: &[i32], signal: Signal) {
    for pid in pids {
        // The process may have exited already.
        let _ = kill(Pid::from_raw(*pid), signal);
    }
}

/// Describes the processes that survived SIGKILL.
pub(crate) fn cannot_be_killed(left: &[i32]) -> String {
    format!(
        "cannot be killed: {}; it is blocked in the kernel, waiting for a disk or a server",
        procfs::describe_all(left)
    )
}

/// Kills repeatedly, because dying processes may still fork. Returns those left at the deadline.
pub(crate) fn kill_all(
    members: &mut Members,
    deadline: Deadline,
    collect: &mut dyn FnMut(),
) -> Result<Vec<i32>, Failure> {
    let mut pause = Pause::new();
    loop {
        let left = members.scan()?;
        if left.is_empty() {
            return Ok(left);
        }
        if let Some(cgroup) =
            members.record.cgroup.as_ref().filter(|it| !cgroup::holds_this_call(it))
        {
            cgroup.kill();
        }
        freeze(members)?;
        signal(&members.scan()?, Signal::SIGKILL);
        collect();
        if !pause.sleep(deadline) {
            return members.scan();
        }
    }
}

/// Sends SIGSTOP, so that no process forks between being found and being killed.
fn freeze(members: &mut Members) -> Result<(), Failure> {
    let mut held = Vec::new();
    for _ in 0..MAX_FREEZE_ROUNDS {
        let mut new = members.scan()?;
        new.retain(|pid| !held.contains(pid));
        if new.is_empty() {
            break;
        }
        signal(&new, Signal::SIGSTOP);
        held.extend(new);
    }
    Ok(())
}

/// Waits until all members have exited. Returns false at the deadline.
pub(crate) fn wait_until_gone(
    members: &mut Members,
    deadline: Deadline,
    collect: &mut dyn FnMut(),
) -> Result<bool, Failure> {
    let mut pause = Pause::new();
    loop {
        collect();
        if !members.follow()? && members.scan()?.is_empty() {
            return Ok(true);
        }
        if !pause.sleep(deadline) {
            return Ok(false);
        }
    }
}

pub(crate) const AFTER_FAILED_START: Duration = Duration::from_millis(500);
/// The share of the remaining time for a graceful stop. The rest is for SIGKILL.
const GRACEFUL_SHARE: f64 = 0.8;
/// How many rounds of SIGSTOP chase new forks. The next round of kills finds the rest.
const MAX_FREEZE_ROUNDS: usize = 5;
