//! Planning: the coordinator makes the next record from the reports, the time and placement.
//!
//! `planner/steps.rs` has the steps of one plan, in their order. Each folder has one subject. It
//! keeps its own state, and its header names the fields of the record that it writes.
//!
//! Each module below imports only from the paragraphs above its own.

mod effect;
mod instructions;
mod last_placement;
mod requests;
mod scene;
mod wake_up;

mod prechecks;
pub(crate) mod served;
pub(crate) mod voters;

pub(crate) mod failures;
mod node_situations;

pub(crate) mod copies;
pub(crate) mod runs;

mod databases;
pub(crate) mod edits;
mod moves;
mod needs;

mod planner;

#[cfg(test)]
mod tests;

pub(crate) use effect::Effect;
pub(crate) use planner::{Planner, finish_plan};
pub(crate) use scene::Scene;
