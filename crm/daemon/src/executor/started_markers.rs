//! A marker file in the run directory for each resource that was started since boot and not yet
//! stopped.
//!
//! The core assumes that a missing agent has started nothing, and a new daemon does not know what
//! ran before it. But an agent can be uninstalled while its resource runs, and then its absence
//! proves nothing.

use super::exit_status::NOT_INSTALLED;
use super::journal::Journal;
use crm_core::data::operation::{Action, OpOutcome, OpResult, Operation};
use std::fs;
use std::io;
use std::path::PathBuf;

/// The marker's content after a start that failed with "not installed".
const LACKED: &str = "it lacked something";

impl Journal {
    /// Call this before a start or a promotion.
    ///
    /// # Errors
    /// The marker cannot be written, so nothing may be started.
    pub(super) fn mark_started(&self, operation: &Operation) -> io::Result<()> {
        match operation.action {
            Action::Start | Action::Promote => fs::write(self.marker(operation), ""),
            _ => Ok(()),
        }
    }

    /// Call this after every call. Removes the marker of a resource that is proved stopped, and
    /// turns "agent missing" into a failure if the resource may still run.
    pub(super) fn apply_started_marker(&self, operation: &Operation, result: OpResult) -> OpResult {
        let is_check = operation.action == Action::Status;
        let stopped = match result.outcome {
            OpOutcome::NotRunning => true,
            OpOutcome::Done => operation.action == Action::Stop,
            _ => false,
        };
        if stopped {
            let _ = fs::remove_file(self.marker(operation));
        }
        let lacks = result.outcome == OpOutcome::Failed { code: NOT_INSTALLED };
        if lacks && operation.action == Action::Start {
            let _ = fs::write(self.marker(operation), LACKED);
        }
        let gone = lacks || result.outcome == OpOutcome::Missing;
        // If the marker cannot be checked, assume that it exists.
        if !(is_check && gone)
            || self.lacked(operation)
            || self.marker(operation).try_exists().is_ok_and(|there| !there)
        {
            return result;
        }
        let why = result.reason.map(|reason| format!(": {reason}")).unwrap_or_default();
        let reason = format!(
            "it was started here and may still run, but its agent is missing or incomplete{why}"
        );
        OpResult { outcome: OpOutcome::Failed { code: 1 }, reason: Some(reason), ..result }
    }

    /// Whether the last start here ended because this node lacks something that the agent needs.
    pub(super) fn lacked(&self, operation: &Operation) -> bool {
        fs::read_to_string(self.marker(operation)).is_ok_and(|text| text == LACKED)
    }

    fn marker(&self, operation: &Operation) -> PathBuf {
        let name = format!("{}\0{}", operation.group, operation.resource);
        self.directory()
            .join(format!("{:032x}.started", crm_core::types::digest::digest(name.as_bytes()).0))
    }
}
