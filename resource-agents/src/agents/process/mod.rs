//! `process`: a command that is kept running.
//!
//! Start runs it detached in its own session and waits until it is ready. The process is recorded
//! by pid and start time, so a reused pid is never mistaken for it.

mod adopt_pid_file;
pub mod batch_probe;
mod ready;
mod validate;

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

use crm_text::shell_words;
use nix::sys::signal::Signal;
use nix::unistd::geteuid;

use crate::agents::filesystem::signal_by_name;
use crate::contract::{Action, Agent, Call, Failure, Outcome, Parameters};
use crate::metadata::{Kind, MetaData, Parameter};
use crate::shared::child;
use crate::shared::syscall;
use crate::supervised::user::User;
use crate::supervised::{Program, environment, start, status, stop};

pub(crate) struct Process;

impl Agent for Process {
    const NAME: &str = "process";

    fn meta_data() -> MetaData {
        MetaData {
            name: Self::NAME.to_owned(),
            short_description: "A command that is kept running".to_owned(),
            long_description:
                "Runs the command in its own session and waits until it is ready according to \
             `ready`, `ready_tcp` and `pid_file`. If none is set, it must stay alive for \
             `settle`. Stop signals all processes that the command started, then kills those \
             left."
                    .to_owned(),
            primary: Some("command".to_owned()),
            parameters: vec![
                Parameter::new(
                    "command",
                    Kind::String,
                    "The command and its arguments, quoted as in a shell",
                )
                .required(),
                Parameter::new("shell", Kind::Boolean, "Run the command with /bin/sh")
                    .default("false"),
                Parameter::new(
                    "user",
                    Kind::String,
                    "USER or USER:GROUP to run as; by default the daemon's user",
                ),
                Parameter::new("directory", Kind::Path, "The working directory").default("/"),
                Parameter::new(
                    "environment",
                    Kind::String,
                    "NAME=VALUE words, quoted as in a shell",
                ),
                Parameter::new(
                    "environment_file",
                    Kind::String,
                    "A file of NAME=VALUE lines; a leading `-` means that it may be missing",
                ),
                Parameter::new("stop_signal", Kind::String, "The signal that stops it gracefully")
                    .default("TERM"),
                Parameter::new(
                    "stop_timeout",
                    Kind::Duration,
                    "How long it may take to exit before it is killed",
                )
                .default("10s"),
                Parameter::new(
                    "pid_file",
                    Kind::Path,
                    "The file to which the command writes the pid of its main process. With this set, \
                 the command may daemonise",
                ),
                Parameter::new(
                    "ready",
                    Kind::String,
                    "A command that succeeds once the service is ready",
                ),
                Parameter::new(
                    "ready_tcp",
                    Kind::String,
                    "ADDRESS:PORT that accepts connections once it is ready",
                ),
                Parameter::new(
                    "settle",
                    Kind::Duration,
                    "How long it must stay alive to count as started, if there is no readiness check",
                )
                .default("50ms"),
                Parameter::new(
                    "check",
                    Kind::String,
                    "A health check command that `status` runs",
                ),
                Parameter::new(
                    "log_file",
                    Kind::Path,
                    "The file for its output; by default a file in the state directory that `status` \
                 truncates",
                ),
            ],
            ..MetaData::usual()
        }
    }

    fn check_parameters(parameters: &Parameters) -> Outcome {
        stop_settings(parameters)?;
        check(parameters)?;
        environment::from_words(parameters.text("environment"))?;
        ready::Ready::new(parameters, None)?;
        command(parameters.required("command")?, parameters.boolean("shell"), "command").map(|_| ())
    }

    fn run(call: &Call) -> Outcome {
        match call.action {
            Action::MetaData => Ok(()),
            Action::Validate => validate::validate(call, &Default::default()),
            Action::Start => {
                let environment_file = call.parameters.text("environment_file");
                let (program, ready) = configured_program(&call.parameters, environment_file)?;
                match adopt_pid_file::served(&call.parameters) {
                    Some(served) => start::start_serving(call, &program, &ready, &served),
                    None => start::start(call, &program, &ready),
                }
            }
            // Stop and status do not need the user or the environment file, which may be on a
            // filesystem that is already unmounted.
            Action::Stop => {
                let (signal, timeout) = stop_settings(&call.parameters)?;
                stop::stop(call, signal, timeout)?;
                match adopt_pid_file::served(&call.parameters) {
                    Some(served) => served.end(call, signal, timeout),
                    None => Ok(()),
                }
            }
            Action::Status => check_status(call),
        }
    }
}

fn configured_program(
    parameters: &Parameters,
    environment_file: Option<&str>,
) -> Result<(Program, ready::Ready), Failure> {
    let (stop_signal, _) = stop_settings(parameters)?;
    check(parameters)?;
    let shell = parameters.boolean("shell");
    let user = parameters.text("user").map(User::find).transpose()?;
    let owner = user.as_ref().map(|user| &user.credentials);
    let mut environment = environment::from_file(environment_file, owner)?;
    environment.extend(environment::from_words(parameters.text("environment"))?);
    let ready = ready::Ready::new(parameters, user.clone())?;
    let program = Program {
        command: command(parameters.required("command")?, shell, "command")?,
        user,
        becomes: None,
        directory: PathBuf::from(parameters.text("directory").unwrap_or("/")),
        environment,
        stop_signal,
        pid_file: parameters.text("pid_file").map(PathBuf::from),
        log_file: parameters.text("log_file").map(PathBuf::from),
    };
    Ok((program, ready))
}

fn stop_settings(parameters: &Parameters) -> Result<(Signal, Duration), Failure> {
    let name = parameters.text("stop_signal").unwrap_or("TERM");
    let signal = signal_by_name(name).ok_or_else(|| {
        Failure::configured(format!("`stop_signal` must be a signal such as TERM, found {name:?}"))
    })?;
    Ok((signal, parameters.duration("stop_timeout")))
}

/// Splits a command into arguments, or wraps it in `/bin/sh -c`.
fn command(text: &str, shell: bool, parameter: &str) -> Result<Vec<String>, Failure> {
    if shell {
        return Ok(["/bin/sh", "-c", text].map(str::to_owned).to_vec());
    }
    match shell_words::split(text) {
        Ok(words) if !words.is_empty() => Ok(words),
        Ok(_) => Err(Failure::configured(format!("`{parameter}` is empty"))),
        Err(error) => Err(Failure::configured(format!("`{parameter}`: {error}"))),
    }
}

fn check(parameters: &Parameters) -> Result<Option<Vec<String>>, Failure> {
    let shell = parameters.boolean("shell");
    parameters.text("check").map(|text| command(text, shell, "check")).transpose()
}

fn check_status(call: &Call) -> Outcome {
    let served = adopt_pid_file::served(&call.parameters);
    let check = check(&call.parameters)?;
    // Must be evaluated before the output is truncated.
    let is_watched = check.is_none() && status::needs_only_liveness_check(call);
    // Only the administrator knows how long the command usually takes, so it gets all the time.
    status::answers(
        call,
        served.as_ref(),
        |it| it.deadline,
        |_, deadline| {
            if is_watched {
                call.channel.all_is_watched();
            }
            let Some(words) = &check else { return Ok(()) };
            let user = call.parameters.text("user").map(User::find).transpose();
            let user = user.map_err(|failure| failure.reason)?;
            match child::run(&mut check_command(words, user.as_ref()), deadline) {
                Ok(finished) if finished.succeeded() => Ok(()),
                Ok(finished) => Err(format!("the check failed: {}", finished.summary())),
                Err(error) => Err(format!("cannot run {}: {error}", words[0])),
            }
        },
    )
}

/// Builds a `ready` or `check` command. If it names a file that root does not own, it runs as the
/// service's user, so that the file's owner does not gain root's privileges.
fn check_command(words: &[String], user: Option<&User>) -> Command {
    let mut command = Command::new(words.first().map_or("", String::as_str));
    command.args(words.get(1..).unwrap_or_default());
    let paths = words.iter().flat_map(|word| word.split_whitespace());
    let is_others = |path: &str| {
        path.starts_with('/')
            && fs::metadata(path).is_ok_and(|found| found.is_file() && found.uid() != 0)
    };
    if let Some(user) = user.filter(|_| geteuid().is_root())
        && paths.map(|path| path.trim_matches(['\'', '"'])).any(is_others)
    {
        syscall::become_user(&mut command, user.credentials.clone());
    }
    command
}
