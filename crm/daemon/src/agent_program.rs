//! Finds the program that contains the built-in agents.
//!
//! A running daemon keeps using the agents that it started with, even after an upgrade has replaced
//! or removed their file. So it holds the file open, and executes it through `/proc/self`.

use crm_linux::child::is_executable;
use nix::fcntl::{FcntlArg, fcntl};
use std::fs::File;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;

/// Called by this name, this program acts as a built-in agent.
pub(crate) const AGENT_NAME: &str = "crm-agent";
/// Leads to the running program, even after its file has been replaced.
pub(crate) const THIS_PROGRAM: &str = "/proc/self/exe";
/// Where the package installs the agents.
const PACKAGED: &str = "/usr/bin/crm-agent";
/// A child replaces its descriptors 0 to 3 before it executes the program.
const LOWEST_DESCRIPTOR: i32 = 10;

/// Where the built-in agents are.
#[derive(Clone, Copy, Debug, Default)]
pub enum AgentProgram {
    /// In this program, which runs them when it is called as `crm-agent`.
    #[default]
    This,
    /// In the file `crm-agent` beside this program, or else in `/usr/bin`.
    Separate,
}

impl AgentProgram {
    /// A path below `/proc/self` that executes the agents for as long as this process runs.
    pub(crate) fn open(self) -> Result<PathBuf, String> {
        static OPENED: OnceLock<Result<PathBuf, String>> = OnceLock::new();
        match self {
            AgentProgram::This => Ok(THIS_PROGRAM.into()),
            AgentProgram::Separate => OPENED.get_or_init(open_separate).clone(),
        }
    }
}

fn open_separate() -> Result<PathBuf, String> {
    let own = std::env::current_exe().map_err(|error| format!("{THIS_PROGRAM}: {error}"))?;
    let beside = own.with_file_name(AGENT_NAME);
    let found = [&beside, Path::new(PACKAGED)].into_iter().find(|path| is_executable(path));
    let path = found.ok_or_else(|| {
        format!(
            "the program with the built-in agents is missing: neither {} nor {PACKAGED} is executable\n\
             hint: install the package again, or put a link named crm-agent to `crm` beside crmd",
            beside.display()
        )
    })?;
    // This descriptor is never closed.
    let number = File::open(path)
        .and_then(|file| Ok(fcntl(file, FcntlArg::F_DUPFD_CLOEXEC(LOWEST_DESCRIPTOR))?))
        .map_err(|error| format!("cannot open {}: {error}", path.display()))?;
    Ok(format!("/proc/self/fd/{number}").into())
}
