//! The directories outside the data directory that a new copy fills: its tablespaces and a separate WAL directory.
//!
//! The old data use the same directories, so their parts have to leave first. A note in the side directory lists
//! what the agent may clear there. Files that it cannot account for are never removed.

use std::fs::{self, File};
use std::path::{Path, PathBuf};

use super::copy_options::CopyOptions;
use crate::agents::pgsql::Instance;
use crate::agents::pgsql::data::disk_space::{self, Demand, WAL_RESERVE};
use crate::agents::pgsql::data::files;
use crate::agents::pgsql::data::linked_data::{self, TABLESPACES, WAL};
use crate::agents::pgsql::data::side_directory::SideDirectory;
use crate::agents::pgsql::replication::upstream::Upstream;
use crate::agents::pgsql::server::settings;
use crate::contract::deadline::Deadline;
use crate::contract::{Failure, Outcome};

pub(super) struct CopyTargets<'a> {
    instance: &'a Instance,
    /// The link in the data directory, and the directory to which it leads.
    pub(super) tablespaces: Vec<(PathBuf, PathBuf)>,
    pub(super) waldir: Option<PathBuf>,
    /// Each major version has a directory of its own in a tablespace.
    version_directory: String,
    /// The bytes that a copy writes to each directory. Empty if the replication role may not ask for them.
    sizes: Vec<(PathBuf, u64)>,
}

impl<'a> CopyTargets<'a> {
    pub(super) fn of(
        instance: &'a Instance,
        options: &CopyOptions<'_>,
        primary: &Upstream<'_>,
    ) -> Result<CopyTargets<'a>, Failure> {
        let tablespace = |row: &str| {
            let (oid, location) = row.split_once('|')?;
            Some((Path::new(TABLESPACES).join(oid), PathBuf::from(location)))
        };
        let tablespaces: Vec<_> = primary.ask(LOCATIONS)?.lines().filter_map(tablespace).collect();
        let size = |row: &str| {
            let (bytes, location) = row.split_once('|')?;
            Some((instance.datadir.join(location), bytes.parse().ok()?))
        };
        let linked = own_links(instance).into_iter().find(|link| link == Path::new(WAL));
        let linked = linked.and_then(|link| fs::canonicalize(instance.datadir.join(link)).ok());
        let vacated = || noted(instance, FORMER_WALDIR).pop();
        Ok(CopyTargets {
            instance,
            waldir: options.waldir.map(Path::to_owned).or(linked).or_else(vacated),
            version_directory: match tablespaces.is_empty() {
                true => String::new(),
                false => primary.ask(VERSION_DIRECTORY)?,
            },
            tablespaces,
            sizes: primary.ask(SIZES).unwrap_or_default().lines().filter_map(size).collect(),
        })
    }

    /// Describes the filesystem that has no room for the copy, beside the old data or in their place.
    pub(super) fn shortage(&self, keeps_old: bool) -> Option<String> {
        let (datadir, mut demand) = (&self.instance.datadir, Demand::default());
        self.sizes.iter().for_each(|(directory, bytes)| demand.add(directory, *bytes));
        demand.add(self.waldir.as_ref().unwrap_or(datadir), WAL_RESERVE);
        if !keeps_old {
            demand.free(datadir, disk_space::used(datadir));
        }
        for link in own_links(self.instance) {
            let bytes = linked_data::size(self.instance, &link);
            demand.free(&datadir.join(link), bytes);
            demand.add(datadir, if keeps_old { bytes } else { 0 });
        }
        demand.shortage()
    }

    /// Clears the directories. With `keeps_old` their contents move into the old data directory, which is complete
    /// at every moment.
    pub(super) fn vacate(&self, keeps_old: bool, deadline: Deadline) -> Outcome {
        let (instance, own) = (self.instance, own_links(self.instance));
        let mut ours = noted(instance, VACATED);
        for link in &own {
            let target = instance.datadir.join(link);
            let used = match link == Path::new(WAL) {
                true => vec![target],
                false => linked_data::entries(instance, link),
            };
            ours.extend(used.iter().flat_map(fs::canonicalize));
        }
        let versions = self.tablespaces.iter().map(|(_, it)| it.join(&self.version_directory));
        for place in versions.chain(self.waldir.clone()) {
            let place = fs::canonicalize(&place).unwrap_or(place);
            if !ours.contains(&place) && !files::contents(&place).is_empty() {
                return Err(Failure::generic(format!(
                    "expected {} to be empty for a new copy, found files that are no part of this node's data; move them away",
                    place.display()
                )));
            }
            // From now on, any file in this place can only be a remnant of our own copy.
            ours.push(place);
        }
        ours.sort();
        ours.dedup();
        note(instance, VACATED, &ours)?;
        note(instance, FORMER_WALDIR, self.waldir.as_slice())?;
        for link in own.iter().filter(|_| keeps_old) {
            linked_data::move_in(instance, link, deadline)?;
        }
        for place in &ours {
            files::clear(instance, place)?;
            if place.file_name().is_some_and(|name| name.to_string_lossy().starts_with("PG_")) {
                // Otherwise `CREATE TABLESPACE` would find the location in use.
                let _ = settings::as_owner(instance, || fs::remove_dir(place));
            }
        }
        self.links().try_for_each(|(_, location)| files::remove(instance, &staging(location)))
    }

    /// Moves each part of a base backup from its [`staging`] directory to its place.
    pub(super) fn leave_staging(&self, copy: &Path) -> Outcome {
        for (link, location) in self.links() {
            let staging = staging(location);
            let moved = settings::as_owner(self.instance, || {
                for name in files::names(&staging) {
                    fs::rename(staging.join(&name), location.join(&name))?;
                }
                fs::remove_dir(&staging)?;
                File::open(location)?.sync_all()
            });
            moved.map_err(|error| {
                Failure::system(format!("cannot move {}", staging.display()), &error)
            })?;
            linked_data::replace_by_link(self.instance, &copy.join(link), location)?;
        }
        Ok(())
    }

    /// Moves the WAL of a copy to the separate directory, unless the copy has a link already.
    pub(super) fn move_wal_out(&self, copy: &Path, deadline: Deadline) -> Outcome {
        let (instance, inside) = (self.instance, copy.join(WAL));
        let Some(waldir) = self.waldir.as_ref().filter(|_| !inside.is_symlink()) else {
            return Ok(());
        };
        files::make_directory(instance, waldir)?;
        for name in files::names(&inside) {
            files::copy(instance, &inside.join(&name), &waldir.join(&name), deadline)?;
        }
        files::flush(instance, waldir, deadline)?;
        linked_data::replace_by_link(instance, &inside, waldir)
    }

    /// Call it when the copy is in use.
    pub(super) fn forget(&self) -> Outcome {
        let side = SideDirectory::of(self.instance);
        side.remove(VACATED).and_then(|()| side.remove(FORMER_WALDIR))
    }

    fn links(&self) -> impl Iterator<Item = (&Path, &Path)> {
        let tablespaces = self.tablespaces.iter().map(|(link, to)| (link.as_path(), to.as_path()));
        tablespaces.chain(self.waldir.as_deref().map(|waldir| (Path::new(WAL), waldir)))
    }
}

/// `pg_basebackup` needs an empty directory. A location may hold `lost+found`, or the files of another major version.
pub(super) fn staging(location: &Path) -> PathBuf {
    location.join("crm-new")
}

fn own_links(instance: &Instance) -> Vec<PathBuf> {
    let mut links = linked_data::links(&instance.datadir);
    links.retain(|link| link.starts_with(TABLESPACES) || link == Path::new(WAL));
    links
}

fn noted(instance: &Instance, name: &str) -> Vec<PathBuf> {
    let path = SideDirectory::of(instance).join(name);
    let text = settings::as_owner(instance, || fs::read_to_string(path)).unwrap_or_default();
    text.lines().map(PathBuf::from).collect()
}

fn note(instance: &Instance, name: &str, paths: &[PathBuf]) -> Outcome {
    if paths.is_empty() {
        return Ok(());
    }
    let text: String = paths.iter().map(|path| format!("{}\n", path.display())).collect();
    settings::store_as_owner(instance, &SideDirectory::of(instance).join(name), &text)
}

/// Lists the directories that a copy may have begun to fill.
const VACATED: &str = "vacated";
/// Names the WAL directory while no link leads to it.
const FORMER_WALDIR: &str = "vacated-waldir";
const LOCATIONS: &str =
    "SELECT oid, path FROM pg_tablespace, pg_tablespace_location(oid) path WHERE path LIKE '/%'";
/// The location of a tablespace inside the data directory is empty or relative.
const SIZES: &str =
    "SELECT pg_tablespace_size(oid), pg_tablespace_location(oid) FROM pg_tablespace";
const VERSION_DIRECTORY: &str = "SELECT format('PG_%s_%s', current_setting('server_version_num')::int / 10000, \
    catalog_version_no) FROM pg_control_system()";
