//! The node's own files in the data directory: configuration files, certificates and logs. A rewind
//! or a new copy would replace these files with the primary's.

use crm_collections::SortedSet;
use std::ffi::OsString;
use std::fs;
use std::path::{Component, Path};

use super::files;
use super::side_directory::SideDirectory;
use crate::agents::pgsql::Instance;
use crate::agents::pgsql::replication::peers;
use crate::agents::pgsql::server::config_files::Config;
use crate::agents::pgsql::server::settings::{self, AUTO_CONF};
use crate::agents::pgsql::server::{launch, takeover};
use crate::contract::deadline::Deadline;
use crate::contract::{Call, Outcome};

/// Saves this node's files in the side directory. Of another database's files only the certificates are saved.
pub(crate) fn save(instance: &Instance, is_foreign: bool, deadline: Deadline) -> Outcome {
    let side = SideDirectory::of(instance);
    let (saved, interrupted) = (side.join(SAVED), side.has_rewind_marker()?);
    // After a rewind that was cut off, the data directory may hold the primary's files.
    if interrupted && saved.exists() {
        return Ok(());
    }
    // Without that folder, the saved files are in the side directory itself.
    let from = if interrupted { side.join(".") } else { instance.datadir.clone() };
    let mut names = with_endings(&from, &CERTIFICATE_ENDINGS);
    if !is_foreign {
        names.extend(with_endings(&from, &["conf"]));
        names.extend(named_by_settings(instance));
        names.extend(logs(instance));
    }
    side.remove(SAVED)?;
    files::make_directory(instance, &saved)?;
    let mut present = names.iter().filter(|name| from.join(name).symlink_metadata().is_ok());
    present
        .try_for_each(|name| files::copy(instance, &from.join(name), &saved.join(name), deadline))
}

/// Removes the saved files from the data, because `pg_rewind` fails on a read-only file such as a key.
pub(crate) fn remove_from_data(instance: &Instance) -> Outcome {
    let saved = files::names(&SideDirectory::of(instance).join(SAVED));
    saved.iter().try_for_each(|name| files::remove(instance, &instance.datadir.join(name)))
}

/// Puts the saved files into rewound data.
pub(crate) fn restore(instance: &Instance, deadline: Deadline) -> Outcome {
    put_into(instance, &instance.datadir, &[], deadline)
}

/// Puts the saved files into a new copy. What `ALTER SYSTEM` has set on the primary comes with the copy,
/// except for the settings that belong to one node.
pub(crate) fn restore_into_copy(call: &Call, instance: &Instance, copy: &Path) -> Outcome {
    put_into(instance, copy, &[AUTO_CONF], call.context.deadline)?;
    let theirs = Config::read(instance, &copy.join(AUTO_CONF));
    let own = Config::read(instance, &SideDirectory::of(instance).join(SAVED).join(AUTO_CONF));
    let (configured, mut pairs) = (launch::config(instance), Vec::new());
    for name in PATHS_OF_A_NODE {
        // Debian's placeholder is no choice of the administrator's. Nor is a value that a copy in place has brought.
        let is_chosen = |path: &str| !path.contains("snakeoil") && Some(path) != theirs.get(name);
        let is_set_here = configured
            .entries
            .iter()
            .any(|(it, path)| it.eq_ignore_ascii_case(name) && is_chosen(path));
        let usable = theirs.get(name).filter(|path| !is_set_here && copy.join(path).exists());
        let relative_log = theirs.get(name).filter(|path| {
            name == "log_directory" && !is_set_here && Path::new(path).is_relative()
        });
        pairs.push((name, own.get(name).or(usable).or(relative_log)));
    }
    pairs.extend(SETTINGS_OF_A_NODE.map(|name| (name, own.get(name))));
    let listens = theirs.get(LISTEN).map(|list| with_own_address(call, instance, list));
    pairs.push((LISTEN, own.get(LISTEN).or(listens.as_deref())));
    settings::edit(instance, copy, &pairs)
}

fn put_into(instance: &Instance, data: &Path, except: &[&str], deadline: Deadline) -> Outcome {
    let saved = SideDirectory::of(instance).join(SAVED);
    // Emptied, not removed: the directory may be the parent of `log_directory`.
    for log in logs(instance).iter().map(|name| data.join(name)).filter(|it| !it.is_symlink()) {
        let inside = files::names(&log).into_iter().map(|name| log.join(name));
        inside.filter(|it| !it.is_dir()).try_for_each(|file| files::remove(instance, &file))?;
    }
    for name in files::names(&saved).iter().filter(|name| !except.iter().any(|it| *name == it)) {
        files::remove(instance, &data.join(name))?;
        files::copy(instance, &saved.join(name), &data.join(name), deadline)?;
    }
    Ok(())
}

/// Replaces the primary's address in a value of `listen_addresses`.
fn with_own_address(call: &Call, instance: &Instance, list: &str) -> String {
    let host = |node: &str| peers::find(instance, node).ok().map(|peer| peer.host.as_str());
    let (theirs, own) =
        (call.context.roles.primary.as_deref().and_then(host), host(&call.context.node));
    let words = list.split(',').map(str::trim);
    let words = words.map(|word| own.filter(|_| theirs == Some(word)).unwrap_or(word));
    words.collect::<Vec<_>>().join(",")
}

fn with_endings(directory: &Path, endings: &[&str]) -> SortedSet<OsString> {
    let fits = |name: &OsString| {
        Path::new(name).extension().is_some_and(|found| endings.iter().any(|it| found == *it))
            && !fs::symlink_metadata(directory.join(name)).is_ok_and(|it| it.is_dir())
    };
    files::names(directory).into_iter().filter(fits).collect()
}

fn named_by_settings(instance: &Instance) -> Vec<OsString> {
    let config = launch::config(instance);
    let names = PATHS_OF_A_NODE.into_iter().chain([
        "hba_file",
        "ident_file",
        "ssl_ca_file",
        "ssl_crl_file",
    ]);
    let paths = names.filter_map(|name| config.get(name)).map(Path::new);
    let paths = paths.chain(config.files.iter().map(AsRef::as_ref));
    paths.filter_map(|path| entry_of(instance, path)).collect()
}

fn logs(instance: &Instance) -> Vec<OsString> {
    let (config, taken) = (launch::config(instance), takeover::read(instance));
    let named = [config.get("log_directory"), taken.get("log_file"), Some("log"), Some("pg_log")];
    let paths = named.into_iter().flatten().map(Path::new).chain(instance.log_file.as_deref());
    paths.filter_map(|path| entry_of(instance, path)).collect()
}

/// The entry of the data directory that holds this path, unless it is one of the database's own.
fn entry_of(instance: &Instance, path: &Path) -> Option<OsString> {
    let mut roots = [&instance.datadir, &instance.configured_datadir].into_iter();
    let inside = roots.find_map(|root| path.strip_prefix(root).ok()).unwrap_or(path);
    match inside.components().find(|part| *part != Component::CurDir)? {
        Component::Normal(name) if !files::holds_data(name) => Some(name.to_owned()),
        _ => None,
    }
}

/// The saved files, in the side directory.
pub(crate) const SAVED: &str = "own";
const LISTEN: &str = "listen_addresses";
const CERTIFICATE_ENDINGS: [&str; 5] = ["crt", "key", "pem", "crl", "keytab"];
/// A copy inherits these only if this node sets none, and the path exists here.
const PATHS_OF_A_NODE: [&str; 4] =
    ["ssl_cert_file", "ssl_key_file", "krb_server_keyfile", "log_directory"];
/// A copy never inherits these. On a primary most of them are left from a restore.
const SETTINGS_OF_A_NODE: [&str; 6] = [
    "cluster_name",
    "restore_command",
    "recovery_end_command",
    "archive_cleanup_command",
    "recovery_min_apply_delay",
    "promote_trigger_file",
];
