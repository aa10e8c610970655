//! Slots keep the primary's log for each standby. One that is left from an earlier role fills the disk.

use super::peers;
use crate::agents::pgsql::Instance;

/// SQL for a primary: creates a slot for each other node, and drops our other slots.
pub(crate) fn of_primary(instance: &Instance, own: &str) -> Vec<String> {
    let others = instance.peers.iter().filter(|peer| peer.node != own);
    let slots: Vec<String> = others.map(|peer| peers::slot(&peer.node)).collect();
    let make = slots.iter().map(|slot| create(slot));
    std::iter::once(drop_others(&slots)).chain(make).collect()
}

/// SQL for a standby: drops our slots, because no node streams from it.
pub(crate) fn of_standby() -> String {
    drop_others(&[])
}

pub(crate) fn create(slot: &str) -> String {
    format!(
        "SELECT pg_create_physical_replication_slot('{slot}', true) \
         WHERE NOT EXISTS (SELECT FROM pg_replication_slots WHERE slot_name = '{slot}')"
    )
}

fn drop_others(kept: &[String]) -> String {
    let kept: Vec<String> = kept.iter().map(|slot| format!("'{slot}'")).collect();
    format!(
        "SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots \
         WHERE left(slot_name, {}) = '{}' AND NOT active AND slot_name <> ALL (ARRAY[{}]::name[])",
        peers::SLOT_PREFIX.len(),
        peers::SLOT_PREFIX,
        kept.join(", ")
    )
}
