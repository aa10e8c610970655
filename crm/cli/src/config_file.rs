//! `cluster.yaml` is private: reads it for users who may not open it, and protects the copies that the shell creates.

use crate::args::NodePaths;
use crate::daemon_client::Session;
use crate::output::{Failure, read_file, say};
use crm_core::model::split_committed;
use std::fs::{File, Permissions};
use std::io::{self, ErrorKind};
use std::os::fd::AsFd;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::time::Duration;

const DAEMON_TIMEOUT: Duration = Duration::from_secs(2);

/// Reads `file`, or else this node's configuration.
pub(crate) fn read(place: &NodePaths, file: Option<&Path>) -> Result<String, Failure> {
    let own = place.cluster_file();
    if file.is_none()
        && let Some(text) = substitute(place)
    {
        say(format!(
            "note: you may not read {}, so the configuration in force is used",
            own.display()
        ));
        return Ok(text);
    }
    read_file(file.unwrap_or(&own))
}

/// Reads this node's configuration, and prints nothing.
pub(crate) fn read_quietly(place: &NodePaths) -> Option<String> {
    substitute(place).or_else(|| read_file(&place.cluster_file()).ok())
}

/// The configuration in force, if this user may not open the file.
fn substitute(place: &NodePaths) -> Option<String> {
    File::open(place.cluster_file()).err().filter(|it| it.kind() == ErrorKind::PermissionDenied)?;
    let text = Session::open_with_timeout(place, DAEMON_TIMEOUT).ok()?.config().ok()??;
    Some(split_committed(&text).0.to_owned())
}

/// Makes the standard output private if the shell has just created it, as in `crm config >FILE`.
pub(crate) fn protect_new_output() {
    let Ok(file) = io::stdout().as_fd().try_clone_to_owned().map(File::from) else { return };
    let Ok(meta) = file.metadata() else { return };
    // An existing file keeps its mode. The shell has truncated it, which is a modification.
    let is_new = matches!((meta.created(), meta.modified()), (Ok(created), Ok(modified)) if created == modified);
    if meta.is_file() && meta.len() == 0 && is_new {
        // Only the file's owner may do this.
        let _ = file.set_permissions(Permissions::from_mode(crm_daemon::CONFIG_MODE));
    }
}

/// The configuration in force on this node; empty if the daemon cannot be asked.
pub(crate) fn in_force(place: &NodePaths) -> String {
    Session::open(place).and_then(|mut session| session.config()).ok().flatten().unwrap_or_default()
}
