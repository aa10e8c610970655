//! `crm-core`: the cluster logic as a pure state machine.
//!
//! **The drain invariant.** A shell calls [`Node::handle`] with the current time and one [`Input`],
//! then takes every [`Output`] from `poll_output` until there is none, carries them out in order,
//! and calls `handle` again when something happens or when `deadline` has come. Nothing else
//! affects a node: it has no clock, socket, file, thread or randomness of its own. The same inputs
//! give the same outputs, so the simulator's results hold for the real daemon's core.

// No panic on any input.
#![cfg_attr(not(test), warn(clippy::unwrap_used, clippy::expect_used, clippy::panic))]

// Unit tests share a file with `tests/integration/protocol`, which knows this crate by its name.
#[cfg(test)]
extern crate self as crm_core;

pub mod checks;
pub mod compat;
pub mod consensus;
pub mod execution;
mod membership;
pub mod model;
pub mod placement;
pub mod protocol;
pub mod readiness;
pub mod replication;
pub mod rules;
pub mod status;
pub mod types;
pub mod witness_store;

pub mod commands;
mod fencing;
mod node;
mod planning;

pub use commands::timed_maintenance::MaintenanceSeen;
pub use node::input::{FenceResult, Input, Shutdown};
pub use node::output::{Destination, Order, Output, WatchdogDuty};
pub use node::{Node, Start};
pub use protocol::dropped_packets::DroppedPackets;
