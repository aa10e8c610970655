//! Runs one action of any agent, with the contract's environment and a timeout, and captures
//! descriptor 3.

use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use super::{Agent, Options, side_effects};
use crate::contract::deadline::Deadline;
use crate::contract::{Exit, Line};
use crate::ocf;
use crate::shared::child::{self, Finished};
use crate::shared::syscall;

/// Calls the agent under test.
pub(super) struct Caller<'a> {
    agent: &'a Agent,
    options: &'a Options,
}

/// The result of one call.
pub(super) struct Reply {
    pub(super) finished: Finished,
    pub(super) stdout: String,
    /// The lines on descriptor 3 that could not be parsed.
    pub(super) bad_lines: Vec<String>,
    pub(super) took: Duration,
}

impl Reply {
    pub(super) fn exit(&self) -> Option<Exit> {
        self.finished.code.and_then(Exit::from_code)
    }
}

impl<'a> Caller<'a> {
    pub(super) fn new(agent: &'a Agent, options: &'a Options) -> Caller<'a> {
        Caller { agent, options }
    }

    pub(super) fn parameters(&self) -> &'a BTreeMap<String, String> {
        &self.options.parameters
    }

    /// Translates the name of an action into the one that this agent uses.
    pub(super) fn action_name(&self, action: &'a str) -> &'a str {
        match (self.agent, action) {
            (Agent::Ocf { .. }, "status") => "monitor",
            (Agent::Ocf { .. }, "validate") => "validate-all",
            _ => action,
        }
    }

    pub(super) fn state_dir(&self) -> &'a Path {
        &self.options.state_dir
    }

    pub(super) fn call(
        &self,
        action: &str,
        parameters: &BTreeMap<String, String>,
    ) -> io::Result<Reply> {
        self.call_as(INSTANCE, action, parameters, None)
    }

    /// Calls the agent as the resource `instance`. If `within` is set, kills it after that time,
    /// although the agent is given the normal timeout.
    pub(super) fn call_as(
        &self,
        instance: &str,
        action: &str,
        parameters: &BTreeMap<String, String>,
        within: Option<Duration>,
    ) -> io::Result<Reply> {
        // Occupy descriptor 3 if it is free, so that `spawn` does not use it for its own pipe.
        let _reserved = File::open("/dev/null")?;
        let mut lines = child::unnamed_file()?;
        let mut command = self.command(instance, parameters)?;
        command.arg(action);
        syscall::give_channel(&mut command, lines.try_clone()?);
        let began = Instant::now();
        let deadline = Deadline::after(within.unwrap_or(self.options.timeout));
        let (finished, stdout) =
            side_effects::reaping(|| child::run_for_output(&mut command, deadline, MAX_BYTES))?;
        let took = began.elapsed();
        Ok(Reply { finished, stdout, bad_lines: bad_lines(&mut lines)?, took })
    }

    fn command(
        &self,
        instance: &str,
        parameters: &BTreeMap<String, String>,
    ) -> io::Result<Command> {
        let timeout = u64::try_from(self.options.timeout.as_millis()).unwrap_or(u64::MAX);
        let (mut command, name) = match self.agent {
            Agent::Builtin { program, name } => {
                let mut command = Command::new(program);
                command.arg(name);
                (command, name.clone())
            }
            Agent::Executable(path) => {
                let name = path.file_name().unwrap_or_default().to_string_lossy().into_owned();
                (Command::new(path), name)
            }
            Agent::Ocf { root, provider, name } => {
                let root = root.to_string_lossy();
                let path = ocf::agent_path(&root, provider, name).ok_or_else(|| {
                    io::Error::new(
                        io::ErrorKind::InvalidInput,
                        format!("`ocf:{provider}:{name}` is not a valid agent name"),
                    )
                })?;
                let mut command = Command::new(path);
                let given = parameters.clone().into_iter().collect();
                command.envs(ocf::environment(&root, provider, name, instance, timeout, &given));
                (command, name.clone())
            }
        };
        if !matches!(self.agent, Agent::Ocf { .. }) {
            for (name, value) in parameters {
                command.env(format!("CRM_{}", name.to_ascii_uppercase()), value);
                command.env(format!("OCF_RESKEY_{name}"), value);
            }
        }
        command
            .env("CRM_GROUP", instance)
            .env("CRM_RESOURCE", name)
            .env("CRM_NODE", "localhost")
            .env("CRM_STATE_DIR", &self.options.state_dir)
            .env("CRM_TIMEOUT_MS", timeout.to_string());
        Ok(command)
    }
}

fn bad_lines(file: &mut File) -> io::Result<Vec<String>> {
    let text = child::head(file, MAX_BYTES)?;
    Ok(text.lines().filter(|line| Line::parse(line).is_none()).map(str::to_owned).collect())
}

pub(super) const INSTANCE: &str = "conformance";
const MAX_BYTES: u64 = 1024 * 1024;
