//! The handles of a process: open files, sockets, libraries and shared memory. The handles identify
//! a server regardless of its program's name.

use std::io;
use std::os::fd::AsRawFd;
use std::path::Path;

use nix::libc;
use nix::sys::socket::sockopt::PeerCredentials;
use nix::sys::socket::{AddressFamily, SockFlag, SockType, UnixAddr, connect, getsockopt, socket};

use super::listener;
use super::server_identity::KnownPath;
use crate::shared::procfs::{self, Stat};

/// Whether the process has one of these files open for both reading and writing, as a server has.
/// A backup only reads, and a restore only writes.
pub(crate) fn updates_any(stat: &Stat, files: &[KnownPath]) -> bool {
    if !files.iter().any(KnownPath::exists) {
        return false;
    }
    let process = stat.directory();
    procfs::names(process.join("fd")).unwrap_or_default().into_iter().any(|number| {
        files.iter().any(|file| file.is_target_of(&process.join("fd").join(&number)))
            && procfs::read(process.join("fdinfo").join(&number))
                .is_ok_and(|info| access_mode(&info) == Some(libc::O_RDWR))
    })
}

fn access_mode(fdinfo: &str) -> Option<i32> {
    let flags = fdinfo.lines().find_map(|line| line.strip_prefix("flags:"))?;
    Some(i32::from_str_radix(flags.trim(), 8).ok()? & libc::O_ACCMODE)
}

/// Whether the process listens on a TCP port.
pub(crate) fn listens(stat: &Stat) -> bool {
    listener::all().is_ok_and(|all| all.iter().any(|(_, socket)| socket.is_held_by(stat.pid)))
}

/// Whether the process has mapped a file whose path contains one of these texts.
pub(crate) fn maps_any(stat: &Stat, parts: &[&str]) -> bool {
    procfs::read(stat.directory().join("maps"))
        .is_ok_and(|maps| parts.iter().any(|part| maps.contains(part)))
}

/// The ids of the System V shared memory segments that the process has attached.
pub(crate) fn segments(stat: &Stat) -> Vec<u64> {
    let maps = procfs::read(stat.directory().join("maps")).unwrap_or_default();
    // The kernel shows a segment's id in the column of the inode.
    let id = |line: &str| {
        let mut fields = line.split_ascii_whitespace().skip(4);
        let id = fields.next()?.parse().ok()?;
        fields.next()?.starts_with("/SYSV").then_some(id)
    };
    maps.lines().filter_map(id).collect()
}

/// The pid that listens on a Unix socket, or 0 if it is in an invisible pid namespace. Never
/// blocks, even if the server hangs.
///
/// # Errors
/// `ConnectionRefused` if the file exists and no process listens, `WouldBlock` if one listens and
/// its queue is full.
pub(crate) fn listener_at(path: &Path) -> io::Result<i32> {
    let flags = SockFlag::SOCK_NONBLOCK | SockFlag::SOCK_CLOEXEC;
    let stream = socket(AddressFamily::Unix, SockType::Stream, flags, None)?;
    connect(stream.as_raw_fd(), &UnixAddr::new(path)?)?;
    Ok(getsockopt(&stream, PeerCredentials)?.pid())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crm_test_support::TempDir;
    use std::fs::{self, File};

    #[test]
    fn only_a_file_that_is_open_for_update_counts() {
        let directory = TempDir::new();
        let me = Stat::of(std::process::id().try_into().unwrap()).unwrap();
        let (ours, other) = (directory.join("ibdata1"), directory.join("other/ibdata1"));
        fs::create_dir(directory.join("other")).unwrap();
        fs::write(&ours, "").unwrap();
        fs::write(&other, "").unwrap();
        let counts = |path: &Path, read, write| {
            let _open = File::options().read(read).write(write).open(path).unwrap();
            updates_any(&me, &[KnownPath::new(&ours)])
        };
        let found = [
            counts(&ours, true, true),
            counts(&ours, true, false),
            counts(&ours, false, true),
            counts(&other, true, true),
        ];
        assert_eq!(found, [true, false, false, false]);
    }
}
