//! The cgroup in which a server is started, and the note on it that says which resource it belongs to.
//!
//! The daemon gives each call a separate cgroup if possible. An agent that is called without a
//! cgroup, for example by hand, creates one if permitted.

use crm_collections::SortedSet;
use std::ffi::OsStr;
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::time::{Duration, UNIX_EPOCH};

pub(crate) use crm_linux::cgroup::Cgroup;
use crm_linux::{procfs, syscall};

use crate::contract::Context;

/// Begins the names of the cgroups that agents create.
const AGENT_PREFIX: &str = "crm-agent.";
/// A younger cgroup may still be waiting for its first process.
const SWEPT_AFTER: Duration = Duration::from_secs(60);

/// The cgroup in which a start puts the program.
#[derive(Debug)]
pub(crate) struct OwnCgroup {
    pub(crate) cgroup: Cgroup,
    /// The `cgroup.procs` through which the program must enter. `None` if the agent is already inside.
    pub(crate) entrance: Option<File>,
}

impl OwnCgroup {
    /// `None` if there is no writable cgroup v2.
    pub(crate) fn find(context: &Context, mark: &str) -> Option<OwnCgroup> {
        // The other parts of the resource share the cgroup of this call.
        if context.is_part {
            return None;
        }
        let own = own()?;
        if is_of_this_call(own.path()) {
            return Some(OwnCgroup { cgroup: own, entrance: None });
        }
        own.sweep(AGENT_PREFIX, |path| age(path) > Some(SWEPT_AFTER));
        let cgroup = own.create(&format!("{AGENT_PREFIX}{mark}")).ok()?;
        let entrance = File::options().write(true).open(cgroup.path().join("cgroup.procs"));
        let entrance = entrance.inspect_err(|_| release(&cgroup)).ok()?;
        Some(OwnCgroup { cgroup, entrance: Some(entrance) })
    }
}

/// Writes a note that lasts as long as the cgroup. Only root can do that.
pub(crate) fn write_note(cgroup: &Cgroup, owner: &str, text: &str) -> io::Result<()> {
    syscall::set_attribute(cgroup.path(), &format!("{owner}\n{text}"))
}

/// The texts of those [`notes`] that have this owner and whose cgroups still hold a process.
pub(crate) fn notes_of(owner: &str, foreign: &[u64]) -> Vec<String> {
    let of_owner = |(cgroup, note): (Cgroup, String)| {
        let text = note.strip_prefix(owner)?.strip_prefix('\n')?.to_owned();
        // An unreadable cgroup may hold one.
        cgroup.pids().ok().is_none_or(|pids| !pids.is_empty()).then_some(text)
    };
    notes(foreign).into_iter().filter_map(of_owner).collect()
}

/// The notes on the cgroups of this daemon's other calls. `foreign` lists the inodes of cgroups to skip.
pub(crate) fn notes(foreign: &[u64]) -> Vec<(Cgroup, String)> {
    let Some(own) = own() else { return Vec::new() };
    let own = own.path();
    let parent = own.parent().filter(|_| is_of_this_call(own)).unwrap_or(own);
    let mut entries = procfs::directories(parent).unwrap_or_default();
    let foreign: SortedSet<&u64> = foreign.iter().collect();
    let daemon = own.file_name().filter(|_| parent != own).and_then(daemon_of);
    entries.retain(|(name, inode)| {
        !foreign.contains(inode)
            && daemon.zip(daemon_of(name)).is_none_or(|(ours, its)| ours == its)
    });
    let paths = entries.into_iter().map(|(name, _)| parent.join(name)).filter(|path| path != own);
    paths.filter_map(|path| Some((Cgroup::at(&path), syscall::attribute(&path).ok()?))).collect()
}

/// True if this agent is inside the cgroup, or if that is unknown.
pub(crate) fn holds_this_call(cgroup: &Cgroup) -> bool {
    own().is_none_or(|own| own.path().starts_with(cgroup.path()))
}

/// Removes an empty cgroup that an agent has created. The daemon removes its own.
pub(crate) fn release(cgroup: &Cgroup) {
    if name(cgroup.path()).starts_with(AGENT_PREFIX) {
        let _ = cgroup.remove();
    }
}

fn own() -> Option<Cgroup> {
    procfs::retry_on_shortage(Cgroup::own).ok()?
}

fn name(path: &Path) -> &str {
    path.file_name().and_then(OsStr::to_str).unwrap_or_default()
}

fn age(path: &Path) -> Option<Duration> {
    let created = fs::metadata(path).ok()?.ctime().try_into().ok()?;
    (UNIX_EPOCH + Duration::from_secs(created)).elapsed().ok()
}

/// A daemon's cgroups are called `crm-DIGEST.CALL`, where the digest is that of its run directory.
fn daemon_of(name: &OsStr) -> Option<&str> {
    let name = name.to_str().filter(|name| !name.starts_with(AGENT_PREFIX))?;
    Some(name.strip_prefix("crm-")?.split_once('.')?.0)
}

/// The daemon names the cgroup of a call after the call.
fn is_of_this_call(own: &Path) -> bool {
    std::env::var("CRM_OPERATION")
        .is_ok_and(|call| !call.is_empty() && name(own).ends_with(&format!(".{call}")))
}
