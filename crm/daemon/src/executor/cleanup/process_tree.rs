//! Finds and kills all processes of one agent call, however they forked.
//!
//! The daemon is a child subreaper, so a process that leaves an agent's tree becomes its child. It
//! is recognised by its session or by the call's token in its environment. If the call has a
//! cgroup, that counts too, and forking cannot escape it.

use super::kill_pace::Attempt;
use super::proc_environ::{self, Environ};
use crate::executor::launch::environment::TOKEN;
use crm_collections::{SortedMap, SortedSet};
use crm_linux::cgroup::Cgroup;
use crm_linux::procfs::{Process, Stat, nonblocking as procfs};
use std::cell::RefCell;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::rc::Rc;
use std::time::Duration;
use tokio::time::Instant;

/// How long killed processes may take to disappear before they are reported as unkillable.
pub(crate) const KILL_TIMEOUT: Duration = Duration::from_secs(if cfg!(test) { 1 } else { 10 });

/// How long a child without an environment is assumed to be in the middle of exec.
pub(super) const EXEC_GRACE: Duration = Duration::from_millis(50);

/// The processes of one call.
#[derive(Clone, Debug)]
pub(crate) struct ProcessTree {
    /// The first process, which leads the session.
    pub(crate) leader: i32,
    /// The leader's start time, as in `/proc`. No older process can be its descendant.
    pub(crate) since: Option<u64>,
    token: String,
    cgroup: Option<Cgroup>,
    _leader_guard: Rc<LeaderGuard>,
}

thread_local! {
    /// The leaders of all calls, by pid and start time. A leader never belongs to another call.
    static LEADERS: RefCell<SortedSet<(i32, u64)>> = const { RefCell::new(SortedSet::new()) };
    /// This daemon's other children, cached until they are reaped.
    static ADOPTED: RefCell<SortedMap<i32, Adopted>> = const { RefCell::new(SortedMap::new()) };
}

#[derive(Clone, Copy)]
struct Adopted {
    started: u64,
    /// The inode of `/proc/PID`, which changes when the pid is reused.
    inode: u64,
}

fn inode_of(pid: i32) -> Option<u64> {
    std::fs::metadata(format!("/proc/{pid}")).ok().map(|found| found.ino())
}

/// Call this when a child was reaped, because its pid may now be reused.
pub(in crate::executor) fn forget(pid: i32) {
    let _ = ADOPTED.try_with(|all| all.borrow_mut().remove(&pid));
}

/// Keeps a call's leader in `LEADERS` until it is dropped.
#[derive(Debug)]
struct LeaderGuard(Option<(i32, u64)>);

impl LeaderGuard {
    fn new(leader: i32, since: Option<u64>) -> LeaderGuard {
        let who = since.map(|since| (leader, since));
        LEADERS.with_borrow_mut(|all| all.extend(who));
        LeaderGuard(who)
    }
}

impl Drop for LeaderGuard {
    fn drop(&mut self) {
        if let Some(who) = self.0 {
            // Fails only while the thread is exiting, when the set is gone anyway.
            let _ = LEADERS.try_with(|all| all.borrow_mut().remove(&who));
        }
    }
}

/// The result of one scan of the processes.
#[derive(Debug, Default)]
struct ScanResult {
    ours: Vec<Stat>,
    /// Hanging processes that may belong to the call. They are neither killed nor ignored.
    unknown: Vec<Stat>,
    /// Why the scan was incomplete.
    unseen: Option<io::Error>,
    /// The daemon's children that were seen: pid, start time, and whether each was a zombie.
    listed: SortedSet<(i32, u64, bool)>,
    /// A listed child exited before it was identified, and may have forked first.
    vanished: bool,
}

impl ScanResult {
    fn is_empty(&self) -> bool {
        self.ours.is_empty() && self.unknown.is_empty() && self.unseen.is_none()
    }

    fn text(&self) -> String {
        let pids = self.ours.iter().chain(&self.unknown).map(|stat| stat.pid.to_string());
        let unseen = self.unseen.iter().map(|error| format!("/proc cannot be read: {error}"));
        let all: Vec<String> = pids.chain(unseen).collect();
        if all.is_empty() { "unknown".to_owned() } else { all.join(", ") }
    }
}

impl ProcessTree {
    pub(crate) fn new(
        leader: i32,
        since: Option<u64>,
        token: String,
        cgroup: Option<Cgroup>,
    ) -> ProcessTree {
        ProcessTree {
            leader,
            since,
            token,
            cgroup,
            _leader_guard: Rc::new(LeaderGuard::new(leader, since)),
        }
    }

    /// The token that marks the processes of this call.
    pub(crate) fn token(&self) -> &str {
        &self.token
    }

    pub(crate) fn cgroup(&self) -> Option<&Cgroup> {
        self.cgroup.as_ref()
    }

    /// The live processes of the call, as far as they can be found.
    async fn alive(&self) -> ScanResult {
        let mut found = ScanResult::default();
        if let Err(error) = self.scan(&mut found).await {
            found.unseen = Some(error);
        }
        found
    }

    /// # Errors
    /// `/proc` cannot be read, so there may be more processes than were found.
    async fn scan(&self, found: &mut ScanResult) -> io::Result<()> {
        let mut seen = SortedSet::new();
        let mut queue: Vec<i32> = vec![self.leader];
        for stat in self.orphans()? {
            found.listed.insert((stat.pid, stat.started, stat.is_dead()));
            if stat.session == self.leader && self.leader_pid_is_ours()? {
                queue.push(stat.pid);
                continue;
            }
            if stat.is_dead() {
                continue;
            }
            let environ = proc_environ::of(&stat).await;
            let Some(now) = procfs::stat(stat.pid)?.filter(|now| lives_on(&stat, now)) else {
                found.vanished = true;
                continue;
            };
            match self.is_ours(&now, &environ) {
                Some(true) => queue.push(stat.pid),
                // With a cgroup there is no doubt: it lists all processes of the call.
                None if self.cgroup.is_none() => found.unknown.push(stat),
                _ => {}
            }
        }
        while let Some(pid) = queue.pop() {
            if !seen.insert(pid) {
                continue;
            }
            let Some(stat) = procfs::stat(pid)? else { continue };
            if pid == self.leader && !(stat.session == self.leader && self.leader_pid_is_ours()?) {
                continue;
            }
            if !stat.is_dead() {
                found.ours.push(stat);
            }
            queue.extend(procfs::children(pid)?);
        }
        Ok(())
    }

    /// The children of this daemon that may belong to this call.
    fn orphans(&self) -> io::Result<Vec<Stat>> {
        let mut found = Vec::new();
        for pid in procfs::children(std::process::id().cast_signed())? {
            // Hundreds of services may be children of the daemon, so cache their start times.
            let known = ADOPTED.with_borrow(|all| all.get(&pid).copied());
            let older = known.filter(|known| Some(known.started) < self.since);
            if older.is_some() && self.cgroup.is_some() {
                continue;
            }
            // Another thread may have reaped that child, and without a cgroup nothing else would
            // find a process that has its pid now.
            let inode = inode_of(pid);
            if older.is_some_and(|known| Some(known.inode) == inode) {
                continue;
            }

            let stat = procfs::stat(pid)?;
            if let Some((stat, inode)) = stat.as_ref().filter(|stat| !pid_leads(stat)).zip(inode) {
                let adopted = Adopted { started: stat.started, inode };
                ADOPTED.with_borrow_mut(|all| all.insert(pid, adopted));
            }
            found.extend(stat.filter(|stat| self.may_have(stat)));
        }
        Ok(found)
    }

    fn may_have(&self, stat: &Stat) -> bool {
        let leads_another = pid_leads(stat) && stat.pid != self.leader;
        !leads_another && self.since.is_none_or(|since| stat.started >= since)
    }

    /// The leader's pid may have been reused after it was reaped.
    fn leader_pid_is_ours(&self) -> io::Result<bool> {
        self.since.map_or(Ok(true), |since| procfs::is_or_was(self.leader, since))
    }

    /// Whether a process outside the session belongs to the call, judged by its environment and by
    /// its state just after that was read. `None` if that cannot be known.
    fn is_ours(&self, now: &Stat, environ: &Environ) -> Option<bool> {
        match environ {
            // A process without memory is exiting. If it hangs there, it or a remaining thread may
            // still complete a write. Older kernels then return an empty environment instead of an
            // error.
            Environ::Gone => None,
            Environ::Read(bytes)
                if bytes.is_empty() && (now.exiting || now.main_thread_exited()) =>
            {
                None
            }
            known => known.has(TOKEN, &self.token),
        }
    }

    /// Whether no process of the call is left.
    pub(crate) async fn is_empty(&self) -> bool {
        !self.may_be_starting().await && self.seems_empty().await
    }

    /// Without a cgroup one scan is not enough. If a process forks and exits during a scan, its
    /// child shows only in the next one, and may do the same. The kernel also truncates the
    /// environment of a process that exits while it is read. So this needs two empty scans, with no
    /// process appearing or vanishing in between.
    async fn seems_empty(&self) -> bool {
        if let Some(cgroup) = &self.cgroup {
            return !cgroup.is_populated() && self.alive().await.is_empty();
        }
        let first = self.alive().await;
        if !first.is_empty() || first.vanished {
            return false;
        }
        let second = self.alive().await;
        second.is_empty() && !second.vanished && second.listed.is_subset(&first.listed)
    }

    /// Whether a child of this daemon has no environment and so cannot be identified yet. That is
    /// briefly the case during exec, and permanently if it was started without one. A cgroup
    /// identifies it regardless.
    async fn may_be_starting(&self) -> bool {
        if self.cgroup.is_some() {
            return false;
        }
        let Ok(orphans) = self.orphans() else { return true };
        for stat in orphans.into_iter().filter(|stat| !stat.is_dead()) {
            if proc_environ::of(&stat).await == Environ::Read(Vec::new()) {
                return true;
            }
        }
        false
    }

    async fn kill(&self) {
        if let Some(cgroup) = &self.cgroup {
            cgroup.kill();
        }
        for stat in self.alive().await.ours {
            Process::from(stat).kill();
        }
    }

    /// Kills until no process is left.
    ///
    /// # Errors
    /// Lists the processes that outlive `timeout`; they hang in the kernel.
    pub(crate) async fn end(&self, timeout: Duration) -> Result<(), String> {
        let begun = Instant::now();
        let mut pause = Duration::from_millis(1);
        loop {
            let attempt = Attempt::begin();
            self.kill().await;
            let starting = begun.elapsed() < EXEC_GRACE && self.may_be_starting().await;
            if !starting && self.seems_empty().await {
                return Ok(());
            }
            if begun.elapsed() >= timeout {
                return Err(self.alive().await.text());
            }
            attempt.rest(pause).await;
            pause = (pause * 2).min(Duration::from_millis(100));
        }
    }

    /// Removes the cgroup if it is empty. Otherwise a later sweep does.
    pub(crate) fn remove_cgroup(&self) {
        if let Some(cgroup) = &self.cgroup {
            let _ = cgroup.remove();
        }
    }
}

/// Whether the process is the leader of a call.
fn pid_leads(stat: &Stat) -> bool {
    LEADERS.with_borrow(|all| all.contains(&(stat.pid, stat.started)))
}

/// Whether `now` is the same process as `before`, and not a zombie.
fn lives_on(before: &Stat, now: &Stat) -> bool {
    now.started == before.started && !now.is_dead()
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::process::Command;

    /// The kernel reuses the pids of processes that are gone.
    #[test]
    fn a_process_that_reuses_the_leaders_pid_is_left_alone() {
        let mut unrelated = Command::new("setsid").args(["sleep", "300"]).spawn().expect("child");
        let begun = std::time::Instant::now();
        let stat = loop {
            let stat = procfs::stat(unrelated.id().cast_signed()).expect("seen");
            let stat = stat.expect("it sleeps");
            if stat.session == stat.pid {
                break stat;
            }
            assert!(begun.elapsed() < Duration::from_secs(20), "setsid(1) makes a session");
        };
        let tree =
            |since: u64| ProcessTree::new(stat.pid, Some(since), "none of these".to_owned(), None);
        let runtime =
            tokio::runtime::Builder::new_current_thread().enable_all().build().expect("runtime");
        let (own, other) = runtime.block_on(async {
            (tree(stat.started).alive().await.ours, tree(stat.started - 1).alive().await.ours)
        });
        let _ = unrelated.kill();
        let _ = unrelated.wait();
        assert!(
            matches!(own[..], [own] if own.pid == stat.pid) && other.is_empty(),
            "{own:?} {other:?}"
        );
    }

    #[test]
    fn a_cached_start_time_does_not_hide_a_later_process_with_the_same_pid() {
        let mut child = Command::new("sleep").arg("300").spawn().expect("child");
        let pid = child.id().cast_signed();
        // The kernel keeps an inode that is open.
        let _kept = std::fs::File::open(format!("/proc/{pid}")).expect("a directory");
        let tree = ProcessTree::new(0, Some(1), "none of these".to_owned(), None);
        let is_examined = |inode| {
            ADOPTED.with_borrow_mut(|all| all.insert(pid, Adopted { started: 0, inode }));
            tree.orphans().expect("seen").iter().any(|stat| stat.pid == pid)
        };
        let inode = inode_of(pid).expect("it sleeps");
        let examined = [inode, inode - 1].map(is_examined);
        let _ = child.kill();
        let _ = child.wait();
        assert_eq!(examined, [false, true]);
    }

    #[test]
    fn i1_what_cannot_be_seen_has_not_ended() {
        let mut child = Command::new("true").spawn().expect("child");
        let _ = child.wait();
        let pid = child.id().cast_signed();
        // Exclude the processes of other tests.
        let tree = move || ProcessTree::new(pid, Some(u64::MAX), "gone.2".to_owned(), None);
        let runtime =
            tokio::runtime::Builder::new_current_thread().enable_all().build().expect("runtime");
        assert_eq!(runtime.block_on(tree().end(KILL_TIMEOUT)), Ok(()));
        let (is_empty, ended) = crm_linux::testing::without_descriptors(move || {
            runtime.block_on(async {
                (tree().is_empty().await, tree().end(Duration::from_millis(1)).await)
            })
        });
        assert!(!is_empty);
        assert!(ended.is_err_and(|text| text.contains("/proc cannot be read")));
    }
}
