//! Takes over the files of a server that another manager has started, so that the next start uses the same ones.
//!
//! The side directory records only the files that the agent would not find without help.

use std::fs;
use std::path::{Path, PathBuf};

use super::config_files::{self, Config};
use super::launch::{ACCESS_FILES, Launch};
use super::{debian, server_log, settings, unit_variables};
use crate::agents::pgsql::Instance;
use crate::agents::pgsql::data::datadir;
use crate::agents::pgsql::data::side_directory::SideDirectory;
use crate::agents::pgsql::queries::session::Session;
use crate::agents::pgsql::replication::upstream::Upstream;
use crate::contract::{Failure, Outcome};

pub(crate) fn read(instance: &Instance) -> Config {
    Config::read(instance, &path(instance))
}

pub(crate) fn path(instance: &Instance) -> PathBuf {
    SideDirectory::of(instance).join("taken-over")
}

/// Notes the files and the variables of the server that runs on this node.
///
/// # Errors
/// The parameter `config` names another file than the server uses, or the note cannot be written.
pub(crate) fn from_server(session: &Session<'_>) -> Outcome {
    let instance = session.instance;
    let files = session.ask(&[FILES])?;
    let used = Path::new(files.lines().next().unwrap_or_default());
    if let Some(config) = instance.config.as_ref().filter(|it| !datadir::is_same(it, used)) {
        return Err(Failure::configured(format!(
            "the server runs with {}, but `config` is {}; correct `config`, or restart the server with that file",
            used.display(),
            config.display()
        )));
    }
    let mut text = differences(instance, &files, |_| true);
    let log = fs::read_link(format!("/proc/{}/fd/2", session.pid)).ok().filter(|it| it.is_file());
    let usual = server_log::defaults(instance, used);
    if let Some(log) = log.filter(|log| !usual.iter().any(|it| datadir::is_same(it, log))) {
        text += &config_files::line(server_log::TAKEN_OVER, &log.to_string_lossy());
    }
    unit_variables::keep(session)?;
    store(instance, &text)
}

/// Prepares a first copy: if the primary's configuration files are outside the data directory and
/// also exist on this node, the standby uses the same paths.
pub(crate) fn from_primary(instance: &Instance, primary: &Upstream<'_>) -> Outcome {
    if path(instance).exists() || !debian::configs(instance).is_empty() {
        return Ok(());
    }
    // A role that may not read these settings is no reason to fail.
    let Ok(files) = primary.ask(FILES) else { return Ok(()) };
    let Ok(data) = primary.ask("SHOW data_directory") else { return Ok(()) };
    let is_usable = |file: &Path| !file.starts_with(&data) && file.is_file();
    store(instance, &differences(instance, &files, is_usable))
}

/// The lines for those files in an answer to [`FILES`] that the agent would not choose by itself.
fn differences(instance: &Instance, files: &str, is_usable: impl Fn(&Path) -> bool) -> String {
    let (mut text, nothing) = (String::new(), Config::default());
    let mut files = files.lines().map(|file| Some(Path::new(file)).filter(|it| is_usable(it)));
    let mut config = datadir::config(instance, &nothing).unwrap_or_default();
    if let Some(used) = files.next().flatten().filter(|it| !datadir::is_same(it, &config))
        && instance.config.is_none()
    {
        text += &config_files::line("config_file", &used.to_string_lossy());
        config = used.to_owned();
    }
    let launch = Launch::with(instance, config, &nothing);
    for ((name, default), used) in ACCESS_FILES.into_iter().zip(files) {
        let ours = launch.config.get(name).map_or(instance.datadir.join(default), PathBuf::from);
        if let Some(used) = used.filter(|it| !datadir::is_same(it, &ours)) {
            text += &config_files::line(name, &used.to_string_lossy());
        }
    }
    text
}

fn store(instance: &Instance, text: &str) -> Outcome {
    let path = path(instance);
    if settings::as_owner(instance, || fs::read_to_string(&path)).unwrap_or_default() == text {
        return Ok(());
    }
    SideDirectory::of(instance).prepare()?;
    settings::store_as_owner(instance, &path, text)
}

const FILES: &str =
    "SELECT current_setting(name) FROM unnest(ARRAY['config_file', 'hba_file', 'ident_file']) name";
