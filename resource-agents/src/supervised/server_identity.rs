//! Finds the server that uses a given data directory or configuration, however it was started: by
//! hand, by the distribution's unit, or by a start whose record was lost. Two servers on the same
//! data would corrupt it.

use std::ffi::OsString;
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use nix::sys::signal::Signal;

use super::answering_server::ServerProcesses;
use super::{Readiness, outside_supervisor, stop};
use crate::contract::deadline::{Deadline, Pause};
use crate::contract::{Call, Failure, Outcome, Watch};
use crate::shared::procfs::{self, Stat};
use crate::shared::tracked_processes::{Process, ProcessTracker, pids};

/// Data or a configuration that only one server may use.
pub(crate) struct ExclusiveData<'a> {
    /// A description of the data, which follows the word "serves" in messages.
    what: String,
    /// Tests that recognise a server, the cheapest first. The first one that finds a process decides.
    tests: Vec<Box<dyn Fn(&Stat) -> bool + 'a>>,
    main_only: bool,
}

impl<'a> ExclusiveData<'a> {
    /// `by` tests whether a process serves it.
    pub(crate) fn new(what: String, by: impl Fn(&Stat) -> bool + 'a) -> ExclusiveData<'a> {
        ExclusiveData { what, tests: vec![Box::new(by)], main_only: false }
    }

    /// Adds a test that is used only if the earlier ones find no process. It may be slow, and a tool
    /// that passes it beside a known server is not taken for a second server.
    pub(crate) fn or_else(mut self, by: impl Fn(&Stat) -> bool + 'a) -> ExclusiveData<'a> {
        self.tests.push(Box::new(by));
        self
    }

    /// Sends the stop signal only to the main process, which then stops its children. The same
    /// signal has another meaning for them.
    pub(crate) fn signal_main_process_only(mut self) -> ExclusiveData<'a> {
        self.main_only = true;
        self
    }

    /// All processes that serve it now.
    ///
    /// # Errors
    /// The processes cannot be listed.
    pub(crate) fn servers(&self) -> Result<Vec<Process>, Failure> {
        ProcessTracker::default().scan(|| self.find())
    }

    /// The server's main process, of which the others are children.
    ///
    /// # Errors
    /// The processes cannot be listed, or there are several servers.
    pub(crate) fn server(&self) -> Result<Option<Process>, Failure> {
        match top_level(&self.servers()?).as_slice() {
            [] => Ok(None),
            [server] => Ok(Some(*server)),
            several => Err(Failure::generic(format!(
                "expected one server at most that serves {}, found {}; stop them first",
                self.what,
                procfs::describe_all(&pids(several))
            ))),
        }
    }

    /// The processes that pass a test, and their descendants, which may have changed their titles.
    fn find(&self) -> Result<Vec<Process>, Failure> {
        let (mut found, mut others) = (Vec::new(), procfs::living()?);
        for test in &self.tests {
            if found.is_empty() {
                (found, others) = others.into_iter().partition(|stat| test(stat));
            }
        }
        loop {
            let (new, rest) = others
                .into_iter()
                .partition::<Vec<Stat>, _>(|it| found.iter().any(|stat| stat.pid == it.parent));
            others = rest;
            if new.is_empty() {
                return Ok(found.into_iter().map(Process::from).collect());
            }
            found.extend(new);
        }
    }

    /// Adopts a server that we did not start, once it is ready.
    pub(crate) fn adopt(&self, call: &Call, server: Process, ready: &dyn Readiness) -> Outcome {
        let pid = server.pid;
        call.channel.progress(format!("process {pid} serves {} already", self.what));
        let asked = ServerProcesses::new(pid, || self.servers().map(|found| pids(&found)));
        let mut pause = Pause::new();
        while let Err(missing) = ready.check_ready(&asked, call.context.deadline) {
            if !server.is_alive() {
                return Err(Failure::generic("the server that was already running has ended"));
            }
            if !pause.sleep(call.context.deadline) {
                return Err(Failure::generic(format!(
                    "process {pid}, which was not started by this agent, serves {} already, but: {missing}; \
                     stop it",
                    self.what
                )));
            }
        }
        call.channel.watch(Watch::Process(pid));
        Ok(())
    }

    /// Stops the server and any supervisor that would restart it. Succeeds once no server is left.
    pub(crate) fn end(&self, call: &Call, stop_signal: Signal, grace: Duration) -> Outcome {
        let deadline = call.context.deadline;
        for _ in 0..MAX_RESTARTS {
            let mut seen = ProcessTracker::default();
            let servers = seen.scan(|| self.find())?;
            if servers.is_empty() {
                return Ok(());
            }
            call.channel.progress(format!(
                "stopping a server that crm did not start, which serves {}: {}",
                self.what,
                procfs::describe_all(&pids(&servers))
            ));
            let grace_deadline = stop::grace_deadline(call, grace);
            outside_supervisor::end(call, &servers, grace_deadline)?;
            let asked = match self.main_only {
                true => top_level(seen.alive()),
                false => seen.alive().to_vec(),
            };
            stop::signal(&pids(&asked), stop_signal);
            stop::signal(&pids(seen.alive()), Signal::SIGCONT);
            if !wait(&mut seen, grace_deadline) {
                call.channel.progress("killing the processes that did not exit");
                stop::signal(&pids(seen.alive()), Signal::SIGKILL);
                wait(&mut seen, deadline);
            }
            let held = pids(seen.alive());
            if !held.is_empty() {
                let held = stop::cannot_be_killed(&held);
                return Err(Failure::generic(format!("{} is still served: {held}", self.what)));
            }
            self.wait_for_restart(deadline)?;
        }
        match self.servers()? {
            back if back.is_empty() => Ok(()),
            back => Err(self.restarted_error(&back)),
        }
    }

    /// Waits briefly, because an unknown supervisor may restart the server.
    fn wait_for_restart(&self, deadline: Deadline) -> Outcome {
        let until = deadline.at_most(RESTART_DELAY);
        let mut pause = Pause::slow();
        while self.find()?.is_empty() && pause.sleep(until) {}
        Ok(())
    }

    fn restarted_error(&self, back: &[Process]) -> Failure {
        let back = pids(back);
        let mut parents: Vec<i32> = back
            .iter()
            .filter_map(|pid| Some(Stat::of(*pid)?.parent))
            .filter(|parent| *parent > 1 && !back.contains(parent))
            .collect();
        parents.dedup();
        let who = match parents.as_slice() {
            [] => "an unknown supervisor".to_owned(),
            parents => procfs::describe_all(parents),
        };
        Failure::generic(format!(
            "{} is still served by {}: {who} starts it again whenever it ends; stop that first",
            self.what,
            procfs::describe_all(&back)
        ))
    }
}

/// Stops the processes that we started, and then any other server: it would keep the filesystem
/// busy. `served` is called in between, because it may look at running processes, or fail.
pub(crate) fn stop_all<'a>(
    call: &Call,
    grace: Duration,
    served: impl FnOnce() -> Result<ExclusiveData<'a>, Failure>,
) -> Outcome {
    stop::stop(call, Signal::SIGTERM, grace)?;
    served()?.end(call, Signal::SIGTERM, grace)
}

/// The processes whose parent is not in the list.
fn top_level(servers: &[Process]) -> Vec<Process> {
    let stats: Vec<Stat> = servers.iter().filter_map(|it| Stat::of(it.pid)).collect();
    let is_first = |stat: &&Stat| stats.iter().all(|other| other.pid != stat.parent);
    stats.iter().filter(is_first).map(|stat| Process::from(*stat)).collect()
}

fn wait(seen: &mut ProcessTracker, deadline: Deadline) -> bool {
    let mut pause = Pause::new();
    loop {
        if seen.alive().is_empty() {
            return true;
        }
        if !pause.sleep(deadline) {
            return false;
        }
    }
}

/// The file name of a process's executable, even if an upgrade has deleted the file.
pub(crate) fn program_of(stat: &Stat) -> Option<String> {
    let program = procfs::link(stat.directory().join("exe")).ok()?;
    let name = program.file_name()?.to_string_lossy().into_owned();
    Some(name.strip_suffix(" (deleted)").unwrap_or(&name).to_owned())
}

/// Whether a process runs one of these programs. A killed process that is still closing its files
/// has no executable any more, but still has a name.
pub(crate) fn runs_one_of<'a>(stat: &Stat, programs: impl IntoIterator<Item = &'a str>) -> bool {
    match program_of(stat) {
        Some(found) => programs.into_iter().any(|it| it == found),
        None => is_named(stat.pid, programs),
    }
}

/// Whether the kernel's name of a process, which is that of its main thread, is one of these.
pub(crate) fn is_named<'a>(pid: i32, names: impl IntoIterator<Item = &'a str>) -> bool {
    let is_it =
        |found: &str| names.into_iter().any(|it| it.get(..MAX_COMM_LENGTH).unwrap_or(it) == found);
    procfs::read(format!("/proc/{pid}/comm")).is_ok_and(|found| is_it(found.trim_end()))
}

/// The arguments of a process. `None` if it replaced them with a title such as `smbd: notifyd`.
pub(crate) fn arguments_of(stat: &Stat) -> Option<Vec<String>> {
    let line = procfs::read(stat.directory().join("cmdline")).unwrap_or_default();
    let words: Vec<String> = line.split_terminator('\0').map(str::to_owned).collect();
    words.first().is_some_and(|name| !name.contains(": ")).then_some(words)
}

/// The last value of an option, written as `-f VALUE`, `-fVALUE`, `--file VALUE` or `--file=VALUE`.
/// A name that ends in `=` is used as a plain prefix.
pub(crate) fn option<'a>(words: &'a [String], names: &[&str]) -> Option<&'a str> {
    let value = |(at, word): (usize, &'a String)| {
        names.iter().find_map(|name| match word.strip_prefix(name)? {
            "" => words.get(at + 1).map(String::as_str),
            rest if name.starts_with("--") && !name.ends_with('=') => rest.strip_prefix('='),
            rest => Some(rest),
        })
    };
    words.iter().enumerate().skip(1).filter_map(value).next_back()
}

/// A file or directory that can be recognised in the paths of other processes, which may have
/// another root or other mounts.
pub(crate) struct KnownPath {
    path: PathBuf,
    /// The file name after symbolic links are followed.
    name: Option<OsString>,
    number: Option<(u64, u64)>,
}

impl KnownPath {
    pub(crate) fn new(path: &Path) -> KnownPath {
        let name = path.canonicalize().ok().and_then(|real| Some(real.file_name()?.to_owned()));
        KnownPath { path: path.to_owned(), name, number: number(path) }
    }

    pub(crate) fn exists(&self) -> bool {
        self.number.is_some()
    }

    /// Whether this link in `/proc` leads to it. The name is compared first, so that files on other
    /// filesystems, which may hang, are not touched.
    pub(crate) fn is_target_of(&self, link: &Path) -> bool {
        self.exists()
            && procfs::link(link).is_ok_and(|target| target.file_name() == self.name.as_deref())
            && number(link) == self.number
    }

    /// Whether `path`, as the process sees it, refers to this file.
    pub(crate) fn is_named_by(&self, stat: &Stat, path: &Path) -> bool {
        self.is_same(stat, path).unwrap_or_else(|| {
            let root = stat.directory().join("root");
            path == self.path && number(&root) == number(Path::new("/"))
        })
    }

    /// Compares device and inode. `None` if the filesystem is no longer mounted for us or for the
    /// process, so that only the name can be compared.
    pub(crate) fn is_same(&self, stat: &Stat, path: &Path) -> Option<bool> {
        let root = stat.directory().join("root");
        Some(self.number? == number(&root.join(path.strip_prefix("/").unwrap_or(path)))?)
    }

    /// Whether this is the working directory of the process.
    pub(crate) fn is_cwd_of(&self, stat: &Stat) -> bool {
        let directory = stat.directory().join("cwd");
        let is_there = self.number.is_some() && number(&directory) == self.number;
        is_there
            || procfs::link(directory)
                .is_ok_and(|path| path == self.path && self.is_named_by(stat, &path))
    }
}

fn number(path: &Path) -> Option<(u64, u64)> {
    let found = procfs::retry_on_shortage(|| fs::metadata(path)).ok()?;
    Some((found.dev(), found.ino()))
}

/// `mysqld_safe` and most other supervisors restart a server after one second.
const RESTART_DELAY: Duration = Duration::from_secs(2);
/// The kernel truncates process names to this length.
const MAX_COMM_LENGTH: usize = 15;
const MAX_RESTARTS: usize = 3;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn options_are_read_in_every_form() {
        let of = |line: &str| {
            let words: Vec<String> = line.split(' ').map(str::to_owned).collect();
            option(&words, &["-f", "--file"]).map(str::to_owned)
        };
        for line in
            ["httpd -f a", "httpd -fa", "httpd --file a", "httpd --file=a", "httpd -f b -f a"]
        {
            assert_eq!(of(line).as_deref(), Some("a"), "{line}");
        }
        for line in ["-f a", "httpd", "httpd -k start", "httpd --files=a", "httpd -f"] {
            assert_eq!(of(line), None, "{line}");
        }
    }
}
