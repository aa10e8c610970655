//! Watches running resources: by the `status` of their agents, and by their health checks.
//!
//! These files decide when to check, and how long an unclear result is tolerated. A result that
//! counts as a failure goes on to `failures/`.

mod excused_status;
pub(super) mod frozen;
pub(super) mod health_check;
mod silence;
pub(super) mod status_schedule;
pub(super) mod unclear_status;
