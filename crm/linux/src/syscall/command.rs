//! Sets up a child between `fork` and `exec`.

use super::{CHANNEL, Credentials, become_user};
use crate::check;
use nix::fcntl::{FcntlArg, FdFlag, OFlag, fcntl, open};
use nix::libc;
use nix::sys::stat::Mode;
use std::ffi::CStr;
use std::fs::File;
use std::io;
use std::os::fd::{AsRawFd, BorrowedFd, FromRawFd};
use std::os::unix::process::CommandExt;
use std::process::Command;

/// Takes descriptor 3, if the parent opened it for writing. Call this once, before any file is opened: that file would
/// otherwise get the number.
pub fn inherited_channel() -> Option<File> {
    // SAFETY: the descriptor is only asked for its flags, and EBADF is a valid answer.
    let borrowed = unsafe { BorrowedFd::borrow_raw(CHANNEL) };
    if fcntl(borrowed, FcntlArg::F_GETFL).ok()? & libc::O_ACCMODE == libc::O_RDONLY {
        return None;
    }
    // Programs that the agent starts must not keep the daemon's pipe open.
    fcntl(borrowed, FcntlArg::F_SETFD(FdFlag::FD_CLOEXEC)).ok()?;
    // SAFETY: it is open, and nothing else in this process owns it.
    Some(unsafe { File::from_raw_fd(CHANNEL) })
}

/// Passes `channel` to the command as descriptor 3. Some file of this process must have that number when the command is
/// spawned.
pub fn give_channel(command: &mut Command, channel: File) {
    // SAFETY: the closure makes one system call on plain numbers. It neither allocates nor locks.
    unsafe {
        command.pre_exec(move || match channel.as_raw_fd() {
            CHANNEL => check(libc::fcntl(CHANNEL, libc::F_SETFD, 0)),
            number => check(libc::dup2(number, CHANNEL)),
        })
    };
}

/// Makes `command` start in its own session as this user, with no blocked or ignored signals, and only its standard streams open.
pub fn set_apart(command: &mut Command, user: Option<Credentials>) {
    // SAFETY: the closure only makes system calls. It neither allocates nor locks.
    unsafe {
        command.pre_exec(|| {
            nix::unistd::setsid()?;
            reset_signals()?;
            close_others_on_exec(CHANNEL)
        })
    };
    if let Some(user) = user {
        become_user(command, user);
    }
}

/// Ignored and blocked signals survive `exec`, and a service would then ignore its stop signal. Rust ignores SIGPIPE, `nohup`
/// ignores SIGHUP, and a script's background job ignores SIGINT. This runs between `fork` and `exec`.
pub(crate) fn reset_signals() -> io::Result<()> {
    for signal in nix::sys::signal::Signal::iterator() {
        // SAFETY: installs no handler. It fails only for the two signals that cannot be ignored.
        unsafe { libc::signal(signal as libc::c_int, libc::SIG_DFL) };
    }
    Ok(nix::sys::signal::SigSet::empty().thread_set_mask()?)
}

/// Marks every descriptor from `first` on to be closed by `exec`. Until then the pipe for errors is still needed.
pub(crate) fn close_others_on_exec(first: i32) -> io::Result<()> {
    let (last, flags) = (libc::c_uint::MAX, libc::CLOSE_RANGE_CLOEXEC);
    // SAFETY: the call takes three numbers and closes nothing now.
    check(unsafe { libc::syscall(libc::SYS_close_range, first, last, flags) })
        .or_else(|_| mark_listed_descriptors(first))
}

/// The same for kernels before 5.11. It runs between `fork` and `exec`, so it neither allocates nor locks.
fn mark_listed_descriptors(first: i32) -> io::Result<()> {
    /// Offsets in `struct linux_dirent64`.
    const LENGTH: usize = 16;
    const NAME: usize = 19;
    let flags = OFlag::O_RDONLY | OFlag::O_DIRECTORY | OFlag::O_CLOEXEC;
    let directory = open(c"/proc/self/fd", flags, Mode::empty())?;
    let mut buffer = [0_u8; 1024];
    loop {
        let (fd, size) = (directory.as_raw_fd(), buffer.len());
        // SAFETY: the kernel writes at most `size` bytes into the buffer.
        let read = unsafe { libc::syscall(libc::SYS_getdents64, fd, buffer.as_mut_ptr(), size) };
        check(read)?;
        let mut entries = buffer.get(..read.unsigned_abs() as usize).unwrap_or_default();
        if entries.is_empty() {
            return Ok(());
        }
        while let Some(&[one, other]) = entries.get(LENGTH..LENGTH + 2) {
            let length = usize::from(u16::from_ne_bytes([one, other])).max(NAME);
            let name = entries.get(NAME..length).map(CStr::from_bytes_until_nul);
            let number = name.and_then(|name| name.ok()?.to_str().ok()?.parse::<i32>().ok());
            if let Some(number) = number.filter(|number| *number >= first) {
                // SAFETY: the call takes plain numbers and closes nothing now.
                unsafe { libc::fcntl(number, libc::F_SETFD, libc::FD_CLOEXEC) };
            }
            entries = entries.get(length..).unwrap_or_default();
        }
    }
}

/// Makes `command`, and only that, see another host name.
pub fn rename_host(command: &mut Command, name: &str) {
    let name = std::ffi::OsString::from(name);
    // SAFETY: the closure makes two system calls. It neither allocates nor locks.
    unsafe {
        command.pre_exec(move || {
            nix::sched::unshare(nix::sched::CloneFlags::CLONE_NEWUTS)?;
            Ok(nix::unistd::sethostname(&name)?)
        })
    };
}

/// Makes `command` enter a cgroup through its `cgroup.procs`. Call this before changing the command's user. If the kernel
/// refuses, the command runs anyway.
pub fn enter_cgroup(command: &mut Command, procs: File) {
    // SAFETY: the closure makes one system call. It neither allocates nor locks.
    unsafe {
        command.pre_exec(move || {
            let _ = nix::unistd::write(&procs, b"0");
            Ok(())
        })
    };
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn without_close_range_a_command_still_inherits_only_its_standard_streams() {
        // More than one buffer of directory entries. `dup` does not set close-on-exec.
        let inherit = || (0..100).try_for_each(|_| check(unsafe { libc::dup(0) }));
        let open_in_child = |mark: bool| {
            let mut command = Command::new("ls");
            command.arg("/proc/self/fd");
            // SAFETY: the closure only makes system calls.
            unsafe {
                command.pre_exec(move || {
                    inherit()?;
                    if mark { mark_listed_descriptors(CHANNEL) } else { Ok(()) }
                })
            };
            String::from_utf8_lossy(&command.output().expect("ls").stdout).lines().count()
        };
        assert!(open_in_child(false) > 100);
        assert_eq!(open_in_child(true), 4, "the three streams and the directory that ls reads");
    }
}
