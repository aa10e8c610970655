//! The executor brings this node's groups to their wanted state, resource by resource. It starts
//! resources in order and stops them in reverse (I2), without asking the coordinator between steps.
//!
//! [`Executor`] keeps a `GroupState` for each group, and a `ResourceState` for each resource. After
//! every input it takes steps until no group needs one. A step opens or cancels at most one call of
//! an agent. A resource is `Unknown` until its agent has answered. A group counts as stopped only
//! when every resource is proved stopped, and no open call could change that (H15).
//!
//! `executor/` is the interface, `steps/` begins the calls, and `outcome.rs` reads their results.
//! `checks/`, `failures/` and `edits/` each handle one subject. `report.rs` turns the state into
//! the node's report.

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
    /// The group is to run.
    Run,
    /// The group is to be stopped.
    Stop,
    /// Nothing is started or stopped, but checks continue. Used while the node has no authority.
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
