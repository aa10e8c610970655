//! Kills and undoes the previous daemon's unfinished calls before the core starts (H15, R17).

use super::proc_environ::{self, Environ};
use super::process_tree::EXEC_GRACE;
use crate::executor::journal::{CallKind, JournalEntry};
use crate::executor::launch::environment::TOKEN;
use crate::executor::{CallContext, call_agent};
use crm_collections::SortedSet;
use crm_core::data::operation::OpOutcome;
use crm_core::data::status::event::{Event, EventData};
use crm_linux::cgroup::Cgroup;
use crm_linux::procfs::{Process, Stat, nonblocking as procfs};
use futures_util::future::join_all;
use std::io;
use std::time::Duration;
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep};

/// How long killed processes may take to disappear.
const KILL_TIMEOUT: Duration = Duration::from_secs(if cfg!(test) { 3 } else { 30 });
/// The same for status checks, which change nothing. Short, since no heartbeat is sent meanwhile.
const STATUS_KILL_TIMEOUT: Duration = Duration::from_millis(300);

/// Kills what is left of unfinished calls, and stops resources whose start was interrupted.
///
/// # Errors
/// A process cannot be killed or the journal cannot be read. The state of those resources is then
/// unknown, so the daemon must not start.
pub(crate) async fn clean_up_orphaned_calls(context: &CallContext) -> Result<Vec<Event>, String> {
    let (entries, broken) = context
        .journal
        .open_calls()
        .map_err(|error| format!("the journal of agent calls cannot be read: {error}"))?;
    if let Some(path) = broken.first() {
        return Err(crate::executor::journal::damaged(path));
    }
    let mut events = Vec::new();
    // Kill all calls before making any new one: a resource may have both a start and a stop in the
    // journal, and nothing may run beside either.
    let unkillable = end(&entries).await?;
    for entry in entries.iter().filter(|entry| entry.what != CallKind::Check) {
        events.push(EventData::OrphanKilled { operation: entry.what.text() }.into());
    }
    for (entry, why) in unkillable {
        events.push(EventData::OrphanHangs { operation: entry.what.text(), reason: why }.into());
    }
    for (number, entry) in (0u64..).zip(&entries) {
        if let Some(stop) = entry.what.undo(u64::MAX - number) {
            let (_keep, never) = oneshot::channel();
            let (result, _) = call_agent(context, &stop, never).await;
            if result.outcome != OpOutcome::Done {
                let reason =
                    result.reason.unwrap_or_else(|| crm_api::describe_outcome(result.outcome));
                let (group, resource) = (stop.group, stop.resource);
                events.push(EventData::OrphanCleanupFailed { group, resource, reason }.into());
            }
        }
        context.journal.end(&entry.token);
    }
    if let Some(cgroups) = &context.cgroups {
        cgroups.sweep();
    }
    Ok(events)
}

/// A call that is being killed.
struct OrphanedCall<'a> {
    entry: &'a JournalEntry,
    cgroup: Option<Cgroup>,
    /// The session of its first process, unless that pid has been reused.
    session: Option<i32>,
    left: Leftovers,
    /// The processes found so far, by pid and start time. A killed process that hangs in the kernel
    /// has lost its memory, so its environment can no longer identify it.
    known: SortedSet<(i32, u64)>,
    was_empty: bool,
}

/// What is left of a call.
#[derive(Default)]
struct Leftovers {
    /// The processes that carry the token or are in the call's session.
    ours: Vec<Stat>,
    /// Hanging processes whose environment cannot be read, so they may belong to the call.
    unknown: Vec<Stat>,
    is_populated: bool,
    /// Why the scan was incomplete.
    unseen: Option<String>,
}

impl Leftovers {
    fn is_empty(&self) -> bool {
        let nobody = self.ours.is_empty() && self.unknown.is_empty();
        nobody && !self.is_populated && self.unseen.is_none()
    }

    /// The problem and its remedy.
    fn text(&self) -> (String, &'static str) {
        let pids = |stats: &[Stat]| {
            stats.iter().map(|stat| stat.pid.to_string()).collect::<Vec<_>>().join(", ")
        };
        let cannot_be_seen = |why: &str| format!("it is unknown whether it has ended: {why}");
        const PASSES: &str = "this may be temporary, and the daemon tries again at its next start";
        match &self.unseen {
            Some(error) => (cannot_be_seen(&format!("/proc cannot be read: {error}")), PASSES),
            None if self.ours.is_empty() && !self.is_populated => {
                let unknown = pids(&self.unknown);
                (
                    cannot_be_seen(&format!(
                        "these hanging processes cannot be identified: {unknown}"
                    )),
                    PASSES,
                )
            }
            None => {
                let who =
                    if self.ours.is_empty() { "unknown".to_owned() } else { pids(&self.ours) };
                let text =
                    format!("its processes cannot be killed (they hang in the kernel): {who}");
                (text, "reboot this machine")
            }
        }
    }
}

impl OrphanedCall<'_> {
    fn of(entry: &JournalEntry) -> OrphanedCall<'_> {
        let cgroup = entry.cgroup.as_deref().map(Cgroup::at);
        let (left, known) = (Leftovers::default(), SortedSet::new());
        OrphanedCall { entry, cgroup, session: None, left, known, was_empty: false }
    }

    /// Whether the call is gone, given a scan that began `since` after the first. With a cgroup one
    /// empty scan is proof. Without one it takes two: a process has no environment for a moment
    /// during exec, and the child of a process that forks and exits during a scan is missed.
    fn is_over(&mut self, since: Duration) -> bool {
        let was_empty = std::mem::replace(&mut self.was_empty, self.left.is_empty());
        self.was_empty && (self.cgroup.is_some() || was_empty && since >= EXEC_GRACE)
    }

    fn kill_timeout(&self) -> Duration {
        if self.entry.what.changes_nothing() { STATUS_KILL_TIMEOUT } else { KILL_TIMEOUT }
    }

    fn may_have(&self, stat: &Stat) -> bool {
        self.entry.leader.is_none_or(|(_, since)| stat.started >= since)
    }

    /// Whether only its environment can show that this process belongs to the call.
    fn needs_environment(&self, stat: &Stat) -> bool {
        let is_known =
            self.session == Some(stat.session) || self.known.contains(&(stat.pid, stat.started));
        self.may_have(stat) && !is_known
    }
}

/// Kills all calls together until nothing is left. Returns the status checks whose processes could
/// not be killed or seen.
///
/// # Errors
/// The same happened to a call that can change something.
async fn end(entries: &[JournalEntry]) -> Result<Vec<(&JournalEntry, String)>, String> {
    let begun = Instant::now();
    let mut open: Vec<OrphanedCall<'_>> = entries.iter().map(OrphanedCall::of).collect();
    let mut unkillable = Vec::new();
    while !open.is_empty() {
        let since = begun.elapsed();
        for cgroup in open.iter().filter_map(|call| call.cgroup.as_ref()) {
            cgroup.kill();
        }
        scan(&mut open).await;
        let mut problems = Vec::new();
        open.retain_mut(|call| {
            call.left.ours.iter().for_each(|stat| Process::from(*stat).kill());
            if call.is_over(since) {
                call.cgroup.as_ref().map(Cgroup::remove);
                return false;
            }
            if since <= call.kill_timeout() {
                return true;
            }
            let (why, advice) = call.left.text();
            if call.entry.what.changes_nothing() {
                unkillable.push((call.entry, why));
                return false;
            }
            let what = call.entry.what.text();
            problems.push(format!(
                "{what} was in progress when the previous daemon exited, and {why}; {advice}"
            ));
            true
        });
        if !problems.is_empty() {
            return Err(problems.join("; "));
        }
        if !open.is_empty() {
            sleep(Duration::from_millis(20)).await;
        }
    }
    Ok(unkillable)
}

/// Finds the remaining processes of each call.
async fn scan(calls: &mut [OrphanedCall<'_>]) {
    for call in &mut *calls {
        call.left = Leftovers::default();
    }
    let unseen = scan_processes(calls).await.err().map(|error| error.to_string());
    for call in calls {
        call.left.unseen.clone_from(&unseen);
        call.left.is_populated = call.cgroup.as_ref().is_some_and(Cgroup::is_populated);
    }
}

/// Reads each process once for all calls, and concurrently, so that hanging ones share one wait.
///
/// # Errors
/// `/proc` cannot be read.
async fn scan_processes(calls: &mut [OrphanedCall<'_>]) -> io::Result<()> {
    for call in &mut *calls {
        call.session = match call.entry.leader {
            Some((pid, started)) if procfs::is_or_was(pid, started)? => Some(pid),
            _ => None,
        };
    }
    let me = std::process::id().cast_signed();
    let mut all = procfs::all()?;
    all.retain(|stat| !stat.is_dead() && stat.pid != me);
    let environs = join_all(all.iter().map(async |stat| {
        let is_needed = calls.iter().any(|call| call.needs_environment(stat));
        if is_needed { proc_environ::of(stat).await } else { Environ::Gone }
    }));
    let environs = environs.await;
    for call in calls {
        let mut left = Leftovers::default();
        for (stat, environ) in all.iter().zip(&environs).filter(|(stat, _)| call.may_have(stat)) {
            let needs_environment = call.needs_environment(stat);
            match environ.has(TOKEN, &call.entry.token) {
                _ if !needs_environment => left.ours.push(*stat),
                Some(true) => left.ours.push(*stat),
                // With a cgroup there is no doubt: it lists all processes of the call.
                None if call.cgroup.is_none() => left.unknown.push(*stat),
                _ => {}
            }
        }
        call.known.extend(left.ours.iter().map(|stat| (stat.pid, stat.started)));
        call.left = left;
    }
    Ok(())
}

#[cfg(test)]
mod tests;
