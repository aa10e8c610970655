//! Runs a program, or a system call that may block for ever, in a child process with a deadline.

use crate::deadline::{Deadline, Pause};
use crate::{pidfd, syscall};
use nix::fcntl::{FallocateFlags, fallocate};
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::sys::memfd::{MFdFlags, memfd_create};
use nix::sys::signal::{Signal, kill, killpg};
use nix::sys::wait::{WaitPidFlag, WaitStatus, waitpid};
use nix::unistd::Pid;
use std::ffi::OsStr;
use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::fs::{FileExt, PermissionsExt};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::Duration;

/// How long a killed child is waited for. One that hangs in the kernel is then left behind.
const AFTER_KILL: Duration = Duration::from_millis(200);
/// The longest sleep while a child runs.
const TICK: Duration = Duration::from_millis(100);
const TAIL_BYTES: u64 = 2048;
const TAIL_LINES: usize = 5;

/// How a program ended.
#[derive(Debug)]
pub struct Finished {
    /// `None` if a signal or the deadline ended it.
    pub code: Option<i32>,
    /// The end of its output.
    pub output: String,
    pub timed_out: bool,
}

impl Finished {
    fn new(status: Option<ExitStatus>, output: String) -> Finished {
        let code = status.and_then(|status| status.code());
        Finished { code, output, timed_out: status.is_none() }
    }

    pub fn succeeded(&self) -> bool {
        self.code == Some(0)
    }

    /// Summarises the exit and the output in one line. A long output is reduced to its first error,
    /// if there is any.
    pub fn summary(&self) -> String {
        let how = match (self.timed_out, self.code) {
            (true, _) => "did not end in time".to_owned(),
            (false, Some(code)) => format!("exit code {code}"),
            (false, None) => "ended by a signal".to_owned(),
        };
        match self.output.trim() {
            "" => how,
            output if output.lines().count() <= TAIL_LINES => {
                format!("{how}: {}", one_line(output))
            }
            output => format!("{how}: {}", cause(output)),
        }
    }
}

/// Runs a program in a new process group, which is killed at the deadline. Both output streams are collected as one.
pub fn run(command: &mut Command, deadline: Deadline) -> io::Result<Finished> {
    Ok(run_with_input(command.process_group(0), Stdio::null(), deadline, 0)?.0)
}

/// As [`run`], but also returns the first `most` bytes of the standard output.
pub fn run_for_output(
    command: &mut Command,
    deadline: Deadline,
    most: u64,
) -> io::Result<(Finished, String)> {
    let (stdout, stderr) = (unnamed_file()?, unnamed_file()?);
    command.stdin(Stdio::null()).stdout(stdout.try_clone()?).stderr(stderr.try_clone()?);
    let status = wait(command.process_group(0).spawn()?, deadline, || {
        discard_middle(&stdout, most);
        discard_middle(&stderr, 0);
    })?;
    let errors = tail(&stderr)?;
    let output = if errors.trim().is_empty() { tail(&stdout)? } else { errors };
    Ok((Finished::new(status, output), head(&stdout, most)?))
}

/// As [`run`] for a program that reads `input`. Also returns the first `most` bytes of its output. The caller must have
/// given the command its own session or process group.
pub fn run_with_input(
    command: &mut Command,
    input: impl Into<Stdio>,
    deadline: Deadline,
    most: u64,
) -> io::Result<(Finished, String)> {
    // A file, not a pipe: it needs no reader, and a daemon that the program leaves behind may keep it open.
    let output = unnamed_file()?;
    command.stdin(input).stdout(output.try_clone()?).stderr(output.try_clone()?);
    let status = wait(command.spawn()?, deadline, || discard_middle(&output, most))?;
    Ok((Finished::new(status, tail(&output)?), head(&output, most)?))
}

/// Waits for a child that leads a process group, and calls `tick` about ten times a second meanwhile. At the deadline it
/// kills the group and returns `None`.
pub fn wait(
    mut child: Child,
    deadline: Deadline,
    mut tick: impl FnMut(),
) -> io::Result<Option<ExitStatus>> {
    let mut exit = ExitWatch::new(child.id().cast_signed());
    loop {
        if let Some(status) = child.try_wait()? {
            return Ok(Some(status));
        }
        if !exit.sleep(deadline) {
            kill_group(&mut child);
            return Ok(None);
        }
        tick();
    }
}

/// Kills the process group that a running child leads, and reaps the child.
pub(crate) fn kill_group(child: &mut Child) {
    let _ = killpg(Pid::from_raw(child.id().cast_signed()), Signal::SIGKILL);
    reap_after_kill(|| !matches!(child.try_wait(), Ok(None)));
}

fn reap_after_kill(mut is_reaped: impl FnMut() -> bool) {
    let (deadline, mut pause) = (Deadline::after(AFTER_KILL), Pause::new());
    while !is_reaped() && pause.sleep(deadline) {}
}

/// Makes a system call that may block for ever, such as a mount, in a [forked](syscall::fork) child.
///
/// Returns `None` if it did not finish in time.
pub fn call(
    deadline: Deadline,
    work: impl FnOnce() -> io::Result<()>,
) -> io::Result<Option<io::Result<()>>> {
    let child = syscall::fork(|| match work() {
        Ok(()) => 0,
        Err(error) => error.raw_os_error().filter(|code| (1..=254).contains(code)).unwrap_or(255),
    })?;
    let status = || waitpid(child, Some(WaitPidFlag::WNOHANG));
    let mut exit = ExitWatch::new(child.as_raw());
    loop {
        return Ok(Some(match status()? {
            WaitStatus::Exited(_, 0) => Ok(()),
            WaitStatus::Exited(_, 255) => Err(io::Error::other("failed for an unnamed reason")),
            WaitStatus::Exited(_, code) => Err(io::Error::from_raw_os_error(code)),
            WaitStatus::Signaled(_, signal, _) => {
                Err(io::Error::other(format!("ended by {signal}")))
            }
            _ if exit.sleep(deadline) => continue,
            _ => {
                let _ = kill(child, Signal::SIGKILL);
                reap_after_kill(|| status() != Ok(WaitStatus::StillAlive));
                return Ok(None);
            }
        }));
    }
}

/// Wakes up when a process exits: by its pidfd or, before Linux 5.3, by polling.
pub struct ExitWatch {
    pidfd: Option<OwnedFd>,
    pause: Pause,
}

impl ExitWatch {
    /// The pid must not have been reused, so check afterwards that a process that is not a child is still alive.
    pub fn new(pid: i32) -> ExitWatch {
        ExitWatch { pidfd: pidfd::open(pid).ok(), pause: Pause::new() }
    }

    /// Sleeps until the process may have exited. Returns false if the deadline has passed.
    pub fn sleep(&mut self, deadline: Deadline) -> bool {
        let Some(pidfd) = self.pidfd.as_ref().filter(|_| !deadline.passed()) else {
            return self.pause.sleep(deadline);
        };
        let mut events = [PollFd::new(pidfd.as_fd(), PollFlags::POLLIN)];
        if poll(&mut events, poll_timeout(deadline.remaining().min(TICK))).is_err() {
            self.pidfd = None;
        }
        true
    }
}

/// Rounded up, so that the last millisecond is not spent in a busy loop.
pub(crate) fn poll_timeout(span: Duration) -> PollTimeout {
    PollTimeout::try_from(span + Duration::from_millis(1)).unwrap_or(PollTimeout::MAX)
}

/// Frees the memory between the first `keep` bytes and the tail, so that endless output cannot exhaust it.
fn discard_middle(file: &File, keep: u64) {
    let length = file.metadata().map_or(0, |meta| meta.len());
    let middle = length.saturating_sub(keep).saturating_sub(TAIL_BYTES);
    if middle > 0 {
        let punch = FallocateFlags::FALLOC_FL_PUNCH_HOLE | FallocateFlags::FALLOC_FL_KEEP_SIZE;
        let _ = fallocate(file, punch, keep.cast_signed(), middle.cast_signed());
    }
}

/// Searches `PATH` and the usual directories of system tools.
pub fn find_tool(name: impl AsRef<OsStr>) -> Option<PathBuf> {
    let path = std::env::var_os("PATH").unwrap_or_default();
    std::env::split_paths(&path)
        .chain(["/usr/sbin", "/sbin", "/usr/bin", "/bin", "/usr/local/sbin"].map(Into::into))
        .filter(|directory| directory.is_absolute())
        .map(|directory| directory.join(name.as_ref()))
        .find(|candidate| is_executable(candidate))
}

/// True for a regular file with any execute permission.
#[must_use]
pub fn is_executable(path: &Path) -> bool {
    path.metadata().is_ok_and(|meta| meta.is_file() && meta.permissions().mode() & 0o111 != 0)
}

/// The end of a file, as text. It does not move the offset, at which a child may still be writing.
pub fn tail(file: &File) -> io::Result<String> {
    let mut bytes = [0; TAIL_BYTES as usize];
    let count = file.read_at(&mut bytes, file.metadata()?.len().saturating_sub(TAIL_BYTES))?;
    Ok(String::from_utf8_lossy(&bytes[..count]).into_owned())
}

/// The first `most` bytes of a file, as text.
pub fn head(mut file: &File, most: u64) -> io::Result<String> {
    file.seek(SeekFrom::Start(0))?;
    let mut bytes = Vec::new();
    file.take(most).read_to_end(&mut bytes)?;
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}

/// The first error in a program's output, or else its last lines.
pub fn cause(output: &str) -> String {
    crate::error_line::first_error(output).unwrap_or_else(|| one_line(output))
}

/// The last lines of a text, joined into one.
pub fn one_line(text: &str) -> String {
    let text = crate::error_line::without_colours(text);
    let lines: Vec<&str> = text.lines().map(str::trim).filter(|line| !line.is_empty()).collect();
    lines[lines.len().saturating_sub(TAIL_LINES)..].join(" | ")
}

/// An empty anonymous file in memory.
pub fn unnamed_file() -> io::Result<File> {
    Ok(File::from(memfd_create(c"output", MFdFlags::MFD_CLOEXEC)?))
}

/// An anonymous file with this content, as the input of a child.
pub fn input_file(content: &str) -> io::Result<File> {
    let mut file = unnamed_file()?;
    file.write_all(content.as_bytes())?;
    file.rewind().map(|()| file)
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use std::os::unix::fs::MetadataExt;

    pub(crate) fn shell(script: &str) -> Command {
        let mut command = Command::new("/bin/sh");
        command.args(["-c", script]);
        command
    }

    pub(crate) fn soon() -> Deadline {
        Deadline::after(Duration::from_secs(20))
    }

    #[test]
    fn a_program_that_hangs_is_killed_with_its_children() {
        let deadline = Deadline::after(Duration::from_secs(3));
        let finished = run(&mut shell("echo $$; sleep 600 & sleep 600"), deadline).expect("run");
        assert!(finished.timed_out);
        let group: i32 = finished.output.trim().parse().expect("a pid");
        let (deadline, mut pause) = (soon(), Pause::new());
        while crate::procfs::living().expect("/proc").iter().any(|stat| stat.group == group) {
            assert!(pause.sleep(deadline), "children are left");
        }
    }

    #[test]
    fn an_exit_is_noticed_with_and_without_a_pidfd() {
        for has_pidfd in [true, false] {
            let mut child = shell("sleep 0.05").spawn().expect("child");
            let mut exit = ExitWatch::new(child.id().cast_signed());
            assert!(exit.pidfd.is_some() && !exit.sleep(Deadline::after(Duration::ZERO)));
            exit.pidfd.take_if(|_| !has_pidfd);
            let deadline = soon();
            while child.try_wait().expect("a child").is_none() {
                assert!(exit.sleep(deadline), "it does not end");
            }
        }
    }

    #[test]
    fn output_and_exit_code_are_reported() {
        let finished = run(&mut shell("echo one; echo two >&2; exit 4"), soon()).expect("run");
        assert_eq!(finished.summary(), "exit code 4: one | two");
    }

    #[test]
    fn of_long_output_only_the_head_and_the_tail_take_memory() {
        let mut command = shell("yes filler | head -c 1000000; sleep 0.3; echo end");
        let (finished, start) = run_for_output(&mut command, soon(), 9).expect("run");
        assert!(finished.output.ends_with("end\n") && !finished.output.contains('\0'));
        assert_eq!((start.as_str(), finished.output.len()), ("filler\nfi", TAIL_BYTES as usize));
        let file = input_file(&"x".repeat(16 << 20)).expect("a file");
        discard_middle(&file, 9);
        assert!(file.metadata().expect("its size").blocks() * 512 < 8 << 20);
    }
}
