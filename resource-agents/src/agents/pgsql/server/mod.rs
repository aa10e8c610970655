//! The server's processes: their programs, configuration files, command line and log, and how
//! to find the ones that run.

pub(super) mod config_files;
pub(super) mod debian;
pub(super) mod launch;
mod packages;
pub(super) mod pid_file;
pub(super) mod process_titles;
pub(super) mod programs;
pub(super) mod server_log;
pub(super) mod servers;
pub(super) mod settings;
pub(super) mod shutdown_blockers;
pub(super) mod takeover;
pub(super) mod unit_variables;
