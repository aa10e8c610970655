//! Streaming replication: the other nodes, the connection to the primary, replication slots and
//! synchronous standbys.

pub(super) mod logical_slots;
pub(super) mod login_fault;
pub(super) mod other_slots;
pub(super) mod peers;
pub(super) mod replica_report;
pub(super) mod restore_command;
pub(super) mod slots;
pub(super) mod standby_limits;
pub(super) mod standby_name;
pub(super) mod sync;
pub(super) mod tls;
pub(super) mod upstream;
