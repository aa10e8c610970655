//! A managed PostgreSQL pair with real servers, under clients that write and ask all the time.

mod busy_primary;
pub(crate) mod debian;
mod disks;
mod failover;
mod large;
mod logical_slots;
mod loss;
mod operator;
mod procedures;
mod restores;
mod served;
mod settings;
mod tablespaces;
mod three_nodes;
mod traffic;
