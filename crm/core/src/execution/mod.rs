//! The executor brings this node's groups to their wanted state, resource by resource. It is
//! level-triggered and local. It starts resources in order and stops them in reverse, without a
//! round trip per step (I2).
//!
//! [`Executor`] keeps one state per group. After every input it asks `next_step` for the next step of
//! each group until there is none; a step opens or cancels at most one agent operation. Nothing is
//! taken for granted: a resource is `Unknown` until its agent has answered, and a group counts as
//! stopped only when every resource is proved stopped and no operation could change that (H15).

mod checks;
mod edits;
mod everywhere;
mod executor;
mod failures;
mod group;
mod outcome;
mod outputs;
mod replicated_data;
mod report;
mod resource;
mod steps;
#[cfg(test)]
mod tests;

pub(crate) use checks::frozen::TOLERATED_FREEZE;
pub(crate) use checks::health_check::Alternative;
pub(crate) use edits::validation::Restart;
pub use executor::Executor;
pub(crate) use executor::{OperatorOrders, Orders};
pub(crate) use steps::change::{Change, GroupOrders, Present, next_change};
pub(crate) use steps::group_order::{Dependent, Ties};

use crate::data::checks::{CheckOrder, CheckRun, Health};
use crate::data::operation::{OpResult, Operation};
use crate::types::id::{GroupId, OpId, ResourceId};
use crate::types::time::Time;

/// The state that the node's record wants for a group here.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Want {
    /// Be running.
    Run,
    /// Be stopped.
    Stop,
    /// Start and stop nothing, but keep checking. For a node without authority.
    Hold,
}

/// The result of an operation, or a change of a resource.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ExecuteInput {
    Finished { op: OpId, result: OpResult },
    Changed { group: GroupId, resource: ResourceId, what: String },
    Checked { run: CheckRun, health: Health },
    // The result of a status check that a replica controller has run by itself.
    Observed { group: GroupId, resource: ResourceId, began: Time, works: bool },
}

/// A request from the executor.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ExecuteOutput {
    Run(Box<Operation>),
    MoveStep(Box<crate::data::planned_move::MoveOrder>),
    Cancel { op: OpId },
    Unwatch { group: GroupId, resource: ResourceId },
    StartCheck(Box<CheckOrder>),
    StopCheck { run: CheckRun },
    Event(crate::data::status::event::Event),
}
