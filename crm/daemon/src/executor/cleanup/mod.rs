//! Finds, kills and reaps the processes that a call or an earlier daemon has left behind.

mod kill_pace;
pub(super) mod orphaned_calls;
mod proc_environ;
pub(super) mod process_tree;
pub(super) mod reaper;
pub(super) mod unkillable;
