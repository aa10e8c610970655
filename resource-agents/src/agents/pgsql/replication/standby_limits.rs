//! Limits that may not be lower on a standby than on its primary. Such a standby pauses, and exits when it is promoted.

use crate::agents::pgsql::data::control_file::ControlFile;
use crate::agents::pgsql::queries::session::Session;
use crate::contract::Failure;

/// The settings, in the order of [`ControlFile::limits`].
pub(crate) const NAMES: [&str; 5] = [
    "max_connections",
    "max_worker_processes",
    "max_wal_senders",
    "max_prepared_transactions",
    "max_locks_per_transaction",
];

/// The control file of a standby has the limits of its primary.
pub(crate) fn too_low_on_standby(session: &Session<'_>) -> Result<Option<String>, Failure> {
    let control = ControlFile::read(session.instance, session.deadline)?;
    let own = session.ask(&NAMES.map(|name| format!("SHOW {name}")))?;
    let mut all = NAMES.iter().zip(&control.limits).zip(own.lines());
    Ok(all.find_map(|((name, (_, wanted)), found)| too_low(name, *wanted, found)))
}

pub(crate) fn too_low(name: &str, wanted: u64, found: &str) -> Option<String> {
    let found = found.trim().parse::<u64>().ok().filter(|found| *found < wanted)?;
    Some(format!(
        "expected {name} of at least {wanted}, as on the primary, found {found}; raise it on this node and restart \
         its server"
    ))
}
