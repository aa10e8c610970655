//! Control groups, version 2. A cgroup holds every descendant of a process, even those that changed their user or session.

use crate::mountinfo::Table;
use crate::procfs::{self, Unreadable, nonblocking};
use nix::libc;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use std::fs;
use std::io::{self, ErrorKind};
use std::path::{Component, Path, PathBuf};

/// A cgroup, named by its directory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Cgroup(PathBuf);

impl Cgroup {
    pub fn at(path: impl AsRef<Path>) -> Cgroup {
        Cgroup(path.as_ref().to_owned())
    }

    /// The cgroup of this process. `None` if no cgroup2 mount shows it.
    pub fn own() -> io::Result<Option<Cgroup>> {
        let mounts = Table::parse(&nonblocking::read_bytes(Table::OWN)?);
        Ok(locate(&mounts, &nonblocking::read("/proc/self/cgroup")?))
    }

    pub fn path(&self) -> &Path {
        &self.0
    }

    /// Creates a cgroup below this one.
    pub fn create(&self, name: &str) -> io::Result<Cgroup> {
        let path = self.0.join(name);
        fs::create_dir(&path).map(|()| Cgroup(path))
    }

    /// Kills all processes inside. Before Linux 5.14 that is not atomic, and a process may fork
    /// meanwhile, so repeat it while the cgroup is populated.
    pub fn kill(&self) {
        if fs::write(self.0.join("cgroup.kill"), "1").is_err() {
            for pid in self.pids().unwrap_or_default() {
                let _ = kill(Pid::from_raw(pid), Signal::SIGKILL);
            }
        }
    }

    /// True if a process lives inside, at any depth, or if that cannot be read.
    pub fn is_populated(&self) -> bool {
        match nonblocking::read(self.0.join("cgroup.events")) {
            Ok(text) => !text.lines().any(|line| line == "populated 0"),
            Err(error) => !is_removed(&error),
        }
    }

    /// The processes inside, at any depth. Waits while descriptors are short.
    pub fn pids(&self) -> Result<Vec<i32>, Unreadable> {
        let (mut found, mut unread) = (Vec::new(), vec![self.0.clone()]);
        while let Some(directory) = unread.pop() {
            match list(&directory, &mut found, &mut unread) {
                Err(error) if is_removed(&error) => {}
                listed => listed.map_err(Unreadable::at(directory))?,
            }
        }
        Ok(found)
    }

    /// The kernel refuses this while a process is inside.
    pub fn remove(&self) -> io::Result<()> {
        fs::remove_dir(&self.0)
            .or_else(|error| if is_removed(&error) { Ok(()) } else { Err(error) })
    }

    /// Removes the empty cgroups below this one whose names begin with `prefix` and that `may_go` accepts.
    pub fn sweep(&self, prefix: &str, may_go: impl Fn(&Path) -> bool) {
        for entry in fs::read_dir(&self.0).into_iter().flatten().flatten() {
            if entry.file_name().to_string_lossy().starts_with(prefix) && may_go(&entry.path()) {
                let _ = fs::remove_dir(entry.path());
            }
        }
    }
}

fn list(directory: &Path, pids: &mut Vec<i32>, below: &mut Vec<PathBuf>) -> io::Result<()> {
    let text = match procfs::read(directory.join("cgroup.procs")) {
        // A threaded cgroup: its processes are listed in its parent.
        Err(error) if error.raw_os_error() == Some(libc::EOPNOTSUPP) => String::new(),
        text => text?,
    };
    // A process of another PID namespace is listed as 0.
    pids.extend(text.lines().filter_map(|line| line.parse::<i32>().ok()).filter(|pid| *pid > 0));
    below.extend(procfs::directories(directory)?.into_iter().map(|(name, _)| directory.join(name)));
    Ok(())
}

/// ENODEV comes from a file that was opened before the removal. Only an empty cgroup can be removed.
fn is_removed(error: &io::Error) -> bool {
    error.kind() == ErrorKind::NotFound || error.raw_os_error() == Some(libc::ENODEV)
}

/// `membership` is the text of `/proc/PID/cgroup`.
fn locate(mounts: &Table, membership: &str) -> Option<Cgroup> {
    let own = Path::new(membership.lines().find_map(|line| line.strip_prefix("0::"))?);
    mounts.mounts.iter().filter(|mount| mount.kind == "cgroup2").find_map(|mount| {
        // In a container the mount may show only a part of the hierarchy.
        let below = own.strip_prefix(&mount.root).ok()?;
        let is_inside = below.components().all(|part| part != Component::ParentDir);
        is_inside.then(|| Cgroup(mount.at.join(below)))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_directory_is_found_wherever_cgroups_are_mounted() {
        let whole = "24 1 0:22 / /sys rw - sysfs sysfs rw\n\
                     30 24 0:27 / /sys/fs/cgroup/unified rw,relatime - cgroup2 cgroup2 rw\n";
        let part = "30 24 0:27 /box /c\\040g rw - cgroup2 cgroup2 rw\n";
        for (mounts, own, expected) in [
            (whole, "4:x:/\n0::/a/b\n", Some("/sys/fs/cgroup/unified/a/b")),
            (whole, "0::/\n", Some("/sys/fs/cgroup/unified")),
            (whole, "4:memory:/x\n", None),
            (whole, "0::/../b\n", None),
            (part, "0::/box/crm\n", Some("/c g/crm")),
            (part, "0::/boxer\n", None),
            (part, "0::/box/../other\n", None),
            ("", "0::/a\n", None),
        ] {
            let found = locate(&Table::parse(mounts.as_bytes()), own);
            assert_eq!(found, expected.map(Cgroup::at), "{own}");
        }
    }

    /// A plain directory stands in for the cgroup of a kernel before 5.14.
    #[test]
    fn the_listed_processes_are_killed_where_the_kernel_cannot_kill_a_cgroup() {
        use std::os::unix::process::ExitStatusExt;
        let directory = crm_test_support::TempDir::new();
        let mut child = std::process::Command::new("sleep").arg("20").spawn().unwrap();
        std::os::unix::fs::symlink("/no/such/file", directory.path().join("cgroup.kill")).unwrap();
        fs::write(directory.path().join("cgroup.procs"), format!("{}\n", child.id())).unwrap();
        Cgroup::at(directory.path()).kill();
        assert_eq!(child.wait().unwrap().signal(), Some(libc::SIGKILL));
    }

    #[test]
    fn a_removed_cgroup_is_empty_and_an_unreadable_one_is_not() {
        let removed = Cgroup::at("/no/such/cgroup");
        assert!(removed.pids().is_ok_and(|pids| pids.is_empty()) && !removed.is_populated());
        assert!(crate::testing::without_descriptors(move || removed.is_populated()));
    }
}
