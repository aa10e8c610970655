//! Checks that the data directory exists on the right filesystem, and finds its configuration file.

use std::fs;
use std::path::{Path, PathBuf};

use crate::agents::filesystem::check_on_mount;
use crate::agents::pgsql::Instance;
use crate::agents::pgsql::server::config_files::Config;
use crate::agents::pgsql::server::{debian, programs, takeover};
use crate::contract::{Failure, Outcome};

/// # Errors
/// The data directory is not there, or not on its filesystem.
pub(crate) fn place(instance: &Instance) -> Outcome {
    let datadir = &instance.datadir;
    if let Some(mount) = &instance.mount {
        check_on_mount(mount, datadir)?;
    }
    match fs::metadata(datadir) {
        Ok(meta) if meta.is_dir() => Ok(()),
        Ok(_) => Err(Failure::installed(format!(
            "expected the data directory {}, found something that is no directory",
            datadir.display()
        ))),
        Err(error) => Err(Failure::installed(format!(
            "expected the data directory {}: {error}; is its filesystem mounted before this?",
            datadir.display()
        ))),
    }
}

/// # Errors
/// A start would not find a database.
pub(crate) fn check(instance: &Instance) -> Outcome {
    let datadir = &instance.datadir;
    let Some(version) = programs::version(datadir) else {
        return Err(Failure::installed(format!(
            "expected a database in {}, found no PG_VERSION; mount the right filesystem, or create the database once \
             by hand (initdb): this agent never does",
            datadir.display()
        )));
    };
    match version.parse::<u32>() {
        Ok(version) if version >= OLDEST => Ok(()),
        _ => Err(Failure::installed(format!(
            "expected data of PostgreSQL {OLDEST} or later in {}, found version {version}; upgrade it first",
            datadir.display()
        ))),
    }
}

/// The file that the server reads first. `taken` holds the files that were taken over from a running server.
///
/// # Errors
/// There is none, or it is not clear which.
pub(crate) fn config(instance: &Instance, taken: &Config) -> Result<PathBuf, Failure> {
    let datadir = &instance.configured_datadir;
    if let Some(config) = instance.config.as_deref().or(taken.get("config_file").map(Path::new)) {
        let origin = match instance.config {
            Some(_) => String::new(),
            None => format!("; set `config`, or correct {}", takeover::path(instance).display()),
        };
        return match config.is_file() {
            true => Ok(config.to_owned()),
            false => Err(Failure::installed(format!(
                "expected the server's configuration {}, found none{origin}",
                config.display()
            ))),
        };
    }
    // Debian's configuration wins: a postgresql.conf inside the data may have been copied from another node.
    let own = datadir.join("postgresql.conf");
    match debian::configs(instance).as_slice() {
        [one] => Ok(one.clone()),
        [] if own.is_file() => Ok(own),
        [] => Err(Failure::installed(format!(
            "expected postgresql.conf in {} or below {}, found none; set `config`, and copy Debian's \
             configuration to every node",
            datadir.display(),
            debian::ROOT
        ))),
        several => Err(Failure::configured(format!(
            "expected one configuration below {} for {}, found {}; set `config`",
            debian::ROOT,
            datadir.display(),
            several.len()
        ))),
    }
}

pub(crate) fn is_same(left: &Path, right: &Path) -> bool {
    let whole = |path: &Path| fs::canonicalize(path).unwrap_or_else(|_| path.to_owned());
    whole(left) == whole(right)
}

const OLDEST: u32 = 13;
