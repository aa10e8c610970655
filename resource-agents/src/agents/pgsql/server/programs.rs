//! Finds PostgreSQL's programs. Only the major version that created a data directory can open it.

use std::ffi::OsStr;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use super::packages;
use crate::agents::pgsql::Instance;
use crate::contract::{Failure, Outcome};
use crate::shared::child;
use crate::shared::syscall;

/// The directory with the programs of the version that made the data.
pub(crate) fn find(instance: &Instance) -> Result<PathBuf, Failure> {
    find_version(instance, version(&instance.datadir).as_deref())
}

/// The directory with the programs of this major version, or of the newest one.
pub(crate) fn find_version(instance: &Instance, version: Option<&str>) -> Result<PathBuf, Failure> {
    let missing = |directory: &Path| packages::missing(directory, &packages::FOR_A_SERVER, version);
    if let Some(directory) = &instance.programs {
        return match missing(directory) {
            None => Ok(directory.clone()),
            Some(why) => Err(Failure::installed(format!("{why}; or correct `programs`"))),
        };
    }
    let candidates = candidates(version);
    candidates.iter().find(|it| missing(it).is_none()).cloned().ok_or_else(|| {
        let incomplete = candidates.iter().find(|it| child::is_executable(&it.join("postgres")));
        let which = version.map_or_else(String::new, |version| format!(" {version}"));
        Failure::installed(incomplete.and_then(|it| missing(it)).unwrap_or_else(|| format!(
            "expected the programs of PostgreSQL{which}, found none; install postgresql, or set `programs`"
        )))
    })
}

/// Checks for the further programs that a managed service needs with this node's data.
pub(crate) fn check_for_service(instance: &Instance) -> Outcome {
    check_version_for_service(instance, version(&instance.datadir).as_deref())
}

/// The same for data of this major version.
pub(crate) fn check_version_for_service(instance: &Instance, version: Option<&str>) -> Outcome {
    let directory = find_version(instance, version)?;
    packages::missing(&directory, &packages::FOR_A_SERVICE, version).map_or(Ok(()), |why| {
        Err(Failure::installed(format!("a program for failovers and copies is missing: {why}")))
    })
}

/// One of PostgreSQL's programs, run as the server's user.
pub(crate) fn command(instance: &Instance, name: &str) -> Result<Command, Failure> {
    let mut command = as_owner(instance, find(instance)?.join(name))?;
    command.env("PGOPTIONS", catalog_session_options(instance));
    Ok(command)
}

/// For sessions that use nothing but the system catalog.
pub(crate) fn catalog_session_options(instance: &Instance) -> String {
    session_options(instance) + " -c search_path=pg_catalog"
}

/// The same without [`WRITABLE`], for a session that sets that itself, and so can see the default.
pub(crate) fn status_session_options(instance: &Instance) -> String {
    catalog_session_options(instance).replace(&format!("-c {WRITABLE} "), "")
}

pub(crate) const WRITABLE: &str = "default_transaction_read_only=off";

/// What the agent's sessions need, whatever the defaults of the server, the database or the role are.
pub(crate) fn session_options(instance: &Instance) -> String {
    session_options_of(version(&instance.datadir).as_deref())
}

/// The same for a server of this major version.
pub(crate) fn session_options_of(version: Option<&str>) -> String {
    let version: u32 = version.and_then(|it| it.parse().ok()).unwrap_or(0);
    let known = SESSION_SETTINGS.iter().filter(|(since, _)| version >= *since);
    known.map(|(_, setting)| format!("-c {setting}")).collect::<Vec<_>>().join(" ")
}

/// Each with the first version that has it; 0 for all versions.
const SESSION_SETTINGS: [(u32, &str); 11] = [
    (0, "default_transaction_isolation=read\\ committed"),
    (0, WRITABLE),
    (0, "statement_timeout=0"),
    (0, "lock_timeout=0"),
    (0, "idle_in_transaction_session_timeout=0"),
    (0, "standard_conforming_strings=on"),
    (0, "client_min_messages=error"),
    (0, "jit=off"),
    (0, "role=none"),
    (14, "idle_session_timeout=0"),
    (17, "transaction_timeout=0"),
];

/// Any program, run as the server's user and with nothing of PostgreSQL's in its environment but the password file.
pub(crate) fn as_owner(
    instance: &Instance,
    program: impl AsRef<OsStr>,
) -> Result<Command, Failure> {
    let owner = instance.owner()?;
    let mut command = Command::new(program);
    command.current_dir("/").env("HOME", &owner.home).env("LC_ALL", "C");
    for (variable, _) in std::env::vars_os() {
        if variable.to_str().is_some_and(|name| name.starts_with("PG")) {
            command.env_remove(variable);
        }
    }
    if let Some(file) = &instance.passfile {
        command.env("PGPASSFILE", file);
    }
    if nix::unistd::geteuid().is_root() {
        syscall::become_user(&mut command, owner.credentials);
    }
    Ok(command)
}

/// The major version that made the data; `None` where they are not mounted.
pub(crate) fn version(datadir: &Path) -> Option<String> {
    let text = fs::read_to_string(datadir.join("PG_VERSION")).ok()?;
    let version = text.trim();
    version.bytes().all(|byte| byte.is_ascii_digit()).then(|| version.to_owned())
}

/// Debian's and Red Hat's places; then the directory of the `postgres` in `PATH`.
fn candidates(version: Option<&str>) -> Vec<PathBuf> {
    let mut found = match version {
        Some(version) => ROOTS
            .iter()
            .map(|(parent, start)| Path::new(parent).join(format!("{start}{version}/bin")))
            .collect(),
        None => newest_first(),
    };
    let own = child::find_tool("postgres").and_then(|path| fs::canonicalize(path).ok());
    found.extend(own.as_deref().and_then(Path::parent).map(Path::to_owned));
    found
}

fn newest_first() -> Vec<PathBuf> {
    let mut found: Vec<(u32, PathBuf)> = Vec::new();
    for (parent, start) in ROOTS {
        for entry in fs::read_dir(parent).into_iter().flatten().flatten() {
            let name = entry.file_name();
            let version = name.to_str().and_then(|name| name.strip_prefix(start)?.parse().ok());
            found.extend(version.map(|version| (version, entry.path().join("bin"))));
        }
    }
    found.sort_by(|left, right| right.cmp(left));
    found.into_iter().map(|(_, path)| path).collect()
}

const ROOTS: [(&str, &str); 2] = [("/usr/lib/postgresql", ""), ("/usr", "pgsql-")];
