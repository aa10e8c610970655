//! What the operator does for DRBD's copies after the faults.

use std::time::{Duration, Instant};

use crm_tests::campaign::{NAMES, Site};
use serde_json::Value;

use super::drbd::{Damage, DrbdSite};
use super::drbd_steps::REPLICATED;
use crate::recorded_pair::{GOOD_DISK, change_backing, rollback_repairs, serious_problems};
use crate::resource_files::ResourceFile;

/// A server that works acknowledges a record within this time.
const PROMPTLY: Duration = Duration::from_millis(1500);

const RECONNECT: &str = "case $(drbdadm cstate r0) in StandAlone) drbdadm connect r0; esac";
/// DRBD 8.4 calls a Secondary without disk and connection `Unconfigured`.
const REATTACH: &str =
    "case $(drbdadm dstate r0) in Diskless* | Unconfigured* | '') drbdadm attach r0; esac";
/// Fails during a resync, which may be only a partial one.
const INVALIDATE: &str = "case $(drbdadm dstate r0) in Inconsistent*) false ;; \
    *) drbdadm disconnect r0; drbdadm invalidate r0; esac";
const DISCARD: &str = "drbdadm disconnect r0; drbdadm connect --discard-my-data r0";

impl DrbdSite {
    pub(super) fn mend_disk(&mut self) {
        if let Some(node) = self.damage.failed_disk.filter(|_| !self.is_in_file) {
            self.run(node, &change_backing(GOOD_DISK));
        }
    }

    pub(super) fn repair_copies(&mut self, owner: usize, status: &Value) -> Result<(), String> {
        status.is_object().ok_or("the owner has no status")?;
        self.invalidate_blocking_copy(status);
        for (node, command) in rollback_repairs(status) {
            assert_eq!(self.damage.reverted, Some(node), "another fault looks like a rollback");
            self.run(node, &command);
        }

        let write = self.pair.client.wait_write(Instant::now(), PROMPTLY).ok();
        let split_brains = self.split_brains();
        if split_brains > self.damage.split_brains {
            assert_ne!(self.file, ResourceFile::Ours, "the copies have diverged");
            // The cluster's choice is kept, so that the judge sees what it has lost.
            if write.is_some() {
                self.run(1 - owner, DISCARD);
                self.damage.split_brains = self.split_brains();
            }
        }

        let is_replicated = write.is_some_and(|ack| ack.note == REPLICATED);
        if !is_replicated {
            (0..2).for_each(|node| _ = self.run(node, RECONNECT));
        }
        match self.damage.failed_disk {
            _ if self.is_in_file => self.repair_files(),
            Some(node) => _ = self.run(node, REATTACH),
            None => {}
        }

        let disks = self.run(owner, "drbdadm dstate r0").unwrap_or_default().1;
        let is_whole = is_replicated
            && disks.trim() == "UpToDate/UpToDate"
            && serious_problems(status).iter().all(|it| it.contains("fence-peer"));
        is_whole.ok_or("the copies are not whole")?;
        self.damage = Damage { split_brains, ..Damage::default() };
        Ok(())
    }

    /// With Pacemaker's handler, DRBD promotes no copy without its peer. So the status, which asks
    /// for this step only once the group runs, never does. The manual asks for it in any case.
    fn invalidate_blocking_copy(&mut self, status: &Value) {
        // A repetition would disconnect the copy just when the next start needs it.
        if self.damage.reverted_copy_is_invalidated {
            return;
        }

        let group = &status["groups"][0];
        let has_failed = group["failures"].as_object().is_some_and(|all| !all.is_empty());
        let is_refused = self.file == ResourceFile::Pacemaker && has_failed;
        let is_blocking = |node: &usize| is_refused && !group["bans"][NAMES[*node]].is_null();
        if let Some(node) = self.damage.reverted.filter(is_blocking) {
            let done = self.run(node, INVALIDATE);
            self.damage.reverted_copy_is_invalidated = done.is_some_and(|(code, _)| code == 0);
        }
    }

    /// How often the kernels have refused to connect diverged copies.
    fn split_brains(&self) -> usize {
        let refusal = "Split-Brain detected but unresolved";
        (0..2).map(|node| self.pair.console(node).matches(refusal).count()).sum()
    }
}
