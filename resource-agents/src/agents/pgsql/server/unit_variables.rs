//! Keeps the variables that a server had from its systemd unit, such as the keys for an archive
//! command. Their values may be secrets, so only the server's user can read the file.

use std::path::PathBuf;

use super::config_files::{self, Config};
use super::launch::Launch;
use super::settings;
use crate::agents::pgsql::Instance;
use crate::agents::pgsql::data::side_directory::SideDirectory;
use crate::agents::pgsql::queries::session::Session;
use crate::contract::Outcome;
use crate::shared::procfs;
use crate::supervised::environment;

/// Variables that systemd, a shell, `pg_ctl` or a packaged unit sets without the operator.
const AUTOMATIC_NAMES: &str = "_ HOME LANG LANGUAGE LOGNAME OLDPWD PATH PWD SHELL SHLVL USER \
    PGDATA PGLOCALEDIR PGPORT PGSYSCONFDIR RUNTIME_DIRECTORY";
const AUTOMATIC_PREFIXES: [&str; 4] = ["LC_", "MEMORY_PRESSURE_", "PG_", "SYSTEMD_"];

fn path(instance: &Instance) -> PathBuf {
    SideDirectory::of(instance).join("environment")
}

pub(super) fn read(instance: &Instance) -> Vec<(String, String)> {
    Config::read(instance, &path(instance)).entries
}

/// Adds to the file what the running server would lose at its next start.
pub(super) fn keep(session: &Session<'_>) -> Outcome {
    let (instance, mut missing) = (session.instance, missing(session));
    missing.retain(|(_, value)| !value.contains('\n'));
    if missing.is_empty() {
        return Ok(());
    }
    let all = read(instance).into_iter().chain(missing);
    let text: String = all.map(|(name, value)| config_files::line(&name, &value)).collect();
    SideDirectory::of(instance).prepare()?;
    settings::store_as_owner(instance, &path(instance), &text)
}

/// What `crm service init` says about them. It names no value.
pub(crate) fn notes(session: &Session<'_>) -> Vec<String> {
    let names = |all: Vec<(String, String)>| {
        (!all.is_empty()).then(|| Vec::from_iter(all.into_iter().map(|it| it.0)).join(", "))
    };
    let kept = names(read(session.instance)).map(|names| {
        format!(
            "crm keeps these variables of the server's systemd unit: {names}; they are now in {}, \
             so copy that file to each node on which no server runs yet",
            path(session.instance).display()
        )
    });
    let lost = names(missing(session)).map(|names| {
        format!(
            "crm starts the server without these variables of its systemd unit: {names}; set them \
             in the commands that need them"
        )
    });
    kept.into_iter().chain(lost).collect()
}

fn missing(session: &Session<'_>) -> Vec<(String, String)> {
    let bytes = procfs::read_bytes(format!("/proc/{}/environ", session.pid)).unwrap_or_default();
    let text = String::from_utf8_lossy(&bytes);
    let mut all = Vec::from_iter(text.split('\0').filter_map(|it| it.split_once('=')));
    // A server that was started from a shell has all variables of that login.
    let is_of_unit = all.iter().any(|(name, _)| *name == "INVOCATION_ID");
    let Some(launch) = Launch::of(session.instance).ok().filter(|_| is_of_unit) else {
        return Vec::new();
    };

    let kept = launch.environment();
    all.retain(|(name, _)| {
        let is_automatic = AUTOMATIC_NAMES.split(' ').any(|it| it == *name)
            || AUTOMATIC_PREFIXES.iter().any(|prefix| name.starts_with(prefix))
            || environment::is_ours(name);
        !is_automatic && kept.iter().all(|(own, _)| own != name)
    });
    all.into_iter().map(|(name, value)| (name.to_owned(), value.to_owned())).collect()
}
