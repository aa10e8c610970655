//! Checks the promises of `docs/reference/promises.md` against the true state of the models.
//!
//! `observe` records what the nodes do in the [`ground_truth`]. The [`invariants`] must hold after
//! every event, and [`liveness`] after the faults are repaired. The promises about replicated data
//! and health checks are beside their models.

pub mod coverage;
pub(crate) mod definitions;
pub mod ground_truth;
pub mod invariants;
pub mod liveness;
pub(crate) mod observe;
