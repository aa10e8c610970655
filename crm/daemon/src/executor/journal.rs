//! The journal of agent calls in progress (H15). A small file in the run directory is written
//! before each call and removed once none of its processes is left, so a new daemon can find what
//! its predecessor left behind. Neither the directory nor the processes survive a reboot.

use crm_core::data::operation::{Action, Operation};
use crm_core::model::Resource;
use crm_core::types::id::{GroupId, OpId, ResourceId};
use crm_core::types::time::Span;
use serde::{Deserialize, Serialize};
use std::fs::{self, DirBuilder, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// Largest entry that is read back, in bytes.
const ENTRY_BYTES_MAX: u64 = 1024 * 1024;

/// One call in progress.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct JournalEntry {
    pub(crate) token: String,
    pub(crate) cgroup: Option<PathBuf>,
    /// Pid and start time of the first process, once it exists.
    pub(crate) leader: Option<(i32, u64)>,
    pub(crate) what: CallKind,
}

/// What was called.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum CallKind {
    Agent {
        group: GroupId,
        resource: ResourceId,
        action: Action,
        spec: Box<Resource>,
    },
    Fence {
        target: String,
    },
    /// The command of a health check, whether or not it runs at the moment.
    Check,
    /// Written by another version of the daemon.
    Unreadable,
}

/// The fields that every release writes, which are enough to find the processes.
#[derive(Deserialize)]
struct MinimalEntry {
    token: String,
    #[serde(default)]
    cgroup: Option<PathBuf>,
    #[serde(default)]
    leader: Option<(i32, u64)>,
}

impl CallKind {
    pub(crate) fn of(operation: &Operation) -> CallKind {
        CallKind::Agent {
            group: operation.group.clone(),
            resource: operation.resource.clone(),
            action: operation.action,
            spec: Box::new((*operation.spec).clone()),
        }
    }

    /// Describes the call for messages.
    pub(crate) fn text(&self) -> String {
        match self {
            CallKind::Agent { group, resource, action, .. } => {
                format!("{} of {resource} in group {group}", action.as_str())
            }
            CallKind::Fence { target } => format!("fencing of {target}"),
            CallKind::Check => "a health check".to_owned(),
            CallKind::Unreadable => "a call of another version of the daemon".to_owned(),
        }
    }

    /// Whether the call cannot change anything on this node, however late it ends.
    pub(crate) fn changes_nothing(&self) -> bool {
        matches!(self, CallKind::Agent { action: Action::Status, .. } | CallKind::Check)
    }

    /// The stop that undoes an interrupted start or promotion.
    pub(crate) fn undo(&self, number: u64) -> Option<Operation> {
        match self {
            CallKind::Agent { group, resource, action: Action::Start | Action::Promote, spec } => {
                Some(Operation {
                    validates: Vec::new(),
                    op: OpId(number),
                    group: group.clone(),
                    resource: resource.clone(),
                    action: Action::Stop,
                    timeout: if spec.timeouts.stop == Span::ZERO {
                        Span::secs(60)
                    } else {
                        spec.timeouts.stop
                    },
                    spec: Arc::new((**spec).clone()),
                    word: Default::default(),
                    probe: false,
                })
            }
            _ => None,
        }
    }
}

/// The journal directory.
#[derive(Clone, Debug)]
pub(crate) struct Journal(PathBuf);

impl Journal {
    /// # Errors
    /// The directory cannot be created.
    pub(crate) fn open(directory: &Path) -> io::Result<Journal> {
        // The entries contain resource parameters, so keep them private.
        DirBuilder::new().recursive(true).mode(0o700).create(directory)?;
        Ok(Journal(directory.to_owned()))
    }

    pub(super) fn directory(&self) -> &Path {
        &self.0
    }

    fn file(&self, token: &str) -> PathBuf {
        self.0.join(format!("{token}.json"))
    }

    /// Writes the entry. Call this before the call, and again once its first process is known.
    ///
    /// # Errors
    /// The entry cannot be written, so nothing may be started.
    pub(crate) fn begin(&self, entry: &JournalEntry) -> io::Result<()> {
        let text = serde_json::to_vec(entry).map_err(io::Error::other)?;
        let draft = self.0.join(format!("{}.new", entry.token));
        let mut file =
            OpenOptions::new().write(true).create(true).truncate(true).mode(0o600).open(&draft)?;
        file.write_all(&text)?;
        fs::rename(&draft, self.file(&entry.token))
    }

    /// Removes the entry.
    pub(crate) fn end(&self, token: &str) {
        let _ = fs::remove_file(self.file(token));
    }

    /// Checks that a new daemon could read this journal, which the running one may be writing.
    ///
    /// # Errors
    /// The directory is unreadable or an entry is damaged.
    pub(crate) fn check(directory: &Path) -> Result<(), String> {
        let files = match fs::read_dir(directory) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
            files => files.map_err(|error| format!("{}: {error}", directory.display()))?,
        };
        let mut entries = files.flatten().map(|file| file.path());
        let is_damaged = |path: &PathBuf| {
            path.extension().is_some_and(|it| it == "json") && read(path).is_none() && path.exists()
        };
        entries.find(is_damaged).map_or(Ok(()), |path| Err(damaged(&path)))
    }

    /// The calls that a previous daemon left unfinished, and the files that cannot be read.
    ///
    /// # Errors
    /// The directory cannot be read.
    pub(crate) fn open_calls(&self) -> io::Result<(Vec<JournalEntry>, Vec<PathBuf>)> {
        let (mut entries, mut broken) = (Vec::new(), Vec::new());
        for file in fs::read_dir(&self.0)? {
            let path = file?.path();
            match path.extension().and_then(|e| e.to_str()) {
                Some("json") => match read(&path) {
                    Some(entry) => entries.push(entry),
                    None => broken.push(path),
                },
                // An entry that was never completed; no call depends on it.
                Some("new") => fs::remove_file(&path)?,
                _ => {}
            }
        }
        Ok((entries, broken))
    }
}

pub(super) fn damaged(path: &Path) -> String {
    format!(
        "{} is damaged, so it is not known which agent call was in progress; stop the resources of \
         this node by hand or reboot it, then remove the file",
        path.display()
    )
}

fn read(path: &Path) -> Option<JournalEntry> {
    if fs::metadata(path).ok()?.len() > ENTRY_BYTES_MAX {
        return None;
    }
    parse(&fs::read(path).ok()?)
}

pub(super) fn parse(bytes: &[u8]) -> Option<JournalEntry> {
    serde_json::from_slice(bytes).ok().or_else(|| {
        let MinimalEntry { token, cgroup, leader } = serde_json::from_slice(bytes).ok()?;
        Some(JournalEntry { token, cgroup, leader, what: CallKind::Unreadable })
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::executor::testing::operation;
    use crm_test_support::TempDir;

    #[test]
    fn h15_an_open_call_is_found_again_and_an_ended_one_is_not() {
        let dir = TempDir::new();
        let journal = Journal::open(&dir.path().join("ops")).expect("open");
        let start = operation("process", Action::Start);
        let entry = |token: &str| JournalEntry {
            token: token.to_owned(),
            cgroup: None,
            leader: Some((1, 2)),
            what: CallKind::of(&start),
        };
        journal.begin(&entry("a.1")).expect("begin");
        journal.begin(&entry("a.2")).expect("begin");
        journal.end("a.1");
        fs::write(dir.path().join("ops/torn.json"), "{").expect("write");
        let (open, broken) = journal.open_calls().expect("read");
        assert_eq!(open, [entry("a.2")]);
        assert_eq!(broken.len(), 1);
    }

    #[test]
    fn h15_a_call_of_another_version_is_still_found_by_its_traces() {
        let dir = TempDir::new();
        let journal = Journal::open(dir.path()).expect("open");
        let text = r#"{"token":"t","cgroup":"/c","leader":[7,8],"what":{"New":{}},"more":1}"#;
        fs::write(dir.path().join("t.json"), text).expect("write");
        let (open, broken) = journal.open_calls().expect("read");
        assert!(broken.is_empty());
        assert_eq!((open[0].token.as_str(), open[0].leader), ("t", Some((7, 8))));
        assert_eq!(open[0].what.undo(1), None);
    }

    #[test]
    fn h15_only_what_was_being_started_is_stopped_again() {
        let undo = |action| CallKind::of(&operation("process", action)).undo(1).map(|op| op.action);
        assert_eq!(undo(Action::Start), Some(Action::Stop));
        assert_eq!(undo(Action::Promote), Some(Action::Stop));
        assert_eq!(undo(Action::Stop), None);
        assert_eq!(undo(Action::Status), None);
    }
}
