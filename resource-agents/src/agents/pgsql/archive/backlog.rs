//! The backlog: WAL files that no server will archive any more. It is a directory in the side directory.
//! An empty file stands for a segment that this node does not have.

use std::fs::{self, File};
use std::io;
use std::path::PathBuf;

use super::requeue::{requeued, store_requeued};
use super::{DONE, MAX_SEGMENTS, READY, set_status, status_file, wal_file, with_status};
use crate::agents::pgsql::Instance;
use crate::agents::pgsql::data::control_file::ControlFile;
use crate::agents::pgsql::data::files;
use crate::agents::pgsql::data::side_directory::SideDirectory;
use crate::agents::pgsql::rejoin::rejoin_method::Source;
use crate::agents::pgsql::replication::upstream::Upstream;
use crate::agents::pgsql::server::settings;
use crate::contract::{Failure, Outcome};

pub(crate) struct Backlog<'a> {
    instance: &'a Instance,
    pub(crate) path: PathBuf,
}

impl<'a> Backlog<'a> {
    pub(crate) fn of(instance: &'a Instance) -> Backlog<'a> {
        Backlog { instance, path: SideDirectory::of(instance).join("unarchived") }
    }

    /// Oldest first.
    pub(super) fn names(&self) -> Vec<String> {
        let names = files::names(&self.path).into_iter().filter_map(|name| name.into_string().ok());
        names.filter(|name| name != PART).collect()
    }

    pub(super) fn is_missing(&self, name: &str) -> bool {
        fs::metadata(self.path.join(name)).is_ok_and(|file| file.len() == 0)
    }

    pub(super) fn note_missing(&self, names: &[String]) -> Outcome {
        if names.is_empty() {
            return Ok(());
        }
        self.change(|| {
            let create =
                |name| File::options().create(true).append(true).open(self.path.join(name));
            names.iter().try_for_each(|name| create(name).map(drop))
        })
    }

    /// Takes a file over from the server's queue. It stays in `pg_wal` if the server may still need it.
    pub(super) fn take(&self, name: &str, is_needed: bool) -> Outcome {
        let (instance, part) = (self.instance, self.path.join(PART));
        let (original, copy) = (wal_file(instance, name), self.path.join(name));
        // Moving needs no room, and an archive that is behind often fills the disk.
        let moved = !is_needed && self.change(|| fs::rename(&original, &copy)).is_ok();
        if moved {
            return files::remove(instance, &status_file(instance, name, READY));
        }
        self.change(|| {
            fs::copy(&original, &part)?;
            File::open(&part)?.sync_all()?;
            fs::rename(&part, &copy)
        })?;
        self.change(|| set_status(instance, name, READY, DONE))
    }

    fn change(&self, work: impl FnOnce() -> io::Result<()>) -> Outcome {
        SideDirectory::of(self.instance).prepare()?;
        files::make_directory(self.instance, &self.path)?;
        let done = settings::as_owner(self.instance, || {
            work()?;
            File::open(&self.path)?.sync_all()
        });
        let what = format!("cannot keep the unarchived WAL in {}", self.path.display());
        done.map_err(|error| Failure::system(what, &error))
    }
}

/// Moves the queue of an old primary, which does not run, to the backlog. WAL after the fork is left out, because it is no
/// part of the new primary's history. Returns the files that this server did archive, for [`publish`].
///
/// `own` is the timeline that it wrote.
pub(crate) fn save_queue(
    instance: &Instance,
    control: &ControlFile,
    own: u32,
    source: &Source,
) -> Result<Vec<String>, Failure> {
    let Some(segments) = control.segments else { return Ok(Vec::new()) };
    let backlog = Backlog::of(instance);
    let (ready, done) = (with_status(instance, READY), with_status(instance, DONE));
    let timeline_of = |name: &str| u32::from_str_radix(name.get(..8)?, 16).ok();
    // A rewind or a replay begins at the last checkpoint before the fork.
    let fork = source.forks.iter().find(|(timeline, _)| *timeline == own).map(|(_, at)| *at);
    let needed_from = (fork > Some(control.checkpoint)).then_some(control.redo);
    let names = files::names(&instance.datadir.join("pg_wal"));
    for name in names.iter().filter_map(|name| name.to_str()) {
        match segments.parse(name) {
            // A crash can lose the status of the last segments.
            Some((_, at))
                if !done.contains(name)
                    && segments.name_in(&source.forks, at).as_deref() == Some(name) =>
            {
                backlog.take(name, Some(segments.end(at)) > needed_from)?;
            }
            None if ready.contains(name)
                && source.forks.iter().any(|it| timeline_of(name) == Some(it.0)) =>
            {
                backlog.take(name, true)?;
            }
            _ => {}
        }
    }
    let (requeued, waiting) = (requeued(instance), backlog.names());
    store_requeued(instance, &[])?;
    let was_its_duty = |name: &String| timeline_of(name) == Some(own) || requeued.contains(name);
    Ok(done.into_iter().filter(|name| was_its_duty(name) && !waiting.contains(name)).collect())
}

/// Lists files as archived, for the other nodes.
pub(crate) fn publish(instance: &Instance, names: &[String]) -> Outcome {
    if names.is_empty() {
        return Ok(());
    }
    let path = instance.datadir.join(PUBLISHED);
    let old = settings::as_owner(instance, || fs::read_to_string(&path)).unwrap_or_default();
    let all: Vec<&str> = old.lines().chain(names.iter().map(String::as_str)).collect();
    let newest = all.get(all.len().saturating_sub(MAX_SEGMENTS)..).unwrap_or_default();
    settings::store_as_owner(instance, &path, &newest.join("\n"))
}

/// The files that another node lists as archived.
pub(super) fn published_by(peer: &Upstream<'_>, system: &str) -> Result<String, Failure> {
    peer.ask(&format!(
        "SELECT convert_from(pg_read_binary_file('{PUBLISHED}', 0, 1000000, true), 'SQL_ASCII') \
         FROM pg_control_system() WHERE system_identifier = {system}"
    ))
}

/// In the data directory, where the replication role may read it. Backups leave out names that begin so.
const PUBLISHED: &str = "pgsql_tmp.crm-archived";
/// A copy that is being made.
const PART: &str = "part";
