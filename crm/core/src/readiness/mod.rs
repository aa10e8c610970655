//! I11: whether a node could take a group over, as far as that can be known without starting it.
//!
//! 1. The shell asks [`crate::Node::readiness_due`] for the next check (`schedule.rs`).
//! 2. It answers with a `ReadinessInput`. The node keeps the result, deals with a second copy
//!    (`stray.rs`), and puts what still counts into its report.
//! 3. The coordinator turns the reports into a `Readiness` for each group and node (`assess.rs`),
//!    for placement and for the status.
//!
//! The same checks are made on demand before an edit or a move (`precheck.rs`, `moves.rs`).
//!
//! A shell that never sends `ReadinessInput::Enabled` gets none of this.

pub(crate) mod assess;
mod data_owners;
mod moves;
pub(crate) mod precheck;
mod same_files;
pub(crate) mod schedule;
mod stray;

use crate::types::id::{GroupId, ResourceId};

/// The effects of the readiness checks on the other components.
#[derive(Debug)]
pub(crate) enum Effect {
    ReportChanged,
    Enabled,
    /// These resources of a group that this node does not own are to be checked and stopped.
    StopCopy(GroupId, Vec<ResourceId>),
}
