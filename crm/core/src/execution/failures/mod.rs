//! Decides what happens to a failed resource.
//!
//! `recovery` has the ordinary case: restart in place, then give the group up. `external_fault` and
//! `disk_fault` have the cases in which a restart would not help.

pub(super) mod disk_fault;
pub(super) mod external_fault;
pub(super) mod failure_time;
mod fault_limits;
pub(super) mod recovery;
