//! Directed plans in which a daemon or a machine is interrupted: restarts, pauses and stalls.

pub(super) mod platform;
pub(super) mod restarts;
pub(super) mod stall;
