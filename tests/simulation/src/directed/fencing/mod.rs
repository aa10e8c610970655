//! Directed plans about fencing, proofs of death and watchdogs.

pub(super) mod cuts;
pub(super) mod proofs;
pub(super) mod watchdog_feeding;
