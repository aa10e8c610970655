//! Mount helpers for other agents: checks that a path is on the expected filesystem, and mounts
//! kernel filesystems such as nfsd.

use std::path::{Path, PathBuf};

use super::mount::load_type;
use super::mount_point;
use super::mountinfo::Table;
use crate::contract::deadline::Deadline;
use crate::contract::{Failure, Outcome};
use crate::shared::{child, syscall};

/// The mount point with symlinks resolved, as the mount table lists it.
pub(crate) fn resolved_mount_point(mount: &Path) -> Result<PathBuf, Failure> {
    mount_point::resolve(mount, &Table::read()?)
}

/// Checks that `path` is on the filesystem mounted at `mount`, or on one that is mounted below it,
/// so that a service never uses the bare directory underneath.
pub(crate) fn check_on_mount(mount: &Path, path: &Path) -> Outcome {
    let table = Table::read()?;
    let at = mount_point::resolve(mount, &table)?;
    let Some(found) = table.mounts.iter().rev().find(|entry| entry.at == at) else {
        return Err(Failure::installed(format!(
            "expected a filesystem mounted at {}, found none; the resource that mounts it must \
             come before this one in its group",
            mount.display()
        )));
    };
    let whole = std::fs::canonicalize(path).map_err(|error| {
        Failure::installed(format!(
            "expected {} on the filesystem at {}: {error}",
            path.display(),
            mount.display()
        ))
    })?;
    let location = syscall::locate(&whole)
        .map_err(|error| Failure::system(format!("cannot examine {}", whole.display()), &error))?;
    let there = table.tree(found).iter().any(|mount| match location.mount {
        Some(id) => id == mount.id,
        None => location.device == mount.device && whole.starts_with(&at),
    });
    if !there {
        return Err(Failure::installed(format!(
            "expected {} on the filesystem at {}, found it on another one",
            path.display(),
            mount.display()
        )));
    }
    Ok(())
}

/// The mount point of a kernel filesystem of this type, if it is mounted.
pub(crate) fn mounted_kind(kind: &str) -> Result<Option<PathBuf>, Failure> {
    let table = Table::read()?;
    Ok(table.mounts.iter().rev().find(|entry| entry.kind == kind).map(|entry| entry.at.clone()))
}

/// Mounts the kernel filesystem `kind` at `at`, unless it is mounted already. Returns its mount
/// point.
pub(crate) fn mount_kernel_filesystem(
    kind: &str,
    at: &Path,
    deadline: Deadline,
) -> Result<PathBuf, Failure> {
    if let Some(found) = mounted_kind(kind)? {
        return Ok(found);
    }
    load_type(kind, deadline)?;
    // Loading the module may have triggered a mount.
    if let Some(found) = mounted_kind(kind)? {
        return Ok(found);
    }
    let failed = |error: &std::io::Error| {
        Failure::system(format!("cannot mount {kind} at {}", at.display()), error)
    };
    if !at.is_dir() {
        std::fs::create_dir_all(at).map_err(|error| failed(&error))?;
    }
    let mounted = child::call(deadline, || {
        sys_mount::Mount::builder().fstype(kind).mount(kind, at).map(|_| ())
    });
    match mounted {
        Ok(Some(Ok(()))) => Ok(at.to_owned()),
        Ok(Some(Err(error))) | Err(error) => Err(failed(&error)),
        Ok(None) => Err(Failure::generic(format!(
            "cannot mount {kind} at {}: the kernel did not answer in time",
            at.display()
        ))),
    }
}
