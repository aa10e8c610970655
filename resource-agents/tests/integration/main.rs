//! The agents with real mounts, addresses and processes. Those with real servers are in `servers`.

#[path = "../common/mod.rs"]
mod common;

mod conformance;
mod descendants;
mod drbd;
mod drbd_stalls;
mod drbd_status;
mod filesystem;
mod filesystem_in_use;
mod layers;
mod mounts;
mod nfs;
mod oracle;
mod privileges;
mod process;
mod promotable;
mod role;
mod unkillable_processes;
mod validate;
mod vip;
