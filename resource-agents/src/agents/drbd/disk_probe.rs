//! Checks that the backing disk completes requests. On an idle volume nothing else would show that
//! it hangs, and a Secondary's disk never gets the reads.

use std::io::ErrorKind;
use std::path::Path;
use std::time::Duration;

use crm_drbd::state::{Disk, Role};
use crm_drbd::{Resource, conf};
use serde::{Deserialize, Serialize};

use super::config_files::host_name;
use super::history::since_boot;
use super::stalls::HANGS_AFTER;
use crate::contract::Call;
use crate::contract::deadline::Deadline;
use crate::shared::background_check::BackgroundCheck;
use crate::shared::direct_read;

/// A takeover may wait for this status check. A slower read counts in the next one.
const READ_WAIT: Duration = Duration::from_millis(50);
/// A takeover is over by then. An owner that is still there may be stuck, and is fenced only if
/// this disk works.
const READS_ALONE_AFTER: Duration = Duration::from_secs(10);
const COMPLETED: &str = "completed";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum DiskAnswer {
    Works,
    /// The disk was not read, or the read failed. DRBD itself handles errors.
    Unknown,
    Hangs,
}

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct DiskProbe {
    /// When the read that has not ended yet began.
    open_since: Option<Duration>,
    last_read_completed: bool,
    /// Since when the resource has had no connection.
    alone_since: Option<Duration>,
}

impl DiskProbe {
    /// `requests_hang`: the disk does not complete DRBD's own requests.
    pub(super) fn check(
        &mut self,
        call: &Call,
        resource: &Resource,
        config: Option<&conf::Resource>,
        requests_hang: bool,
    ) -> DiskAnswer {
        let is_attached = resource.volumes.values().any(|it| it.disk != Disk::Diskless);
        if !is_attached {
            *self = DiskProbe::default();
            return DiskAnswer::Unknown;
        }

        let now = since_boot();
        let has_owner = resource.role == Role::Primary
            || resource.peers.values().any(|peer| peer.role == Role::Primary);
        self.alone_since = (!resource.is_connected()).then(|| self.alone_since.unwrap_or(now));
        let is_alone = self.alone_since.is_some_and(|at| now >= at + READS_ALONE_AFTER);
        if has_owner || is_alone || self.open_since.is_some() {
            self.read(call, config, now);
        } else {
            self.last_read_completed = false;
        }

        let read_hangs = self.open_since.is_some_and(|at| now.saturating_sub(at) >= HANGS_AFTER);
        match self.last_read_completed {
            _ if read_hangs || requests_hang => DiskAnswer::Hangs,
            true => DiskAnswer::Works,
            false => DiskAnswer::Unknown,
        }
    }

    pub(super) fn awaits_read(&self) -> bool {
        self.open_since.is_some()
    }

    /// Begins a read of the backing disks, or takes the result of the open one.
    fn read(&mut self, call: &Call, config: Option<&conf::Resource>, now: Duration) {
        let host = config.and_then(|it| it.host(&host_name()));
        let (Some(host), Ok(check)) = (host, BackgroundCheck::named(call, "disk")) else {
            (self.open_since, self.last_read_completed) = (None, false);
            return;
        };

        if self.open_since.is_none() {
            check.forget_result();
        }
        let work = || {
            let mut disks = host.volumes.values().filter_map(|it| it.disk.as_deref());
            if disks.all(completes_a_read) { COMPLETED } else { "" }.to_owned()
        };
        let has_ended =
            check.result().is_some() || check.run(Deadline::after(READ_WAIT), work).unwrap_or(true);

        if has_ended {
            self.open_since = None;
            self.last_read_completed = check.result().is_some_and(|it| it == COMPLETED);
        } else {
            self.open_since.get_or_insert(now);
        }
    }
}

/// The content does not matter, so a short read counts too.
fn completes_a_read(disk: &str) -> bool {
    let error = direct_read::first_block(Path::new(disk)).err();
    error.is_none_or(|it| it.kind() == ErrorKind::UnexpectedEof)
}
