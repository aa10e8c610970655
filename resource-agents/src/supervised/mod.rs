//! Supervises a long-running program: starts it detached in its own session, records its pid and
//! start time, and stops it with all its descendants.
//!
//! Used by `process` and by the agents of servers that stay in the foreground.

pub(crate) mod answering_server;
pub(crate) mod cgroup;
mod delegated_server;
pub(crate) mod descendants;
pub(crate) mod environment;
pub(crate) mod environment_marker;
pub(crate) mod http_probe;
pub(crate) mod listener;
pub(crate) mod open_handles;
pub(crate) mod other_resources;
pub(crate) mod output;
mod outside_supervisor;
pub(crate) mod reachability;
pub(crate) mod ready_marker;
pub(crate) mod record;
pub(crate) mod server_identity;
pub(crate) mod stale_sockets;
pub(crate) mod start;
pub(crate) mod status;
pub(crate) mod stop;
pub(crate) mod untrusted_paths;
pub(crate) mod user;

use std::path::PathBuf;
use std::time::Duration;

use nix::sys::signal::Signal;

use self::answering_server::ServerProcesses;
use crate::contract::Failure;
use crate::contract::deadline::Deadline;
use crate::shared::child;
use crate::shared::syscall::Credentials;

/// The program to run.
#[derive(Debug)]
pub(crate) struct Program {
    /// Program and arguments; never empty.
    pub(crate) command: Vec<String>,
    pub(crate) user: Option<user::User>,
    /// The user that the program switches to by itself if it is started as root.
    pub(crate) becomes: Option<user::User>,
    pub(crate) directory: PathBuf,
    pub(crate) environment: Vec<(String, String)>,
    pub(crate) stop_signal: Signal,
    /// Where a command that goes to the background writes its pid.
    pub(crate) pid_file: Option<PathBuf>,
    pub(crate) log_file: Option<PathBuf>,
}

/// Decides when a program counts as started.
pub(crate) trait Readiness {
    /// How long the program must stay alive, if there is no other readiness check.
    fn settle(&self) -> Option<Duration> {
        None
    }

    /// The `HOST:PORT` that it will listen on, if known. It must be free before the start.
    fn address(&self) -> Option<&str> {
        None
    }

    /// Why the program has exited, if the last lines of its output show that in its own format.
    fn cause_of_exit(&self, _output: &str) -> Option<String> {
        None
    }

    /// Checks once whether the server is ready. The error says what is still missing. A reply from
    /// another server does not count.
    fn check_ready(&self, server: &ServerProcesses<'_>, deadline: Deadline) -> Result<(), String>;
}

impl Program {
    /// A command that runs as the daemon's user and stays in the foreground.
    pub(crate) fn new(command: Vec<String>) -> Program {
        Program {
            command,
            user: None,
            becomes: None,
            directory: PathBuf::from("/"),
            environment: Vec::new(),
            stop_signal: Signal::SIGTERM,
            pid_file: None,
            log_file: None,
        }
    }

    /// The user who can write to the directories of the program's files.
    pub(crate) fn owner(&self) -> Option<&Credentials> {
        self.user.as_ref().or(self.becomes.as_ref()).map(|user| &user.credentials)
    }

    pub(crate) fn find(&self) -> Result<PathBuf, Failure> {
        let name = self.command.first().map_or("", String::as_str);
        let path = match name.contains('/') {
            true => Some(self.directory.join(name)).filter(|path| child::is_executable(path)),
            false => child::find_tool(name),
        };
        path.ok_or_else(|| {
            Failure::installed(format!("the program {name} was not found or is not executable"))
        })
    }
}
