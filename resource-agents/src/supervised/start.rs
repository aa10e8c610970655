//! Start: run the command detached from the agent, record it, and wait until it is ready.

use std::fs::File;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::{Duration, Instant};

use nix::sys::signal::{Signal, killpg};
use nix::unistd::Pid;

use super::cgroup::{self, Cgroup, OwnCgroup};
use super::delegated_server::DelegatedServer;
use super::descendants::{Adopted, Members};
use super::record::{Record, this_boot};
use super::server_identity::ExclusiveData;
use super::{
    Program, Readiness, environment, environment_marker, listener, other_resources, output, stop,
    untrusted_paths,
};
use crate::contract::deadline::{Deadline, Pause};
use crate::contract::{Call, Failure, Outcome, Watch};
use crate::shared::procfs::{self, Stat};
use crate::shared::syscall::{self, Credentials};
use crate::shared::tracked_processes::Process;

/// Starts the program unless it already runs, and waits for readiness. A failed start kills the
/// processes that it created, and keeps the record of any survivors.
pub(crate) fn start(call: &Call, wanted: &Program, ready: &dyn Readiness) -> Outcome {
    if let Some(record) = Record::load(&call.context)? {
        if record.main_is_alive() {
            call.channel.progress(format!("it is already running as process {}", record.pid));
            return wait_and_watch(call, ready, &record);
        }
        let left = Members::of(&call.context, &record).scan()?;
        if !left.is_empty() {
            return Err(Failure::generic(format!(
                "an earlier run has left {} behind; stop it first",
                procfs::describe_all(&left)
            )));
        }
        other_resources::leave(&call.context);
    }
    let program = wanted.find()?;
    if let Some((address, listeners)) = ready.address().and_then(listener::first) {
        return Err(Failure::generic(format!(
            "{address} is already in use by {}; stop that, or give each server an address or port \
             of its own",
            listener::describe(&listeners)
        )));
    }
    if let Some(path) = &wanted.pid_file {
        // A stale pid must not be mistaken for the new one.
        untrusted_paths::remove(path, wanted.owner()).map_err(|error| {
            Failure::system(format!("cannot remove the old {}", path.display()), &error)
        })?;
    }
    let log = output::open(&call.context, wanted.log_file.as_deref(), wanted.owner())
        .map_err(|error| Failure::system("cannot open the output file", &error))?;
    let before = log.metadata().map(|meta| meta.len()).unwrap_or(0);

    // From here on, the command's orphans become our children, so we can find them.
    let adopted = Adopted::begin(&call.context)?;
    let mark = environment_marker::new(&call.context);
    let place = OwnCgroup::find(&call.context, &mark);
    let (cgroup, entrance) = place.map(|place| (place.cgroup, place.entrance)).unzip();
    let mut child = spawn(call, wanted, &program, &log, &mark, entrance.flatten())
        .inspect_err(|_| cgroup.iter().for_each(cgroup::release))?;
    let noted = record(&child, mark, cgroup.clone())
        .and_then(|record| record.store(&call.context).map(|()| record));
    let record = noted.inspect_err(|_| {
        // Kill the program, because it could not be found later without a record.
        if let Ok(group) = i32::try_from(child.id()) {
            let _ = killpg(Pid::from_raw(group), Signal::SIGKILL);
        }
        let _ = child.kill();
        let _ = child.wait();
        cgroup.iter().for_each(cgroup::release);
    })?;
    other_resources::enter(&call.context, &record);
    let mut members = Members::of(&call.context, &record).with_adopted(adopted);
    match await_ready(call, wanted, ready, &mut child, &members, || output::last_line(&log, before))
    {
        Ok(record) => {
            let answering = |address: &str| DelegatedServer::at(address, &members.certain().ok()?);
            let record = Record { delegated: ready.address().and_then(answering), ..record };
            members.note(&record)?;
            call.channel.watch(Watch::Process(record.pid));
            Ok(())
        }
        Err(failure) => {
            let (_, tail) = output::written(&log, before);
            let printed = ready.cause_of_exit(&tail).unwrap_or_else(|| output::since(&log, before));
            let deadline = call.context.deadline;
            let mut words =
                if printed.is_empty() { String::new() } else { format!("; its output: {printed}") };
            let file = wanted.log_file.clone().or_else(|| output::own_file(&call.context).ok());
            let file = file.filter(|_| !printed.is_empty());
            words.extend(file.map(|file| format!("; whole output in {}", file.display())));
            // Keep the record if anything survives, so that the next stop finds it.
            match end_all(&mut members, wanted.stop_signal, deadline, &mut child) {
                Ok(left) if left.is_empty() => {
                    cgroup.iter().for_each(cgroup::release);
                    let _ = Record::remove(&call.context);
                }
                Ok(left) => words += &format!("; {}", stop::cannot_be_killed(&left)),
                Err(failure) => {
                    words += &format!("; cannot find out which of its processes remain: {failure}")
                }
            }
            Err(Failure::new(failure.exit, format!("{}{words}", failure.reason)))
        }
    }
}

/// Like [`start`], for data that only one server may use. Adopts a server that is already running.
pub(crate) fn start_serving(
    call: &Call,
    wanted: &Program,
    ready: &dyn Readiness,
    served: &ExclusiveData<'_>,
) -> Outcome {
    let is_left = match Record::load(&call.context)? {
        Some(record) => {
            record.main_is_alive() || !Members::of(&call.context, &record).scan()?.is_empty()
        }
        None => false,
    };
    match served.server()? {
        Some(server) if !is_left => served.adopt(call, server, ready),
        _ => start(call, wanted, ready),
    }
}

/// Starting a program that is already running also waits until it is ready.
fn wait_and_watch(call: &Call, ready: &dyn Readiness, record: &Record) -> Outcome {
    let members = Members::of(&call.context, record);
    let server = members.server(record.pid);
    let mut pause = Pause::new();
    while let Err(missing) = ready.check_ready(&server, call.context.deadline) {
        if !record.main_is_alive() {
            return Err(Failure::generic("it ended before it was ready"));
        }
        if !pause.sleep(call.context.deadline) {
            return Err(Failure::generic(format!("it is not ready in time: {missing}")));
        }
    }
    call.channel.watch(Watch::Process(record.pid));
    Ok(())
}

fn spawn(
    call: &Call,
    wanted: &Program,
    program: &Path,
    log: &File,
    mark: &str,
    entrance: Option<File>,
) -> Result<Child, Failure> {
    let name = wanted.command.first().map_or("", String::as_str);
    let failed = |error: std::io::Error| Failure::system(format!("cannot run {name}"), &error);
    let mut command = Command::new(program);
    command
        .arg0(name)
        .args(wanted.command.get(1..).unwrap_or_default())
        .current_dir(&wanted.directory)
        .stdin(Stdio::null())
        .stdout(log.try_clone().map_err(failed)?)
        .stderr(log.try_clone().map_err(failed)?);
    for (variable, _) in std::env::vars_os() {
        if variable.to_str().is_some_and(environment::is_ours) {
            command.env_remove(variable);
        }
    }
    if let Some(user) = &wanted.user {
        command.env("HOME", &user.home).env("SHELL", &user.shell);
        command.env("USER", &user.name).env("LOGNAME", &user.name);
    }
    command
        .env("CRM_GROUP", &call.context.group)
        .env("CRM_RESOURCE", &call.context.resource)
        .env("CRM_NODE", &call.context.node)
        .envs(wanted.environment.iter().map(|(name, value)| (name, value)))
        .env(environment_marker::VARIABLE, mark);
    if let Some(entrance) = entrance {
        syscall::enter_cgroup(&mut command, entrance);
    }
    syscall::set_apart(&mut command, wanted.user.as_ref().map(|user| user.credentials.clone()));
    if !wanted.directory.is_dir() {
        return Err(Failure::configured(format!(
            "the working directory {} does not exist",
            wanted.directory.display()
        )));
    }
    command.spawn().map_err(failed)
}

fn record(child: &Child, mark: String, cgroup: Option<Cgroup>) -> Result<Record, Failure> {
    let pid = i32::try_from(child.id())
        .map_err(|_| Failure::generic("the kernel returned an invalid pid"))?;
    // A child stays in /proc until we reap it, even if it has exited.
    let stat = Stat::of(pid).ok_or_else(|| {
        Failure::generic(format!("process {pid} is not in /proc; is it mounted?"))
    })?;
    Ok(Record {
        pid,
        started: stat.started,
        session: pid,
        session_started: stat.started,
        mark,
        boot: this_boot()?,
        cgroup,
        children: Vec::new(),
        delegated: None,
    })
}

/// Waits for readiness, or for the end of the process, whichever comes first.
fn await_ready(
    call: &Call,
    wanted: &Program,
    ready: &dyn Readiness,
    child: &mut Child,
    members: &Members<'_>,
    last_output: impl Fn() -> Option<String>,
) -> Result<Record, Failure> {
    let first = members.record;
    let mut reported = None;
    let deadline = call.context.deadline;
    let mut next_note = FIRST_RECORD_AFTER;
    // A pid file is a readiness check in itself.
    let settle = ready.settle().filter(|_| wanted.pid_file.is_none());
    let settled = settle.map(|settle| deadline.at_most(settle));
    let mut pause = Pause::new();
    let begun = Instant::now();
    loop {
        // Record the descendants, so that a stop finds them if this agent is killed.
        if begun.elapsed() >= next_note {
            members.note(first)?;
            next_note = begun.elapsed() * 2;
            let line = (begun.elapsed() >= SLOW_START).then(&last_output).flatten();
            if let Some(text) = line.as_ref().filter(|_| line != reported) {
                call.channel.progress(format!("it is not ready yet; its last output: {text}"));
            }
            reported = line;
        }
        let ended = child
            .try_wait()
            .map_err(|error| Failure::system("cannot wait for the process", &error))?;
        if let Some(status) = ended
            && !(wanted.pid_file.is_some() && status.success())
        {
            return Err(Failure::generic(format!("it ended at once: {}", describe(status))));
        }
        if let Some(settled) = settled {
            if settled.passed() {
                return Ok(first.clone());
            }
            std::thread::sleep(settled.remaining().min(SETTLE_POLL));
            continue;
        }
        let missing = match main_process(wanted, members) {
            Err(missing) => missing,
            Ok(record) => match ready.check_ready(&members.server(record.pid), deadline) {
                // If our process has exited meanwhile, the reply came from another server.
                Ok(()) if record.main_is_alive() => return Ok(record),
                Ok(()) => "it has ended".to_owned(),
                Err(missing) => missing,
            },
        };
        if !pause.sleep(deadline) {
            return Err(Failure::generic(format!("it is not ready in time: {missing}")));
        }
    }
}

/// The main process: the one that we started, or the one that the pid file names.
fn main_process(wanted: &Program, members: &Members<'_>) -> Result<Record, String> {
    let first = members.record;
    let Some(path) = &wanted.pid_file else { return Ok(first.clone()) };
    let pid = read_pid(path, wanted.owner())?;
    let stat = Stat::of(pid)
        .filter(|stat| !stat.is_dead())
        .ok_or_else(|| format!("{} names process {pid}, which does not run", path.display()))?;
    // The service's user writes the file, and must not make us kill another user's process.
    let ours = members.certain().map_err(|failure| failure.reason)?;
    if !ours.contains(&Process::from(stat)) {
        return Err(format!(
            "{} names process {}, which the command has not started",
            path.display(),
            procfs::describe(pid)
        ));
    }
    Ok(Record { pid, started: stat.started, ..first.clone() })
}

/// Reads the pid from a pid file.
pub(crate) fn read_pid(path: &Path, owner: Option<&Credentials>) -> Result<i32, String> {
    let text = untrusted_paths::read(path, MAX_PID_FILE_SIZE, owner)
        .map_err(|error| format!("{}: {error}", path.display()))?;
    String::from_utf8_lossy(&text)
        .split_whitespace()
        .next()
        .and_then(|word| word.parse().ok())
        .filter(|pid| *pid > 1)
        .ok_or_else(|| format!("{} holds no pid", path.display()))
}

/// Terminates all processes of a failed start, and returns those that cannot be killed.
fn end_all(
    members: &mut Members<'_>,
    signal: Signal,
    deadline: Deadline,
    child: &mut Child,
) -> Result<Vec<i32>, Failure> {
    let mut collect = || {
        let _ = child.try_wait();
    };
    stop::signal(&members.scan()?, signal);
    let grace_deadline = deadline.at_most(stop::AFTER_FAILED_START);
    if stop::wait_until_gone(members, grace_deadline, &mut collect)? {
        return Ok(Vec::new());
    }
    stop::kill_all(members, deadline.at_least(stop::AFTER_FAILED_START), &mut collect)
}

fn describe(status: ExitStatus) -> String {
    use std::os::unix::process::ExitStatusExt;
    match (status.code(), status.signal()) {
        (Some(code), _) => format!("exit code {code}"),
        (None, Some(signal)) => match Signal::try_from(signal) {
            Ok(signal) => format!("ended by {signal}"),
            Err(_) => format!("ended by signal {signal}"),
        },
        (None, None) => "ended".to_owned(),
    }
}

/// The interval at which we check that a program without a readiness check is still alive.
const SETTLE_POLL: Duration = Duration::from_millis(25);
/// A start that takes longer reports what the program printed last.
const SLOW_START: Duration = Duration::from_secs(3);
const MAX_PID_FILE_SIZE: u64 = 1024;
/// When a slow start first records its descendants. It does so again each time the elapsed time has
/// doubled.
const FIRST_RECORD_AFTER: Duration = Duration::from_millis(200);
