//! Programs that stop a server for a while. Some packages do so before they replace its files, and
//! certbot's hooks do so to free its port. A start in between would spoil their work.

use std::fs::File;

use nix::fcntl::{FcntlArg, fcntl};
use nix::libc;

const LOCKS: [(&str, &str); 4] = [
    ("dpkg", "/var/lib/dpkg/lock-frontend"),
    ("dpkg", "/var/lib/dpkg/lock"),
    ("rpm", "/var/lib/rpm/.rpm.lock"),
    ("certbot", "/var/lib/letsencrypt/.certbot.lock"),
];

pub(super) fn program_at_work() -> Option<&'static str> {
    LOCKS.into_iter().find(|(_, path)| is_locked(path)).map(|(program, _)| program)
}

/// Queries the holder of the lock, without taking the lock.
fn is_locked(path: &str) -> bool {
    let Ok(file) = File::open(path) else { return false };
    let mut lock =
        libc::flock { l_type: libc::F_RDLCK as _, l_whence: 0, l_start: 0, l_len: 0, l_pid: 0 };
    fcntl(&file, FcntlArg::F_GETLK(&mut lock)).is_ok() && i32::from(lock.l_type) == libc::F_WRLCK
}
