//! Ends all faults as an operator would, and waits until the cluster is healthy.
//! It never promotes a copy and never removes a stale mark.

use std::time::{Duration, Instant};

use crm_tests::machines::records::Acknowledgement;
use serde_json::Value;

use super::Trial;
use super::judge::REPLICATED;
use crate::minimal_nodes::LONG;
use crate::recorded_pair::{
    GOOD_DISK, NAMES, change_backing, rollback_repairs, serious_problems, status,
};
use crate::resource_files::ResourceFile;

/// Each check of the cluster's health costs the emulated machines much time.
const CHECK_INTERVAL: Duration = Duration::from_millis(1500);

const RECONNECT: &str = "case $(drbdadm cstate r0) in StandAlone) drbdadm connect r0; esac";
/// DRBD 8.4 calls a Secondary without disk and connection `Unconfigured`.
const REATTACH: &str =
    "case $(drbdadm dstate r0) in Diskless* | Unconfigured* | '') drbdadm attach r0; esac";
/// Fails during a resync, which may be only a partial one.
const INVALIDATE: &str = "case $(drbdadm dstate r0) in Inconsistent*) false ;; \
    *) drbdadm disconnect r0; drbdadm invalidate r0; esac";
const DISCARD: &str = "drbdadm disconnect r0; drbdadm connect --discard-my-data r0";

impl Trial {
    /// Returns the acknowledged records that are missing afterwards.
    pub(super) fn repair(&mut self) -> Vec<Acknowledgement> {
        self.log("repairing");
        let mut split_brains = self.split_brains();
        for link in 0..2 {
            self.pair.lab.link(link).heal();
        }
        if let Some(node) = self.round.failed_disk.filter(|_| !self.is_in_file) {
            self.command(node, &change_backing(GOOD_DISK));
        }

        let started = Instant::now();
        loop {
            for node in 0..2 {
                if !self.pair.nodes[node].is_on() {
                    self.boot(node);
                }
            }
            let obstacle = match self.check_health() {
                Ok(missing) => return missing,
                Err(obstacle) => obstacle,
            };
            assert!(started.elapsed() < LONG, "the cluster does not recover: {obstacle}");

            if self.split_brains() > split_brains {
                self.resolve_split_brain();
                split_brains = self.split_brains();
            }
            self.restore_replication();
            std::thread::sleep(CHECK_INTERVAL);
        }
    }

    /// Returns the missing records if the cluster is healthy, and otherwise what is wrong.
    fn check_health(&mut self) -> Result<Vec<Acknowledgement>, String> {
        let owner = self.pair.owner();
        let status = status(&mut self.pair.nodes[owner]).ok_or("no status")?;
        self.invalidate_blocking_copy(&status);
        let commands = pending_commands(&status);
        if status["quorum"] == true && !commands.is_empty() {
            self.command(owner, &commands.join("; "));
            return Err(format!("{commands:?} are needed"));
        }

        for (node, command) in rollback_repairs(&status) {
            assert_eq!(self.round.reverted, Some(node), "another fault looks like a rollback");
            self.command(node, &command);
        }

        let group = &status["groups"][0];
        let healthy = serious_problems(&status).iter().all(|problem| names_handler(problem))
            && nodes(&status).all(|node| node["state"] == "online" && node["voter"] == true)
            && group["owner"] == NAMES[owner]
            && group["phase"] == "running"
            && group["ending"] == false
            && is_empty(&group["bans"])
            && !group["readiness"].to_string().contains("pending");
        if !healthy || !self.writes_to_both() {
            return Err(format!("{} {group}", status["problems"]));
        }
        self.pair.missing().map_err(|error| error.to_string())
    }

    /// With Pacemaker's handler, DRBD promotes no copy without its peer. So the status, which asks
    /// for this step only once the group runs, never does. The manual asks for it in any case.
    fn invalidate_blocking_copy(&mut self, status: &Value) {
        // A repetition would disconnect the copy just when the next start needs it.
        if self.round.reverted_copy_is_invalidated {
            return;
        }

        let group = &status["groups"][0];
        let is_refused = self.file == ResourceFile::Pacemaker && !is_empty(&group["failures"]);
        let is_blocking = |node: &usize| is_refused && !group["bans"][NAMES[*node]].is_null();
        if let Some(node) = self.round.reverted.filter(is_blocking) {
            self.round.reverted_copy_is_invalidated = self.command(node, INVALIDATE) == Some(0);
        }
    }

    fn writes_to_both(&self) -> bool {
        let write = self.pair.client.wait_write(Instant::now(), CHECK_INTERVAL / 2);
        write.is_ok_and(|ack| ack.note == REPLICATED)
    }

    fn restore_replication(&mut self) {
        if !self.writes_to_both() {
            for node in 0..2 {
                self.command(node, RECONNECT);
            }
        }
        if self.is_in_file {
            self.repair_files();
        } else if let Some(node) = self.round.failed_disk {
            self.command(node, REATTACH);
        }
    }

    /// How often the kernels have refused to connect diverged copies.
    fn split_brains(&self) -> usize {
        let refusal = "Split-Brain detected but unresolved";
        (0..2).map(|node| self.pair.console(node).matches(refusal).count()).sum()
    }

    /// Keeps the copy that the cluster serves, so that the judge sees what the cluster's choice has lost.
    fn resolve_split_brain(&mut self) {
        assert_ne!(self.file, ResourceFile::Ours, "the copies have diverged");
        if self.pair.client.wait_write(Instant::now(), CHECK_INTERVAL).is_ok() {
            self.log("  resolving a split brain");
            self.command(1 - self.pair.owner(), DISCARD);
            self.count("split brains");
        }
    }

    pub(super) fn shows_handler_risk(&mut self) -> bool {
        let status = status(&mut self.pair.nodes[0]).unwrap();
        serious_problems(&status).iter().any(|problem| names_handler(problem))
    }

    /// Whether the status is clean, which it never is with an unsafe resource file.
    pub(super) fn promises_takeover(&mut self, node: usize) -> bool {
        status(&mut self.pair.nodes[node]).is_some_and(|status| {
            serious_problems(&status).is_empty()
                && status["maintenance"].is_null()
                && nodes(&status).all(|node| node["standby"] == false)
        })
    }
}

/// The commands that end maintenance, standby, failures and postponed moves.
fn pending_commands(status: &Value) -> Vec<String> {
    let standbys = nodes(status).filter(|node| node["standby"] == true);
    let mut commands: Vec<_> = standbys.map(|node| format!("crm online {}", node["id"])).collect();
    if !status["maintenance"].is_null() {
        commands.push("crm maintenance off".to_owned());
    }
    let group = &status["groups"][0];
    if !is_empty(&group["failures"]) || !group["pinned_to"].is_null() {
        commands.push("crm clear web".to_owned());
    }
    commands
}

fn names_handler(problem: &str) -> bool {
    problem.contains("fence-peer")
}

fn nodes(status: &Value) -> impl Iterator<Item = &Value> {
    status["nodes"].as_array().unwrap().iter()
}

fn is_empty(map: &Value) -> bool {
    map.as_object().is_none_or(serde_json::Map::is_empty)
}
