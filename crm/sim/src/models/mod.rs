//! Models of everything around the cluster logic: machines with their disks and agents, the
//! network, fencing devices, replicated data, the witness's store, and operators.

mod address_probes;
pub mod agent_log;
pub mod agents;
pub mod database;
pub mod disk;
pub mod drbd;
pub mod fence;
pub mod machine;
pub mod mirrored_disks;
pub mod needs;
pub mod network;
pub mod observed_roles;
pub mod operator;
pub mod wiring;
pub mod witness_store;
