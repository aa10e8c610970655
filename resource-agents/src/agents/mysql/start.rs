//! Start: check the data directory, start the server, and wait until it answers.

use std::fs;
use std::path::{Path, PathBuf};

use super::client::{self, Answer};
use super::{Instance, datadir, stale_files};
use crate::contract::deadline::{Deadline, PROBE_TIMEOUT};
use crate::contract::{Call, Failure, Outcome};
use crate::supervised::answering_server::ServerProcesses;
use crate::supervised::record::Record;
use crate::supervised::user::User;
use crate::supervised::{Program, Readiness, ready_marker, start};

pub(super) fn start(call: &Call, instance: &Instance) -> Outcome {
    datadir::check(instance)?;
    let (served, ready) = (instance.served(), QueryReadiness { instance });
    let runs = Record::load(&call.context)?.is_some_and(|record| record.main_is_alive());
    match served.server()? {
        Some(server) if !runs => {
            served.adopt(call, server, &ready)?;
            ready_marker::mark_ready(call, server.pid);
            return Ok(());
        }
        _ => {}
    }
    if !runs {
        stale_files::remove(instance, call.context.deadline)?;
    }
    start::start(call, &program(instance)?, &ready)
        .map_err(|failure| instance.check_confinement().err().unwrap_or(failure))?;
    if let Some(record) = Record::load(&call.context)? {
        ready_marker::mark_ready(call, record.pid);
    }
    Ok(())
}

fn program(instance: &Instance) -> Result<Program, Failure> {
    let path = |option: &str, path: &Path| format!("{option}={}", path.display());
    let mut command = vec![instance.program()?.display().to_string()];
    // The option for the defaults file must be the first argument.
    if let Some(config) = &instance.config {
        if !config.is_file() {
            return Err(Failure::installed(format!(
                "expected the option file {}, found none",
                config.display()
            )));
        }
        command.push(path("--defaults-file", config));
    }
    command.push(path("--datadir", &instance.datadir));
    command.push(path("--socket", &instance.socket));
    command.push(path("--pid-file", &instance.pid_file));
    command.push(format!("--user={}", instance.user));
    if let Some(port) = instance.port {
        command.push(format!("--port={port}"));
    }
    if let Some(address) = &instance.bind_address {
        command.push(format!("--bind-address={address}"));
    }
    command.extend(instance.options.iter().cloned());
    let mut program = Program::new(command);
    program.log_file.clone_from(&instance.log_file);
    program.becomes = Some(User::find(&instance.user)?);
    Ok(program)
}

/// The server is ready when it answers a query and reports this data directory.
struct QueryReadiness<'a> {
    instance: &'a Instance,
}

impl Readiness for QueryReadiness<'_> {
    fn check_ready(&self, asked: &ServerProcesses<'_>, deadline: Deadline) -> Result<(), String> {
        match client::ask(self.instance, asked, deadline.at_most(PROBE_TIMEOUT)) {
            Answer::Serves(found, _) if is_same(&found, &self.instance.datadir) => Ok(()),
            Answer::Serves(found, _) => Err(other(&found)),
            // Recovery is complete if it handles logins, even if it refuses ours.
            Answer::LoginRefused(_) => Ok(()),
            Answer::NotListening(text) | Answer::Hangs(text) | Answer::Failed(text) => Err(text),
        }
    }
}

/// The message for a socket on which another instance answers.
pub(super) fn other(found: &Path) -> String {
    format!("the server at its socket serves {}", found.display())
}

pub(super) fn is_same(left: &Path, right: &Path) -> bool {
    let whole = |path: &Path| -> PathBuf { fs::canonicalize(path).unwrap_or_else(|_| path.into()) };
    whole(left) == whole(right)
}
