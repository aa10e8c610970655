//! Managed services: the cluster decides which node is the primary of a replicated database.
//!
//! The role of the primary is a group with the service's name. So one node holds it, and it moves only after a reported stop or
//! a proved death, by the same rules as every group. This module adds what a database needs besides:
//!
//! - `ledger`: the record's facts about the service.
//! - `replica_report`: each node's report about its copy of the data.
//! - `settings_report`: the part of that report about the server's settings.
//! - `progress`: the furthest known log positions, which reveal a copy that was restored from a backup.
//! - `primary_candidates`: which node may be granted the role.
//! - `sync_standby`: which standby is in sync.
//! - `sync_quorum`: which standbys a failover has to consult if commits wait for only one of them.
//! - `replica_controller`: the calls of the agent on one node. It also runs the standby, which needs no grant.
//! - `standby_tracker`: the primary's view of its standbys.

pub(crate) mod controller_io;
mod ledger;
pub(crate) mod primary_candidates;
mod progress;
pub(crate) mod replica_controller;
mod replica_report;
mod settings_report;
mod standby_tracker;
mod sync_quorum;
pub(crate) mod sync_standby;

pub use ledger::{Ledger, Promotion, Standby, SyncState};
pub use progress::{LogPoint, Progress, Rollback};
pub use replica_report::{CopyReport, Data, Position, Server, Stream};
pub use settings_report::SettingsReport;
pub use sync_quorum::SyncQuorum;

/// The role of the node that takes writes.
pub const PRIMARY: &str = "primary";
/// The role of a node that follows the primary within the limits of lag.
pub const STANDBY: &str = "standby";
