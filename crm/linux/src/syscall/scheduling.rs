//! Scheduling priorities.

use crate::check;
use nix::libc;
use nix::unistd::{Pid, getsid};
use std::io;

/// Sets round-robin real-time scheduling for a single-threaded process, or with 0 for this thread. Children do not inherit
/// it.
pub fn round_robin(pid: i32, sched_priority: i32) -> io::Result<()> {
    let policy = libc::SCHED_RR | libc::SCHED_RESET_ON_FORK;
    // SAFETY: the structure is valid during the call.
    check(unsafe { libc::sched_setscheduler(pid, policy, &libc::sched_param { sched_priority }) })
}

/// Gives a single-threaded process the largest share of the CPU that ordinary scheduling has (nice -20). Children inherit it.
pub fn highest_ordinary_priority(pid: i32) -> io::Result<()> {
    // SAFETY: the call takes only numbers.
    check(unsafe { libc::setpriority(libc::PRIO_PROCESS, pid.cast_unsigned(), -20) })?;

    // With autogroups the kernel first divides the CPU between sessions, and a nice value counts only within one.
    // A child of `Spawn` that has no session yet will find its nice value, and set that of the session itself.
    if getsid(Some(Pid::from_raw(pid))) == Ok(Pid::from_raw(pid)) {
        let _ = std::fs::write(format!("/proc/{pid}/autogroup"), "-20");
    }
    Ok(())
}

/// Gives up this thread's real-time priority, if it has one.
pub fn ordinary_priority() {
    // Without privileges, a thread may not clear the flag.
    let policy = libc::SCHED_OTHER | libc::SCHED_RESET_ON_FORK;
    // SAFETY: the structure is valid during the call.
    unsafe { libc::sched_setscheduler(0, policy, &libc::sched_param { sched_priority: 0 }) };
}

/// Threads that `create` starts inherit the real-time priority of this thread, if it has one.
pub fn passing_on_priority<T>(create: impl FnOnce() -> T) -> T {
    let mut parameters = libc::sched_param { sched_priority: 0 };
    // SAFETY: the structure is valid during both calls. The second one rejects the priority 0 of an ordinary thread.
    let is_inherited = unsafe {
        libc::sched_getparam(0, &raw mut parameters) == 0
            && libc::sched_setscheduler(0, libc::SCHED_RR, &parameters) == 0
    };
    let created = create();
    if is_inherited {
        let _ = round_robin(0, parameters.sched_priority);
    }
    created
}
