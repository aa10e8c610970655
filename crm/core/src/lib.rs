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

// The modules stand in the order of their layers. Each imports only from earlier paragraphs, which
// `tests/integration/layers.rs` checks.
pub mod rules;
pub mod types;

pub mod model;

pub mod data;

mod env;
mod outbox;
pub mod placement;

mod membership;

mod consensus;

mod maintenance;
mod watchdog;

mod witness_store;

pub mod execution;
mod fencing;
mod replication;

mod local_groups;

mod readiness;
mod under_way;

mod planning;

mod commands;
mod preview;
mod status;

mod leaving;

mod node;

pub use commands::maintenance_wait::MAINTENANCE_WAIT;
pub use data::dropped_packets::DroppedPackets;
pub use data::input::{FenceResult, Input, Shutdown};
pub use data::output::{Destination, Order, Output, WatchdogDuty};
pub use maintenance::MaintenanceSeen;
pub use node::{Node, Start};
