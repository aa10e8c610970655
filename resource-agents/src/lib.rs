//! The built-in resource agents, and the agent's side of the contract.
//!
//! - [`main_from_args`] is the whole multi-call program; any binary may embed it.
//! - [`meta_data`] describes a built-in agent: the daemon, the configuration checker and the
//!   command line read it.
//! - [`contract`] defines what every agent implements: actions, exit codes, parameters, descriptor 3.
//! - [`conformance`] tests any agent against that contract.
//! - [`copy_channel`] carries a copy of a database from one node's agent to another's.
//! - [`agents::drbd`] queries DRBD's tools on this machine.
//! - [`health_checks`] sends the daemon's HTTP checks, and runs its check commands as another user.
//! - [`init_script`] analyses an init script without running it.
//! - [`agents::systemd`] contains the D-Bus client for systemd.
//! - [`ocf`] provides the environment and tools that OCF agents expect.
//!
//! Each paragraph of `mod` lines is a layer, which imports only from the paragraphs before it.

// No panic on any input.
#![cfg_attr(not(test), warn(clippy::unwrap_used, clippy::expect_used, clippy::panic))]

pub mod confinement;
pub mod contract;
pub mod init_script;

mod shared;

pub mod ocf;
mod supervised;

pub mod health_checks;
mod replicated;

pub mod copy_channel;

pub mod agents;

mod builtin;

pub mod conformance;
mod dispatch;
mod parameter_fault;

pub use agents::vip::{ClusterAddresses, Landmark, find_landmarks};
pub use agents::vip::{Neighbours, announce_own_address, answer_for, ask_neighbours};
pub use shared::idle_sessions::OPEN_SESSIONS;

pub use agents::process::batch_probe;
pub use builtin::{builtin_names, is_builtin, meta_data};
pub use crm_metadata as metadata;
pub use dispatch::main_from_args;
pub use metadata::{MetaData, parse_duration};
pub use parameter_fault::{parameter_fault, settings_faults};
pub use shared::child::is_executable;
