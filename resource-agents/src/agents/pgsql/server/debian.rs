//! A cluster of Debian's `postgresql-common`, and what `pg_ctlcluster` gives its server.

use std::fs;
use std::path::{Path, PathBuf};

use super::config_files::Config;
use super::programs;
use crate::agents::pgsql::Instance;
use crate::agents::pgsql::data::datadir;

/// The cluster's directory, `/etc/postgresql/VERSION/NAME`.
pub(crate) struct Cluster<'a>(&'a Path);

impl<'a> Cluster<'a> {
    /// `None` if this `postgresql.conf` is not that of a cluster.
    pub(crate) fn of(config: &'a Path) -> Option<Cluster<'a>> {
        let directory = config.parent()?;
        (directory.parent()?.parent()? == Path::new(ROOT)).then_some(Cluster(directory))
    }

    pub(crate) fn file(&self, name: &str) -> PathBuf {
        self.0.join(name)
    }

    pub(crate) fn log_file(&self) -> Option<PathBuf> {
        if let Ok(target) = fs::read_link(self.file("log")) {
            return Some(self.0.join(target));
        }
        let (version, name) = (self.0.parent()?.file_name()?, self.0.file_name()?);
        Some(format!("{LOGS}/postgresql-{}-{}.log", version.display(), name.display()).into())
    }

    /// The server's variables. A later one overrides an earlier one.
    pub(crate) fn environment(
        &self,
        instance: &Instance,
        config: &Config,
    ) -> Vec<(String, String)> {
        // An empty `LC_ALL` counts as unset. The agent's own would override the other variables.
        let mut all = vec![("LC_ALL".to_owned(), String::new())];
        all.extend(config.get("lc_messages").map(|name| ("LANG".to_owned(), name.to_owned())));
        all.extend(Config::read(instance, &self.file("environment")).entries);
        all
    }
}

/// The `postgresql.conf` of each cluster that has this data directory.
pub(crate) fn configs(instance: &Instance) -> Vec<PathBuf> {
    let inside = |directory: PathBuf| {
        fs::read_dir(directory).into_iter().flatten().flatten().map(|entry| entry.path())
    };
    let versions: Vec<PathBuf> = match programs::version(&instance.datadir) {
        Some(version) => vec![Path::new(ROOT).join(version)],
        None => inside(ROOT.into()).collect(),
    };
    let files = versions.into_iter().flat_map(inside).map(|it| it.join("postgresql.conf"));
    let is_its = |file: &PathBuf| {
        let config = Config::read(instance, file);
        let named = config.get("data_directory").map(Path::new);
        named.is_some_and(|named| datadir::is_same(named, &instance.datadir))
    };
    files.filter(is_its).collect()
}

pub(crate) const ROOT: &str = "/etc/postgresql";
const LOGS: &str = "/var/log/postgresql";
