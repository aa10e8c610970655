//! Handles the failures of resources.

pub(super) mod disk_fault;
pub(super) mod external_fault;
pub(super) mod failure_time;
mod fault_limits;
pub(super) mod recovery;
