//! The simulator: runs whole clusters of the real [`crm_core::Node`] on virtual time, from a seed.
//!
//! A [`fault_plan::Plan`] lists what goes wrong. A [`world::World`] carries the plan out on models
//! of machines, disks, networks, agents and fencing devices, and checks the promises after every
//! event. The same plan gives the same run, event by event.
//!
//! The product uses the simulator for `crm verify` ([`rehearse`]). The campaigns and the other
//! tests that run on it are in `tests/simulation`.

mod address_probes;
pub mod agent_log;
pub mod agents;
pub mod assumptions;
pub mod clock;
pub mod clones;
pub mod coverage;
pub mod database;
mod definitions;
pub mod disk;
pub mod drbd;
mod event_handlers;
pub mod fault_plan;
pub mod faults;
pub mod fence;
pub mod ground_truth;
mod inject_faults;
pub mod invariants;
pub mod layouts;
pub mod liveness;
pub mod load;
pub mod machine;
pub mod mirrored_disks;
pub mod needs;
pub mod network;
mod node_shell;
mod observe;
pub mod observed_roles;
mod old_release;
pub mod operator;
pub mod pause;
pub mod planned_work;
pub mod queue;
pub mod random;
pub mod rehearse;
pub mod scenario_commands;
pub mod sealed_packets;
pub mod trace;
pub mod wiring;
pub mod witness_store;
pub mod world;
pub mod write_log;
