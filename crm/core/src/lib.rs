//! `crm-core`: the cluster logic as a pure state machine.
//!
//! **The drain invariant.** A shell calls [`Node::handle`] with the present time and one
//! [`Input`], then takes every [`Output`] from `poll_output` until there is none, carries them out
//! in order, and calls `handle` again when something happens or when `deadline` has come. Nothing
//! else moves a node: no clock, no socket, no file, no thread, no randomness of its own. The same
//! inputs give the same outputs, which is what makes the simulator's proof a proof.

// No panic on any input.
#![cfg_attr(not(test), warn(clippy::unwrap_used, clippy::expect_used, clippy::panic))]

// Unit tests share a file with `tests/protocol`, which knows this crate by its name.
#[cfg(test)]
extern crate self as crm_core;

pub mod digest;
pub mod encoding;
pub mod event;
pub mod execute;
pub mod hashing;
pub mod id;
pub mod managed;
pub mod model;
pub mod operation;
pub mod operator;
pub mod packet;
pub mod place;
pub mod record;
pub mod rules;
pub mod status;
pub mod time;

mod commands;
mod compiled_once;
mod coordinator;
mod detect;
mod election;
mod exchange;
mod exposure;
mod fencing;
mod fingerprint;
mod follow;
mod in_step;
mod input;
mod keepers;
mod lease;
mod leave;
mod link;
mod maintenance;
mod node;
mod output;
mod pace;
mod peer;
mod persist;
mod plan;
mod plausible;
mod quorum;
mod refused;
mod retry;
mod run;
mod same;
mod services;
mod session;
mod silence;
mod state;
mod stranger;
mod stuck;
mod turns;
mod versions;
mod view;
mod watchdog;

pub use input::{FenceResult, Input, Shutdown};
pub use maintenance::MaintenanceSeen;
pub use node::{Node, Start};
pub use output::{Destination, Order, Output, WatchdogDuty};
pub use refused::Refused;
