//! `postgresql.crm.conf`, which holds the service's settings. The file is next to
//! `postgresql.conf`, and is included by that file's last line.
//!
//! So a setting that is removed goes back to the node's own value, and the file also counts for a start by hand.

use std::fs::File;
use std::io::Write;
use std::path::PathBuf;

use super::{Settings, differences};
use crate::agents::pgsql::Instance;
use crate::agents::pgsql::server::config_files::{self, Config};
use crate::agents::pgsql::server::launch::Launch;
use crate::agents::pgsql::server::settings::{self, AUTO_CONF};
use crate::contract::{Failure, Outcome};

pub(super) const NAME: &str = "postgresql.crm.conf";
const HEADER: &str =
    "# Written by crm from `settings` in cluster.yaml. Changes here are overwritten.\n";

pub(super) struct SettingsFile<'a> {
    instance: &'a Instance,
    main: PathBuf,
    pub(super) path: PathBuf,
}

impl<'a> SettingsFile<'a> {
    pub(super) fn of(instance: &'a Instance, launch: &Launch<'_>) -> SettingsFile<'a> {
        let main = launch.config_file.clone();
        SettingsFile { instance, path: main.with_file_name(NAME), main }
    }

    /// Whether the service has ever had settings. The file stays when the last one is removed.
    pub(super) fn exists(&self) -> bool {
        self.path.exists()
    }

    fn is_included(&self) -> bool {
        Config::read(self.instance, &self.main).files.contains(&self.path)
    }

    /// The settings that the server would read from this file.
    pub(super) fn read(&self) -> Settings {
        let entries = Config::read(self.instance, &self.path).entries;
        if entries.is_empty() || !self.is_included() {
            Settings::new()
        } else {
            entries.into_iter().collect()
        }
    }

    pub(super) fn write(&self, new: &Settings) -> Outcome {
        let old = self.read();
        if old == *new {
            return Ok(());
        }
        let lines = new.iter().map(|(name, value)| config_files::line(name, value));
        settings::store_as_owner(
            self.instance,
            &self.path,
            &(HEADER.to_owned() + &lines.collect::<String>()),
        )?;
        if !self.is_included() {
            let line = format!(
                "\ninclude_if_exists = '{NAME}'\t# the settings from cluster.yaml; keep this line last\n"
            );
            let append = || {
                let mut file = File::options().append(true).open(&self.main)?;
                file.write_all(line.as_bytes()).and_then(|()| file.sync_all())
            };
            settings::as_owner(self.instance, append).map_err(|error| {
                Failure::system(
                    format!("cannot add `include_if_exists = '{NAME}'` to {}", self.main.display()),
                    &error,
                )
            })?;
        }
        self.replace_values_of_init(&old, new)
    }

    /// What `crm service init` has written to `postgresql.auto.conf` would override this file. Such a value is removed
    /// while the service has that setting.
    fn replace_values_of_init(&self, old: &Settings, new: &Settings) -> Outcome {
        let datadir = &self.instance.datadir;
        let auto = Config::read(self.instance, &datadir.join(AUTO_CONF));
        let edits = differences(old, new).filter_map(|name| {
            let of_init = auto.get(&init_marker(name)?)?;
            match (new.contains_key(name), auto.get(name)) {
                (true, Some(value)) if value == of_init => Some((name.as_str(), None)),
                (false, None) => Some((name.as_str(), Some(of_init))),
                _ => None,
            }
        });
        let edits: Vec<_> = edits.collect();
        if edits.is_empty() { Ok(()) } else { settings::edit(self.instance, datadir, &edits) }
    }
}

/// The custom setting that records which value `crm service init` gave this one. Unlike a comment, it survives `ALTER SYSTEM`.
pub(crate) fn init_marker(name: &str) -> Option<String> {
    (!name.contains('.')).then(|| format!("crm_init.{}", name.to_ascii_lowercase()))
}
