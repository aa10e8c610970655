//! Copies and removes files in and beside the data, with the rights of the server's user.

use std::ffi::{OsStr, OsString};
use std::fs::{self, DirBuilder};
use std::io::ErrorKind;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::agents::pgsql::Instance;
use crate::agents::pgsql::server::{programs, settings};
use crate::contract::deadline::Deadline;
use crate::contract::{Failure, Outcome};
use crate::shared::child;

/// The sorted names in a directory; none if it cannot be read.
pub(crate) fn names(directory: &Path) -> Vec<OsString> {
    let entries = fs::read_dir(directory).into_iter().flatten().flatten();
    let mut names: Vec<OsString> = entries.map(|entry| entry.file_name()).collect();
    names.sort();
    names
}

/// The entries of a directory. The root of a filesystem also has `lost+found`, which only root can read.
pub(crate) fn contents(directory: &Path) -> Vec<PathBuf> {
    let names = names(directory).into_iter().filter(|name| name != "lost+found");
    names.map(|name| directory.join(name)).collect()
}

/// Removes the [`contents`] of a directory.
pub(crate) fn clear(instance: &Instance, directory: &Path) -> Outcome {
    contents(directory).iter().try_for_each(|entry| remove(instance, entry))
}

/// Whether this entry of a data directory is a part of the database itself.
pub(super) fn holds_data(name: &OsStr) -> bool {
    let name = name.to_string_lossy();
    let is_servers = name.starts_with("pg_") && !name.contains('.') && name != "pg_log";
    is_servers || name == "base" || name == "global"
}

/// Copies a file, a link or a directory. `to` is the name of the copy.
pub(crate) fn copy(instance: &Instance, from: &Path, to: &Path, deadline: Deadline) -> Outcome {
    let mut command = programs::as_owner(instance, "cp")?;
    command.args(["-a", "--reflink=auto", "--no-target-directory", "--"]).arg(from).arg(to);
    run(&mut command, deadline, &format!("cannot copy {}", from.display()))
}

/// A copy for an original that is about to be removed. Within one filesystem it takes no room.
pub(super) fn link_or_copy(
    instance: &Instance,
    from: &Path,
    to: &Path,
    deadline: Deadline,
) -> Outcome {
    let mut command = programs::as_owner(instance, "cp")?;
    command.args(["-a", "--link", "--no-target-directory", "--"]).arg(from).arg(to);
    run(&mut command, deadline, "cannot link")
        .or_else(|_| remove(instance, to).and_then(|()| copy(instance, from, to, deadline)))
}

/// Flushes the filesystem of a copy, before its original is changed.
pub(crate) fn flush(instance: &Instance, path: &Path, deadline: Deadline) -> Outcome {
    let mut command = programs::as_owner(instance, "sync")?;
    command.args(["--file-system", "--"]).arg(path);
    run(&mut command, deadline, &format!("cannot flush {}", path.display()))
}

fn run(command: &mut Command, deadline: Deadline, what: &str) -> Outcome {
    let finished = child::run(command, deadline).map_err(|error| Failure::system(what, &error))?;
    match finished.succeeded() {
        true => Ok(()),
        false => Err(Failure::generic(format!("{what}: {}", finished.summary()))),
    }
}

pub(crate) fn make_directory(instance: &Instance, path: &Path) -> Outcome {
    settings::as_owner(instance, || DirBuilder::new().recursive(true).mode(0o700).create(path))
        .map_err(|error| Failure::system(format!("cannot make {}", path.display()), &error))
}

/// Removes a file, a link or a directory, if it exists.
pub(crate) fn remove(instance: &Instance, path: &Path) -> Outcome {
    let removed = settings::as_owner(instance, || match fs::symlink_metadata(path)?.is_dir() {
        true => fs::remove_dir_all(path),
        false => fs::remove_file(path),
    });
    match removed {
        Err(error) if error.kind() != ErrorKind::NotFound => {
            Err(Failure::system(format!("cannot remove {}", path.display()), &error))
        }
        _ => Ok(()),
    }
}
