//! `crmd`: the I/O shell around the pure core. It turns packets, timers and agent results into
//! inputs for the core and carries out the core's outputs. It holds no cluster policy.
//!
//! Read in this order: [`Options`], `startup` (the checks before the first packet),
//! `event_loop::start` (connects the subsystems), `event_loop` (one thread that never blocks),
//! `event_loop::outputs` (what each output does) and `event_loop::process_thread` (runs agents and
//! fencing devices).

// No input may cause a panic.
#![cfg_attr(not(test), warn(clippy::unwrap_used, clippy::expect_used, clippy::panic))]
// Tests may print.
#![cfg_attr(test, allow(clippy::disallowed_macros))]

// Each paragraph is a layer, and imports only from the paragraphs before it.
// `tests/integration/layers.rs` enforces that order.
mod agent_program;
mod event_sender;
pub mod machine;
mod system;
#[cfg(test)]
mod testing;

mod options;

mod log;

mod migrate;
mod realtime;

mod links;
mod store;
mod watches;
mod witness_store;

mod connections;
mod keys;
mod masking;
pub mod setup_checks;

mod executor;
mod history;

mod checks;
mod fencing;
mod planned_work;
mod support_report;

mod node_requests;
mod readiness;
mod startup;

mod config;

mod file_thread;

mod event_log;

mod control;

mod services;
mod witness;

mod event_loop;
#[cfg(fuzzing)]
pub mod fuzzing;

#[cfg(test)]
mod stored_tests;

pub use agent_program::AgentProgram;
pub use config::unapplied_config::{CONFIG_MODE, base_of_edit};
pub use fencing::watchdog::unfit as unfit_watchdog;
pub use keys::{load as load_keys, sync_keys};
pub use migrate::floor::refuse_old_daemon;
pub use node_requests::VOLUME_STEP_PROGRAM;
pub use options::{LogKind, Options};
pub use startup::join_contact::{ContactProbe, probe_contact, resolve_contact};
pub use startup::node_name::OwnName;
pub use store::init_cluster::{create_cluster_with, save_contact};
pub use store::replace_file;
pub use support_report::{ReportFiles, ReportRedactor, ReportSource};
pub use witness::{WitnessOptions, check_files as check_witness_files, serve as serve_witness};
pub use witness_store::check_witness_store;

use clap::Parser;
use crm_core::Shutdown;
use crm_core::data::status::event::EventData;
use std::ffi::OsString;
use std::io::Write;
use std::process::ExitCode;

/// The whole of `crmd`.
pub fn main_from_args(args: Vec<OsString>, agent_program: AgentProgram) -> ExitCode {
    match Options::try_parse_from(&args) {
        Ok(options) => run(&Options { agent_program, ..options }),
        Err(error) => {
            // `--help` and `--version` succeed; everything else is a usage error.
            let code = if error.use_stderr() { 2 } else { 0 };
            let _ = error.print();
            ExitCode::from(code)
        }
    }
}

/// Exit code after `crm keep` or a reload, which leave all resources running. systemd restarts the
/// daemon on this code (`RestartForceExitStatus` in the unit), but not after `crm leave`.
pub const KEPT: u8 = 75;

/// Runs the daemon until it is asked to exit.
pub fn run(options: &Options) -> ExitCode {
    if options.check {
        crm_linux::syscall::keep_memory_private();
        return end_without_daemon(startup::reload::check::run(options));
    }
    // Must run before the first thread starts.
    realtime::reserve();
    if let Err(problem) = log::install(options.log, realtime::raise_early_thread) {
        return end_without_daemon(Err(problem));
    }
    crm_linux::syscall::keep_memory_private();
    let (code, patience) = match event_loop::start(options) {
        Ok(Some(Shutdown::Keep)) => (KEPT, log::SHORT_FLUSH_TIMEOUT),
        Ok(_) => (0, log::FLUSH_TIMEOUT),
        Err(problem) => {
            system::systemd_notify::status(problem.lines().next().unwrap_or_default());
            log::event(&EventData::DaemonFailed { message: problem }.into());
            (1, log::FLUSH_TIMEOUT)
        }
    };
    log::flush(patience);
    ExitCode::from(code)
}

#[expect(clippy::disallowed_methods, reason = "no daemon runs in this process")]
fn end_without_daemon(result: Result<String, String>) -> ExitCode {
    let _ = match &result {
        Ok(line) => writeln!(std::io::stdout(), "{line}"),
        Err(problem) => writeln!(std::io::stderr(), "crmd: {problem}"),
    };
    ExitCode::from(u8::from(result.is_err()))
}
