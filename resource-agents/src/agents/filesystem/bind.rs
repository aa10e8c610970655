//! The ways in which a bind mount can show another directory than was meant.

use std::fs;

use super::MountSpec;
use super::identity::FoundMount;
use super::mount::is_remote;
use super::mountinfo::{Mount, Table};
use super::recorded_mount::RecordedMount;
use super::source::Source;
use crate::contract::{Call, Failure, Outcome};

/// `rsync` copies a link and not its directory, so the data would never reach the volume.
pub(super) fn check_is_no_link_back(spec: &MountSpec) -> Outcome {
    let Source::Bind(source) = &spec.source else { return Ok(()) };
    if !source.is_symlink() || !fs::canonicalize(source).is_ok_and(|target| target == spec.at) {
        return Ok(());
    }
    Err(Failure::configured(format!(
        "{} is only a link to the mount point {}, and holds no data; remove it, and copy the \
         directory itself",
        source.display(),
        spec.at.display()
    )))
}

/// A server's directory may be a partition of its own. An edit unmounts what a resource has mounted.
pub(super) fn check_mount_point_is_free(call: &Call, spec: &MountSpec) -> Outcome {
    let (Source::Bind(_), true) = (&spec.source, call.can_check(&spec.at)) else { return Ok(()) };
    let table = Table::read()?;
    match spec.find(&table, None) {
        FoundMount::Other(other) if !RecordedMount::any_names(call, other) => {
            Err(Failure::configured(format!(
                "{} is mounted at {}; unmount it first, and remove it from /etc/fstab",
                other.source,
                spec.at.display()
            )))
        }
        _ => Ok(()),
    }
}

/// A mount follows its directory when that is renamed or deleted, but the next start would not.
pub(super) fn replaced_source(spec: &MountSpec, table: &Table, mount: &Mount) -> Option<String> {
    // A file server may not answer.
    let (Source::Bind(source), false) = (&spec.source, is_remote(&mount.kind)) else { return None };
    let is_replaced = match table.origin(source) {
        Some((device, root)) => (device, &root) != (mount.device, &mount.root),
        None => source.try_exists().is_ok_and(|exists| !exists),
    };
    is_replaced.then(|| {
        format!(
            "{} was replaced or removed, and {} still shows the former directory; restart the group",
            source.display(),
            spec.at.display()
        )
    })
}
