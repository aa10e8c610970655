//! A reload replaces the daemon and leaves its groups running. If the new daemon does not rejoin
//! within the dead time, the node is fenced. So the old daemon first runs `crmd --check` with the
//! program now on disk, and keeps running if that fails.
//!
//! The contract between releases: `crmd OPTIONS --check --for-reload DIR` prints a [`Successor`] as
//! JSON and exits with 0, or prints the reason and exits with 1.

pub(crate) mod check;
mod disk_speed;
pub(crate) mod successor;

use crm_api::Hinted;
use crm_core::types::id::{NodeId, Stamp};
use serde::{Deserialize, Serialize};
use std::time::Duration;

const CHECK_TIMEOUT: Duration = Duration::from_secs(10);

/// The identity and state with which the next daemon would start.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Successor {
    node: NodeId,
    /// The version of the cluster state that it finds on disk.
    stamp: Stamp,
    /// Always true. The daemon of 0.6.0 would otherwise time the disk itself.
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
    pub(crate) fn continues(&self, node: &NodeId, stamp: Stamp) -> Result<(), String> {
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

pub(crate) fn refusal(problem: String) -> Hinted {
    let Hinted { reason, hint } = Hinted::from(problem);
    let reason = format!("crmd keeps running, because the next one could not rejoin: {reason}");
    Hinted::new(reason, hint)
}
