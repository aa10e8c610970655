//! Controls the kernel's NFS server: threads, grace period and client tracking.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::process::Command;

use super::{Server, server_scope, tool};
use crate::agents::filesystem::{mount_kernel_filesystem, mounted_kind};
use crate::contract::deadline::Deadline;
use crate::contract::{Failure, Outcome};
use crate::shared::{child, procfs, syscall};

/// Loads the module and mounts the server's control filesystems, which a stop leaves in place.
/// Returns the mount point of rpc_pipefs, through which `nfsdcld` talks to the kernel.
pub(super) fn prepare(deadline: Deadline) -> Result<PathBuf, Failure> {
    mount_kernel_filesystem("nfsd", Path::new(CONTROL), deadline)?;
    mount_kernel_filesystem("rpc_pipefs", Path::new(PIPES), deadline)
}

/// The number of server threads. Zero if the kernel's NFS server is not loaded.
pub(super) fn threads() -> Result<u32, Failure> {
    if mounted_kind("nfsd")?.is_none() {
        return Ok(0);
    }
    let path = control("threads");
    let text = procfs::read(&path)
        .map_err(|error| Failure::system(format!("cannot read {}", path.display()), &error))?;
    text.trim().parse().map_err(|_| {
        Failure::generic(format!("expected a number in {}, found {text:?}", path.display()))
    })
}

/// Starts the threads.
///
/// The kernel sends its host name to clients as the server scope, and clients reclaim nothing if
/// that changes. So `rpc.nfsd` runs under a host name that is stored on the volume.
pub(super) fn start_threads(server: &Server, deadline: Deadline) -> Outcome {
    let mut command = Command::new(tool("rpc.nfsd")?);
    let grace = server.grace.as_secs().to_string();
    command.args(server.version_options()).args(["--no-udp", "--port", PORT]);
    command.args(["--grace-time", &grace, "--lease-time", &grace]);
    command.arg(server.threads.to_string());
    syscall::rename_host(&mut command, &server_scope::of(&server.state)?);
    let finished = child::run(&mut command, deadline)
        .map_err(|error| Failure::system("cannot run rpc.nfsd", &error))?;
    if !finished.succeeded() {
        return Err(Failure::generic(format!("rpc.nfsd: {}", finished.summary())));
    }
    match threads()? {
        0 => Err(Failure::generic("rpc.nfsd succeeded, but no thread of the NFS server runs")),
        _ => Ok(()),
    }
}

/// Stops all threads. The kernel then releases every file, lock and client, but the client records
/// of `nfsdcld` are kept.
pub(super) fn stop_threads(deadline: Deadline) -> Outcome {
    if threads()? > 0 {
        let written = child::call(deadline, || fs::write(control("threads"), "0\n"));
        let failed =
            |error: &io::Error| Failure::system("cannot stop the NFS server's threads", error);
        match written {
            Ok(Some(Ok(()))) => {}
            Ok(Some(Err(error))) | Err(error) => return Err(failed(&error)),
            Ok(None) => {
                return Err(Failure::generic(
                    "the threads of the NFS server do not stop; they are blocked in the kernel on disk I/O",
                ));
            }
        }
    }
    match threads()? {
        0 => Ok(()),
        left => Err(Failure::generic(format!("{left} threads of the NFS server still run"))),
    }
}

/// True if the kernel tracks clients through this `nfsdcld`. If the daemon connects too late, the
/// kernel silently falls back to tracking them on the local disk.
pub(super) fn is_tracked_by(pid: i32, pipes: &Path) -> bool {
    holds_open(pid, &pipes.join("nfsd/cld"))
}

/// True if the kernel sends its access checks to this `rpc.mountd`.
pub(super) fn is_answered_by(pid: i32) -> bool {
    holds_open(pid, Path::new("/proc/net/rpc/nfsd.export/channel"))
        || holds_open(pid, &PathBuf::from(format!("/proc/{pid}/net/rpc/nfsd.export/channel")))
}

fn holds_open(pid: i32, wanted: &Path) -> bool {
    let descriptors = PathBuf::from(format!("/proc/{pid}/fd"));
    let Ok(numbers) = procfs::names(&descriptors) else { return false };
    // Paths under /proc/net contain a pid, so compare only their last components.
    let ending = wanted.components().rev().take(3).collect::<Vec<_>>();
    numbers.iter().any(|number| {
        procfs::link(descriptors.join(number))
            .is_ok_and(|path| path.components().rev().take(3).collect::<Vec<_>>() == ending)
    })
}

fn control(file: &str) -> PathBuf {
    Path::new(CONTROL).join(file)
}

/// The standard port of NFS version 4. It is not configurable, because clients expect it.
pub(super) const PORT: &str = "2049";
pub(super) const CONTROL: &str = "/proc/fs/nfsd";
/// Debian's mount point for rpc_pipefs.
pub(super) const PIPES: &str = "/run/rpc_pipefs";

#[cfg(test)]
mod tests {
    use super::*;
    use crm_linux::testing::waits_for_a_descriptor;
    use crm_test_support::TempDir;

    /// Otherwise client tracking would seem lost, and a healthy server would be restarted.
    #[test]
    fn i1_without_a_free_descriptor_an_open_file_is_waited_for() {
        let me = i32::try_from(std::process::id()).expect("pid");
        let directory = TempDir::new();
        let path = directory.join("open");
        let path = path.canonicalize().unwrap_or(path);
        let file = fs::File::create(&path).expect("file");
        let wanted = path.clone();
        assert!(waits_for_a_descriptor(move || holds_open(me, &wanted)));
        drop(file);
        assert!(!holds_open(me, &path));
    }
}
