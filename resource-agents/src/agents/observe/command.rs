//! Implements `observe: {command: …}`: runs a program that reports a role by its output or exit
//! code.
//!
//! This agent only passes both on. The configuration maps them to roles.

use std::process::Command;

use super::observer;
use crate::contract::{Action, Agent, Call, Exit, Failure, Outcome};
use crate::metadata::{Kind, MetaData, Parameter};
use crate::shared::interactive_child::{InteractiveChild, Next};
use crate::supervised::user::User;

pub(crate) struct CommandRole;

impl Agent for CommandRole {
    const NAME: &str = "observe";
    const LISTED: bool = false;

    fn meta_data() -> MetaData {
        MetaData {
            name: Self::NAME.to_owned(),
            short_description: "Any program that reports a role".to_owned(),
            long_description: "Implements `observe` of a service.".to_owned(),
            parameters: vec![
                Parameter::new(
                    "command",
                    Kind::String,
                    "A command that reports the role by output or exit code",
                )
                .required(),
                Parameter::new("user", Kind::String, "The user to run it as; root by default"),
                Parameter::new(
                    "events",
                    Kind::String,
                    "A long-running command that prints each new role",
                ),
            ],
            reports_roles: Some(Vec::new()),
            ..observer()
        }
    }

    fn run(call: &Call) -> Outcome {
        match call.action {
            Action::Status => status(call),
            Action::Validate | Action::MetaData => user(call).map(|_| ()),
            _ => Err(Failure::new(Exit::Unimplemented, "this agent only reports a role")),
        }
    }

    fn run_optional(_action: &str, call: &Call) -> Outcome {
        let Some(command) = call.parameters.text("events") else {
            return Err(Failure::new(Exit::Unimplemented, "there is no `events` command"));
        };
        let mut running = start(call, command)?;
        loop {
            match running.next(call.context.deadline.at_least(FOR_EVER)) {
                Ok(Next::Line(line)) if line.trim().is_empty() => {}
                Ok(Next::Line(line)) => call.channel.attribute("said", line.trim()),
                Ok(Next::Late) => {}
                Ok(Next::Over) => return Err(Failure::generic("the `events` command ended")),
                Err(error) => {
                    return Err(Failure::system("cannot read the output of `events`", &error));
                }
            }
        }
    }
}

/// Runs the command once, and reports its first lines and its exit code.
fn status(call: &Call) -> Outcome {
    let mut running = start(call, call.parameters.required("command")?)?;
    let mut output = Vec::new();
    loop {
        match running.next(call.context.deadline) {
            Ok(Next::Line(line)) if line.trim().is_empty() => {}
            Ok(Next::Line(line)) => output.push(line.trim().to_owned()),
            Ok(Next::Over) => break,
            Ok(Next::Late) => return Err(Failure::generic("the command did not end in time")),
            Err(error) => return Err(Failure::system("cannot read the command's output", &error)),
        }
        // The first lines are enough to diagnose a problem.
        output.truncate(MAX_LINES);
    }
    let code = running.code().ok_or_else(|| Failure::generic("a signal ended the command"))?;
    call.channel.attribute("said", output.join(" "));
    call.channel.attribute("code", code);
    Ok(())
}

fn start(call: &Call, command: &str) -> Result<InteractiveChild, Failure> {
    let user = user(call)?;
    let mut shell = Command::new("/bin/sh");
    shell.args(["-c", command]).current_dir("/");
    if let Some(user) = &user {
        shell.env("HOME", &user.home).env("USER", &user.name).env("LOGNAME", &user.name);
    }
    let started = InteractiveChild::start(&mut shell, user.map(|user| user.credentials), false);
    started
        .map(|(running, _)| running)
        .map_err(|error| Failure::system("the command cannot be started", &error))
}

fn user(call: &Call) -> Result<Option<User>, Failure> {
    call.parameters.text("user").map(User::find).transpose()
}

const MAX_LINES: usize = 3;
const FOR_EVER: std::time::Duration = std::time::Duration::from_secs(3600);
