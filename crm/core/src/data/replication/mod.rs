//! What the record and the reports say about managed services.
//!
//! - `ledger`: the record's facts about the service.
//! - `term`: the states of its primary, and the changes between them.
//! - `replica_report`: each node's report about its copy of the data.
//! - `ranking`: how that report is read if the agent ranks its copy by a score.
//! - `settings_report`: the part of that report about the server's settings.
//! - `restart_run`: how far `crm service restart` has come.
//! - `progress`: the furthest known log positions, which reveal a copy that was restored from a
//!   backup.
//! - `sync_quorum`: which standbys a failover has to consult if commits wait for only one of them.

mod ledger;
mod progress;
mod ranking;
mod replica_report;
mod restart_run;
mod settings_report;
mod sync_quorum;
mod term;

pub use crm_metadata::replica::{Data, Position};
pub use ledger::{Ledger, Promotion, Standby, SyncState};
pub use progress::{LogPoint, Progress, Rollback};
pub use replica_report::{CopyReport, Server, Stream};
pub(crate) use replica_report::{publishable, why_failed};
pub use restart_run::{RestartMethod, RestartRun, ServerRestart};
pub use settings_report::SettingsReport;
pub(crate) use sync_quorum::SyncOrder;
pub use sync_quorum::SyncQuorum;
pub use term::{Term, Vacancy};

/// The data position of a copy whose age is unknown, such as one that has not followed this primary
/// yet. Only an empty copy is known to have less.
pub(crate) const SOME_DATA: u64 = 1;

/// The role of the node that takes writes.
pub const PRIMARY: &str = "primary";

/// The role of a node that follows the primary within the limits of lag.
pub const STANDBY: &str = "standby";
