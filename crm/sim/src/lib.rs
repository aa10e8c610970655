//! `crm-sim`: whole clusters of the real [`crm_core::Node`] on virtual time, from a seed.
//!
//! A [`fault_plan::Plan`] says what goes wrong; a [`world::World`] carries it out on model
//! machines, disks, networks, agents and fencing devices; [`invariants`] and [`liveness`] are the
//! promises. The same plan gives the same run, event by event. Rules broken on purpose
//! ([`broken_rules`]) prove that the promises are checked. [`directed`] plans cover the rules that
//! random plans miss.

#![cfg_attr(not(feature = "campaigns"), allow(dead_code))]

mod address_probes;
pub mod agents;
pub mod assumptions;
pub mod clock;
pub mod coverage;
pub mod disk;
pub mod drbd;
pub mod fault_plan;
pub mod faults;
pub mod fence;
pub mod ground_truth;
pub mod invariants;
pub mod layouts;
pub mod liveness;
pub mod machine;
pub mod network;
pub mod observed_roles;
mod old_release;
pub mod pause;
mod planned_work;
pub mod queue;
pub mod random;
pub mod random_operator;
pub mod random_plan;
pub mod rehearse;
pub mod run;
pub mod scenario;
pub mod scenario_commands;
pub mod sealed_packets;
pub mod trace;
pub mod wiring;
pub mod witness_store;
pub mod world;
pub mod write_log;

#[cfg(feature = "campaigns")]
pub mod broken_rules;
#[cfg(feature = "campaigns")]
pub mod campaign;
#[cfg(feature = "campaigns")]
pub mod campaign_progress;
#[cfg(feature = "campaigns")]
pub mod directed;
#[cfg(feature = "campaigns")]
pub mod report;
#[cfg(feature = "campaigns")]
pub mod search;
#[cfg(feature = "campaigns")]
pub mod shrink;

mod clones;
mod database;
mod definitions;
mod event_handlers;
mod inject_faults;
mod load;
mod mirrored_disks;
mod needs;
mod node_shell;
mod observe;
mod operator;

pub use layouts::catalogue;
pub use run::{Keep, Verdict, run};
