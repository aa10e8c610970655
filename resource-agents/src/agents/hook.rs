//! Implements a group's `after_start` and `before_stop`, and the hooks of the nodes that do not run it. Their failure is reported but
//! blocks nothing.

use std::process::Command;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use crate::contract::deadline::Deadline;
use crate::contract::{Action, Agent, Call, Failure, Outcome};
use crate::metadata::{Kind, MetaData, Parameter};
use crate::shared::interactive_child::{InteractiveChild, Next};
use crate::shared::program_check::require_program;
use crate::shared::{child, state_files};
use crate::supervised::user::User;

/// The name of this internal agent, which cannot be used in `cluster.yaml`.
pub const NAME: &str = "hook";

/// The state while `after_start` runs. If a stop interrupts it, `before_stop` still runs to undo
/// it.
const BEGUN: &str = "begun";

pub(crate) struct Hook;

impl Agent for Hook {
    const NAME: &str = NAME;
    const LISTED: bool = false;

    fn meta_data() -> MetaData {
        let mut parameters = Vec::new();
        for (hook, when) in [
            (AFTER_START, "when the group runs"),
            (BEFORE_STOP, "before it stops"),
            (ON_STALE, "on a stale primary"),
            (ON_STANDBY, "on a node that becomes a standby"),
            (ON_FAULT, "on a node that becomes unfit"),
            (ON_DRAIN, "when new connections are held back"),
        ] {
            parameters.push(Parameter::new(hook, Kind::String, &format!("What to run {when}")));
            parameters.push(Parameter::new(
                &format!("{hook}_user"),
                Kind::String,
                "The user to run it as",
            ));
            let timeout = Parameter::new(&format!("{hook}_timeout"), Kind::Duration, "Its timeout");
            parameters.push(timeout.default("30s"));
        }
        MetaData {
            name: NAME.to_owned(),
            short_description: "The hooks of a group".to_owned(),
            long_description: "Implements `after_start` and `before_stop` of a group.".to_owned(),
            stateless: true,
            parameters,
            ..MetaData::usual()
        }
    }

    fn run(call: &Call) -> Outcome {
        if call.action == Action::Validate {
            return [AFTER_START, BEFORE_STOP]
                .into_iter()
                .try_for_each(|hook| validate(call, hook));
        }
        let mut single = [ON_STALE, ON_STANDBY, ON_FAULT, ON_DRAIN].into_iter();
        if let Some(hook) = single.find(|hook| call.parameters.text(hook).is_some()) {
            // The daemon decides when this runs, so there is no state to keep.
            if call.action == Action::Start {
                let _ = run_hook(call, hook);
            }
            return Ok(());
        }
        let note = state_files::path(&call.context, "hook").map_err(|error| {
            Failure::system("cannot create the state file of the hooks", &error)
        })?;
        let before = state_files::load(&note).ok().flatten();
        match call.action {
            // Runs even if it has run before: the daemon repeats the start when an address of the group
            // returns.
            Action::Start => {
                let unnoted =
                    |error| Failure::system("cannot write the state file of the hooks", &error);
                if before.is_none() {
                    state_files::store(&note, BEGUN).map_err(unnoted)?;
                }
                let problem = run_hook(call, AFTER_START).err();
                if let Some(problem) = &problem {
                    call.channel.attribute("degraded", problem);
                }
                state_files::store(&note, problem.as_deref().unwrap_or_default()).map_err(unnoted)
            }
            Action::Stop if before.is_some() => {
                let _ = run_hook(call, BEFORE_STOP);
                state_files::remove(&note).map_err(|error| {
                    Failure::system("cannot remove the state file of the hooks", &error)
                })
            }
            Action::Status => match before.filter(|note| note != BEGUN) {
                None => Err(Failure::not_running("the hooks have not run")),
                Some(problem) if problem.is_empty() => Ok(()),
                Some(problem) => {
                    call.channel.attribute("degraded", problem);
                    Ok(())
                }
            },
            _ => Ok(()),
        }
    }
}

/// Checks the user and the first program. Only running the command would show what else it needs.
fn validate(call: &Call, hook: &str) -> Outcome {
    let Some(command) = call.parameters.text(hook) else { return Ok(()) };
    call.parameters.text(&format!("{hook}_user")).map(User::find).transpose()?;

    let program = command.split_whitespace().next().unwrap_or_default();
    if !program.bytes().all(|it| it.is_ascii_alphanumeric() || b"/._-+".contains(&it)) {
        call.report_unchecked(format_args!("{hook} does not begin with the name of a program"));
        return Ok(());
    }
    let is_part_of_shell = || {
        let mut shell = Command::new("/bin/sh");
        shell.args(["-c", r#"test "$(command -v "$0")" = "$0""#, program]);
        child::run(&mut shell, call.context.deadline).is_ok_and(|it| it.succeeded())
    };
    match require_program(call, program, hook) {
        Err(_) if !program.contains('/') && is_part_of_shell() => Ok(()),
        outcome => outcome,
    }
}

/// Runs the command, if there is one, and logs each line of its output with a timestamp.
fn run_hook(call: &Call, hook: &str) -> Result<(), String> {
    let Some(command) = call.parameters.text(hook) else { return Ok(()) };
    let begun = Instant::now();
    let ended = ended(call, hook, command);
    let took = begun.elapsed().as_secs_f64();
    let of = if hook == ON_STALE { "service" } else { "group" };
    let text = match &ended {
        Ok(()) => format!("{hook} of {of} {} is done after {took:.1} s", call.context.group),
        Err(problem) => {
            format!("{hook} of {of} {}: {problem} after {took:.1} s", call.context.group)
        }
    };
    log(&text);
    call.channel.attribute("hook", if ended.is_ok() { "done" } else { "failed" });
    call.channel.reason(&text);
    ended.map_err(|problem| format!("{hook}: {problem}"))
}

fn ended(call: &Call, hook: &str, command: &str) -> Result<(), String> {
    let user = call.parameters.text(&format!("{hook}_user")).map(User::find).transpose();
    let user = user.map_err(|failure| failure.reason)?;
    let mut shell = Command::new("/bin/sh");
    shell.args(["-c", &format!("exec 2>&1; {command}")]).current_dir("/");
    if let Some(user) = &user {
        shell.env("HOME", &user.home).env("USER", &user.name).env("LOGNAME", &user.name);
    }
    let deadline = Deadline::after(call.parameters.duration(&format!("{hook}_timeout")));
    let (mut running, _) =
        InteractiveChild::start(&mut shell, user.map(|user| user.credentials), false)
            .map_err(|error| format!("it cannot be started: {error}"))?;
    let mut last = String::new();
    loop {
        match running.next(deadline) {
            Ok(Next::Line(line)) => {
                log(&line);
                // `ip` ends some errors with an empty line.
                if !line.trim().is_empty() {
                    last = line;
                }
            }
            Ok(Next::Over) => break,
            Ok(Next::Late) => return Err("it did not end in time and was killed".to_owned()),
            Err(error) => return Err(format!("cannot read its output: {error}")),
        }
    }
    match running.code() {
        Some(0) => Ok(()),
        Some(code) => Err(format!("exit code {code}: {last}")),
        None => Err("a signal ended it".to_owned()),
    }
}

/// Logs a line with the UTC time, because the daemon receives all output only at the end.
fn log(line: &str) {
    use std::io::Write;
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or(Duration::ZERO);
    let (day, part) = (now.as_secs() % 86_400, now.subsec_millis());
    let time = format!("{:02}:{:02}:{:02}.{part:03}Z", day / 3600, day / 60 % 60, day % 60);
    let _ = writeln!(std::io::stderr(), "{time} {line}");
}

const AFTER_START: &str = "after_start";
const BEFORE_STOP: &str = "before_stop";
const ON_STALE: &str = "on_stale";
const ON_STANDBY: &str = "on_standby";
const ON_FAULT: &str = "on_fault";
const ON_DRAIN: &str = "on_drain";
