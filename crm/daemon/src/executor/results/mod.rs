//! Decides what a finished call proves about its resource.

pub(super) mod exit_status;
pub(super) mod failed_start;
mod failed_stops;
mod script_output;
pub(super) mod started_markers;
pub(super) mod verify_result;
