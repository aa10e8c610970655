//! Virtual machines: the laboratory's own tests, then the product in it. `tests/run machines` prepares what
//! they need and runs them.

mod administration;
mod boot;
mod both_active;
mod container;
mod debian;
mod disk;
mod drbd;
mod drbd9;
mod drbd_operations;
mod failover;
mod file_servers;
mod first_setup;
mod fork_bomb;
mod frozen_primary;
mod laboratory;
mod layout;
mod linbit;
mod line_writer;
mod machine_faults;
mod mariadb_fixture;
mod minimal_nodes;
mod pacemaker_handover;
mod pacemaker_pair;
mod pair;
mod postgresql;
mod random_faults;
mod recorded_pair;
mod resource_files;
mod sbd;
mod takeover;
mod watchdog;
mod web;
mod witness;
mod witness_store;
mod witness_unit;
