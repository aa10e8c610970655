//! Parts of a database that lie elsewhere and are only linked from its directory: tablespaces, `pg_wal` and the like.
//! A copy of the directory shares them with the original, so it preserves nothing of them.

use std::fs::{self, File};
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};

use super::{disk_space, files};
use crate::agents::pgsql::Instance;
use crate::agents::pgsql::server::{programs, settings};
use crate::contract::deadline::Deadline;
use crate::contract::{Failure, Outcome};

/// The links that lead out of these data, relative to their directory.
pub(crate) fn links(data: &Path) -> Vec<PathBuf> {
    let top = files::names(data).into_iter().filter(|name| files::holds_data(name));
    let below = |parent: &'static str| {
        files::names(&data.join(parent)).into_iter().map(move |name| Path::new(parent).join(name))
    };
    let whole = fs::canonicalize(data).unwrap_or_else(|_| data.to_owned());
    let leads_out = |link: &PathBuf| {
        let path = data.join(link);
        path.is_symlink() && !fs::canonicalize(path).is_ok_and(|it| it.starts_with(&whole))
    };
    top.map(PathBuf::from)
        .chain(below("base"))
        .chain(below(TABLESPACES))
        .filter(leads_out)
        .collect()
}

/// Lists this database's entries in the directory behind a link. In a tablespace, each major
/// version has a separate directory.
pub(crate) fn entries(instance: &Instance, link: &Path) -> Vec<PathBuf> {
    let mut entries = files::contents(&instance.datadir.join(link));
    if link.starts_with(TABLESPACES) {
        let own = format!("PG_{}_", programs::version(&instance.datadir).unwrap_or_default());
        entries.retain(|it| {
            it.file_name().is_some_and(|name| name.to_string_lossy().starts_with(&own))
        });
    }
    entries
}

pub(crate) fn size(instance: &Instance, link: &Path) -> u64 {
    entries(instance, link).iter().map(|entry| disk_space::used(entry)).sum()
}

/// Gives a copy of the data directory its own copy of every linked part.
pub(crate) fn complete_copy(instance: &Instance, copy: &Path, deadline: Deadline) -> Outcome {
    for link in links(&instance.datadir) {
        // A link below a linked directory is reached through the copy's own version of that, which comes first.
        pull_in(instance, copy, &link, files::copy, deadline)?;
    }
    Ok(())
}

/// Puts a linked part into the data directory itself. The caller then removes the original.
pub(crate) fn move_in(instance: &Instance, link: &Path, deadline: Deadline) -> Outcome {
    pull_in(instance, &instance.datadir, link, files::link_or_copy, deadline)
}

/// Copies a linked part of this node's data into `data`, and points the link there at that copy.
fn pull_in(
    instance: &Instance,
    data: &Path,
    link: &Path,
    copy: fn(&Instance, &Path, &Path, Deadline) -> Outcome,
    deadline: Deadline,
) -> Outcome {
    let name = link.to_string_lossy().replace('/', "-");
    let (directory, path) = (data.join(PULLED_IN), data.join(link));
    let part = directory.join(&name);
    files::remove(instance, &part)?;
    files::make_directory(instance, &part)?;
    for entry in entries(instance, link) {
        copy(instance, &entry, &part.join(entry.file_name().unwrap_or_default()), deadline)?;
    }
    files::flush(instance, &directory, deadline)?;
    let (fresh, parent) = (directory.join("link"), path.parent().unwrap_or(data));
    files::remove(instance, &fresh)?;
    let pointed = settings::as_owner(instance, || {
        // Relative, so that the data can be renamed.
        let depth = fs::canonicalize(parent)?.components().count();
        let up = depth.saturating_sub(fs::canonicalize(data)?.components().count());
        symlink(format!("{}{PULLED_IN}/{name}", "../".repeat(up)), &fresh)?;
        fs::rename(&fresh, &path)?;
        File::open(parent)?.sync_all()
    });
    pointed.map_err(|error| Failure::system(format!("cannot replace {}", path.display()), &error))
}

/// Replaces a link or a directory of a copy that is not in use yet.
pub(crate) fn replace_by_link(instance: &Instance, path: &Path, target: &Path) -> Outcome {
    files::remove(instance, path)?;
    let linked = settings::as_owner(instance, || {
        symlink(target, path)?;
        File::open(path.parent().unwrap_or(path))?.sync_all()
    });
    linked.map_err(|error| Failure::system(format!("cannot replace {}", path.display()), &error))
}

pub(crate) const PULLED_IN: &str = "crm_linked";
pub(crate) const TABLESPACES: &str = "pg_tblspc";
pub(crate) const WAL: &str = "pg_wal";
