//! `pg_hba.conf`. The service's rules replace its content, and the node's own rules return when `hba` is removed.

use std::fs;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use crate::agents::pgsql::Instance;
use crate::agents::pgsql::data::files;
use crate::agents::pgsql::data::side_directory::SideDirectory;
use crate::agents::pgsql::server::launch::Launch;
use crate::agents::pgsql::server::settings;
use crate::contract::{Failure, Outcome};

/// One line, so that rule N is on line N + 1.
const HEADER: &str = "# Written by crm from `hba` in cluster.yaml. Changes here are overwritten.\n";
/// The node's own rules. The ending makes a rewind and a new copy keep the file.
const ORIGINAL: &str = "pg_hba.before-crm.conf";
/// In the side directory: the former content, while the new one is not known to work.
const BEFORE_TRIAL: &str = "hba-before-trial";

pub(super) struct HbaFile<'a> {
    instance: &'a Instance,
    pub(super) path: PathBuf,
}

impl<'a> HbaFile<'a> {
    pub(super) fn of(instance: &'a Instance, launch: &Launch<'_>) -> HbaFile<'a> {
        let path = instance.datadir.join(launch.config.get("hba_file").unwrap_or("pg_hba.conf"));
        HbaFile { instance, path: fs::canonicalize(&path).unwrap_or(path) }
    }

    pub(super) fn read(&self) -> Vec<u8> {
        self.load(&self.path).unwrap_or_default()
    }

    /// The content that the file should have; `None` if it has it.
    pub(super) fn wanted(&self, rules: Option<&str>) -> Option<Vec<u8>> {
        let current = self.read();
        let wanted = match rules {
            Some(rules) => format!("{HEADER}{rules}\n").into_bytes(),
            None if current.starts_with(HEADER.as_bytes()) => {
                self.load(&self.path.with_file_name(ORIGINAL)).ok()?
            }
            None => return None,
        };
        Some(wanted).filter(|wanted| *wanted != current)
    }

    /// Writes new content, which stays only after [`HbaFile::end_trial`].
    pub(super) fn begin_trial(&self, content: &[u8]) -> Outcome {
        let current = self.load(&self.path).map_err(|error| failure("read", &self.path, &error))?;
        if !current.starts_with(HEADER.as_bytes()) {
            self.store(&self.path.with_file_name(ORIGINAL), &current)?;
        }
        SideDirectory::of(self.instance).prepare()?;
        self.store(&self.before_trial(), &current)?;
        self.store(&self.path, content)
    }

    pub(super) fn end_trial(&self) -> Outcome {
        files::remove(self.instance, &self.before_trial())
    }

    /// Restores the content from before an unfinished trial. True if there was one.
    pub(super) fn undo_trial(&self) -> Result<bool, Failure> {
        match self.load(&self.before_trial()) {
            Ok(before) => {
                self.store(&self.path, &before).and_then(|()| self.end_trial()).map(|()| true)
            }
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(false),
            Err(error) => Err(failure("read", &self.before_trial(), &error)),
        }
    }

    fn before_trial(&self) -> PathBuf {
        SideDirectory::of(self.instance).join(BEFORE_TRIAL)
    }

    fn load(&self, path: &Path) -> io::Result<Vec<u8>> {
        settings::as_owner(self.instance, || fs::read(path))
    }

    fn store(&self, path: &Path, content: &[u8]) -> Outcome {
        settings::as_owner(self.instance, || settings::store(path, content))
            .map_err(|error| failure("write", path, &error))
    }
}

fn failure(verb: &str, path: &Path, error: &io::Error) -> Failure {
    Failure::system(format!("cannot {verb} {}", path.display()), error)
}
