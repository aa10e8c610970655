//! The plain data that nodes store, send to each other and exchange with their shells.

pub mod address_probe;
pub mod checks;
pub mod command;
pub mod compat;
pub mod config_change;
pub mod data_report;
pub(crate) mod dropped_packets;
pub mod encoding;
pub mod guard;
pub(crate) mod input;
pub mod operation;
pub(crate) mod output;
mod own_shutdown;
pub mod packet;
pub mod planned_move;
pub mod preview;
pub mod readiness;
pub mod reboot;
pub mod record;
mod record_fingerprint;
pub mod replication;
pub mod revision;
pub mod rollback;
pub mod silence;
pub mod stale_mark;
pub mod status;
pub mod witness_store;
