//! A reload replaces the daemon and leaves its groups running. If the new daemon does not rejoin
//! within the dead time, the node is fenced. So the old daemon first runs `crmd --check` with the
//! program now on disk, and keeps running if that fails.
//!
//! The contract between releases: `crmd OPTIONS --check --for-reload DIR` prints a [`Successor`] as
//! JSON and exits with 0, or prints the reason and exits with 1.

pub(crate) mod check;
mod disk_speed;
mod older_daemon;
pub(crate) mod successor;

pub use older_daemon::{ReloadCheck, check_for_older_daemon};

use crate::event_loop::Daemon;
use crate::event_loop::outputs::Flow;
use crate::system::clock;
use crm_api::{Hinted, Reply};
use crm_core::Shutdown;
use crm_core::data::command::Outcome;
use crm_core::data::status::event::EventData;
use crm_core::types::id::{NodeId, Stamp};
use serde::{Deserialize, Serialize};
use std::time::Duration;
use tokio::sync::oneshot;

/// The last release that has no `--check`.
const LAST_WITHOUT_CHECK: &str = "0.1.0";
const CHECK_TIMEOUT: Duration = Duration::from_secs(10);

/// The identity and state with which the next daemon would start.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Successor {
    node: NodeId,
    /// The version of the cluster state that it finds on disk.
    stamp: Stamp,
    /// Releases before 0.6.0 do not time the disk.
    #[serde(default)]
    has_timed_disk: bool,
}

impl Successor {
    /// Parses the exit code and output of the check.
    fn read(code: Option<i32>, output: &str) -> Result<Successor, String> {
        let output = output.trim();
        let parsed = output.lines().find_map(|line| serde_json::from_str(line).ok());
        match (code, parsed, output.strip_prefix("crmd: ")) {
            (Some(0), Some(successor), _) => Ok(successor),
            (Some(1), _, Some(reason)) => Err(reason.to_owned()),
            _ => {
                let end = code.map_or("a signal".to_owned(), |code| format!("exit code {code}"));
                Err(format!(
                    "`crmd --check` gave no result and ended with {end}: {}\nhint: install the package again",
                    output.lines().next().unwrap_or("it printed nothing")
                ))
            }
        }
    }

    /// Checks that the next daemon would be the same node, with a state that is no older.
    fn continues(&self, node: &NodeId, stamp: Stamp) -> Result<(), String> {
        if self.node != *node {
            return Err(format!(
                "it would be node {}, not {node}\nhint: set the host name back",
                self.node
            ));
        }
        if self.stamp < stamp {
            return Err(format!(
                "the state directory was replaced or emptied: it holds cluster state version {}, \
                 not {stamp}\nhint: put the directory back, or `systemctl stop crmd`, which moves \
                 the groups first",
                self.stamp
            ));
        }
        Ok(())
    }
}

fn timeout_message() -> String {
    format!(
        "`crmd --check` did not finish within {} s\nhint: check for a busy or hanging disk or mount",
        CHECK_TIMEOUT.as_secs()
    )
}

fn refusal(problem: String) -> Hinted {
    let Hinted { reason, hint } = Hinted::from(problem);
    let reason = format!("crmd keeps running, because the next one could not rejoin: {reason}");
    Hinted::new(reason, hint)
}

/// A reload that waits for its check.
#[derive(Debug)]
pub(crate) struct PendingReload {
    by: String,
    /// The cluster state version when the check began.
    stamp: Stamp,
    answers: Vec<oneshot::Sender<Reply>>,
}

impl Daemon {
    /// Starts the check unless one is already running.
    pub(crate) fn reload(&mut self, by: &str, answer: Option<oneshot::Sender<Reply>>) {
        let pending = self.reload.get_or_insert_with(|| {
            self.parts.processes.check_successor();
            let stamp = self.node.status(clock::now()).stamp;
            PendingReload { by: by.to_owned(), stamp, answers: Vec::new() }
        });
        pending.answers.extend(answer);
    }

    pub(crate) fn successor_checked(
        &mut self,
        result: Result<Successor, String>,
    ) -> Result<Flow, String> {
        // The node was asked to leave in the meantime.
        let Some(PendingReload { by, stamp, answers }) = self.reload.take() else {
            return Ok(Flow::Continue);
        };
        let answer = |reply: Reply| {
            for answer in answers {
                let _ = answer.send(reply.clone());
            }
        };
        let Err(problem) = result.and_then(|next| next.continues(&self.id, stamp)) else {
            answer(Reply::Ending);
            return self.end(Shutdown::Keep, &by);
        };
        let why = refusal(problem);
        self.record(EventData::ReloadRefused {
            node: self.id.clone(),
            message: why.clone().one_line(),
        });
        let Hinted { reason, hint } = why;
        answer(Reply::Outcome(Outcome::Refused { reason, hint }));
        Ok(Flow::Continue)
    }
}
