//! Validate: checks the user, the files and the program, and that the command does not run here
//! without the cluster.

use crate::contract::absent_parts::MAY_START;
use std::cell::OnceCell;
use std::path::Path;

use super::adopt_pid_file::{self, interpreter};
use super::configured_program;
use crate::contract::{Call, Failure, Outcome};
use crate::shared::child;
use crate::shared::procfs::{self, Stat};
use crate::supervised::environment_marker::Environ;
use crate::supervised::other_resources::OtherResources;
use crate::supervised::server_identity::arguments_of;

/// The processes that are not known to be resources. A batch of calls lists them once.
pub(super) type OtherProcesses = OnceCell<Result<Vec<Stat>, Failure>>;

pub(super) fn validate(call: &Call, processes: &OtherProcesses) -> Outcome {
    let environment_file = call.checkable_file("environment_file");
    let (program, _) = configured_program(&call.parameters, environment_file)?;
    if call.can_check(&program.directory) && !program.directory.is_dir() {
        let directory = program.directory.display();
        return Err(Failure::installed(format!("there is no directory {directory}")));
    }
    let name = program.command.first().map_or("", String::as_str);
    let is_here = match name.contains('/') {
        true => call.can_check(program.directory.join(name)),
        false => call.can_check_program(name),
    };
    if !is_here {
        return Ok(());
    }
    let interpreter = interpreter(&program.find()?);
    if let Some(path) = &interpreter
        && path.is_absolute()
        && call.can_check(path)
        && !child::is_executable(path)
    {
        let path = path.display();
        return Err(Failure::installed(format!(
            "{path}, the interpreter of {name}, was not found"
        )));
    }
    // With a pid file, `status` finds such a process, and `stop` ends it.
    if !call.context.absent.is_on_standby() || adopt_pid_file::served(&call.parameters).is_some() {
        return Ok(());
    }
    let is_copy = |stat: &Stat| {
        arguments_of(stat)
            .is_some_and(|words| runs(&words, &program.command, interpreter.is_some()))
            && Environ::of(stat).any_mark().is_none()
            && is_outside_containers(stat)
    };
    let processes = processes.get_or_init(|| OtherResources::of(&call.context).all_others());
    let mut processes = processes.as_ref().map_err(Failure::clone)?.iter();
    let Some(copy) = processes.find(|stat| is_copy(stat)) else { return Ok(()) };
    call.channel.attribute(MAY_START, "yes");
    Err(Failure::generic(format!(
        "process {} runs the same command, and crm did not start it; stop it by hand",
        copy.pid
    )))
}

/// Whether a process with these arguments runs the command. A script comes after its interpreter,
/// which may have one option.
fn runs(words: &[String], command: &[String], is_script: bool) -> bool {
    let Some(at) = words.len().checked_sub(command.len()) else { return false };
    let file_name = |word: &String| Path::new(word).file_name().map(ToOwned::to_owned);
    let places = if is_script { 1..=2 } else { 0..=0 };
    places.contains(&at)
        && words.get(at).map(file_name) == command.first().map(file_name)
        && words.get(at + 1..) == command.get(1..)
}

fn is_outside_containers(stat: &Stat) -> bool {
    ["ns/pid", "ns/net"].iter().all(|name| {
        let own = procfs::link(Path::new("/proc/self").join(name));
        procfs::link(stat.directory().join(name)).ok() == own.ok()
    })
}
