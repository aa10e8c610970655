//! Failures of groups.

pub(crate) mod counting;
pub(crate) mod external_fault_wait;
pub(crate) mod retry_backoff;
pub(crate) mod shared_faults;
