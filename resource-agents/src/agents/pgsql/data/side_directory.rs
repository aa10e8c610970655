//! The side directory, `DATADIR.crm`. It holds the marker of an unfinished rewind, a copy that is being
//! made, old data, the lists of lost transactions, and what else this node keeps about its data.

use std::fs::{self, DirBuilder, File};
use std::io::{self, ErrorKind};
use std::os::unix::fs::{DirBuilderExt, MetadataExt, chown};
use std::path::{Path, PathBuf};

use super::{files, own_files};
use crate::agents::pgsql::server::settings;
use crate::agents::pgsql::{Instance, background};
use crate::contract::{Call, Failure};
use crate::supervised::untrusted_paths;

pub(crate) struct SideDirectory<'a> {
    instance: &'a Instance,
    path: PathBuf,
}

impl<'a> SideDirectory<'a> {
    pub(crate) fn of(instance: &'a Instance) -> SideDirectory<'a> {
        let beside = |datadir: &Path| {
            let mut name = datadir.as_os_str().to_owned();
            name.push(".crm");
            PathBuf::from(name)
        };
        // One that exists beside a link to the data stays in use.
        let at_link = beside(&instance.configured_datadir);
        let is_link = instance.configured_datadir != instance.datadir;
        let path = if is_link && at_link.is_dir() { at_link } else { beside(&instance.datadir) };
        SideDirectory { instance, path }
    }

    /// Creates the directory. It must be on the data's filesystem, so that a rename can move the data.
    pub(crate) fn prepare(&self) -> Result<(), Failure> {
        let failed = |error: io::Error| {
            Failure::system(format!("cannot make {}", self.path.display()), &error)
        };
        if self.instance.datadir.is_symlink() {
            return Err(Failure::configured(format!(
                "expected the link {} to lead to a directory of the user {}; correct the link or the owner",
                self.instance.datadir.display(),
                self.instance.user
            )));
        }
        match DirBuilder::new().mode(0o700).create(&self.path) {
            Err(error) if error.kind() == ErrorKind::AlreadyExists => {}
            Err(error) => return Err(failed(error)),
            Ok(()) => {
                let owner = self.instance.owner()?.credentials;
                if nix::unistd::geteuid().is_root() {
                    chown(&self.path, Some(owner.uid.as_raw()), Some(owner.gid.as_raw()))
                        .map_err(failed)?;
                }
            }
        }
        untrusted_paths::check_directory(&self.path).map_err(failed)?;
        let device = |path: &Path| fs::metadata(path).map(|found| found.dev()).map_err(failed);
        match device(&self.path)? == device(&self.instance.datadir)? {
            true => Ok(()),
            false => Err(Failure::configured(format!(
                "expected {} and {} on one filesystem; let `datadir` be a directory below the mount point, not \
                 the mount point itself",
                self.instance.datadir.display(),
                self.path.display()
            ))),
        }
    }

    pub(crate) fn join(&self, name: &str) -> PathBuf {
        self.path.join(name)
    }

    /// Sets the rewind marker. The data count as inconsistent until the standby has streamed, or a new copy is complete.
    pub(crate) fn set_rewind_marker(&self) -> Result<(), Failure> {
        settings::store_as_owner(self.instance, &self.join(MARK), "pg_rewind\n")
    }

    pub(crate) fn has_rewind_marker(&self) -> Result<bool, Failure> {
        match fs::symlink_metadata(self.join(MARK)) {
            Ok(_) => Ok(true),
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(false),
            Err(error) => {
                Err(Failure::system(format!("cannot read {}", self.path.display()), &error))
            }
        }
    }

    pub(crate) fn clear_rewind_marker(&self) -> Result<(), Failure> {
        let path = self.join(MARK);
        let removed = settings::as_owner(self.instance, || match fs::remove_file(&path) {
            Err(error) if error.kind() != ErrorKind::NotFound => Err(error),
            _ => File::open(&self.path)?.sync_all(),
        });
        removed
            .map_err(|error| Failure::system(format!("cannot remove {}", path.display()), &error))
    }

    /// Notes that only a new copy can make a standby here, for the case that the first try fails.
    pub(crate) fn note_outdated(&self) -> Result<(), Failure> {
        self.prepare()?;
        let path = self.join(OUTDATED);
        settings::as_owner(self.instance, || fs::create_dir_all(&path))
            .map_err(|error| Failure::system(format!("cannot make {}", path.display()), &error))
    }

    /// The last request for a new copy that was carried out.
    pub(crate) fn renewed(&self) -> Option<String> {
        settings::as_owner(self.instance, || fs::read_to_string(self.join(RENEWED))).ok()
    }

    pub(crate) fn note_renewed(&self, request: &str) -> Result<(), Failure> {
        settings::store_as_owner(self.instance, &self.join(RENEWED), request)
    }

    /// Old data with transactions that only this node had, each with the list of them.
    pub(crate) fn lost(&self) -> Vec<(PathBuf, String)> {
        let read = |path: PathBuf| {
            path.extension().filter(|ending| *ending == "txt")?;
            let list = settings::as_owner(self.instance, || fs::read_to_string(&path)).ok()?;
            Some((path.with_extension(""), list))
        };
        self.entries("lost-").into_iter().filter_map(read).collect()
    }

    /// Old data that made room for a new copy, and that may hold what the primary lacks.
    pub(crate) fn kept(&self) -> Vec<PathBuf> {
        self.entries("kept-")
    }

    fn entries(&self, start: &str) -> Vec<PathBuf> {
        let all = fs::read_dir(&self.path).into_iter().flatten().flatten();
        let fitting = all.filter(|entry| entry.file_name().to_string_lossy().starts_with(start));
        let mut paths: Vec<PathBuf> = fitting.map(|entry| entry.path()).collect();
        paths.sort();
        paths
    }

    /// Puts the finished copy in the place of the data, which stay beside it as `name`.
    pub(crate) fn swap(&self, name: &str) -> Result<(), Failure> {
        let datadir = &self.instance.datadir;
        self.remove(WHOLE)?;
        let swapped = fs::rename(self.join(NEW), self.join(WHOLE))
            .and_then(|()| fs::rename(datadir, self.join(name)));
        swapped.map_err(|error| self.not_swapped(&error))?;
        self.finish_swap()
    }

    /// Completes a swap, also after a power loss between its two renames.
    pub(crate) fn finish_swap(&self) -> Result<(), Failure> {
        let (datadir, whole) = (&self.instance.datadir, self.join(WHOLE));
        if datadir.exists() || !whole.exists() {
            return Ok(());
        }
        let parent = datadir.parent().unwrap_or(Path::new("/"));
        fs::rename(whole, datadir)
            .and_then(|()| File::open(parent)?.sync_all())
            .map_err(|error| self.not_swapped(&error))
    }

    fn not_swapped(&self, error: &io::Error) -> Failure {
        let datadir = self.instance.datadir.display();
        Failure::system(format!("cannot put the copy in the place of {datadir}"), error)
    }

    /// Removes a directory that is no longer needed. Only the operator removes lost transactions.
    pub(crate) fn remove(&self, name: &str) -> Result<(), Failure> {
        files::remove(self.instance, &self.join(name))
    }

    /// Cleans up once the new standby streams. A child removes the old data, which can take longer than a status check.
    pub(crate) fn clean_up(&self, call: &Call) -> Result<(), Failure> {
        if !self.path.is_dir() {
            return Ok(());
        }
        if self.has_rewind_marker()? {
            self.clear_rewind_marker()?;
        }
        self.remove(own_files::SAVED)?;
        if self.join(OLD).exists() {
            background::run(call, "old-data", || self.remove(OLD));
        }
        Ok(())
    }
}

/// A copy that is being made.
pub(crate) const NEW: &str = "new";
/// The data from before the last copy, with nothing in them that the primary lacks.
pub(crate) const OLD: &str = "old";
/// A copy that is finished.
const WHOLE: &str = "whole";
const MARK: &str = "rewinding";
const RENEWED: &str = "renewed";
/// An empty directory: the primary has removed log that these data need.
pub(crate) const OUTDATED: &str = "outdated";
