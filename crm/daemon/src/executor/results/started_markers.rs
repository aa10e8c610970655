//! A marker file in the run directory for each resource that was started since boot and not yet
//! stopped.
//!
//! The core assumes that a missing agent has started nothing, and a new daemon does not know what
//! ran before it. But an agent can be uninstalled while its resource runs, and then its absence
//! proves nothing.

use super::exit_status::NOT_INSTALLED;
use crate::executor::journal::Journal;
use crm_core::data::operation::{Action, OpOutcome, OpResult, Operation};
use std::fs;
use std::io;
use std::path::PathBuf;

/// The marker's content after a start that failed with "not installed".
const LACKED: &str = "it lacked something";

/// The same after another refusal.
const REFUSED: &str = "its start was refused";
/// The marker's content after any other failed start.
const FAILED: &str = "its start failed";

/// Whether an agent has refused to work: a program is not installed, or a parameter is wrong.
pub(super) fn is_refusal(outcome: OpOutcome) -> bool {
    matches!(outcome, OpOutcome::Missing | OpOutcome::Failed { code: 2 | NOT_INSTALLED | 6 | 127 })
}

impl Journal {
    /// Call this before a start or a promotion.
    ///
    /// # Errors
    /// The marker cannot be written, so nothing may be started.
    pub(in crate::executor) fn mark_started(&self, operation: &Operation) -> io::Result<()> {
        match operation.action {
            Action::Start | Action::Promote => fs::write(self.marker(operation), ""),
            _ => Ok(()),
        }
    }

    /// Call this after every call. Removes the marker of a resource that is proved stopped, and
    /// turns "agent missing" into a failure if the resource may still run.
    pub(in crate::executor) fn apply_started_marker(
        &self,
        operation: &Operation,
        result: OpResult,
    ) -> OpResult {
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
        let marker = self.marker(operation);
        let _ = match (operation.action, result.outcome) {
            (Action::Start, _) if lacks => fs::write(marker, LACKED),
            (Action::Start, outcome) if is_refusal(outcome) && marker.exists() => {
                fs::write(marker, REFUSED)
            }
            (Action::Start, OpOutcome::Failed { .. }) => fs::write(marker, FAILED),
            // The resource was started by hand, or has come up after all.
            (Action::Status, OpOutcome::Done)
                if !fs::metadata(&marker).is_ok_and(|it| it.len() == 0) =>
            {
                fs::write(marker, "")
            }
            _ => Ok(()),
        };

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
    fn lacked(&self, operation: &Operation) -> bool {
        fs::read_to_string(self.marker(operation)).is_ok_and(|text| text == LACKED)
    }

    /// Whether this status shows that a resource, whose agent has refused to stop it, is not
    /// running. One that has run here never counts as stopped in this way.
    pub(super) fn never_ran(&self, operation: &Operation, status: OpOutcome) -> bool {
        let is_stopped = status == OpOutcome::NotRunning;
        match fs::read_to_string(self.marker(operation)).as_deref() {
            Ok(LACKED) => !matches!(status, OpOutcome::Done | OpOutcome::RunningPromoted),
            Ok(REFUSED) => is_stopped || is_refusal(status),
            Ok(FAILED) => {
                is_stopped || matches!(status, OpOutcome::Failed { code: NOT_INSTALLED | 127 })
            }
            Ok(_) => false,
            Err(error) => {
                error.kind() == io::ErrorKind::NotFound && (is_stopped || is_refusal(status))
            }
        }
    }

    pub(crate) fn started_at(&self, operation: &Operation) -> Option<std::time::SystemTime> {
        fs::metadata(self.marker(operation)).ok()?.modified().ok()
    }

    pub(super) fn marker(&self, operation: &Operation) -> PathBuf {
        let name = format!("{}\0{}", operation.group, operation.resource);
        self.directory()
            .join(format!("{:032x}.started", crm_core::types::digest::digest(name.as_bytes()).0))
    }
}
