//! Starts the server from the right files, or a replica without them if they are damaged.

use super::append_log::{self, Source};
use super::data_files::remove;
use super::private_server::PrivateServer;
use super::server::Server;
use super::stop::FINAL_POSITION;
use super::{data_directory, old_files};
use crate::contract::deadline::{Deadline, PROBE_TIMEOUT};
use crate::contract::{Failure, Outcome};
use crate::replicated::{Database, QueryError, create_parent};
use crate::supervised::answering_server::ServerProcesses;
use crate::supervised::{Program, Readiness, start};

/// Nothing can listen at this port, and its address needs no name server.
const NOBODY: [&str; 2] = ["127.0.0.1", "0"];
/// Makes a server start without data, and leave the files alone.
const WITHOUT_FILES: [&str; 6] =
    ["--appendonly", "no", "--appendfilename", "crm-no-log", "--dbfilename", "crm-no-snapshot"];

pub(super) fn launch(server: &Server<'_>) -> Outcome {
    let (call, instance, program) = (server.call, &server.instance, program(server)?);
    if server.process()?.is_some() {
        return start::start_serving(call, &program, server, &server.served());
    }
    FINAL_POSITION.clear(call);
    data_directory::prepare(server)?;
    for file in [&instance.socket, &instance.pid_file].into_iter().chain(&program.log_file) {
        create_parent(file, server.owner()?)?;
    }

    let source = server.with_files(|files| append_log::prepare(server, files))?;
    let Err(failure) = launch_from(server, source) else { return Ok(()) };
    if server.process()?.is_some() {
        return Err(failure);
    }
    // A server cannot open its log on a full disk.
    if source == Source::Log
        && server.with_files(|files| Ok(append_log::is_snapshot_complete(files)))?
        && launch_from(server, Source::Snapshot).is_ok()
    {
        return Ok(());
    }
    let needs_copy = call.context.other_primary().is_some() && is_damaged(server, source);
    if source == Source::NewLog {
        // An operator may repair or replace the snapshot.
        server.with_files(|files| remove(&files.log()))?;
    }
    if !needs_copy {
        return Err(failure);
    }
    call.channel.progress(format!("its files do not load, so it takes a new copy: {failure}"));
    server.with_files(|files| old_files::discard(call, files))?;
    launch_from(server, server.with_files(|files| append_log::prepare(server, files))?)
}

fn launch_from(server: &Server<'_>, source: Source) -> Outcome {
    let program = loading(server, source)?;
    // Redis replays a transaction with the rights of the default user, and skips it without them.
    let base = data_directory::base(&server.instance);
    if source == Source::Log
        && server.config.restricts_default_user(&base, server.owner().ok())
        && let Some(private) = PrivateServer::start(server, &program, &[])?
    {
        private.rewrite_log()?;
    }
    start::start_serving(server.call, &program, server, &server.served())
}

/// Whether a server starts without the files, but not with them.
fn is_damaged(server: &Server<'_>, source: Source) -> bool {
    let starts = |program: Result<Program, Failure>, arguments: &[&str]| {
        Some(PrivateServer::start(server, &program.ok()?, arguments).ok()?.is_some())
    };
    server.with_files(|files| Ok(!files.all().is_empty())).unwrap_or(false)
        && starts(program(server), &WITHOUT_FILES) == Some(true)
        && (source == Source::Fragments || starts(loading(server, source), &[]) == Some(false))
}

fn loading(server: &Server<'_>, source: Source) -> Result<Program, Failure> {
    let name = server.with_files(|files| Ok(files.log_name.clone()))?;
    let has_log = match source {
        Source::Log | Source::NewLog => "yes",
        Source::Snapshot => "no",
        Source::Fragments => {
            return Err(Failure::generic(format!(
                "{name}.manifest is missing in {}, so the server would start empty; restore that \
                 file, or remove the rest of the log",
                server.data_directory().display()
            )));
        }
    };
    let mut program = program(server)?;
    program.command.extend(["--appendonly", has_log, "--appendfilename", &name].map(String::from));
    Ok(program)
}

pub(super) fn program(server: &Server<'_>) -> Result<Program, Failure> {
    let instance = &server.instance;
    if !instance.config.is_file() {
        let config = instance.config.display();
        return Err(Failure::installed(format!("there is no {config}; correct `config`")));
    }

    let [config, socket, pid_file] =
        [&instance.config, &instance.socket, &instance.pid_file].map(|it| it.to_string_lossy());
    let command = [
        &[instance.program.as_str(), &config, "--daemonize", "no", "--supervised", "no"][..],
        &["--unixsocket", &socket, "--pidfile", &pid_file, "--replicaof"],
        &NOBODY,
    ];
    let mut program = Program::new(command.concat().into_iter().map(String::from).collect());
    program.user = Some(server.user.clone()?);
    let is_relative = server.config.directory().is_relative();
    let base = data_directory::base(instance);
    if is_relative || base.is_dir() {
        program.directory = base;
    }
    // The server logs why it exits, so a failed start has to read that file.
    let log_file = server.config.path("logfile").filter(|it| !it.starts_with("/dev"));
    program.log_file = log_file.map(|it| server.data_directory().join(it));
    Ok(program)
}

impl Readiness for Server<'_> {
    /// Warnings have the same level as errors, so only the last entry counts.
    fn cause_of_exit(&self, output: &str) -> Option<String> {
        let (_, faulty_setting) = output.split_once(">>> ").unwrap_or_default();
        let last_entry =
            || Some(output.lines().rev().find_map(|it| it.split_once(" # "))?.1.to_owned());
        if faulty_setting.is_empty() {
            return last_entry();
        }
        // The line's value may be a password.
        let (line, why) = faulty_setting.split_once('\n')?;
        let name = line.trim_matches('\'').split_whitespace().next()?;
        Some(format!("`{name}`: {}", why.trim()))
    }

    fn check_ready(&self, _: &ServerProcesses<'_>, deadline: Deadline) -> Result<(), String> {
        match self.connect(deadline.at_most(PROBE_TIMEOUT)) {
            Ok((_, info)) if info.is_on("loading") => Err("it is loading its data".to_owned()),
            // The caller reports a refusal. Waiting would not end it.
            Ok(_) | Err(QueryError::Refused(_)) => Ok(()),
            Err(QueryError::Silent(why) | QueryError::Failed(why)) => Err(why),
        }
    }
}
