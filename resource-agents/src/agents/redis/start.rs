//! Starts the server, and sets its data aside when an operator has asked for a new copy.

use std::fs;
use std::path::PathBuf;

use super::server::Server;
use super::stop::FINAL_POSITION;
use crate::contract::deadline::{Deadline, PROBE_TIMEOUT};
use crate::contract::{Failure, Outcome};
use crate::replicated::{Database, QueryError, as_owner, create_parent, unix_time};
use crate::supervised::answering_server::ServerProcesses;
use crate::supervised::{Program, Readiness, start};

/// Nothing can listen at this port, and its address needs no name server.
const NOBODY: [&str; 2] = ["127.0.0.1", "0"];

pub(super) fn launch(server: &Server<'_>) -> Outcome {
    let (instance, program) = (&server.instance, program(server)?);
    if server.process()?.is_none() {
        FINAL_POSITION.clear(server.call);
        for file in [&instance.socket, &instance.pid_file].into_iter().chain(&program.log_file) {
            create_parent(file, server.owner()?)?;
        }
    }
    start::start_serving(server.call, &program, server, &server.served())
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
    program.directory = server.run_directory().to_owned();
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

/// The last request for a new copy that was carried out.
pub(super) fn renewed(server: &Server<'_>) -> Option<String> {
    as_owner(server.owner().ok()?, || fs::read_to_string(renewed_file(server))).ok()
}

fn renewed_file(server: &Server<'_>) -> PathBuf {
    let name = format!("crm-renewed-{}", server.call.context.group);
    server.data_directory().join(name)
}

/// Without its files, the server takes a full copy from the primary.
pub(super) fn set_data_aside(server: &Server<'_>) -> Outcome {
    let request = server.call.context.roles.renew.as_ref();
    let Some(request) = request.filter(|it| renewed(server).as_ref() != Some(it)) else {
        return Ok(());
    };

    let directory = server.data_directory();
    let name = |key: &str, default: &str| server.config.path(key).unwrap_or(default.into());
    let (log, log_directory) =
        (name("appendfilename", "appendonly.aof"), name("appenddirname", "appendonlydir"));
    let mut files = vec![directory.join(name("dbfilename", "dump.rdb")), directory.join(&log)];
    let aside = directory.join(format!("crm-old-{}", unix_time().as_secs()));

    let moved = as_owner(server.owner()?, || {
        // Several instances may keep their logs in one directory.
        let logs = fs::read_dir(directory.join(log_directory)).into_iter().flatten().flatten();
        let prefix = format!("{}.", log.display());
        let own = logs.filter(|it| it.file_name().to_string_lossy().starts_with(&prefix));
        files.extend(own.map(|it| it.path()));

        for file in files.iter().filter(|it| it.exists()) {
            fs::create_dir_all(&aside)?;
            fs::rename(file, aside.join(file.file_name().unwrap_or_default()))?;
        }
        fs::write(renewed_file(server), request)
    });
    moved.map_err(|error| {
        Failure::system(format!("cannot move the data to {}", aside.display()), &error)
    })
}
