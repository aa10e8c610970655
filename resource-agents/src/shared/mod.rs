//! Code that several agents use.

pub(crate) mod background_check;
pub(crate) mod direct_read;
pub(crate) mod idle_sessions;
pub(crate) mod preparation;
pub(crate) mod program_check;
pub(crate) mod slow_status;
pub(crate) mod start_record;
pub(crate) mod state_files;
pub(crate) mod tcp_probe;
pub(crate) mod tracked_processes;

pub(crate) use crm_linux::{child, interactive_child, procfs, syscall};
