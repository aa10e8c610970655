//! The operator's commands.
//!
//! Each command is one file under `command`, and the steps that they share are under `steps`. What
//! they print goes through `output::Output`, which ends quietly when the reader goes away. Data
//! goes to the standard output, everything else to the standard error.

// No panic on any input.
#![cfg_attr(not(test), warn(clippy::unwrap_used, clippy::expect_used, clippy::panic))]

mod addresses;
mod agent_catalog;
mod args;
mod command;
mod config_file;
mod daemon_client;
mod drbd_handler;
mod fence_timings;
mod group_state;
mod local_time;
mod multicall;
mod new_volume;
mod node_parts;
mod other_tools_commands;
mod output;
mod paths;
mod render;
mod resource_checks;
mod slow_work;
mod started_at_boot;
mod steps;

use args::{Args, Command};
use clap::Parser;
use clap::error::{ContextKind, ContextValue};
use crm_api::Exit;
use crm_daemon::{machine, setup_checks};
use output::{Failure, Output};
use std::process::ExitCode;

/// Runs the program: as an agent or the daemon if it is called by that name, else as `crm`.
pub fn main() -> ExitCode {
    if let Some(code) = multicall::dispatch() {
        return code;
    }
    let args = match Args::try_parse() {
        Ok(args) => args,
        Err(error) => {
            if let Some(failure) = other_tools_command(&error) {
                return failure.report();
            }
            let code = if error.use_stderr() { Exit::Usage } else { Exit::Done };
            // A closed pipe is no reason to complain about a help text.
            let _ = args::help::grouped().try_get_matches().err().unwrap_or(error).print();
            return code.into();
        }
    };
    let mut output = Output::new();
    match run(args, &mut output) {
        Ok(exit) => exit.into(),
        Err(failure) => failure.report(),
    }
}

/// If the unknown subcommand belongs to another cluster tool, an error that names our equivalent.
fn other_tools_command(error: &clap::Error) -> Option<Failure> {
    let Some(ContextValue::String(word)) = error.get(ContextKind::InvalidSubcommand) else {
        return None;
    };
    let typed: Vec<String> = std::env::args_os()
        .skip(1)
        .map(|argument| argument.to_string_lossy().into_owned())
        .skip_while(|argument| argument != word)
        .collect();
    let (theirs, ours) = other_tools_commands::ours(&typed)?;
    Some(Failure::usage(format!("there is no `crm {theirs}`"), format!("the equivalent is {ours}")))
}

fn run(args: Args, output: &mut Output) -> Result<Exit, Failure> {
    let place = args.place;
    match args.command {
        Command::Init(init) => command::init::run(&place, init, output),
        Command::Join(join) => command::join::run(&place, join, output),
        Command::Check(check) => command::check::run(&place, check, output),
        Command::Verify(verify) => command::rehearse::verify(&place, &verify, output),
        Command::Replay(replay) => command::rehearse::replay(&place, &replay, output),
        Command::Simulate(simulate) => command::rehearse::simulate(&place, &simulate, output),
        Command::Import(import) => command::import::run(&import, output),
        Command::Apply(apply) => command::apply::run(&place, apply, output),
        Command::Plan(plan) => command::plan::run(&place, &plan, output),
        Command::Top => command::top::run(&place, output),
        Command::Report(report) => command::report::run(&place, &report, output),
        Command::Web(web) => command::web::run(&place, &web),
        Command::Alerts(alerts) => command::alerts::run(&place, &alerts, output),
        Command::Keygen(keygen) => command::keygen::run(&place, keygen, output),
        Command::Config { action } => command::config::run(&place, action, output),
        Command::Status(status) => command::status::run(&place, status, output),
        Command::Why(why) => command::why::run(&place, &why, output),
        Command::Explain { word } => command::explain::run(&word, output),
        Command::Events(events) => command::events::run(&place, &events, output),
        Command::Change(change) => command::change::run(&place, change, output),
        Command::Service(service) => command::service::run(&place, service, output),
        Command::Agents(agents) => command::agents::run(agents, output),
        Command::Drbd(drbd) => command::drbd::run(&place, drbd, output),
        Command::Witness(witness) => command::witness::run(&witness, output),
        Command::Demo(demo) => command::demo::run(demo, output),
        Command::Generate(generate) => command::generate::run(&place, &generate, output),
    }
}
