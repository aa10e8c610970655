//! A disk that does not answer makes the servers on it fail too. Restarting them would hang, and
//! get the node fenced. So their failure is judged only after the disk has been read again.

use crate::data::status::ResourcePhase;
use crate::execution::group::GroupState;
use crate::execution::resource::ResourceState;
use crate::types::time::Time;

/// The attribute of an agent whose `status` reads a disk that other nodes may share.
const READS_DISK: &str = "reads_disk";

/// Whether a disk is the cause of a later resource's failure.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) enum DiskSuspicion {
    /// No later resource has an unhandled failure, or the agent cannot read the disk.
    #[default]
    None,
    /// The disk is being checked. The first check that ends at or after this time decides.
    Checking(Time),
    /// The disk does not answer, so the later resources are left alone.
    Confirmed,
    /// The disk answers, so the failure is handled as usual.
    Cleared,
}

impl ResourceState {
    fn reads_disk(&self) -> bool {
        self.phase == ResourcePhase::Running && self.attributes.contains_key(READS_DISK)
    }

    /// Whether the later resources are left as they are, even if they have failed.
    pub(crate) fn excuses_later_ones(&self) -> bool {
        self.external_fault().is_some()
            || matches!(self.disk_suspicion, DiskSuspicion::Checking(_) | DiskSuspicion::Confirmed)
    }
}

impl GroupState {
    pub(crate) fn awaits_disk(&self) -> bool {
        self.resources.iter().any(|it| it.reads_disk() && it.external_fault().is_some())
    }

    pub(crate) fn review_disks(&mut self, now: Time) {
        let mut rest = self.resources.as_mut_slice();
        while let Some((disk, later)) = rest.split_first_mut() {
            disk.disk_suspicion = match disk.disk_suspicion {
                _ if disk.phase != ResourcePhase::Running => DiskSuspicion::None,
                _ if !later.iter().any(ResourceState::has_unhandled_failure) => DiskSuspicion::None,
                _ if disk.has_stalled_disk() => DiskSuspicion::Confirmed,
                _ if disk.reads_disk() && disk.external_fault().is_some() => {
                    DiskSuspicion::Confirmed
                }
                // The disk is back, so the servers may work again without a restart.
                DiskSuspicion::Confirmed => {
                    let failed = later.iter_mut().filter(|it| it.has_unhandled_failure());
                    for server in failed.filter(|it| !it.is_held_down_by_check()) {
                        server.set(ResourcePhase::Unknown, None);
                        server.next_check = now;
                    }
                    DiskSuspicion::Cleared
                }
                _ if !disk.reads_disk() => DiskSuspicion::None,
                DiskSuspicion::None => {
                    disk.next_check = now;
                    DiskSuspicion::Checking(now)
                }
                DiskSuspicion::Checking(since) if disk.last_status_at >= Some(since) => {
                    DiskSuspicion::Cleared
                }
                unchanged => unchanged,
            };
            rest = later;
        }
    }
}
