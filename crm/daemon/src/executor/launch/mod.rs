//! Starts the process of a call: its command line, environment and cgroup, and its turn to run.

pub(super) mod cgroup;
pub(super) mod child;
pub(super) mod command_line;
pub(super) mod concurrency_limit;
pub(crate) mod environment;
pub(crate) mod spawn_retry;
