//! Starts a child for the daemon: without waiting for its `exec`, and inside its cgroup from the start.
//!
//! The standard library waits until the child has executed its program, which takes too long for the event loop on a busy
//! machine. And moving a process into a cgroup waits for all CPUs, about ten milliseconds, while creating it there does not.

mod vfork;

use crate::{check, is_shortage, pidfd, syscall};
use nix::fcntl::{FcntlArg, OFlag, fcntl};
use nix::libc;
use nix::sys::signal::{SigSet, SigmaskHow, Signal, kill, killpg, sigprocmask};
use nix::sys::wait::{Id, WaitPidFlag, WaitStatus, waitid, waitpid};
use nix::unistd::Pid;
use std::ffi::{CStr, CString};
use std::fs::File;
use std::io::{self, Read};
use std::os::fd::{AsFd, AsRawFd, BorrowedFd, FromRawFd, OwnedFd, RawFd};
use std::os::unix::process::ExitStatusExt;
use std::process::ExitStatus;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

/// What to start. Everything is allocated before the child is created.
#[derive(Debug)]
pub struct Spawn {
    /// A path with a slash. A script without a `#!` line is run by the shell.
    pub program: CString,
    /// Including `argv[0]`.
    pub arguments: Vec<CString>,
    /// The whole environment, as `NAME=VALUE`.
    pub environment: Vec<CString>,
    pub input: OwnedFd,
    /// Standard output and standard error.
    pub output: OwnedFd,
    /// Descriptor 3.
    pub channel: OwnedFd,
    /// The directory of its cgroup.
    pub cgroup: Option<File>,
    /// Real-time priority of the program, if that is permitted. Its children do not inherit it.
    pub priority: Option<i32>,
    /// Real-time priority of the thread that creates the child.
    pub thread_priority: Option<i32>,
}

/// Whether children are created inside their cgroup, or enter it afterwards. See [`probe_cgroup`].
static CLONES_INTO_CGROUP: AtomicBool = AtomicBool::new(true);

/// A child in a session of its own.
#[derive(Debug)]
pub struct Child {
    pub pid: i32,
    pidfd: OwnedFd,
    /// A pipe that receives `errno` if `exec` fails.
    problem: File,
}

/// What a child executes.
struct Image {
    program: CString,
    arguments: Vec<CString>,
    environment: Vec<CString>,
}

/// The descriptors of a child before its `exec`.
#[derive(Clone, Copy)]
struct Descriptors {
    input: RawFd,
    output: RawFd,
    channel: RawFd,
    problem: RawFd,
    cgroup: Option<RawFd>,
}

/// Flags of clone3(2).
const CLEAR_SIGHAND: u64 = 0x1_0000_0000;
const INTO_CGROUP: u64 = 0x2_0000_0000;
const WITH_PIDFD: u64 = libc::CLONE_PIDFD as u64;
/// Temporary descriptors get this number or a higher one, so that setting up 0 to 3 does not overwrite them.
const ABOVE: RawFd = 10;

impl Spawn {
    /// Starts the child. A failed `exec` shows only after its exit, in [`Child::problem`].
    ///
    /// # Errors
    /// There is no free process or descriptor. If the error has an OS error number, no child has run.
    pub fn start(self) -> io::Result<Child> {
        let (problem, their_problem) = nix::unistd::pipe2(OFlag::O_CLOEXEC | OFlag::O_NONBLOCK)?;
        let (input, output) = (above(&self.input)?, above(&self.output)?);
        let (channel, their_problem) = (above(&self.channel)?, above(&their_problem)?);
        let cgroup = self.cgroup.as_ref().map(above).transpose()?;
        let fds = Descriptors {
            input: input.as_raw_fd(),
            output: output.as_raw_fd(),
            channel: channel.as_raw_fd(),
            problem: their_problem.as_raw_fd(),
            cgroup: cgroup.as_ref().map(AsRawFd::as_raw_fd),
        };
        let Spawn { program, arguments, environment, priority, thread_priority, .. } = self;
        let image = Arc::new(Image { program, arguments, environment });
        // fork(2) returns no pidfd, so a descriptor is reserved for it.
        let reserved = above(&problem)?;
        let before = block_signals()?;
        let into_cgroup = cgroup.is_none() || CLONES_INTO_CGROUP.load(Ordering::Relaxed);
        let cloned = match vfork::start(image.clone(), fds, into_cgroup, priority, thread_priority)
        {
            Err(error) if !is_shortage(&error) => start_by_fork(&image, fds, into_cgroup, priority),
            started => started.map(|(pid, pidfd)| (pid, Some(pidfd))),
        };
        // This cannot fail. And a child that has started must not be reported as an error.
        let _ = sigprocmask(SigmaskHow::SIG_SETMASK, Some(&before), None);
        let (pid, pidfd) = cloned?;
        drop(reserved);
        let pidfd = pidfd.map_or_else(|| late_pidfd(pid), Ok)?;
        Ok(Child { pid, pidfd, problem: File::from(problem) })
    }
}

/// The fallback where the child cannot share the daemon's memory. The caller has blocked all signals.
fn start_by_fork(
    image: &Image,
    fds: Descriptors,
    into_cgroup: bool,
    priority: Option<i32>,
) -> io::Result<(i32, Option<OwnedFd>)> {
    let (arguments, environment) = (pointers(&image.arguments), pointers(&image.environment));
    let cloned = clone_into(fds.cgroup.filter(|_| into_cgroup));
    let in_cgroup = into_cgroup && cloned.is_ok();
    let cloned = match cloned {
        // The kernel lacks clone3 or refuses it, so the child enters its cgroup by itself.
        // SAFETY: the child makes only async-signal-safe calls until it executes or exits.
        Err(error) if !is_shortage(&error) => {
            let pid = unsafe { libc::fork() };
            check(pid).map(|()| (pid, None))
        }
        cloned => cloned,
    };
    if let Ok((0, _)) = cloned {
        exec_in_child(&image.program, &arguments, &environment, &fds, in_cgroup);
    }
    if let (Ok((pid, _)), Some(priority)) = (&cloned, priority) {
        // The parent does this, because on a busy machine the child would wait for a CPU first.
        let _ = syscall::round_robin(*pid, priority);
    }
    cloned
}

impl Child {
    /// Reaps the child if it has exited. A further call is then an error.
    pub fn try_wait(&self) -> io::Result<Option<ExitStatus>> {
        let flags = WaitPidFlag::WEXITED | WaitPidFlag::WNOHANG;
        Ok(match waitid(Id::PIDFd(self.pidfd.as_fd()), flags)? {
            WaitStatus::Exited(_, code) => Some(ExitStatus::from_raw((code & 0xff) << 8)),
            WaitStatus::Signaled(_, signal, _) => Some(ExitStatus::from_raw(signal as i32)),
            _ => None,
        })
    }

    /// Why `exec` failed, if it did.
    pub fn problem(&self) -> Option<io::Error> {
        let mut number = [0; 4];
        match (&self.problem).read(&mut number) {
            Ok(4) => Some(io::Error::from_raw_os_error(i32::from_ne_bytes(number))),
            _ => None,
        }
    }

    /// Sends SIGTERM to the child's process group, or to the child alone if it does not lead a
    /// group yet. The child must not have been reaped.
    pub fn ask_to_end(&self) {
        let pid = Pid::from_raw(self.pid);
        if killpg(pid, Signal::SIGTERM).is_err() {
            let _ = kill(pid, Signal::SIGTERM);
        }
    }

    /// Kills the child and its process group. It must not have been reaped.
    pub fn kill_session(&self) {
        let _ = killpg(Pid::from_raw(self.pid), Signal::SIGKILL);
        self.kill();
    }

    /// Kills only this process.
    pub fn kill(&self) {
        let _ = pidfd::kill(&self.pidfd);
    }

    /// A descriptor that becomes readable when the child exits.
    pub fn end(&self) -> io::Result<OwnedFd> {
        self.pidfd.try_clone()
    }
}

/// Opens the pidfd of a forked child. If that fails, the child is killed and later reaped as an orphan; waiting here could
/// block the event loop. The error has no OS error number, so that the caller does not retry: the child has already run.
fn late_pidfd(pid: i32) -> io::Result<OwnedFd> {
    pidfd::open(pid).map_err(|error| {
        let pid = Pid::from_raw(pid);
        let _ = killpg(pid, Signal::SIGKILL);
        let _ = kill(pid, Signal::SIGKILL);
        io::Error::other(format!("it was killed because its exit cannot be watched: {error}"))
    })
}

/// Duplicates a descriptor to [`ABOVE`] or higher.
fn above(file: &impl AsFd) -> io::Result<OwnedFd> {
    let file: BorrowedFd<'_> = file.as_fd();
    let number = fcntl(file, FcntlArg::F_DUPFD_CLOEXEC(ABOVE))?;
    // SAFETY: the kernel has just returned this descriptor, so nothing else owns it.
    Ok(unsafe { OwnedFd::from_raw_fd(number) })
}

fn pointers(texts: &[CString]) -> Vec<*const libc::c_char> {
    texts.iter().map(|text| text.as_ptr()).chain([std::ptr::null()]).collect()
}

/// Blocks every signal, so that no handler of this process runs in the child. Returns the previous mask.
fn block_signals() -> io::Result<SigSet> {
    let mut before = SigSet::empty();
    sigprocmask(SigmaskHow::SIG_SETMASK, Some(&SigSet::all()), Some(&mut before))?;
    Ok(before)
}

/// Like fork(2), but creates the child inside the cgroup and also returns its pidfd.
fn clone_into(cgroup: Option<RawFd>) -> io::Result<(i32, Option<OwnedFd>)> {
    let mut pidfd: RawFd = -1;
    // SAFETY: zero is a valid value of each field.
    let mut arguments: libc::clone_args = unsafe { std::mem::zeroed() };
    arguments.flags = CLEAR_SIGHAND | WITH_PIDFD;
    arguments.pidfd = (&raw mut pidfd).expose_provenance() as u64;
    arguments.exit_signal = libc::SIGCHLD as u64;
    if let Some(cgroup) = cgroup {
        arguments.flags |= INTO_CGROUP;
        arguments.cgroup = u64::try_from(cgroup).map_err(io::Error::other)?;
    }
    // SAFETY: without CLONE_VM the child has a copy of everything, as after fork(2); the structure, and the number that
    // the kernel writes, are valid for the call. The child makes only async-signal-safe calls until it executes.
    let pid = unsafe {
        libc::syscall(libc::SYS_clone3, &raw mut arguments, size_of::<libc::clone_args>())
    };
    check(pid)?;
    // SAFETY: the kernel has just returned this descriptor to the parent, so nothing else owns it.
    let pidfd = (pid > 0).then(|| unsafe { OwnedFd::from_raw_fd(pidfd) });
    Ok((i32::try_from(pid).map_err(io::Error::other)?, pidfd))
}

/// Tests whether a child that is created inside this cgroup survives. If not, later children enter their cgroups themselves.
///
/// Once the cgroup of this process has been killed as a whole (`cgroup.kill`, as by `systemctl kill -s KILL`) and is used
/// again, Linux 6.18 kills every child that is cloned from it into a newer cgroup below.
pub fn probe_cgroup(cgroup: &File) -> io::Result<()> {
    let before = block_signals()?;
    let cloned = clone_into(Some(cgroup.as_raw_fd()));
    if let Ok((0, _)) = cloned {
        // SAFETY: ends this process without running anything of the parent's.
        unsafe { libc::_exit(0) }
    }
    let _ = sigprocmask(SigmaskHow::SIG_SETMASK, Some(&before), None);
    let (pid, _pidfd) = cloned?;
    let survived = matches!(waitpid(Pid::from_raw(pid), None)?, WaitStatus::Exited(..));
    CLONES_INTO_CGROUP.store(survived, Ordering::Relaxed);
    Ok(())
}

/// Runs in the child. It neither allocates nor locks, and makes only async-signal-safe calls.
fn exec_in_child(
    program: &CStr,
    arguments: &[*const libc::c_char],
    environment: &[*const libc::c_char],
    fds: &Descriptors,
    in_cgroup: bool,
) -> ! {
    let failed = prepare(fds, in_cgroup).err();
    if failed.is_none() {
        // SAFETY: both lists end with a null pointer and point to texts that live on. It returns
        // only if it fails.
        unsafe { libc::execvpe(program.as_ptr(), arguments.as_ptr(), environment.as_ptr()) };
    }
    let failed = failed.unwrap_or_else(io::Error::last_os_error);
    let number = failed.raw_os_error().unwrap_or(libc::EIO).to_ne_bytes();
    write(fds.problem, &number);
    // SAFETY: ends this process without running anything of the parent's.
    unsafe { libc::_exit(127) }
}

fn prepare(fds: &Descriptors, in_cgroup: bool) -> io::Result<()> {
    if !in_cgroup && let Some(cgroup) = fds.cgroup {
        // Before it can fork, so that no descendant stays outside.
        enter(cgroup)?;
    }
    nix::unistd::setsid()?;
    keep_highest_priority();
    for (from, to) in [(fds.input, 0), (fds.output, 1), (fds.output, 2), (fds.channel, 3)] {
        // SAFETY: duplicates open descriptors, which all have numbers above 3.
        check(unsafe { libc::dup2(from, to) })?;
    }
    // SAFETY: the path ends with a zero byte.
    check(unsafe { libc::chdir(c"/".as_ptr()) })?;
    // Children must not inherit the daemon's protection from the OOM killer.
    write_setting(c"/proc/self/oom_score_adj", b"0");
    // The agent must not get what the daemon inherited. Old kernels refuse this, but the descriptors that the daemon opened
    // are all close-on-exec anyway.
    let _ = syscall::close_others_on_exec(4);
    syscall::reset_signals()
}

/// Moves this process into the cgroup of a directory.
fn enter(cgroup: RawFd) -> io::Result<()> {
    let flags = libc::O_WRONLY | libc::O_CLOEXEC;
    // SAFETY: the name ends with a zero byte; openat(2) and close(2) are async-signal-safe.
    let file = unsafe { libc::openat(cgroup, c"cgroup.procs".as_ptr(), flags) };
    check(file)?;
    check(write(file, b"0") as i64)?;
    // SAFETY: opened above, closed once.
    unsafe { libc::close(file) };
    Ok(())
}

/// The parent may have called [`syscall::highest_ordinary_priority`] before this child had its own session.
fn keep_highest_priority() {
    // SAFETY: the call takes only numbers.
    if unsafe { libc::getpriority(libc::PRIO_PROCESS, 0) } == -20 {
        write_setting(c"/proc/self/autogroup", b"-20");
    }
}

/// Writes to a file in /proc. Errors do not matter.
fn write_setting(path: &CStr, value: &[u8]) {
    // SAFETY: the path ends with a zero byte; open(2) and close(2) are async-signal-safe.
    let file = unsafe { libc::open(path.as_ptr(), libc::O_WRONLY | libc::O_CLOEXEC) };
    if file >= 0 {
        write(file, value);
        // SAFETY: opened above, closed once.
        unsafe { libc::close(file) };
    }
}

fn write(file: RawFd, bytes: &[u8]) -> isize {
    // SAFETY: the slice is valid for its length; write(2) is async-signal-safe.
    unsafe { libc::write(file, bytes.as_ptr().cast(), bytes.len()) }
}

#[cfg(test)]
mod tests;
