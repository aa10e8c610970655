//! Logical slots survive a change of roles from version 17 on, where a standby copies those that have `failover = true`.

use super::peers;
use crate::agents::pgsql::queries::session::Session;
use crate::agents::pgsql::server::config_files::Config;
use crate::agents::pgsql::server::{launch, settings};
use crate::contract::Outcome;

/// An SQL expression for the names of the logical slots that a change of roles would lose; null if there are none.
/// Older versions have neither the column nor the setting.
macro_rules! at_risk {
    () => {
        "(SELECT string_agg(slot_name, ', ' ORDER BY slot_name) FROM pg_replication_slots s \
          WHERE slot_type = 'logical' AND NOT temporary AND (to_jsonb(s)->>'failover' = 'true' \
            AND current_setting('sync_replication_slots', true) = 'on') IS NOT TRUE)"
    };
}
pub(crate) use at_risk;

/// The warning for a value of [`at_risk`].
pub(crate) fn warning(slots: &str) -> Option<String> {
    (!slots.is_empty()).then(|| {
        format!(
            "a change of roles loses the logical slots {slots}; they survive only on PostgreSQL 17 or later, with \
             `failover = true` and `sync_replication_slots = on`"
        )
    })
}

/// SQL for a standby: drops the slots that are left from its time as a primary. They would block the copies of the same name.
pub(crate) const DROP_OWN: &str = "SELECT pg_drop_replication_slot(slot_name) \
    FROM pg_replication_slots s \
    WHERE NOT active AND to_jsonb(s) @> '{\"failover\": true, \"synced\": false}' \
    AND current_setting('sync_replication_slots', true) = 'on'";

/// Lets consumers get only what the awaited standbys have. Otherwise they could be ahead of the next primary.
pub(super) fn hold_back_consumers(session: &Session<'_>) -> Outcome {
    let config = launch::config(session.instance);
    let is_on = config.get("sync_replication_slots").is_some_and(settings::is_enabled);
    let awaited = session.call.context.roles.sync.iter().filter(|_| is_on);
    match changed_list(&config, awaited.map(|node| peers::slot(node))) {
        Some(list) => settings::write_and_reload(session, &[(AWAITED_SLOTS, &list)]),
        None => Ok(()),
    }
}

/// The value of [`AWAITED_SLOTS`] with these slots in place of our earlier ones; `None` if it stays the same.
pub(crate) fn changed_list(config: &Config, ours: impl Iterator<Item = String>) -> Option<String> {
    let old = config.get(AWAITED_SLOTS).unwrap_or_default().split(',').map(str::trim);
    let old: Vec<String> = old.filter(|name| !name.is_empty()).map(str::to_owned).collect();
    let others = old.iter().filter(|name| !name.starts_with(peers::SLOT_PREFIX)).cloned();
    let new: Vec<String> = others.chain(ours).collect();
    (new != old).then(|| new.join(", "))
}

pub(crate) const AWAITED_SLOTS: &str = "synchronized_standby_slots";
