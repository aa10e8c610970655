//! Lists the first processes of the other resources on this node, so that a scan can skip them.
//!
//! Without this list, every start and stop would read the `/proc` files of every service, and the
//! total time would be quadratic in the number of groups. It is only an optimisation: a process
//! that is not listed is examined.
//!
//! An entry is an empty file with all its data in the name. It identifies a process by the inode of
//! `/proc/PID`, which comes free with a listing of `/proc` and changes when the pid is reused.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use super::environment_marker;
use super::record::{Record, is_alive};
use crate::contract::{Context, Failure};
use crate::shared::procfs::{self, Stat};

/// Sorted by pid.
#[derive(Debug)]
pub(crate) struct OtherResources(Vec<Entry>);

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Entry {
    pid: i32,
    inode: u64,
    /// The inode of its cgroup, or 0.
    cgroup: u64,
    /// Hashes of the boot id and of the resource's name.
    boot: u64,
    owner: u64,
}

impl Entry {
    fn name(self) -> String {
        format!(
            "{:x}.{:x}.{:x}.{:x}.{:x}",
            self.pid, self.inode, self.cgroup, self.boot, self.owner
        )
    }

    fn parse(name: &str) -> Option<Entry> {
        let mut fields = name.split('.');
        let mut next = || u64::from_str_radix(fields.next()?, 16).ok();
        let pid = next()?.try_into().ok()?;
        Some(Entry { pid, inode: next()?, cgroup: next()?, boot: next()?, owner: next()? })
    }
}

impl OtherResources {
    pub(crate) fn of(context: &Context) -> OtherResources {
        let boot = procfs::boot_id().ok().map(|id| environment_marker::hash(id.as_bytes()));
        let own = owner(context);
        let mut entries = entries(context);
        entries.retain(|entry| Some(entry.boot) == boot && entry.owner != own);
        entries.sort_unstable();
        OtherResources(entries)
    }

    /// Never skips a process that the record names, even if another resource has listed it.
    pub(super) fn apart_from(mut self, record: &Record) -> OtherResources {
        self.0.retain(|entry| ![record.pid, record.session].contains(&entry.pid));
        self
    }

    /// All live processes except the listed ones.
    ///
    /// # Errors
    /// The processes cannot be listed.
    pub(crate) fn all_others(&self) -> Result<Vec<Stat>, Failure> {
        Ok(procfs::living_except(|pid, inode| self.has(pid, inode))?)
    }

    pub(super) fn has(&self, pid: i32, inode: u64) -> bool {
        self.0.binary_search_by_key(&(pid, inode), |entry| (entry.pid, entry.inode)).is_ok()
    }

    /// The inodes of their cgroups.
    pub(super) fn cgroups(&self) -> Vec<u64> {
        self.0.iter().map(|entry| entry.cgroup).collect()
    }
}

/// Adds the process that a start has just created to the list.
pub(super) fn enter(context: &Context, record: &Record) {
    let inode_of = |path: &Path| fs::metadata(path).ok().map(|found| found.ino());
    let inode = inode_of(Path::new(&format!("/proc/{}", record.pid)));
    // Check afterwards that the pid was not reused, so that the inode belongs to this process.
    let Some(inode) = inode.filter(|_| is_alive(record.pid, record.started)) else { return };
    let entry = Entry {
        pid: record.pid,
        inode,
        cgroup: record.cgroup.as_ref().and_then(|it| inode_of(it.path())).unwrap_or(0),
        boot: environment_marker::hash(record.boot.as_bytes()),
        owner: owner(context),
    };
    let _ = fs::create_dir(directory(context));
    let _ = fs::File::create_new(directory(context).join(entry.name()));
}

/// Takes this resource off the list.
pub(super) fn leave(context: &Context) {
    let own = owner(context);
    for entry in entries(context).into_iter().filter(|entry| entry.owner == own) {
        let _ = fs::remove_file(directory(context).join(entry.name()));
    }
    // This fails harmlessly while another resource is listed.
    let _ = fs::remove_dir(directory(context));
}

fn entries(context: &Context) -> Vec<Entry> {
    let names = procfs::names(directory(context)).unwrap_or_default();
    names.iter().filter_map(|name| Entry::parse(name.to_str()?)).collect()
}

fn owner(context: &Context) -> u64 {
    environment_marker::hash(context.instance.as_bytes())
}

/// The name cannot collide with the state files of resources, which all contain a dot.
fn directory(context: &Context) -> PathBuf {
    context.state_dir.join("neighbours")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crm_test_support::TempDir;

    fn context(state: &TempDir, resource: &str) -> Context {
        let variable = |name: &str| match name {
            "CRM_GROUP" => Some("web".to_owned()),
            "CRM_RESOURCE" => Some(resource.to_owned()),
            "CRM_STATE_DIR" => Some(state.display().to_string()),
            _ => None,
        };
        Context::read("process", variable, &Default::default()).expect("a context")
    }

    #[test]
    fn i1_only_the_exact_process_of_another_resource_is_skipped() {
        let state = TempDir::new();
        let (own, other) = (context(&state, "own"), context(&state, "other"));
        let Stat { pid, started, .. } = Stat::of(std::process::id().cast_signed()).expect("seen");
        // The kernel keeps an inode that is open.
        let _kept = fs::File::open("/proc/self").expect("a directory");
        let record = Record {
            pid,
            started,
            session: pid,
            session_started: started,
            mark: String::new(),
            boot: procfs::boot_id().expect("a boot"),
            cgroup: None,
            children: Vec::new(),
            delegated: None,
        };
        let is_seen = |others_listed: OtherResources| {
            others_listed.all_others().expect("seen").iter().any(|stat| stat.pid == pid)
        };
        enter(&own, &record);
        leave(&other);
        assert!(!is_seen(OtherResources::of(&other)));
        assert!(is_seen(OtherResources::of(&other).apart_from(&record)));
        assert!(
            is_seen(OtherResources::of(&own)),
            "its own resource must find it without a record"
        );

        let listed = entries(&own)[0];
        let path = |entry: Entry| directory(&own).join(entry.name());
        for earlier in [Entry { inode: listed.inode - 1, ..listed }, Entry { boot: 1, ..listed }] {
            fs::rename(path(listed), path(earlier)).expect("renamed");
            assert!(is_seen(OtherResources::of(&other)), "{earlier:?} was another process");
            fs::rename(path(earlier), path(listed)).expect("renamed");
        }
        leave(&own);
        fs::remove_dir(&own.state_dir).expect("nothing is left");
    }
}
