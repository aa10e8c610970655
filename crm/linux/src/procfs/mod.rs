//! Reads processes from `/proc`.
//!
//! "Cannot read `/proc`" must never look like "the process is gone". While the machine is out of descriptors or memory,
//! the functions here wait and retry; the timeout of the agent's call ends that wait. The daemon must not wait, and uses
//! [`nonblocking`].

pub mod nonblocking;
mod stat;
#[cfg(test)]
mod tests;

pub use stat::{Process, Stat};

use std::ffi::OsString;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{fmt, fs};

const RETRY_AFTER: Duration = Duration::from_millis(20);
/// How many processes a message names.
const MOST_NAMED: usize = 8;

/// A file of the kernel cannot be read, so what it would show is unknown.
#[derive(Debug)]
pub struct Unreadable {
    pub path: PathBuf,
    pub error: io::Error,
}

impl Unreadable {
    pub(crate) fn at(path: impl Into<PathBuf>) -> impl FnOnce(io::Error) -> Unreadable {
        |error| Unreadable { path: path.into(), error }
    }
}

impl fmt::Display for Unreadable {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "cannot read {}: {}", self.path.display(), self.error)
    }
}

/// Repeats `attempt` for as long as it fails for lack of descriptors or memory.
pub fn retry_on_shortage<T>(attempt: impl Fn() -> io::Result<T>) -> io::Result<T> {
    loop {
        match attempt() {
            // From a file, EAGAIN is an answer and no shortage.
            Err(error) if crate::is_shortage(&error) && error.kind() != ErrorKind::WouldBlock => {
                std::thread::sleep(RETRY_AFTER);
            }
            result => return result,
        }
    }
}

/// Reads a file of the kernel as text; invalid UTF-8 is replaced.
pub fn read(file: impl AsRef<Path>) -> io::Result<String> {
    retry_on_shortage(|| nonblocking::read(&file))
}

pub fn read_bytes(file: impl AsRef<Path>) -> io::Result<Vec<u8>> {
    retry_on_shortage(|| nonblocking::read_bytes(&file))
}

/// The target of a symbolic link.
pub fn link(path: impl AsRef<Path>) -> io::Result<PathBuf> {
    retry_on_shortage(|| fs::read_link(&path))
}

/// The entries of a directory.
pub fn names(directory: impl AsRef<Path>) -> io::Result<Vec<OsString>> {
    retry_on_shortage(|| fs::read_dir(&directory)?.map(|entry| Ok(entry?.file_name())).collect())
}

/// The entries that are directories, or of an unknown type, with their inodes.
pub fn directories(directory: &Path) -> io::Result<Vec<(OsString, u64)>> {
    retry_on_shortage(|| nonblocking::directories(directory))
}

/// A value that changes with each boot. Pids that were recorded under another one mean nothing.
pub fn boot_id() -> io::Result<String> {
    retry_on_shortage(nonblocking::boot_id)
}

/// Every process of this PID namespace, without threads.
pub fn pids() -> Result<Vec<i32>, Unreadable> {
    Ok(pids_and_inodes()?.into_iter().map(|(pid, _)| pid).collect())
}

fn pids_and_inodes() -> Result<Vec<(i32, u64)>, Unreadable> {
    retry_on_shortage(|| nonblocking::pids_in(Path::new("/proc"))).map_err(Unreadable::at("/proc"))
}

/// Every process that is not [dead](Stat::is_dead).
pub fn living() -> Result<Vec<Stat>, Unreadable> {
    living_except(|_, _| false)
}

/// Like [`living`], but omits the processes that `skip` recognises by the pid and the inode of
/// `/proc/PID`.
pub fn living_except(skip: impl Fn(i32, u64) -> bool) -> Result<Vec<Stat>, Unreadable> {
    let mut found = Vec::new();
    for (pid, _) in pids_and_inodes()?.into_iter().filter(|(pid, inode)| !skip(*pid, *inode)) {
        match retry_on_shortage(|| nonblocking::stat(pid)) {
            Ok(stat) => found.extend(stat.filter(|stat| !stat.is_dead())),
            // `hidepid` hides the processes of other users.
            Err(error) if error.kind() == ErrorKind::PermissionDenied => {}
            Err(error) => return Err(Unreadable::at(format!("/proc/{pid}/stat"))(error)),
        }
    }
    Ok(found)
}

/// The children of a single-threaded process. `None` if it has more threads, between which children can move during the
/// read, or if it cannot be read.
pub fn children(pid: i32) -> Option<Vec<i32>> {
    Stat::of(pid).filter(|stat| stat.threads == 1)?;
    retry_on_shortage(|| nonblocking::children(pid)).ok()
}

/// The parent of this process, its parent, and so on.
pub fn ancestors() -> Vec<i32> {
    let mut found = Vec::new();
    let mut next = nix::unistd::getppid().as_raw();
    while next > 0 && !found.contains(&next) {
        found.push(next);
        next = Stat::of(next).map_or(0, |stat| stat.parent);
    }
    found
}

/// The effective user of a process. The owner of `/proc/PID` is no substitute: it is root for a setuid program, such as
/// Oracle's.
pub fn effective_uid(pid: i32) -> Option<u32> {
    let text = read(format!("/proc/{pid}/status")).ok()?;
    let line = text.lines().find_map(|line| line.strip_prefix("Uid:"))?;
    line.split_ascii_whitespace().nth(1)?.parse().ok()
}

/// `PID (NAME)`, for messages.
pub fn describe(pid: i32) -> String {
    match read(format!("/proc/{pid}/comm")) {
        Ok(name) => format!("{pid} ({})", name.trim_end()),
        Err(_) => format!("{pid}"),
    }
}

/// Several processes for a message, the first few by name.
pub fn describe_all(pids: &[i32]) -> String {
    let mut names: Vec<String> = pids.iter().take(MOST_NAMED).map(|pid| describe(*pid)).collect();
    if pids.len() > MOST_NAMED {
        names.push(format!("{} more", pids.len() - MOST_NAMED));
    }
    names.join(", ")
}
