//! A managed PostgreSQL pair with real servers, under clients that write and ask all the time.

mod disks;
mod failover;
mod loss;
mod operator;
mod restores;
mod settings;
mod tablespaces;
mod three_nodes;
mod traffic;
