//! The calls that differ from the usual one, which runs one agent for one of the core's operations.

pub(super) mod batch_probe;
pub(super) mod check_command;
pub(super) mod event_stream;
pub(crate) mod helper_program;
pub(super) mod read_only_calls;
