//! Finds what still uses a disk after the resource's own mount is gone: other mounts in this or
//! another mount namespace, and processes that use a lazily unmounted filesystem.

use crm_collections::SortedMap;
use std::os::fd::AsFd;
use std::path::{Path, PathBuf};

use nix::fcntl::{OFlag, open};
use nix::libc;
use nix::sched::{CloneFlags, setns};
use nix::sys::stat::Mode;
use sys_mount::UnmountFlags;

use super::block_devices::{self, Number};
use super::mountinfo::{Mount, Table};
use super::recorded_mount::OtherResourceMounts;
use super::users;
use crate::contract::Failure;
use crate::contract::deadline::Deadline;
use crate::shared::child;
use crate::shared::procfs;

/// The disks of a resource.
#[derive(Debug)]
pub(super) struct Disks {
    pub(super) numbers: Vec<Number>,
    /// The type of the filesystem on them.
    pub(super) kind: String,
    /// The resource's current and recorded mount points.
    pub(super) places: Vec<PathBuf>,
}

/// The remaining users of a resource's disks.
#[derive(Debug)]
pub(super) struct RemainingUsers {
    /// Mounts in this namespace.
    pub(super) mounts: Vec<Mount>,
    /// For each other mount namespace: the pid of one process in the namespace, and the mounts.
    pub(super) elsewhere: Vec<(i32, Vec<Mount>)>,
    /// Processes with files open there.
    pub(super) users: Vec<i32>,
}

impl Disks {
    pub(super) fn are_used_by(&self, mount: &Mount) -> bool {
        block_devices::below(mount).iter().any(|number| self.numbers.contains(number))
            || mount.layers().any(|layer| self.places.iter().any(|at| layer.starts_with(at)))
    }

    /// True if no filesystem is active on the disks, or if another resource of the group has
    /// mounted them and will be stopped later.
    pub(super) fn are_free(&self, claims: &OtherResourceMounts) -> Result<bool, Failure> {
        if !self
            .numbers
            .iter()
            .any(|number| block_devices::has_active_filesystem(*number, &self.kind))
        {
            return Ok(true);
        }
        let table = Table::read()?;
        Ok(table.mounts.iter().filter(|mount| self.are_used_by(mount)).any(|mount| {
            // This is the root filesystem, so no other node will ever take the disk.
            mount.at == Path::new("/") || claims.are_of_group(mount)
        }))
    }

    /// The mount point and name of a resource of another group that has mounted the disks.
    pub(super) fn claimed(
        &self,
        claims: &OtherResourceMounts,
    ) -> Result<Option<(PathBuf, String)>, Failure> {
        let table = Table::read()?;
        let claim = |mount: &Mount| Some((mount.at.clone(), claims.other(mount)?.to_owned()));
        Ok(table.mounts.iter().filter(|mount| self.are_used_by(mount)).find_map(claim))
    }

    /// What uses the disks although no resource has mounted them. Such a mount caches blocks that
    /// the group's owner may have changed since, and a new mount on this node would share that cache.
    pub(super) fn unmanaged_users(
        &self,
        claims: &OtherResourceMounts,
    ) -> Result<Option<RemainingUsers>, Failure> {
        let is_clustered = matches!(self.kind.as_str(), "gfs2" | "ocfs2");
        if is_clustered || self.are_free(claims)? || self.claimed(claims)?.is_some() {
            return Ok(None);
        }
        RemainingUsers::of(self).map(Some)
    }

    fn elsewhere(&self) -> Result<Vec<(i32, Vec<Mount>)>, Failure> {
        let namespace = |pid: i32| procfs::link(format!("/proc/{pid}/ns/mnt")).ok();
        let own = procfs::link("/proc/self/ns/mnt").ok();
        let mut found: SortedMap<PathBuf, (i32, Vec<Mount>)> = SortedMap::new();
        for pid in procfs::pids()? {
            let Some(theirs) = namespace(pid).filter(|theirs| Some(theirs) != own.as_ref()) else {
                continue;
            };
            if found.contains_key(&theirs) {
                continue;
            }
            let mut mounts = Table::of(pid).unwrap_or_default().mounts;
            mounts.retain(|mount| self.are_used_by(mount));
            found.insert(theirs, (pid, mounts));
        }
        Ok(found.into_values().filter(|(_, mounts)| !mounts.is_empty()).collect())
    }
}

impl RemainingUsers {
    pub(super) fn of(disks: &Disks) -> Result<RemainingUsers, Failure> {
        let mut mounts = Table::read()?.mounts;
        mounts.retain(|mount| disks.are_used_by(mount));
        let elsewhere = disks.elsewhere()?;
        // Files on an overlay have the overlay's device number.
        let all = mounts.iter().chain(elsewhere.iter().flat_map(|(_, mounts)| mounts));
        let numbers: Vec<Number> =
            all.map(|mount| mount.device).chain(disks.numbers.iter().copied()).collect();
        Ok(RemainingUsers { mounts, elsewhere, users: users::of_disks(&numbers)? })
    }

    /// True if all remaining mounts are read-only, and so cannot harm the next node that mounts the
    /// disk.
    pub(super) fn is_read_only(&self) -> bool {
        let mut mounts = self.mounts.iter().chain(self.elsewhere.iter().flat_map(|(_, m)| m));
        mounts.clone().next().is_some() && mounts.all(Mount::is_read_only)
    }

    /// True if a mount or a process was found.
    pub(super) fn are_visible(&self) -> bool {
        !(self.mounts.is_empty() && self.elsewhere.is_empty() && self.users.is_empty())
    }

    pub(super) fn describe(&self) -> String {
        let mut parts = Vec::new();
        let places: Vec<String> =
            self.mounts.iter().map(|mount| mount.at.display().to_string()).collect();
        if !places.is_empty() {
            parts.push(format!("mounted at {}", places.join(", ")));
        }
        if !self.elsewhere.is_empty() {
            let pids: Vec<i32> = self.elsewhere.iter().map(|(pid, _)| *pid).collect();
            let names = procfs::describe_all(&pids);
            parts.push(format!("mounted in another mount namespace, of {names}"));
        }
        if !self.users.is_empty() {
            parts.push(format!("used by {}", procfs::describe_all(&self.users)));
        }
        if parts.is_empty() {
            parts.push(
                "used by no visible process; perhaps by a loop device, a swap file, an NFS server \
                 or a mount namespace without processes"
                    .to_owned(),
            );
        }
        parts.join("; ")
    }
}

/// Tries to unmount in the mount namespace of `pid`. The caller checks the result afterwards.
pub(super) fn unmount_elsewhere(pid: i32, mount: &Mount, deadline: Deadline) {
    let Ok(below_root) = mount.at.strip_prefix("/") else { return };
    let _ = child::call(deadline, || {
        // The process may have another root than its namespace.
        let root = open(&*procfs_path(pid, "root"), OFlag::O_PATH, Mode::empty())?;
        let namespace = open(&*procfs_path(pid, "ns/mnt"), OFlag::O_RDONLY, Mode::empty())?;
        setns(namespace.as_fd(), CloneFlags::CLONE_NEWNS)?;
        nix::unistd::fchdir(root)?;
        sys_mount::unmount(below_root, UnmountFlags::from_bits_retain(libc::UMOUNT_NOFOLLOW))
    });
}

fn procfs_path(pid: i32, file: &str) -> PathBuf {
    PathBuf::from(format!("/proc/{pid}/{file}"))
}
