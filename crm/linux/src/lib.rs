//! The Linux interfaces that the daemon, the agents and the command line share.
//!
//! All `unsafe` code of the product is in [`syscall`], [`spawn`] and [`pidfd`].

// No panic on any input.
#![cfg_attr(not(test), warn(clippy::unwrap_used, clippy::expect_used, clippy::panic))]

pub mod cgroup;
pub mod child;
pub mod deadline;
pub mod distribution;
pub mod durable;
pub mod error_line;
pub mod interactive_child;
pub mod interfaces;
pub mod kernel;
pub mod mountinfo;
#[allow(unsafe_code)]
pub mod pidfd;
pub mod procfs;
pub mod sock_diag;
#[allow(unsafe_code)]
pub mod spawn;
#[allow(unsafe_code)]
pub mod syscall;
#[doc(hidden)]
pub mod testing;

use nix::libc;
use std::io;

/// True if the machine or this process is out of processes, memory or descriptors. A later attempt may succeed.
pub fn is_shortage(error: &io::Error) -> bool {
    let temporary = [libc::EAGAIN, libc::ENOMEM, libc::EMFILE, libc::ENFILE];
    error.raw_os_error().is_some_and(|number| temporary.contains(&number))
}

/// Turns the negative result of a system call into the error in `errno`.
fn check(result: impl Into<i64>) -> io::Result<()> {
    if result.into() < 0 { Err(io::Error::last_os_error()) } else { Ok(()) }
}
