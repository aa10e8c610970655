//! Releases a busy mount: tries to unmount, signals its users in steps, and reports those left.

use super::nfs_server;
use std::fs::File;
use std::io;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use nix::libc;
use nix::sys::signal::kill;
use nix::sys::statvfs::statvfs;
use nix::unistd::Pid;
use sys_mount::UnmountFlags;

use super::mount::is_remote;
use super::mountinfo::{Mount, Table};
use super::{MountSpec, block_devices, signal_steps, users};
use crate::contract::deadline::{Deadline, Pause};
use crate::contract::{Call, Failure, Outcome};
use crate::shared::{child, procfs};

/// Something that a stop has to release.
pub(super) trait Releasable {
    fn name(&self) -> String;
    /// The processes that keep it busy.
    fn users(&self) -> Result<Vec<i32>, Failure>;
    /// Tries to release it, and returns true once it is gone. `step` limits an attempt that can be
    /// repeated, and `deadline` one that cannot.
    fn end(&self, step: Deadline, deadline: Deadline) -> Result<bool, Failure>;
    fn failure(&self, never: bool) -> Failure;
    /// The mounts that the kernel's NFS server may hold.
    fn mounts(&self) -> Vec<Mount> {
        Vec::new()
    }

    /// Detaches unused devices that were set up on it, such as loop devices.
    fn detach_idle_devices(&self, _: Deadline) {}
    /// Called if it is still busy after all signals have been sent.
    fn abort_unresponsive_mounts(&self, _: Deadline) {}
}

/// Releases the target, signalling its users step by step for as long as it is busy.
pub(super) fn release(call: &Call, spec: &MountSpec, target: &impl Releasable) -> Outcome {
    let deadline = call.context.deadline;
    if target.end(deadline, deadline)? {
        return Ok(());
    }
    if release_from_nfs(call, target)? && release_within(target, NFS_RELEASE_TIME, deadline)? {
        return Ok(());
    }

    let all = signal_steps::fit(&spec.steps, deadline.remaining().mul_f64(SHARE_OF_STEPS));
    for step in &all {
        signal_users(call, target, *step)?;
        if release_within(target, step.wait, deadline)? {
            return Ok(());
        }
    }
    // Repeat the last step, because new users may have appeared.
    if let Some(last) = all.last() {
        target.abort_unresponsive_mounts(deadline);
        while !deadline.passed() {
            signal_users(call, target, *last)?;
            if release_within(target, RETRY_INTERVAL, deadline)? {
                return Ok(());
            }
        }
    }
    Err(target.failure(spec.steps.is_empty()))
}

/// Disturbs the clients of NFS only if no process explains why the target is busy.
fn release_from_nfs(call: &Call, target: &impl Releasable) -> Result<bool, Failure> {
    let is_suspected = nfs_server::is_loaded() && target.users()?.is_empty();
    if is_suspected {
        nfs_server::release(call, &Vec::from_iter(&target.mounts()));
    }
    Ok(is_suspected)
}

fn signal_users(call: &Call, target: &impl Releasable, step: signal_steps::Step) -> Outcome {
    target.detach_idle_devices(call.context.deadline);
    release_from_nfs(call, target)?;
    let pids = target.users()?;
    if !pids.is_empty() {
        call.channel.progress(format!(
            "sending {} to the users of {}: {}",
            step.signal,
            target.name(),
            procfs::describe_all(&pids)
        ));
    }
    // Spare our callers (the daemon or a shell), which must receive the result. The error names
    // them.
    let callers = procfs::ancestors();
    for pid in pids.into_iter().filter(|pid| *pid > 1 && !callers.contains(pid)) {
        // The process may have exited already.
        let _ = kill(Pid::from_raw(pid), step.signal);
    }
    Ok(())
}

pub(super) fn release_within(
    target: &impl Releasable,
    wait: Duration,
    deadline: Deadline,
) -> Result<bool, Failure> {
    let step = deadline.at_most(wait);
    let mut pause = Pause::new();
    loop {
        if target.end(step, deadline)? {
            return Ok(true);
        }
        if !pause.sleep(step) {
            return Ok(false);
        }
    }
}

/// A mount and all mounts below it.
pub(super) struct Tree<'a>(pub(super) &'a Mount);

impl Releasable for Tree<'_> {
    fn name(&self) -> String {
        self.0.at.display().to_string()
    }

    fn users(&self) -> Result<Vec<i32>, Failure> {
        users::find(&Table::read()?.tree(self.0))
    }

    fn end(&self, step: Deadline, deadline: Deadline) -> Result<bool, Failure> {
        unmount_tree(self.0, step, deadline)
    }

    fn failure(&self, never: bool) -> Failure {
        busy(self.0, never)
    }

    fn mounts(&self) -> Vec<Mount> {
        Table::read().unwrap_or_default().tree(self.0).into_iter().cloned().collect()
    }

    fn detach_idle_devices(&self, deadline: Deadline) {
        let Ok(table) = Table::read() else { return };
        for (name, _) in users::loops_on(&table.tree(self.0)) {
            let device = Path::new("/dev").join(name);
            if let Some(tool) = child::find_tool("losetup")
                && !block_devices::is_held_exclusively(&device)
            {
                // If this fails, the unmount reports it.
                let _ = child::run(Command::new(tool).arg("-d").arg(device), deadline);
            }
        }
    }

    /// A process that waits for an unresponsive server cannot be killed. A forced unmount makes the
    /// kernel fail its pending requests.
    fn abort_unresponsive_mounts(&self, deadline: Deadline) {
        let Ok(table) = Table::read() else { return };
        for mount in table.tree(self.0).into_iter().filter(|mount| is_remote(&mount.kind)) {
            let answer = child::call(deadline.at_most(SERVER_TIMEOUT), || {
                statvfs(&mount.at).map(drop).map_err(io::Error::from)
            });
            if matches!(answer, Ok(None)) {
                let flags = libc::UMOUNT_NOFOLLOW | libc::MNT_FORCE;
                let flags = UnmountFlags::from_bits_retain(flags);
                let _ = child::call(deadline.at_most(SERVER_TIMEOUT), || {
                    sys_mount::unmount(&mount.at, flags)
                });
            }
        }
    }
}

/// Unmounts the submounts, then the mount itself. Returns false if one is busy.
///
/// A local disk may take until `deadline`: it can have much to write, and a failed stop gets the
/// node fenced.
pub(super) fn unmount_tree(
    ours: &Mount,
    step: Deadline,
    deadline: Deadline,
) -> Result<bool, Failure> {
    // Each round removes one mount or returns.
    for _ in 0..MAX_MOUNTS {
        let table = Table::read()?;
        let tree = table.tree(ours);
        // Nothing is mounted on the deepest mount, so its path refers to it.
        let Some(last) = tree.last() else { return Ok(true) };
        if let Some(cover) = table.hiding(last) {
            return Err(Failure::generic(format!(
                "cannot unmount {}: {} is mounted over it at {}; unmount that first",
                last.at.display(),
                cover.source,
                cover.at.display()
            )));
        }
        let remote = is_remote(&last.kind);
        let limit = if remote { step.at_most(step.remaining() / 4) } else { deadline };
        match child::call(limit.at_least(MIN_UNMOUNT_TIME), || unmount(&last.at)) {
            Ok(Some(Ok(()))) => {}
            Ok(Some(Err(error))) if error.raw_os_error() == Some(libc::EBUSY) => return Ok(false),
            // Another process may have unmounted it first. Check the mount table.
            Ok(Some(Err(error))) if error.raw_os_error() == Some(libc::EINVAL) => {
                if Table::read()?.mounts.iter().any(|mount| mount.id == last.id) {
                    return Err(cannot(&last.at, &error));
                }
            }
            Ok(Some(Err(error))) | Err(error) => return Err(cannot(&last.at, &error)),
            Ok(None) if remote => return Ok(false),
            Ok(None) => {
                return Err(Failure::generic(format!(
                    "cannot unmount {}: the kernel did not answer in time; its device or server \
                     does not respond",
                    last.at.display()
                )));
            }
        }
    }
    Ok(false)
}

fn unmount(at: &Path) -> io::Result<()> {
    // Sync first, while the filesystem is still usable, so that the unmount has little to write.
    if let Ok(root) = File::open(at) {
        let _ = nix::unistd::syncfs(root);
    }
    // `UnmountFlags::NOFOLLOW` has the value of O_NOFOLLOW, which umount2(2) rejects.
    sys_mount::unmount(at, UnmountFlags::from_bits_retain(libc::UMOUNT_NOFOLLOW))
}

fn cannot(at: &Path, error: &io::Error) -> Failure {
    Failure::system(format!("cannot unmount {}", at.display()), error)
}

/// Builds the error that lists the remaining users. `never` means `force_unmount: never`.
pub(super) fn busy(ours: &Mount, never: bool) -> Failure {
    let at = ours.at.display();
    let Ok(table) = Table::read() else { return Failure::generic(format!("{at} is busy")) };
    let tree = table.tree(ours);
    let mut names = Vec::new();
    let pids = match users::find(&tree) {
        Ok(pids) => pids,
        Err(failure) => return Failure::generic(format!("{at} is still in use; {failure}")),
    };
    if !pids.is_empty() {
        let state = |pid: &i32| procfs::Stat::of(*pid).is_some_and(|stat| stat.state == 'D');
        let stuck = if pids.iter().any(state) { ", blocked in the kernel" } else { "" };
        names.push(format!("processes {}{stuck}", procfs::describe_all(&pids)));
    }
    names.extend(users::kernel_users(&tree));
    if names.is_empty() {
        names.push(
            "no local process uses it; it may be exported by NFS, or its own server may not be answering"
                .to_owned(),
        );
    }
    let advice = if never { " (`force_unmount: never`)" } else { "" };
    Failure::generic(format!("{at} is still in use{advice}: {}", names.join("; ")))
}

/// The share of the remaining time for the signal steps. The rest is for repeating the last step
/// and for the flush.
const SHARE_OF_STEPS: f64 = 0.7;
pub(super) const MAX_MOUNTS: usize = 1000;
const RETRY_INTERVAL: Duration = Duration::from_millis(500);
/// The kernel closes the files of its NFS server a little later.
const NFS_RELEASE_TIME: Duration = Duration::from_secs(2);
/// A server that does not reply within this time counts as unreachable.
const SERVER_TIMEOUT: Duration = Duration::from_secs(2);
/// The minimum time for an unmount, even when the deadline is about to pass.
pub(super) const MIN_UNMOUNT_TIME: Duration = Duration::from_millis(200);
