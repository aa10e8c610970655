//! Votes and watchdogs.

pub(crate) mod changes;
pub(crate) mod tie_wait;
pub(crate) mod watchdog_proof;
