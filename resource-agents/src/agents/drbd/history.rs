//! The facts that a status check passes to the next check, for conditions that only show over time.
//!
//! The file is below `/run`, so each boot begins with an empty history.

use crm_collections::SortedSet;
use std::time::Duration;

use crm_drbd::eligibility::eligibility;
use crm_drbd::health::{disk_counters, has_data, io_counters};
use crm_drbd::resync::Progress;
use crm_drbd::state::{Disk, Percent, Resync, Role};
use crm_drbd::{Eligibility, RecordWord, Resource};
use nix::time::{ClockId, clock_gettime};
use serde::{Deserialize, Serialize};

use super::disk_probe::DiskProbe;
use super::hung_disk::HungDisks;
use super::lost_address::Listening;
use super::resync_end::ResyncEnd;
use super::safe_settings::InForce;
use super::stalls::{HANGS_AFTER, Stalls};
use super::stuck_suspension::Suspension;
use crate::contract::Call;
use crate::shared::state_files;

/// The time that an owner waits before blocking the takeover, provided that nothing was written
/// without the peer. An owner that is about to lose its whole network or power often loses the
/// replication link first.
const LOST_PEER_GRACE: Duration = Duration::from_secs(2);
/// Longer than DRBD needs to notice a dead connection, with the timeouts of `crm drbd config`.
const CONNECTION_HOLDS_AFTER: Duration = Duration::from_secs(4);
const FILE: &str = "history";

/// Times count from the boot.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct History {
    #[serde(skip)]
    now: Duration,
    /// No check of this boot has seen the copy yet.
    #[serde(skip)]
    is_first_check: bool,
    /// The requests of clients.
    pub(super) io: Stalls,
    io_checked: Option<Duration>,
    /// Half the time between the check that first saw the open requests and the one before it.
    io_unseen: Duration,
    /// DRBD's requests to this node's disk.
    disk: Stalls,
    peer_lost: Option<Duration>,
    resync: Progress,
    /// The copy was down or detached, and has not been compared with a peer's since.
    is_unverified: bool,
    /// Since when an unverified copy has been connected to a Primary that has sent it nothing.
    met_primary: Option<Duration>,
    /// The volumes that have had readable data.
    used_volumes: SortedSet<u32>,
    pub(super) settings: InForce,
    pub(super) detach: HungDisks,
    pub(super) suspension: Suspension,
    pub(super) disk_probe: DiskProbe,
    pub(super) listening: Listening,
    pub(super) resync_end: ResyncEnd,
    /// The role at the last check that could read it.
    pub(super) was_primary: bool,
}

pub(super) fn since_boot() -> Duration {
    clock_gettime(ClockId::CLOCK_MONOTONIC).map_or(Duration::ZERO, Duration::from)
}

impl History {
    pub(super) fn load(call: &Call) -> History {
        let text = state_files::path(&call.context, FILE).and_then(|file| state_files::load(&file));
        let stored = text.ok().flatten().and_then(|text| serde_json::from_str(&text).ok());
        let is_first_check = stored.is_none();
        History { now: since_boot(), is_first_check, ..stored.unwrap_or_default() }
    }

    /// A full `/run` is no fault of the resource, and the readiness checks report it.
    pub(super) fn store(&self, call: &Call) {
        if let (Ok(file), Ok(text)) =
            (state_files::path(&call.context, FILE), serde_json::to_string(self))
        {
            let _ = state_files::store(&file, &text);
        }
    }

    /// Notes whether the local copy may have missed writes without knowing it.
    ///
    /// A Primary whose writes are suspended aborts the handshake with a copy that was just
    /// attached, and completes those writes alone. That copy then calls itself up to date. So a
    /// Primary verifies a copy only by writing to it, or by keeping the connection.
    pub(super) fn observe_copy(&mut self, resource: Option<&Resource>) {
        let is_first_check = std::mem::take(&mut self.is_first_check);
        let is_attached =
            |it: &&Resource| it.volumes.values().all(|volume| volume.disk != Disk::Diskless);
        let Some(resource) = resource.filter(is_attached) else {
            (self.is_unverified, self.met_primary) = (true, None);
            return;
        };

        // The init system may have brought the resource up before the daemon started.
        let is_unwritten = resource.volumes.values().all(|it| it.statistics.written_kib == Some(0));
        self.is_unverified |= is_first_check && is_unwritten;

        let has_met_peer =
            resource.peer_copies().any(|it| !matches!(it.disk, Disk::DUnknown | Disk::Diskless));
        let may_be_aborted = has_met_peer && is_unwritten && resource.primary_peer().is_some();
        self.met_primary = (self.is_unverified && may_be_aborted)
            .then(|| self.met_primary.unwrap_or(self.now))
            .filter(|since| self.now < *since + CONNECTION_HOLDS_AFTER);
        if resource.role == Role::Primary || (has_met_peer && self.met_primary.is_none()) {
            self.is_unverified = false;
        }
    }

    /// Whether the next check may verify the copy, although DRBD reports no change.
    pub(super) fn awaits_primary(&self) -> bool {
        self.met_primary.is_some()
    }

    /// Without a fencing policy, DRBD calls a disk up to date as soon as it is attached.
    pub(super) fn eligibility(&self, resource: &Resource, record: RecordWord) -> Eligibility {
        match eligibility(resource, record) {
            answer if record == RecordWord::Freshest => answer,
            Eligibility::Yes if self.awaits_primary() => {
                Eligibility::Unknown("it has only just connected to the Primary".to_owned())
            }
            Eligibility::Yes if self.is_unverified => Eligibility::No(
                "its disk has not been compared with the peer's since it was attached".to_owned(),
            ),
            Eligibility::Yes => self.resync_end.objection().unwrap_or(Eligibility::Yes),
            answer => answer,
        }
    }

    pub(super) fn is_unverified(&self) -> bool {
        self.is_unverified
    }

    /// Takes out the volumes that were added to a Primary and have no data yet, and returns their
    /// numbers. Nothing can be using them, so they must not fail the resource.
    pub(super) fn take_new_volumes(&mut self, resource: &mut Resource) -> Vec<u32> {
        let numbers = resource.volumes.keys().copied();
        let (usable, mut new): (Vec<u32>, Vec<u32>) = numbers.partition(|number| {
            let disk = resource.volumes.get(number).map(|volume| &volume.disk);
            disk.is_some_and(|it| {
                !matches!(it, Disk::Attaching | Disk::Negotiating)
                    && has_data(resource, *number, it)
            })
        });
        self.used_volumes.retain(|number| resource.volumes.contains_key(number));
        if self.used_volumes.is_empty() {
            // Without a history, any volume may be in use.
            self.used_volumes.extend(&new);
        }
        self.used_volumes.extend(usable);

        new.retain(|number| resource.role == Role::Primary && !self.used_volumes.contains(number));
        for number in &new {
            resource.volumes.remove(number);
        }
        new
    }

    /// For how long clients have waited, if the volume counts as hanging.
    pub(super) fn io_hangs(&mut self, resource: &Resource) -> Option<Duration> {
        let seen = self.io.observe(io_counters(resource), self.now);
        let before = self.io_checked.replace(self.now).unwrap_or(self.now);
        if seen.is_zero() {
            self.io_unseen = (self.now.saturating_sub(before) / 2).min(HANGS_AFTER);
        }
        (seen >= HANGS_AFTER).then_some(seen + self.io_unseen)
    }

    pub(super) fn disk_hangs(&mut self, resource: &Resource) -> bool {
        self.disk.observe(disk_counters(resource), self.now) >= HANGS_AFTER
    }

    /// Whether a peer that has missed no write was lost only a moment ago.
    pub(super) fn is_in_grace(&mut self, is_lost: bool) -> bool {
        self.peer_lost = is_lost.then(|| self.peer_lost.unwrap_or(self.now));
        self.peer_lost.is_some_and(|since| self.now.saturating_sub(since) < LOST_PEER_GRACE)
    }

    /// The progress of all resyncs together. What DRBD does not report is estimated from the
    /// amounts that were left at the earlier checks.
    pub(super) fn resync(&mut self, resource: &Resource) -> Option<Resync> {
        let copies = resource.peer_copies();
        let active: Vec<_> =
            copies.filter(|it| it.replication.is_source() || it.replication.is_target()).collect();
        if active.is_empty() {
            self.resync = Progress::default();
            return None;
        }
        let amounts = active.iter().filter_map(|it| it.statistics.out_of_sync_kib);
        if let Some(left) = amounts.reduce(u64::saturating_add) {
            self.resync.observe(self.now, left);
        }

        let estimate = self.resync.resync().unwrap_or_default();
        let reported = active.iter().filter_map(|it| it.resync);
        let done: Option<Percent> = reported.clone().filter_map(|it| it.done).min();
        let finish = reported.filter_map(|it| it.finish).max().or(estimate.finish);
        let is_paused = active.iter().all(|it| !it.resync_suspended.is_empty());
        Some(Resync {
            done: done.or(estimate.done),
            finish: finish.filter(|_| !is_paused),
            ..estimate
        })
    }
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;
    use crm_drbd::state::{Connection, Peer, PeerVolume, Volume};

    /// An up-to-date Secondary that has written so much, and the role of its peer if connected.
    pub(crate) fn secondary(written_kib: u64, peer_role: Option<Role>) -> Resource {
        let mut volume = Volume { disk: Disk::UpToDate, ..Volume::default() };
        volume.statistics.written_kib = Some(written_kib);
        let (connection, role, disk) = match peer_role {
            Some(role) => (Connection::Connected, role, Disk::UpToDate),
            None => (Connection::Connecting, Role::Unseen, Disk::DUnknown),
        };
        let volumes = [(0, PeerVolume { disk, ..PeerVolume::default() })].into();
        let peer = Peer { connection, role, volumes, ..Peer::default() };
        Resource {
            role: Role::Secondary,
            volumes: [(0, volume)].into(),
            peers: [("peer".to_owned(), peer)].into(),
            ..Resource::default()
        }
    }

    #[test]
    fn i8_a_handshake_that_the_primary_aborts_does_not_verify_a_copy() {
        let primary = || Some(Role::Primary);
        for (checks, is_eligible) in [
            (vec![(0, 0, None)], false),
            (vec![(0, 0, primary()), (1, 0, None), (60, 0, None)], false),
            (vec![(0, 0, primary()), (3, 0, primary())], false),
            (vec![(0, 0, primary()), (4, 0, primary()), (5, 0, None)], true),
            (vec![(0, 0, None), (1, 4, primary()), (2, 4, None)], true),
            (vec![(0, 0, Some(Role::Secondary)), (1, 0, primary()), (2, 0, None)], true),
            (vec![(0, 4, None)], true),
        ] {
            let mut history = History { is_first_check: true, ..History::default() };
            let mut answer = None;
            for (second, written, peer) in checks.clone() {
                let resource = secondary(written, peer);
                history.now = Duration::from_secs(second);
                history.observe_copy(Some(&resource));
                answer = Some(history.eligibility(&resource, RecordWord::Silent).is_yes());
            }
            assert_eq!(answer, Some(is_eligible), "{checks:?}");
        }
    }

    #[test]
    fn io_hangs_only_while_requests_are_open_and_nothing_moves() {
        let mut history = History::default();
        for (second, pending, written, hangs) in [
            (0, 0, 8, None),
            (10, 0, 8, None),
            (20, 3, 8, None),
            (30, 3, 16, None),
            (31, 3, 16, None),
            // It began between the checks at 20 s and at 30 s.
            (40, 5, 16, Some(15)),
            (42, 1, 24, None),
        ] {
            let mut volume = Volume::default();
            volume.statistics.upper_pending = Some(pending);
            volume.statistics.written_kib = Some(written);
            history.now = Duration::from_secs(second);
            let resource = Resource { volumes: [(0, volume)].into(), ..Resource::default() };
            assert_eq!(
                history.io_hangs(&resource),
                hangs.map(Duration::from_secs),
                "at {second} s"
            );
        }
    }

    #[test]
    fn each_loss_of_the_peer_gets_one_grace_period() {
        let mut history = History::default();
        for (second, is_lost, waits) in
            [(5, true, true), (6, true, true), (7, true, false), (8, false, false), (9, true, true)]
        {
            history.now = Duration::from_secs(second);
            assert_eq!(history.is_in_grace(is_lost), waits, "at {second} s");
        }
    }
}
