//! Where the server's standard error goes. The log has to outlast the server, because it explains a crash.

use std::fs::{self, File};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use super::{debian, settings, takeover};
use crate::agents::pgsql::Instance;
use crate::agents::pgsql::data::side_directory::SideDirectory;
use crate::contract::Call;
use crate::supervised::output;

/// The log file for a start. `None` stands for the file in the state directory.
pub(crate) fn choose(instance: &Instance, config_file: &Path) -> Option<PathBuf> {
    if instance.log_file.is_some() {
        return instance.log_file.clone();
    }
    if !instance.peers.is_empty() {
        let _ = SideDirectory::of(instance).prepare();
    }
    let taken = takeover::read(instance).get(TAKEN_OVER).map(PathBuf::from);
    // The server's user can choose these paths, so root must not open one that this user cannot.
    let open =
        |path: &Path| File::options().create(true).append(true).read(true).mode(0o640).open(path);
    let mut all = taken.into_iter().chain(defaults(instance, config_file));
    all.find(|path| settings::as_owner(instance, || open(path)).is_ok())
}

/// Debian's log file; then, for a managed service, one in the side directory.
pub(crate) fn defaults(instance: &Instance, config_file: &Path) -> Vec<PathBuf> {
    let debians = debian::Cluster::of(config_file).and_then(|cluster| cluster.log_file());
    debians.into_iter().chain((!instance.peers.is_empty()).then(|| own(instance))).collect()
}

fn own(instance: &Instance) -> PathBuf {
    SideDirectory::of(instance).join("server.log")
}

/// Rotates the file in the side directory.
pub(crate) fn rotate_if_long(instance: &Instance) {
    let _ = settings::as_owner(instance, || output::rotate_if_long(&own(instance)));
}

/// Keeps the file in the state directory, which a stop or a start would remove.
pub(crate) fn keep_last_output(call: &Call) {
    if let Ok(path) = output::own_file(&call.context) {
        let _ = fs::rename(&path, path.with_extension("last-output"));
    }
}

/// The name of the log file among those that were taken over.
pub(super) const TAKEN_OVER: &str = "log_file";
