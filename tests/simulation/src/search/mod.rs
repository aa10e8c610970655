//! An exhaustive, bounded search over the real core: every placement of a few faults at every event
//! of a workload. It uses the simulator's machines, disks, network, devices and promises, without
//! any randomness.

mod explore;
mod fault_choices;
pub mod layouts;
mod state_hash;
mod workloads;

pub use explore::{Bounds, Cost, Found, Path, explore, replay};
pub use fault_choices::{Menu, Twist};
pub use workloads::{WORKLOADS, Workload};
