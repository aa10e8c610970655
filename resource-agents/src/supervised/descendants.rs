//! Finds all processes that a start created, even if they changed session, user or environment.
//!
//! Certain members are the recorded processes, those in the start's cgroup, and their descendants.
//! An environment marker is weaker evidence: it does not extend to the process's session.

use crm_collections::SortedSet;
use std::cell::OnceCell;

use nix::unistd::{Pid, getsid};

use super::answering_server::ServerProcesses;
use super::environment_marker::Environ;
use super::other_resources::OtherResources;
use super::record::Record;
use crate::contract::{Context, Failure, Outcome};
use crate::shared::procfs::{self, Stat};
use crate::shared::tracked_processes::{self, Process, ProcessTracker};

/// The processes that belong to one record, tracked across several scans.
pub(crate) struct Members<'a> {
    pub(crate) record: &'a Record,
    context: &'a Context,
    /// Loaded at the first scan.
    others_listed: OnceCell<OtherResources>,
    /// All processes found so far, including those found by a marker, which can be forged.
    seen: ProcessTracker,
    /// The certain members. Other processes in their sessions are members too.
    certain: Vec<Process>,
    adopted: Option<Adopted>,
}

/// During a start the agent is a subreaper, so the command's orphans become its children.
#[derive(Debug)]
pub(super) struct Adopted {
    /// The children that the agent had before the start.
    before: Vec<Process>,
}

impl Adopted {
    /// Makes the agent a subreaper. If the kernel refuses, the other evidence has to suffice.
    pub(super) fn begin(context: &Context) -> Result<Adopted, Failure> {
        let _ = nix::sys::prctl::set_child_subreaper(true);
        // The agent can have children already only if it has started another part of the resource.
        let all = if context.is_part { procfs::living()? } else { Vec::new() };
        let before = all.into_iter().filter(|stat| stat.parent == me()).map(Process::from);
        Ok(Adopted { before: before.collect() })
    }
}

impl<'a> Members<'a> {
    pub(crate) fn of(context: &'a Context, record: &'a Record) -> Members<'a> {
        Members {
            record,
            context,
            others_listed: OnceCell::new(),
            seen: ProcessTracker::default(),
            certain: Vec::new(),
            adopted: None,
        }
    }

    /// Also counts the orphans that this agent has adopted.
    pub(super) fn with_adopted(self, adopted: Adopted) -> Members<'a> {
        Members { adopted: Some(adopted), ..self }
    }

    /// The living processes that may be members.
    fn candidates(&self) -> Result<Vec<Stat>, Failure> {
        let read = || OtherResources::of(self.context).apart_from(self.record);
        self.others_listed.get_or_init(read).all_others()
    }

    /// Returns all live members, excluding the agent itself.
    ///
    /// # Errors
    /// The processes cannot be listed.
    pub(crate) fn scan(&mut self) -> Result<Vec<i32>, Failure> {
        self.certain = self.certain()?;
        let mut seen = std::mem::take(&mut self.seen);
        let known = seen.alive().to_vec();
        let found = seen.scan(|| {
            let all = self.candidates()?;
            let tree = Snapshot::certain(&all, self.record, self.adopted.as_ref(), &self.certain)?;
            Ok(tree.with_marked(self.record, &known).processes())
        });
        self.seen = seen;
        Ok(tracked_processes::pids(&found?))
    }

    /// Tracks new children of the known members while their parents are still alive. Returns false
    /// if no known member is alive.
    ///
    /// # Errors
    /// The processes cannot be listed.
    pub(super) fn follow(&mut self) -> Result<bool, Failure> {
        self.certain = self.certain()?;
        Ok(!self.seen.scan(|| Ok(self.certain.clone()))?.is_empty())
    }

    /// The certain members. Faster than a full scan, because it reads no environments.
    pub(super) fn certain(&self) -> Result<Vec<Process>, Failure> {
        let all = self.candidates()?;
        Ok(Snapshot::certain(&all, self.record, self.adopted.as_ref(), &self.certain)?.processes())
    }

    /// The members as the target of a probe.
    pub(crate) fn server(&self, main: i32) -> ServerProcesses<'_> {
        ServerProcesses::new(main, || self.certain().map(|found| tracked_processes::pids(&found)))
    }

    /// Stores `record` with its current descendants, so that they can be found after their parents
    /// exit. Those in the cgroup need no entry, but `su -` moves to a new one under systemd-logind.
    ///
    /// # Errors
    /// The processes cannot be listed, or the record cannot be written.
    pub(super) fn note(&self, record: &Record) -> Outcome {
        let inside = match &record.cgroup {
            Some(cgroup) => cgroup.pids()?,
            None => Vec::new(),
        };
        // Processes leave the cgroup early if at all, so one scan is usually enough.
        let may_be_outside =
            self.adopted.is_some() || !inside.contains(&record.pid) || !record.children.is_empty();
        let alone =
            self.adopted.is_some() && inside.contains(&record.pid) && is_only_offspring(record.pid);
        let mut children = if may_be_outside && !alone { self.certain()? } else { Vec::new() };
        children.retain(|child| !inside.contains(&child.pid));
        if *record == *self.record && children == record.children {
            return Ok(());
        }
        Record { children, ..record.clone() }.store(self.context)
    }
}

/// Whether this process is the agent's only descendant. The agent's children are read last, because
/// an orphan becomes one of them.
fn is_only_offspring(pid: i32) -> bool {
    procfs::children(pid).is_some_and(|found| found.is_empty())
        && procfs::children(me()).is_some_and(|found| found == [pid])
}

/// The possible session leaders: the first process, and the main process if it has daemonised.
fn leaders(record: &Record) -> [Process; 2] {
    [
        Process { pid: record.session, started: record.session_started },
        Process { pid: record.pid, started: record.started },
    ]
}

/// The members within one snapshot of all processes.
struct Snapshot<'a> {
    all: &'a [Stat],
    members: SortedSet<i32>,
}

impl Snapshot<'_> {
    fn certain<'a>(
        all: &'a [Stat],
        record: &Record,
        adopted: Option<&Adopted>,
        known: &[Process],
    ) -> Result<Snapshot<'a>, Failure> {
        let inside = match &record.cgroup {
            Some(cgroup) => cgroup.pids()?,
            None => Vec::new(),
        };
        let leaders = leaders(record);
        // A leader's pid cannot be reused until the leader has been reaped.
        let sessions: Vec<i32> = leaders
            .iter()
            .filter(|leader| Stat::of(leader.pid).is_some_and(|it| it.started == leader.started))
            .map(|leader| leader.pid)
            .collect();
        let me = me();
        let is_adopted = |stat: &Stat, process: &Process| {
            adopted.is_some_and(|adopted| stat.parent == me && !adopted.before.contains(process))
        };
        let mut tree = Snapshot { all, members: SortedSet::new() };
        tree.add(|stat, _| {
            let process = Process::from(*stat);
            leaders.contains(&process)
                || record.children.contains(&process)
                || known.contains(&process)
                || inside.contains(&stat.pid)
                || sessions.contains(&stat.session)
                || is_adopted(stat, &process)
        });
        tree.add_sessions();
        Ok(tree)
    }

    /// Adds processes that are identified only by their environment or its absence, and those found
    /// by earlier scans. Their children are added too, but not their sessions.
    fn with_marked(mut self, record: &Record, known: &[Process]) -> Self {
        // Reading an environment is slow, because it accesses the process's memory.
        let environs: Vec<(&Stat, Environ)> =
            self.others().map(|stat| (stat, Environ::of(stat))).collect();
        let is_free = |leader: &Process| leader.started > 0 && Stat::of(leader.pid).is_none();
        let mut ended = leaders(record).to_vec();
        ended.retain(is_free);
        let found = environs.iter().filter(|(stat, environ)| {
            // The session id of a leader that has exited may have been reused. So a process in that
            // session counts only if it has no readable environment that would contradict this.
            let is_left = ended.iter().any(|leader| {
                stat.session == leader.pid
                    && stat.started >= leader.started
                    && *environ == Environ::Lost
            });
            is_left || environ.carries(&record.mark) || known.contains(&Process::from(**stat))
        });
        let found: Vec<i32> = found.map(|(stat, _)| stat.pid).collect();
        self.members.extend(found);
        self.add_children();
        self
    }

    fn has(&self, stat: &Stat) -> bool {
        self.members.contains(&stat.pid)
    }

    /// The processes that are not known as members, and may be members.
    fn others(&self) -> impl Iterator<Item = &Stat> {
        let me = me();
        self.all.iter().filter(move |stat| !self.has(stat) && stat.pid != 1 && stat.pid != me)
    }

    /// Adds the descendants of members.
    fn add_children(&mut self) {
        while self.add(|stat, tree| tree.members.contains(&stat.parent)) {}
    }

    /// Adds descendants and all processes in the members' sessions, which catches orphans.
    fn add_sessions(&mut self) {
        loop {
            self.add_children();
            // A tool that this agent ran may have left something in the agent's own session.
            let own = getsid(None).map_or(0, Pid::as_raw);
            let members = self.all.iter().filter(|stat| self.has(stat));
            let sessions: SortedSet<i32> =
                members.map(|stat| stat.session).filter(|id| *id > 1 && *id != own).collect();
            if !self.add(|stat, _| sessions.contains(&stat.session)) {
                return;
            }
        }
    }

    /// Adds the matching processes, and returns true if there were any.
    fn add(&mut self, is_one: impl Fn(&Stat, &Self) -> bool) -> bool {
        let new: Vec<i32> =
            self.others().filter(|stat| is_one(stat, self)).map(|stat| stat.pid).collect();
        self.members.extend(&new);
        !new.is_empty()
    }

    fn processes(&self) -> Vec<Process> {
        self.all.iter().filter(|stat| self.has(stat)).copied().map(Process::from).collect()
    }
}

fn me() -> i32 {
    Pid::this().as_raw()
}
