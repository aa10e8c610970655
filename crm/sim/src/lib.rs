//! The simulator: runs whole clusters of the real [`crm_core::Node`] on virtual time, from a seed.
//!
//! A [`faults::plan::Plan`] lists what goes wrong. A [`world::World`] carries the plan out on
//! [`models`] of machines, disks, networks, agents and fencing devices, and checks the [`promises`]
//! after every event. The same plan gives the same run, event by event.
//!
//! The product uses the simulator for `crm verify` ([`rehearse`]). The campaigns and the other
//! tests that run on it are in `tests/simulation`.

pub mod clock;
pub mod faults;
pub mod layouts;
pub mod models;
pub mod promises;
pub mod queue;
pub mod random;
pub mod rehearse;
pub mod trace;
pub mod world;
