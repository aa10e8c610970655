//! Status checks and health checks.

mod excused_status;
pub(super) mod frozen;
pub(super) mod health_check;
mod silence;
pub(super) mod status_schedule;
pub(super) mod unclear_status;
