//! The settings that differ between the nodes. `postgresql.auto.conf` wins over every other file, and is copied with the
//! data, so they are written anew after each copy.

use std::fs;
use std::io;
use std::path::Path;

use nix::sys::signal::Signal;

use super::{config_files, launch};
use crate::agents::pgsql::Instance;
use crate::agents::pgsql::data::files;
use crate::agents::pgsql::queries::session::Session;
use crate::agents::pgsql::replication::{logical_slots, peers, slots, standby_name};
use crate::contract::{Call, Failure, Outcome};
use crate::replicated;
use crate::supervised::stop;

/// Configures the data in this directory, on which no server runs, as a standby of the primary.
pub(crate) fn follow(call: &Call, instance: &Instance, directory: &Path) -> Result<(), Failure> {
    let primary = peers::find(instance, call.context.roles.primary.as_deref().unwrap_or_default())?;
    let upstream = standby_name::settings(call, instance, primary);
    let mut pairs: Vec<_> = upstream.iter().map(|(name, value)| (*name, value.as_str())).collect();
    // A node that waits for itself hangs at its first commit. If commits must wait after a
    // promotion, a name that no standby has saves the checkpoints that would switch the waiting on.
    let names = if call.context.roles.sync_required { "\"no standby yet\"" } else { "" };
    pairs.push(("synchronous_standby_names", names));
    let awaited = logical_slots::changed_list(&launch::config(instance), std::iter::empty());
    pairs.extend(awaited.as_deref().map(|list| (logical_slots::AWAITED_SLOTS, list)));
    write(instance, directory, &pairs)?;
    drop_recovery_targets(instance, directory)?;
    store_as_owner(instance, &directory.join("standby.signal"), "")?;
    files::remove(instance, &directory.join("recovery.signal"))
}

/// A target that a restore has left would stop the standby, or even promote it.
fn drop_recovery_targets(instance: &Instance, directory: &Path) -> Outcome {
    edit(instance, directory, &RECOVERY_TARGETS.map(|(name, _)| (name, None)))?;
    // Override the targets that the other configuration files set.
    let config = launch::config(instance);
    let mut set = RECOVERY_TARGETS.to_vec();
    set.retain(|(name, default)| config.get(name).is_some_and(|value| value != *default));
    write(instance, directory, &set)
}

/// Each with its default.
const RECOVERY_TARGETS: [(&str, &str); 7] = [
    ("recovery_target", ""),
    ("recovery_target_name", ""),
    ("recovery_target_time", ""),
    ("recovery_target_xid", ""),
    ("recovery_target_lsn", ""),
    ("recovery_target_timeline", "latest"),
    ("recovery_target_action", "pause"),
];

/// A standby that runs follows another primary without a restart.
pub(crate) fn follow_now(session: &Session<'_>, primary: &str) -> Outcome {
    let Session { call, instance, .. } = *session;
    let upstream = standby_name::settings(call, instance, peers::find(instance, primary)?);
    let pairs: Vec<_> = upstream.iter().map(|(name, value)| (*name, value.as_str())).collect();
    write_and_reload(session, &pairs)?;
    session.ask(&[slots::of_standby().as_str(), logical_slots::DROP_OWN]).map(drop)
}

/// Changes settings of a running server. Unlike `ALTER SYSTEM` it needs no connection, and cannot be forbidden.
pub(crate) fn write_and_reload(session: &Session<'_>, pairs: &[(&str, &str)]) -> Outcome {
    write(session.instance, &session.instance.datadir, pairs)?;
    stop::signal(&[session.pid], Signal::SIGHUP);
    Ok(())
}

fn write(instance: &Instance, directory: &Path, pairs: &[(&str, &str)]) -> Outcome {
    let pairs: Vec<_> = pairs.iter().map(|(name, value)| (*name, Some(*value))).collect();
    edit(instance, directory, &pairs)
}

/// Sets the settings that have a value, and removes the others.
pub(crate) fn edit(
    instance: &Instance,
    directory: &Path,
    pairs: &[(&str, Option<&str>)],
) -> Outcome {
    let path = directory.join(AUTO_CONF);
    as_owner(instance, || {
        let old = match fs::read(&path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Vec::new(),
            read => read?,
        };
        let new = changed(&old, pairs);
        if new == old { Ok(()) } else { store(&path, new) }
    })
    .map_err(|error| Failure::system(format!("cannot write {}", path.display()), &error))
}

/// Other lines stay as they are, in whatever encoding.
fn changed(old: &[u8], pairs: &[(&str, Option<&str>)]) -> Vec<u8> {
    let is_kept = |line: &&[u8]| {
        let line = String::from_utf8_lossy(line);
        let name = config_files::parse_line(&line).map_or("", |(name, _)| name);
        !line.is_empty() && !pairs.iter().any(|(changed, _)| name.eq_ignore_ascii_case(changed))
    };
    let kept = old.split(|byte| *byte == b'\n').filter(is_kept);
    let mut text: Vec<u8> = kept.flat_map(|line| [line, b"\n"].concat()).collect();
    for (name, value) in pairs {
        text.extend(value.iter().flat_map(|value| config_files::line(name, value).into_bytes()));
    }
    text
}

/// False for the words that switch a setting off.
pub(crate) fn is_enabled(value: &str) -> bool {
    !["off", "false", "no", "0"].iter().any(|word| value.eq_ignore_ascii_case(word))
}

pub(crate) const AUTO_CONF: &str = "postgresql.auto.conf";

pub(crate) fn store_as_owner(instance: &Instance, path: &Path, text: &str) -> Outcome {
    as_owner(instance, || store(path, text))
        .map_err(|error| Failure::system(format!("cannot write {}", path.display()), &error))
}

pub(crate) fn store(path: &Path, text: impl AsRef<[u8]>) -> io::Result<()> {
    crm_linux::durable::replace_file(path, text.as_ref(), 0o600)
}

/// Files where the server's user may write are touched with that user's rights only.
pub(crate) fn as_owner<T>(
    instance: &Instance,
    work: impl FnOnce() -> io::Result<T>,
) -> io::Result<T> {
    replicated::as_owner(&instance.owner().map_err(io::Error::other)?.credentials, work)
}

#[cfg(test)]
mod tests {
    use super::changed;

    #[test]
    fn only_the_settings_that_change_are_replaced() {
        let old = "# Do not edit\nwork_mem = '1MB'\nPrimary_Conninfo='x'\nprimary_conninfo = 'y'\n";
        let text =
            changed(old.as_bytes(), &[("primary_conninfo", Some("host='a' password='it\\'s'"))]);
        assert_eq!(
            String::from_utf8_lossy(&text),
            "# Do not edit\nwork_mem = '1MB'\nprimary_conninfo = 'host=''a'' password=''it\\\\''s'''\n"
        );
    }
}
