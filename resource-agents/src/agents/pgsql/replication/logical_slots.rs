//! Logical slots survive a change of roles from version 17 on, where a standby copies those that have `failover = true`.

use super::peers;
use crate::agents::pgsql::queries::session::Session;
use crate::agents::pgsql::server::config_files::Config;
use crate::agents::pgsql::server::{launch, settings};
use crate::contract::Outcome;
use crate::shared::state_files;
use std::time::{Duration, UNIX_EPOCH};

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

/// A slot counts as abandoned after this long without a consumer. A daily batch job is one too.
const ABANDONED_AFTER: Duration = Duration::from_hours(25);
/// The slots from which a consumer could go on.
const USABLE: &str = "FROM pg_replication_slots s WHERE slot_type = 'logical' AND NOT temporary \
    AND wal_status IS DISTINCT FROM 'lost' AND to_jsonb(s)->>'invalidation_reason' IS NULL";

/// On a standby: reports the slots that it would have after a promotion.
pub(crate) fn report_synced(session: &Session<'_>) {
    let query = format!("SELECT slot_name {USABLE} AND to_jsonb(s)->>'synced' = 'true'");
    report(session, session.ask(&[query]).unwrap_or_default().lines());
}

/// On a primary: reports the slots that are in use. A consumer that polls is hardly ever connected,
/// so each slot's position is remembered. While the server does not answer, the last list stands.
pub(crate) fn report_in_use(session: &Session<'_>) {
    let Ok(file) = state_files::path(&session.call.context, "logical-slots") else { return };
    let before = state_files::load(&file).ok().flatten().unwrap_or_default();
    let now = UNIX_EPOCH.elapsed().unwrap_or_default().as_secs();
    let query = format!("SELECT slot_name, confirmed_flush_lsn, active {USABLE}");
    let after = session.ask(&[query]).map_or(before.clone(), |rows| last_uses(&before, &rows, now));
    if after != before {
        // A full `/run` is no fault of the server, and the readiness checks report it.
        let _ = state_files::store(&file, &after);
    }
    report(session, in_use(&after, now));
}

fn report<'a>(session: &Session<'_>, names: impl Iterator<Item = &'a str>) {
    session.call.channel.report(|it| it.logical_slots = names.map(str::to_owned).collect());
}

fn fields(lines: &str) -> impl Iterator<Item = [&str; 3]> {
    lines.lines().filter_map(|line| Vec::from_iter(line.split('|')).try_into().ok())
}

/// Makes lines `NAME|POSITION|SECONDS` from the earlier ones, and rows `NAME|POSITION|ACTIVE`.
fn last_uses(before: &str, rows: &str, now: u64) -> String {
    let line = |[name, position, active]: [&str; 3]| {
        let used = match fields(before).find(|[known, ..]| *known == name) {
            _ if active == "t" => now,
            Some([_, earlier, _]) if earlier != position => now,
            Some([.., used]) => used.parse().unwrap_or(0),
            None => 0,
        };
        format!("{name}|{position}|{used}")
    };
    Vec::from_iter(fields(rows).map(line)).join("\n")
}

fn in_use(last_uses: &str, now: u64) -> impl Iterator<Item = &str> {
    let oldest = now.saturating_sub(ABANDONED_AFTER.as_secs());
    let is_recent = move |used: &str| used.parse().is_ok_and(|used: u64| used > oldest);
    fields(last_uses).filter(move |[.., used]| is_recent(used)).map(|[name, ..]| name)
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_slot_is_in_use_for_a_day_after_a_consumer_was_connected_or_has_advanced_it() {
        let (begin, day) = (1_800_000_000, 86_400);
        let first = last_uses("", "idle|0/1|f\npolled|0/1|f\nstreamed|0/1|t", begin);
        assert_eq!(Vec::from_iter(in_use(&first, begin)), ["streamed"]);
        let next = last_uses(&first, "idle|0/1|f\npolled|0/2|f\nstreamed|0/1|f", begin + day);
        assert_eq!(Vec::from_iter(in_use(&next, begin + day)), ["polled", "streamed"]);
        assert_eq!(Vec::from_iter(in_use(&next, begin + 2 * day)), ["polled"]);
        assert_eq!(last_uses(&next, "", begin + day), "");
    }
}
