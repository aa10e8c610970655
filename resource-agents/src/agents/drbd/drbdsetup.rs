//! Calls the `drbdsetup` of DRBD 8.4 directly, because each wrapper process delays a takeover.
//! Other DRBD versions are driven through `drbdadm`.

use crm_collections::SortedSet;
use std::fs;
use std::path::{Path, PathBuf};

use crm_drbd::conf::Address;
use crm_drbd::state::Role;
use crm_drbd::{DrbdState, Resource, proc_drbd};

use crate::shared::child;

/// Direct access to DRBD. Available only while 8.4 is loaded.
#[derive(Debug)]
pub(super) struct Direct {
    /// The program that `drbdsetup` delegates to.
    pub(super) program: PathBuf,
    /// The path of `/proc/drbd`.
    state: PathBuf,
}

impl Direct {
    pub(super) fn find() -> Option<Direct> {
        Direct::of(Path::new(STATE), &PROGRAMS.map(Path::new))
    }

    pub(super) fn of(state: &Path, programs: &[&Path]) -> Option<Direct> {
        let loaded = proc_drbd::read(&fs::read_to_string(state).ok()?).ok()?;
        if !loaded.runs_8_4() {
            return None;
        }
        let program = programs.iter().find(|program| child::is_executable(program))?;
        Some(Direct { program: program.to_path_buf(), state: state.to_owned() })
    }

    /// 8.4 reports the progress of a resync only in `/proc/drbd`.
    pub(super) fn add_resync_progress(&self, state: &mut DrbdState) {
        let text = fs::read_to_string(&self.state).unwrap_or_default();
        let devices = proc_drbd::read(&text).unwrap_or_default().devices;
        for Resource { volumes, peers, .. } in state.values_mut() {
            for (number, copy) in peers.values_mut().flat_map(|peer| &mut peer.volumes) {
                if copy.replication.is_source() || copy.replication.is_target() {
                    let reported = || devices.get(&volumes.get(number)?.minor?)?.resync;
                    copy.resync = reported().or(copy.resync);
                }
            }
        }
    }

    /// Unlike `drbdsetup`, `/proc/drbd` has this figure for a volume without a connection too.
    pub(super) fn out_of_sync_kib(&self, minor: u32) -> Option<u64> {
        let found = proc_drbd::read(&fs::read_to_string(&self.state).ok()?).ok()?;
        found.devices.get(&minor)?.statistics.out_of_sync_kib
    }

    /// Whether this node is Primary of every volume. `None` if the kernel does not list them all.
    pub(super) fn is_primary(&self, resource: &Resource) -> Option<bool> {
        let found = proc_drbd::read(&fs::read_to_string(&self.state).ok()?).ok()?;
        let mut roles = SortedSet::new();
        for minor in minors(resource)? {
            roles.insert(found.devices.get(&minor)?.role.clone());
        }
        Some(roles.into_iter().eq([Role::Primary]))
    }
}

/// The minor numbers of a resource, by which 8.4 addresses it. `None` if one is unknown.
pub(super) fn minors(resource: &Resource) -> Option<Vec<u32>> {
    let minors: Vec<u32> =
        resource.volumes.values().map(|volume| volume.minor).collect::<Option<_>>()?;
    (!minors.is_empty()).then_some(minors)
}

/// Formats an address for drbdsetup, such as `ipv4:10.0.0.1:7788`.
pub(super) fn address_argument(address: &Address) -> String {
    address.to_string().replacen(' ', ":", 1)
}

const STATE: &str = "/proc/drbd";
const PROGRAMS: [&str; 2] = ["/lib/drbd/drbdsetup-84", "/usr/lib/drbd/drbdsetup-84"];
