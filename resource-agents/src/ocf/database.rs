//! Queries to the server behind an OCF agent. The agents report neither the state of the replication
//! nor a position, and a safe promotion needs both.

use crm_collections::SortedMap;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use crate::contract::deadline::Deadline;
use crate::shared::child;

/// How long a primary that stops waits for its replicas.
pub(super) const CATCH_UP: Duration = Duration::from_secs(10);
/// A link counts as broken when the primary's heartbeat is this much overdue.
pub(super) const SILENCE: Duration = Duration::from_secs(3);
const MAX_OUTPUT: u64 = 64 << 10;

/// Each error is a message for the operator.
pub(super) trait Database {
    /// The reason why the server is too busy to answer the agent, if the server reports any.
    fn overload(&self, deadline: Deadline) -> Option<&'static str>;

    /// The position of a primary. Fails if it cannot write.
    fn check_primary(&self, deadline: Deadline) -> Result<u64, String>;

    /// Fails if the replica has a fault that the primary's death would not explain. `directory`
    /// keeps state between the checks.
    fn check_replica(&self, directory: &Path, deadline: Deadline) -> Result<Replication, String>;

    /// Gives the replicas of a primary that accepts no more writes time to receive the rest.
    fn drain(&self, deadline: Deadline) -> Result<FinalPosition, String>;
}

/// A replica's view of its primary.
pub(super) struct Replication {
    /// The primary's host, unless a tunnel hides it.
    pub(super) source: Option<String>,
    pub(super) connected: bool,
    /// How much of the primary's log it has received.
    pub(super) position: u64,
    /// Identifies the log, if a restart of the primary begins a new one.
    pub(super) history: Option<u64>,
}

/// Where a primary's log ends, in the terms of [`Replication`].
pub(super) struct FinalPosition {
    pub(super) end: u64,
    /// The list of the binary log files, if some accounts can write until the server has stopped.
    pub(super) log_index: Option<PathBuf>,
    pub(super) history: Option<u64>,
}

/// The lines `NAME: VALUE` of a client's output.
pub(super) struct Fields(SortedMap<String, String>);

impl Fields {
    pub(super) fn parse(text: &str) -> Fields {
        let pairs = text.lines().filter_map(|line| line.split_once(':'));
        Fields(pairs.map(|(name, value)| (name.trim().into(), value.trim().into())).collect())
    }

    /// Empty if the field is missing.
    pub(super) fn text(&self, name: &str) -> &str {
        self.0.get(name).map_or("", String::as_str)
    }

    pub(super) fn number(&self, name: &str) -> Option<u64> {
        self.text(name).parse().ok()
    }
}

/// A parameter of the OCF agent.
pub(super) fn parameter(name: &str, default: &str) -> String {
    std::env::var(format!("OCF_RESKEY_{name}")).unwrap_or_else(|_| default.to_owned())
}

/// A position as the agents' contract writes it.
pub(super) fn position_text(position: u64) -> String {
    format!("{:X}/{:X}", position >> 32, position & 0xffff_ffff)
}

/// The standard output of a client that has succeeded.
pub(super) fn run_client(client: &mut Command, deadline: Deadline) -> Result<String, String> {
    match child::run_for_output(client, deadline, MAX_OUTPUT) {
        Ok((finished, printed)) if finished.succeeded() => Ok(printed),
        Ok((finished, _)) => Err(format!("a query to the server failed: {}", finished.summary())),
        Err(error) => {
            Err(format!("cannot run {}: {error}", client.get_program().to_string_lossy()))
        }
    }
}
