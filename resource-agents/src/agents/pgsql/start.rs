//! Starts the server on its own data, and waits until it answers.

use super::data::datadir;
use super::data::side_directory::SideDirectory;
use super::queries::client::{Answer, Connection};
use super::queries::session::Session;
use super::replication::{restore_command, standby_name};
use super::server::launch::{self, Launch};
use super::server::pid_file::PidFile;
use super::server::process_titles::recovers;
use super::server::servers::{self, Found};
use super::server::{programs, server_log, settings};
use super::{Instance, managed_settings, rejoin, stop};
use crate::contract::deadline::{Deadline, PROBE_TIMEOUT};
use crate::contract::{Call, Failure, Outcome};
use crate::shared::procfs;
use crate::supervised::answering_server::ServerProcesses;
use crate::supervised::record::Record;
use crate::supervised::{Program, Readiness, ready_marker, stale_sockets, start};

pub(super) fn start(call: &Call, instance: &Instance) -> Outcome {
    SideDirectory::of(instance).finish_swap()?;
    datadir::place(instance)?;
    let (served, ready) = (instance.served(), Answers { call, instance });
    let mut found = servers::find(&served, call.context.deadline)?;
    if matches!(&found, Found::Server(server) if standby_name::is_outdated(call, instance, server.pid))
    {
        call.channel.progress("restarting the standby, which lacks its replication name");
        stop::stop(call, instance)?;
        found = Found::Nobody;
    }
    let session = |pid| Session::new(call, instance, pid, call.context.deadline.for_probe());
    if matches!(&found, Found::Server(server) if managed_settings::is_cured_by_restart(&session(server.pid)))
    {
        call.channel.progress(
            "restarting the standby, which cannot replay with lower limits than its primary",
        );
        stop::stop(call, instance)?;
        found = Found::Nobody;
    }
    let runs = Record::load(&call.context)?.is_some_and(|record| record.main_is_alive());
    match found {
        Found::Server(server) if !runs => {
            served.adopt(call, server, &ready)?;
            ready_marker::mark_ready(call, server.pid);
            return follows(call, instance, server.pid);
        }
        Found::Left(left) => return Err(servers::left(&left)),
        _ => {}
    }
    if !runs {
        server_log::keep_last_output(call);
        remove_stale_locks(instance)?;
        managed_settings::use_proven_settings(call, instance);
        rejoin::prepare(call, instance)?;
        datadir::check(instance)?;
    }
    let run = |more: &[String]| start::start(call, &program(call, instance, more)?, &ready);
    if runs { run(&[]) } else { managed_settings::start(call, instance, &run) }?;
    let Some(record) = Record::load(&call.context)? else { return Ok(()) };
    launch::protect_from_oom_killer(record.pid);
    ready_marker::mark_ready(call, record.pid);
    if !runs
        && call.context.roles.primary.is_some()
        && !managed_settings::is_applied(call, instance)
    {
        // Only a running server can validate `hba`. The status checks report the refused rules.
        managed_settings::apply(&session(record.pid));
    }
    follows(call, instance, record.pid)
}

/// Checks that the server has this node's current role. A server that was already running may have another one.
fn follows(call: &Call, instance: &Instance, pid: i32) -> Outcome {
    let node = &call.context.node;
    let Some(primary) = call.context.roles.primary.as_ref().filter(|name| *name != node) else {
        return Ok(());
    };
    let session = Session::new(call, instance, pid, call.context.deadline.for_probe());
    match session.answer(&["SELECT pg_is_in_recovery()"]) {
        Answer::Rows(answer) if answer == "t" => settings::follow_now(&session, primary),
        Answer::Rows(_) => Err(Failure::generic(format!(
            "expected a standby of {primary}, found a primary that runs already; stop it first, and a start makes it a \
             standby"
        ))),
        Answer::Refuses(why)
        | Answer::NotYet(why)
        | Answer::Silent(why)
        | Answer::Hangs(why)
        | Answer::Rejected(why)
        | Answer::Failed(why) => {
            Err(Failure::generic(format!("the server did not report its role: {why}")))
        }
    }
}

fn program(call: &Call, instance: &Instance, more: &[String]) -> Result<Program, Failure> {
    let (owner, launch) = (instance.owner()?, Launch::of(instance)?);
    let mut command = vec![programs::find(instance)?.join("postgres").display().to_string()];
    command.extend(launch.arguments.iter().cloned());
    // The last value of a setting wins, so these follow the operator's options.
    let guarded = restore_command::argument(instance, &launch.config);
    for setting in
        standby_name::arguments(call).into_iter().chain(guarded).chain(more.iter().cloned())
    {
        command.extend(["-c".to_owned(), setting]);
    }
    let mut program = Program::new(command);
    program.environment.extend(launch.environment());
    program.environment.extend(ignore_stale_pid(instance)?);
    program.log_file = server_log::choose(instance, &launch.config_file);
    launch.make_directories()?;
    program.user = Some(owner);
    Ok(program)
}

/// The server refuses to start if the pid in an old `postmaster.pid` belongs to any process of its user. We know that no
/// server runs here, so this variable makes it ignore that pid. It still checks for processes that
/// hold its shared memory, which it would not do if we removed the file.
pub(super) fn ignore_stale_pid(instance: &Instance) -> Result<Option<(String, String)>, Failure> {
    let left = PidFile::read(instance)?.filter(|file| procfs::Stat::of(file.pid).is_some());
    Ok(left.map(|file| ("PG_GRANDPARENT_PID".to_owned(), file.pid.to_string())))
}

/// Removes the lock files that a crash left behind. Call it only when no server works in the directory.
fn remove_stale_locks(instance: &Instance) -> Outcome {
    let owner = instance.owner()?.credentials;
    match PidFile::read(instance)? {
        Some(PidFile { socket: Some(socket), .. }) => stale_sockets::free_socket(&socket, &owner)?,
        Some(_) => {}
        // The server refuses to start over an empty or damaged file.
        None => stale_sockets::remove(&instance.datadir.join("postmaster.pid"), &owner)?,
    }
    stale_sockets::free_sockets_in(&instance.datadir, &owner)
}

/// The server is ready when it answers a query.
struct Answers<'a> {
    call: &'a Call,
    instance: &'a Instance,
}

impl Readiness for Answers<'_> {
    fn check_ready(&self, asked: &ServerProcesses<'_>, deadline: Deadline) -> Result<(), String> {
        let until = deadline.at_most(PROBE_TIMEOUT);
        match Connection::default().ask(self.instance, asked, &["SELECT 1"], until) {
            // A rejection also shows that the server is up.
            Answer::Rows(_) | Answer::Refuses(_) | Answer::Rejected(_) => Ok(()),
            Answer::NotYet(text) => match recovers(asked.main) {
                Some(segment) => {
                    let text = format!("it recovers, and has reached {segment}");
                    self.call.channel.progress(&text);
                    std::thread::sleep(POLL_INTERVAL.min(deadline.remaining()));
                    Err(format!(
                        "{text}; if it needs longer each time, raise `start` in its `timeouts`"
                    ))
                }
                None => Err(text),
            },
            Answer::Silent(text) | Answer::Hangs(text) | Answer::Failed(text) => Err(text),
        }
    }
}

/// A recovery takes seconds to hours.
const POLL_INTERVAL: std::time::Duration = std::time::Duration::from_millis(200);
