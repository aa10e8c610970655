//! After a failed stop, a script's "stopped" counts only when the processes of its start are gone
//! (R21).
//!
//! Such a stop has often removed the pid file and left the server. The status then finds nothing,
//! and the group would start on another node beside that server. Two links in the run directory
//! point to the cgroup of the start, so that a new daemon knows it too.

use crate::executor::journal::Journal;
use crate::executor::with_reason;
use crm_core::data::operation::{Action, OpOutcome, OpResult, Operation};
use crm_core::model::AgentClass;
use crm_linux::cgroup::Cgroup;
use crm_linux::procfs;
use std::fs;

/// The link's extension while no stop has failed.
const STARTED: &str = "cgroup";
/// Its extension after a failed stop.
const UNSTOPPED: &str = "unstopped";

impl Journal {
    /// Call this after a successful start.
    pub(in crate::executor) fn note_cgroup(&self, operation: &Operation, cgroup: &Cgroup) {
        // The other agents track their processes themselves.
        let is_script =
            !matches!(operation.spec.agent.class, AgentClass::Own | AgentClass::Systemd);
        if is_script && cgroup.is_populated() {
            let link = self.marker(operation).with_extension(STARTED);
            let _ = fs::remove_file(&link);
            let _ = std::os::unix::fs::symlink(cgroup.path(), link);
        }
    }

    /// Call this after every call.
    pub(in crate::executor) fn verify_after_failed_stop(
        &self,
        operation: &Operation,
        result: OpResult,
    ) -> OpResult {
        let [started, unstopped] =
            [STARTED, UNSTOPPED].map(|it| self.marker(operation).with_extension(it));
        match (operation.action, result.outcome) {
            (Action::Stop, OpOutcome::Done | OpOutcome::NotRunning) => {
                let _ = fs::remove_file(started);
            }
            (Action::Status, OpOutcome::NotRunning) => {}
            (Action::Stop, outcome) if outcome != OpOutcome::Cancelled => {
                let _ = fs::rename(started, unstopped);
                return result;
            }
            _ => return result,
        }

        let Ok(cgroup) = fs::read_link(&unstopped).map(Cgroup::at) else { return result };
        if !cgroup.is_populated() {
            let _ = fs::remove_file(unstopped);
            return result;
        }
        let reason = format!(
            "its agent reports it as stopped, but its stop has failed, and processes of its start \
             still run: {}; end them",
            procfs::describe_all(&cgroup.pids().unwrap_or_default())
        );
        with_reason(OpOutcome::Failed { code: 1 }, reason)
    }
}
