//! The record of a started program. It is kept in the state directory between calls, and rebuilt if
//! the file is lost.

use crm_collections::SortedSet;
use std::cell::RefCell;

use super::cgroup::{self, Cgroup};
use super::delegated_server::DelegatedServer;
use super::environment_marker::{self, Environ};
use super::other_resources::{self, OtherResources};
use crate::contract::{Context, Failure};
use crate::shared::procfs::{self, Stat};
use crate::shared::state_files;
use crate::shared::tracked_processes::{Process, ProcessTracker, SCANS};

/// The main process, and the session in which it was started.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Record {
    pub(crate) pid: i32,
    /// The start time in clock ticks since boot. With the pid, it identifies a process uniquely.
    pub(crate) started: u64,
    /// The command's session id, which is the pid of the first process.
    pub(crate) session: i32,
    pub(crate) session_started: u64,
    /// The marker in the environment of every process that the command starts.
    pub(crate) mark: String,
    pub(crate) boot: String,
    /// A cgroup that contains only the processes of this start.
    pub(crate) cgroup: Option<Cgroup>,
    /// Known descendants that are outside the cgroup.
    pub(crate) children: Vec<Process>,
    pub(crate) delegated: Option<DelegatedServer>,
}

impl Record {
    /// `None` if nothing that was started here is running.
    ///
    /// # Errors
    /// The file is unreadable or damaged. Its content is never guessed.
    pub(crate) fn load(context: &Context) -> Result<Option<Record>, Failure> {
        match Record::read(context)? {
            Some(record) => Ok(Some(record)),
            None => Record::recover(context),
        }
    }

    /// For each resource, whether [`Record::load`] would certainly find nothing. All resources
    /// share one scan.
    ///
    /// # Errors
    /// The processes cannot be listed.
    pub(crate) fn are_absent(resources: &[Context]) -> Result<Vec<bool>, Failure> {
        let notes = cgroup::notes(&[]);
        let mut marked = Vec::new();
        for _ in 0..SCANS {
            marked.extend(procfs::living()?.iter().filter_map(|stat| Environ::of(stat).any_mark()));
        }
        let is_absent = |context: &Context| {
            let (owner, name) =
                (environment_marker::owner(context) + "\n", format!("{}.", context.instance));
            matches!(Record::read(context), Ok(None))
                && !notes.iter().any(|(_, note)| note.starts_with(&owner))
                && !marked.iter().any(|mark| mark.starts_with(&name))
        };
        Ok(resources.iter().map(is_absent).collect())
    }

    fn read(context: &Context) -> Result<Option<Record>, Failure> {
        let path = state_files::path(context, EXTENSION).map_err(|error| {
            Failure::system(
                format!("cannot create the state directory {}", context.state_dir.display()),
                &error,
            )
        })?;
        let text = state_files::load(&path)
            .map_err(|error| Failure::system(format!("cannot read {}", path.display()), &error))?;
        let Some(text) = text else { return Ok(None) };
        let record = Record::parse(&text).ok_or_else(|| {
            Failure::generic(format!(
                "{} is damaged; stop the process by hand if it still runs, then remove the file",
                path.display()
            ))
        })?;
        // A record from an earlier boot is obsolete.
        let boot = this_boot()?;
        Ok(Some(record).filter(|record| record.boot == boot))
    }

    /// Rebuilds a lost record from the cgroup or the environment markers: the processes may still
    /// run.
    fn recover(context: &Context) -> Result<Option<Record>, Failure> {
        let others_listed = OtherResources::of(context);
        let noted = cgroup::notes_of(&environment_marker::owner(context), &others_listed.cgroups())
            .iter()
            .find_map(|text| Record::parse(text));
        let found = match noted {
            Some(record) => Some(record),
            None => Record::of_marked(context, &others_listed)?,
        };
        if let Some(record) = &found {
            // If this fails, the next call searches again.
            let _ = record.store(context);
        }
        Ok(found)
    }

    /// Builds a record from the environment markers. If several starts left processes, picks one.
    fn of_marked(
        context: &Context,
        others_listed: &OtherResources,
    ) -> Result<Option<Record>, Failure> {
        let mark_of = |stat: &Stat| Environ::of(stat).mark_of(context).map(str::to_owned);
        // Skip processes known to have no marker. The second scan is for new processes and for
        // those whose environment was unreadable.
        let unmarked = RefCell::new(SortedSet::new());
        let is_foreign = |pid: i32, inode: u64| {
            if others_listed.has(pid, inode) || unmarked.borrow().contains(&(pid, inode)) {
                return true;
            }
            let environ = Environ::in_directory(format!("/proc/{pid}").as_ref());
            environ != Environ::Lost
                && environ.mark_of(context).is_none()
                && unmarked.borrow_mut().insert((pid, inode))
        };
        let marked = ProcessTracker::default().scan(|| {
            let marked = procfs::living_except(is_foreign)?
                .into_iter()
                .filter(|stat| mark_of(stat).is_some());
            Ok(marked.map(Process::from).collect())
        })?;
        let marked: Vec<(Stat, String)> = marked
            .iter()
            .filter_map(|process| Stat::of(process.pid).filter(|it| it.started == process.started))
            .filter_map(|stat| mark_of(&stat).map(|mark| (stat, mark)))
            .collect();
        let Some((_, mark)) = marked.first().cloned() else { return Ok(None) };
        // The first process of a start is a session leader whose parent has no marker.
        let is_first = |stat: &Stat| {
            stat.pid == stat.session && marked.iter().all(|(other, _)| other.pid != stat.parent)
        };
        let mut first = marked.iter().filter(|(stat, of)| *of == mark && is_first(stat));
        let leader = match (first.next(), first.next()) {
            (Some((stat, _)), None) => Process::from(*stat),
            // Ambiguous: treat the main process as ended, and the others as left behind.
            _ => Process { pid: marked.first().map_or(0, |(stat, _)| stat.pid), started: 0 },
        };
        Ok(Some(Record {
            pid: leader.pid,
            started: leader.started,
            session: leader.pid,
            session_started: leader.started,
            mark,
            boot: this_boot()?,
            cgroup: None,
            children: Vec::new(),
            delegated: None,
        }))
    }

    pub(crate) fn store(&self, context: &Context) -> Result<(), Failure> {
        if let Some(cgroup) = &self.cgroup {
            // A second copy, which lasts as long as the processes. The file suffices if this fails.
            let _ = cgroup::write_note(cgroup, &environment_marker::owner(context), &self.text());
        }
        let stored = state_files::path(context, EXTENSION)
            .and_then(|path| state_files::store(&path, &self.text()));
        stored.map_err(|error| {
            Failure::system(
                format!("cannot write to the state directory {}", context.state_dir.display()),
                &error,
            )
        })
    }

    pub(crate) fn remove(context: &Context) -> Result<(), Failure> {
        other_resources::leave(context);
        let removed =
            state_files::path(context, EXTENSION).and_then(|path| state_files::remove(&path));
        removed.map_err(|error| {
            Failure::system(
                format!("cannot write to the state directory {}", context.state_dir.display()),
                &error,
            )
        })
    }

    pub(crate) fn main_is_alive(&self) -> bool {
        is_alive(self.pid, self.started)
    }

    fn text(&self) -> String {
        let mut text = format!(
            "pid {} {}\nsession {} {}\nmark {}\nboot {}\n",
            self.pid, self.started, self.session, self.session_started, self.mark, self.boot
        );
        if let Some(cgroup) = &self.cgroup {
            text += &format!("cgroup {}\n", cgroup.path().display());
        }
        if let Some(delegated) = &self.delegated {
            text += &format!("answers {}\n", delegated.text());
        }
        for child in &self.children {
            text += &format!("child {} {}\n", child.pid, child.started);
        }
        text
    }

    fn parse(text: &str) -> Option<Record> {
        let all = |name: &'static str| {
            text.lines().filter_map(move |line| line.strip_prefix(name)?.strip_prefix(' '))
        };
        let field = |name| all(name).next();
        let pair = |value: &str| {
            let (pid, started) = value.split_once(' ')?;
            let pid: i32 = pid.parse().ok().filter(|pid| *pid > 1)?;
            Some((pid, started.parse().ok()?))
        };
        let (pid, started) = pair(field("pid")?)?;
        let (session, session_started) = pair(field("session")?)?;
        let children: Option<Vec<_>> = all("child").map(pair).collect();
        Some(Record {
            pid,
            started,
            session,
            session_started,
            mark: field("mark")?.to_owned(),
            boot: field("boot")?.to_owned(),
            // A record may lack these fields.
            delegated: field("answers").and_then(DelegatedServer::parse),
            cgroup: field("cgroup").map(Cgroup::at),
            children: children?
                .into_iter()
                .map(|(pid, started)| Process { pid, started })
                .collect(),
        })
    }
}

/// # Errors
/// The boot id cannot be read, so no record can be validated.
pub(super) fn this_boot() -> Result<String, Failure> {
    procfs::boot_id().map_err(|error| Failure::system("cannot read the boot id", &error))
}

/// Whether this exact process is still running.
pub(crate) fn is_alive(pid: i32, started: u64) -> bool {
    Process { pid, started }.is_alive()
}

const EXTENSION: &str = "process";

#[cfg(test)]
mod tests {
    use super::*;
    use crate::shared::procfs::Stat;

    fn record() -> Record {
        Record {
            pid: 20,
            started: 5,
            session: 10,
            session_started: 4,
            mark: "a/b".to_owned(),
            boot: "x".to_owned(),
            cgroup: None,
            children: Vec::new(),
            delegated: None,
        }
    }

    #[test]
    fn a_record_reads_back() {
        assert_eq!(Record::parse(&record().text()), Some(record()));
        let children = [(21, 6), (22, 6)].map(|(pid, started)| Process { pid, started }).into();
        let delegated = DelegatedServer::parse("23 7 [::1]:80");
        assert!(delegated.is_some());
        let more = Record { cgroup: Some(Cgroup::at("/a b")), children, delegated, ..record() };
        assert_eq!(Record::parse(&more.text()), Some(more));
    }

    #[test]
    fn a_damaged_record_is_rejected() {
        let text = record().text();
        for line in 0..text.lines().count() {
            let cut: Vec<&str> =
                text.lines().enumerate().filter(|(at, _)| *at != line).map(|(_, l)| l).collect();
            assert_eq!(Record::parse(&cut.join("\n")), None);
        }
        // Signals to 0, 1 or a negative number would hit others.
        for pid in ["0", "1", "-5", "x"] {
            assert_eq!(Record::parse(&text.replace("pid 20", &format!("pid {pid}"))), None);
        }
    }

    #[test]
    fn a_reused_pid_is_not_ours() {
        let me = Stat::of(i32::try_from(std::process::id()).expect("pid")).expect("alive");
        assert!(is_alive(me.pid, me.started));
        assert!(!is_alive(me.pid, me.started + 1));
    }
}
