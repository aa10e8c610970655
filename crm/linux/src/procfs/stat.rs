//! The fields of `/proc/PID/stat`, and the identity of a process.

use super::{names, nonblocking, read, retry_on_shortage};
use crate::pidfd;
use std::path::PathBuf;

/// `PF_EXITING` in the flags of a process.
const EXITING: u32 = 0x4;

/// A process at one moment.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Stat {
    pub pid: i32,
    /// Of the main thread: `R`, `S`, `D`, `Z`, ...
    pub state: char,
    pub parent: i32,
    pub group: i32,
    pub session: i32,
    /// The process has begun to exit. This can take long: the memory is released first, and the
    /// files later.
    pub exiting: bool,
    pub threads: i64,
    /// Clock ticks between the boot and its start.
    pub started: u64,
}

impl Stat {
    /// Parses the line. The program's name, in brackets, may contain anything, even `) R 1`.
    pub fn parse(line: &str) -> Option<Stat> {
        let (pid, rest) = line.split_once('(')?;
        let fields: Vec<&str> = rest.rsplit_once(')')?.1.split_ascii_whitespace().collect();
        // Numbered as in proc_pid_stat(5).
        let field = |number: usize| fields.get(number - 3);
        Some(Stat {
            pid: pid.trim().parse().ok()?,
            state: field(3)?.chars().next()?,
            parent: field(4)?.parse().ok()?,
            group: field(5)?.parse().ok()?,
            session: field(6)?.parse().ok()?,
            exiting: field(9)?.parse::<u32>().ok()? & EXITING != 0,
            threads: field(20)?.parse().ok()?,
            started: field(22)?.parse().ok()?,
        })
    }

    /// `None` if the process is gone or unreadable. To prove that it is gone, use [`Process::is_alive`].
    pub fn of(pid: i32) -> Option<Stat> {
        retry_on_shortage(|| nonblocking::stat(pid)).ok()?
    }

    /// True for a zombie, which holds nothing. While any of its threads is still exiting, its files and sockets are open.
    pub fn is_dead(&self) -> bool {
        self.main_thread_exited() && self.threads <= 1
    }

    pub fn main_thread_exited(&self) -> bool {
        matches!(self.state, 'Z' | 'X' | 'x')
    }

    /// The directory that shows its program, arguments and environment. Once the main thread has exited, only the
    /// directory of another thread does.
    pub fn directory(&self) -> PathBuf {
        let process = PathBuf::from(format!("/proc/{}", self.pid));
        if !self.main_thread_exited() || self.is_dead() {
            return process;
        }
        let runs = |thread: &PathBuf| {
            let stat = read(thread.join("stat")).ok().and_then(|line| Stat::parse(&line));
            stat.is_some_and(|stat| !stat.main_thread_exited())
        };
        let tasks = process.join("task");
        let threads = names(&tasks).unwrap_or_default();
        threads.into_iter().map(|name| tasks.join(name)).find(runs).unwrap_or(process)
    }
}

/// A pid and a start time. Together they identify a process, even after the pid has been reused.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Process {
    pub pid: i32,
    pub started: u64,
}

impl Process {
    /// False only if it has certainly exited. A process that cannot be read counts as alive.
    pub fn is_alive(self) -> bool {
        match retry_on_shortage(|| nonblocking::stat(self.pid)) {
            Ok(stat) => stat.is_some_and(|stat| stat.started == self.started && !stat.is_dead()),
            Err(_) => true,
        }
    }

    /// Kills this process, but never another one that has its pid by now. It does not block, and may fail silently.
    pub fn kill(self) {
        let Ok(pidfd) = pidfd::open(self.pid) else { return };
        if nonblocking::stat(self.pid).ok().flatten().map(Process::from) == Some(self) {
            let _ = pidfd::kill(&pidfd);
        }
    }
}

impl From<Stat> for Process {
    fn from(stat: Stat) -> Process {
        Process { pid: stat.pid, started: stat.started }
    }
}
