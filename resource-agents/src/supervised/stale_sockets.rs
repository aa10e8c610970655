//! Sockets and their lock files that a crash has left behind.
//!
//! MySQL and PostgreSQL write their pid into `SOCKET.lock`, and refuse the socket while any process
//! has that number. On another machine, or after a boot, the number belongs to an unrelated process.

use std::io::ErrorKind;
use std::os::unix::fs::FileTypeExt;
use std::path::{Path, PathBuf};

use super::{open_handles, untrusted_paths};
use crate::contract::{Failure, Outcome};
use crate::shared::syscall::Credentials;

/// Whether no process listens at this socket. False if that cannot be found out.
pub(crate) fn is_abandoned(socket: &Path) -> bool {
    open_handles::listener_at(socket).is_err_and(|error| {
        matches!(error.kind(), ErrorKind::ConnectionRefused | ErrorKind::NotFound)
    })
}

/// Removes a socket and its lock file, unless a process listens there.
///
/// # Errors
/// A stale file cannot be removed.
pub(crate) fn free_socket(socket: &Path, owner: &Credentials) -> Outcome {
    if !is_abandoned(socket) {
        return Ok(());
    }
    let mut lock = socket.as_os_str().to_owned();
    lock.push(".lock");
    if is_socket(socket) {
        remove(socket, owner)?;
    }
    remove(Path::new(&lock), owner)
}

/// Does the same for every socket in a directory that has a lock file. A lock file without its socket
/// counts only if it is named like that of a socket.
///
/// # Errors
/// As [`free_socket`].
pub(crate) fn free_sockets_in(directory: &Path, owner: &Credentials) -> Outcome {
    let socket_of = |lock: PathBuf| {
        let name = lock.file_name()?.to_str()?.strip_suffix(".lock")?;
        let socket = directory.join(name);
        (is_socket(&socket) || name.ends_with(".sock") || name.starts_with(".s.PGSQL."))
            .then_some(socket)
    };
    let entries = std::fs::read_dir(directory).into_iter().flatten().flatten();
    entries
        .filter_map(|entry| socket_of(entry.path()))
        .try_for_each(|socket| free_socket(&socket, owner))
}

/// Removes a leftover file, if it exists.
///
/// # Errors
/// It cannot be removed.
pub(crate) fn remove(file: &Path, owner: &Credentials) -> Outcome {
    // On a read-only filesystem even the removal of a missing file fails.
    if file.symlink_metadata().is_err() {
        return Ok(());
    }
    untrusted_paths::remove(file, Some(owner)).map_err(|error| {
        let what = format!("cannot remove {}, which an earlier server left behind", file.display());
        Failure::system(what, &error)
    })
}

fn is_socket(path: &Path) -> bool {
    path.symlink_metadata().is_ok_and(|meta| meta.file_type().is_socket())
}
