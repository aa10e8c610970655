//! Gives up the slot of an absent standby before its WAL fills the primary's disk. `max_slot_wal_keep_size` cannot ensure
//! that, because the free space changes.

use crate::agents::pgsql::data::disk_space;
use crate::agents::pgsql::queries::session::Session;
use crate::agents::pgsql::replication::peers;

/// There is a warning once the free space is less than this many times the WAL that a slot keeps.
const WARNS_BELOW: u64 = 3;

/// Returns the warnings.
pub(crate) fn guard(session: &Session<'_>) -> Vec<String> {
    let directory = session.instance.datadir.join("pg_wal/");
    let Some(free) = disk_space::free(&directory) else { return Vec::new() };
    if free / WARNS_BELOW > disk_space::used(&directory) {
        return Vec::new();
    }

    let rows = session.ask(&[IDLE_SLOTS]).unwrap_or_default();
    let warning = |node: &str| {
        let slot = peers::slot(node);
        let kept = rows.lines().find_map(|row| row.strip_prefix(&slot)?.strip_prefix('|'))?;
        let kept = kept.parse::<u64>().ok().filter(|kept| *kept > free / WARNS_BELOW)?;
        let next = match (kept > free).then(|| session.ask(&[give_up(&slot)])) {
            None => "bring that standby back or add space, or its WAL will be given up".to_owned(),
            Some(Ok(_)) => {
                "that WAL is now given up, so the standby needs the archive or a new copy"
                    .to_owned()
            }
            Some(Err(failure)) => {
                format!("drop the slot {slot}, which crm failed to do: {failure}")
            }
        };
        Some(format!(
            "{} MB of WAL wait for the absent standby on {node}, and {} MB are free; {next}",
            kept >> 20,
            free >> 20
        ))
    };
    session.instance.peers.iter().filter_map(|peer| warning(&peer.node)).collect()
}

/// The new slot reserves nothing. That shows the returning standby that its WAL is gone.
fn give_up(slot: &str) -> String {
    format!(
        "SELECT pg_create_physical_replication_slot('{slot}') FROM pg_drop_replication_slot('{slot}')"
    )
}

/// The unused slots that keep more WAL than the server would keep anyway, with that WAL in bytes.
const IDLE_SLOTS: &str = "SELECT slot_name, pg_current_wal_lsn() - restart_lsn FROM pg_replication_slots \
    WHERE NOT active AND pg_current_wal_lsn() - restart_lsn > \
      pg_size_bytes(current_setting('wal_keep_size')) + pg_size_bytes(current_setting('wal_segment_size'))";
