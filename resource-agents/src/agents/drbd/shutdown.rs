//! Takes the Secondaries off the network when the machine shuts down. Otherwise their Primaries
//! would hold all writes back until DRBD's timeouts had passed, as after a power cut.
//!
//! A volume in a file is then taken down, because it would keep its filesystem from being unmounted.

use std::path::Path;
use std::time::Duration;

use crm_drbd::state::Role;

use super::tools::{StateError, Tools};
use super::volume_file::VolumeFile;
use super::{bring_up, config_files};
use crate::contract::deadline::Deadline;

/// For each call of a tool. A hanging disk must not hold up the other resources or the shutdown.
const TIMEOUT: Duration = Duration::from_secs(5);

/// Disconnects each Secondary that the agent is in charge of bringing up, or that is in a file.
/// `state_dir` has the agents' state files. Returns a line for the log about each of them.
///
/// The disconnect is forced. In an orderly one this node would outdate its own disk, and the
/// Primary would write on without calling the handler that has the copy marked as stale (H24).
#[must_use]
pub fn disconnect_secondaries(state_dir: &Path) -> Vec<Result<String, String>> {
    let names = bring_up::managed_resources(state_dir);
    if names.is_empty() && !VolumeFile::any_attached() {
        return Vec::new();
    }
    let tools = || Tools::new(Deadline::after(TIMEOUT));
    let resources = match tools().drbd_state() {
        Ok(resources) => resources,
        Err(StateError::NotLoaded) => return Vec::new(),
        Err(StateError::Failed(failure)) => return vec![Err(failure.reason)],
    };

    let mut lines = Vec::new();
    for (name, _) in resources.iter().filter(|(_, it)| it.role == Role::Secondary) {
        let files = VolumeFile::among(&config_files::own_disks(name));
        if !names.contains(name) && files.is_empty() {
            continue;
        }
        lines.push(match tools().force_disconnect(name, None) {
            Ok(()) => Ok(format!("{name} is disconnected")),
            Err(error) => Err(error.into_failure(&format!("cannot disconnect {name}")).reason),
        });
        if !files.is_empty() {
            lines.push(take_down(&tools(), name, &files));
        }
    }
    lines
}

fn take_down(tools: &Tools, name: &str, files: &[VolumeFile]) -> Result<String, String> {
    let down = tools.drbdadm("down", name);
    down.map_err(|error| error.into_failure(&format!("cannot take {name} down")).reason)?;
    files.iter().try_for_each(|file| file.release(Deadline::after(TIMEOUT)))?;
    Ok(format!("{name} is down, and has released its file"))
}
