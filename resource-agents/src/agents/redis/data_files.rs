//! The files in which a server keeps its data, and the agent's notes beside them.
//!
//! The server's user controls these files, so callers work with that user's rights.

use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use super::config_file::ConfigFile;
use super::snapshot::Snapshot;

const DEFAULT_SNAPSHOT: &str = "dump.rdb";
const DEFAULT_LOG: &str = "appendonly.aof";
const DEFAULT_LOG_DIRECTORY: &str = "appendonlydir";

#[derive(Clone)]
pub(super) struct DataFiles {
    pub(super) directory: PathBuf,
    /// Several services may share the directory.
    pub(super) service: String,
    snapshot_name: String,
    pub(super) log_name: String,
    log_directory: String,
    /// The configuration alone makes a server load this log, and ignore the snapshot.
    pub(super) is_log_configured: bool,
}

/// A fact about the files that outlasts a boot.
#[derive(Clone, Copy)]
pub(super) struct Note(pub(super) &'static str);

impl DataFiles {
    pub(super) fn new(directory: PathBuf, service: &str, config: &ConfigFile) -> DataFiles {
        let name = |key, default: &str| {
            config.path(key).map_or(default.to_owned(), |it| it.to_string_lossy().into_owned())
        };
        let configured = DataFiles {
            directory,
            service: service.to_owned(),
            snapshot_name: name("dbfilename", DEFAULT_SNAPSHOT),
            log_name: name("appendfilename", DEFAULT_LOG),
            log_directory: name("appenddirname", DEFAULT_LOG_DIRECTORY),
            is_log_configured: config.is("appendonly", "yes"),
        };

        // Instances without a log may share a directory, and differ only in `dbfilename`.
        let may_share_log = configured.snapshot_name != DEFAULT_SNAPSHOT
            && configured.log_name == DEFAULT_LOG
            && configured.log_directory == DEFAULT_LOG_DIRECTORY;
        let log_name = format!("{}.aof", configured.snapshot_name);
        let own = DataFiles { log_name, is_log_configured: false, ..configured.clone() };
        let is_newer = || own.log_written() > configured.log_written();
        if may_share_log && (!configured.is_log_configured || is_newer()) {
            own
        } else {
            configured
        }
    }

    pub(super) fn snapshot_file(&self) -> PathBuf {
        self.directory.join(&self.snapshot_name)
    }

    pub(super) fn snapshot(&self) -> Option<Snapshot> {
        Snapshot::read(&self.snapshot_file())
    }

    /// The whole log before Redis 7. Later servers move it into their directory of logs.
    pub(super) fn single_log(&self) -> PathBuf {
        self.directory.join(&self.log_name)
    }

    fn manifest(&self) -> PathBuf {
        self.directory.join(&self.log_directory).join(format!("{}.manifest", self.log_name))
    }

    /// The files that hold the log's data. Those of other instances may be in the same directory.
    fn log_parts(&self) -> Vec<PathBuf> {
        let is_own = |name: &str| {
            let Some(rest) = name.strip_prefix(&self.log_name) else { return false };
            let words = Vec::from_iter(rest.split('.'));
            matches!(words[..], [""] | ["", _, "base" | "incr", "rdb" | "aof"])
        };
        let all = fs::read_dir(self.directory.join(&self.log_directory)).into_iter().flatten();
        let own = all.flatten().filter(|it| is_own(&it.file_name().to_string_lossy()));
        let parts = own.map(|entry| entry.path()).chain([self.single_log()]);
        parts.filter(|part| part.exists()).collect()
    }

    /// The manifest comes first, because a server ignores the other files without it.
    pub(super) fn log(&self) -> Vec<PathBuf> {
        Some(self.manifest()).filter(|it| it.exists()).into_iter().chain(self.log_parts()).collect()
    }

    pub(super) fn all(&self) -> Vec<PathBuf> {
        self.log().into_iter().chain(Some(self.snapshot_file()).filter(|it| it.exists())).collect()
    }

    /// Whether a server would find a log. It would not while its first one is being written.
    pub(super) fn has_log(&self) -> bool {
        self.manifest().exists() || self.single_log().metadata().is_ok_and(|it| it.len() > 0)
    }

    pub(super) fn log_written(&self) -> Option<SystemTime> {
        self.log_parts().iter().filter_map(|it| it.metadata().ok()?.modified().ok()).max()
    }

    /// Whether a log that was begun before the snapshot has got later times by being copied.
    pub(super) fn has_log_times_of_a_copy(&self, snapshot: Snapshot) -> bool {
        self.log_parts().iter().any(|part| {
            let (Some(base), Ok(metadata)) = (Snapshot::read(part), part.metadata()) else {
                return false;
            };
            // A copy that keeps the times is created after its last change.
            let (modified, created) = (metadata.modified().ok(), metadata.created().ok());
            base.second < snapshot.second
                && created.or(modified) > Some(snapshot.begun)
                && modified >= created
        })
    }

    pub(super) fn log_has_data(&self) -> bool {
        self.log_parts().iter().any(|it| has_data(it))
    }

    pub(super) fn has_data(&self) -> bool {
        has_data(&self.snapshot_file()) || self.log_has_data()
    }

    /// Gives the files a second place in `directory`, under the same relative paths.
    pub(super) fn link_into(&self, files: &[PathBuf], directory: &Path) -> io::Result<()> {
        for file in files.iter().rev() {
            let target = directory.join(file.strip_prefix(&self.directory).unwrap_or(file));
            let parent = target.parent().unwrap_or(directory);
            fs::create_dir_all(parent)?;
            // A server replaces its files or appends to them, so a hard link is as good as a copy.
            fs::hard_link(file.canonicalize()?, &target).or_else(|_| copy(file, &target))?;
            File::open(&target)?.sync_all()?;
            File::open(parent)?.sync_all()?;
        }
        File::open(directory.parent().unwrap_or(directory))?.sync_all()
    }

    fn note_file(&self, note: Note) -> PathBuf {
        self.directory.join(format!("crm-{}-{}", note.0, self.service))
    }

    pub(super) fn note(&self, note: Note) -> Option<String> {
        fs::read_to_string(self.note_file(note)).ok()
    }

    /// Leaves a note with the same text as it is.
    pub(super) fn set_note(&self, note: Note, text: &str) -> io::Result<()> {
        if self.note(note).as_deref() == Some(text) {
            return Ok(());
        }
        crm_linux::durable::replace_file(&self.note_file(note), text.as_bytes(), 0o666)
    }

    pub(super) fn clear_note(&self, note: Note) -> io::Result<()> {
        remove(&[self.note_file(note)])
    }
}

fn has_data(file: &Path) -> bool {
    // Commands may follow an empty snapshot in the same file.
    const MAX_EMPTY_BYTES: u64 = 256;
    let size = file.metadata().map_or(0, |it| it.len());
    let has_commands = || fs::read(file).is_ok_and(|it| it.ends_with(b"\r\n"));
    let is_empty_snapshot = || Snapshot::read(file).is_some_and(|it| it.is_empty);
    size > MAX_EMPTY_BYTES || (size > 0 && (!is_empty_snapshot() || has_commands()))
}

/// The target appears complete or not at all, and has the time of its source.
pub(super) fn copy(source: &Path, target: &Path) -> io::Result<()> {
    let name = target.file_name().unwrap_or_default().display();
    let part = target.with_file_name(format!("crm-part-{name}"));
    let copied = fs::copy(source, &part).and_then(|_| {
        let file = File::open(&part)?;
        file.set_modified(source.metadata()?.modified()?)?;
        file.sync_all()?;
        fs::rename(&part, target)
    });
    copied.inspect_err(|_| drop(fs::remove_file(&part)))?;
    File::open(target.parent().unwrap_or(target))?.sync_all()
}

pub(super) fn remove(files: &[PathBuf]) -> io::Result<()> {
    files.iter().try_for_each(|file| match fs::remove_file(file) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        removed => removed,
    })
}
