//! `crm-api`: the protocol on the control socket of `crmd`, and a blocking client for it.
//!
//! One JSON object a line, each with the version of the protocol:
//! `{"v":1,"request":"status"}` is answered by `{"v":1,"reply":{"status":{...}}}`. A request has
//! one reply, except `events`, which is answered by any number of `event` (and `missed`) lines and,
//! unless it follows, one `end`.

// No panic on any input.
#![cfg_attr(not(test), warn(clippy::unwrap_used, clippy::expect_used, clippy::panic))]

mod alert_note;
mod annotations;
mod availability;
mod client;
mod command_text;
mod daemon_report;
mod error;
pub mod formatting;
mod hinted_error;
mod message;
pub mod node_history;
mod outages;
mod power_state;
mod problems;
pub mod replication;
mod sanitize;
mod served;
pub mod server_settings;
mod snapshot;
mod standby_evidence;
#[cfg(test)]
mod test_events;
mod timestamps;

pub use alert_note::{alert_note, parse_alert_note};
pub use annotations::{Annotations, Failing, Order, Remark, Repairs, UndeliveredAlert};
pub use availability::{Availability, Period};
pub use client::{Client, DEFAULT_SOCKET, Stream};
pub use command_text::{describe_command, describe_outcome};
pub use daemon_report::{
    ConfigReport, DeviceCheck, DevicesReport, LinkCounters, LinksReport, PreviousConfig,
    REPORT_PART_BYTES_MAX, ReportChunk, RotationReport, VersionReport, WitnessCluster,
    WitnessReport,
};
pub use error::{ApiError, Exit};
pub use hinted_error::Hinted;
pub use message::{
    Problem, Refusal, Reply, ReplyLine, Request, RequestLine, RevisionsReport, Right, StampedEvent,
    decode, encode,
};
pub use outages::{Interruption, OutageLog, Pace, RecordedState, Totals};
pub use problems::{
    ClusterProblem, DownSince, Gravity, ProblemInput, ProblemKind, by_cause, degradations,
    is_copy_cut_off, is_safe_target, is_successor, is_wanted_on, lost_quorum, problems, progress,
    resync_text, resyncs, steps_to_allow,
};
pub use served::{impairment, is_left_broken, is_served, outage_cause, runs};
pub use snapshot::Snapshot;
pub use standby_evidence::{LastRun, standby_evidence};
pub use timestamps::{moment, rfc3339};

/// Version of this protocol. It rises only when an old client would misunderstand.
pub const PROTOCOL_VERSION: u32 = 1;

/// The longest line of a request, in bytes. It holds the largest configuration.
pub const LINE_BYTES_MAX: usize = 1024 * 1024;

/// Longest line of a reply, in bytes: a status of the largest cluster, or a configuration whose
/// every byte is escaped.
pub const REPLY_BYTES_MAX: usize = 16 * 1024 * 1024;
