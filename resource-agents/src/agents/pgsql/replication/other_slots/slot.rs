//! A permanent replication slot that is not one of the cluster's own.

use crate::agents::pgsql::queries::session::Session;
use crate::agents::pgsql::replication::peers::SLOT_PREFIX;
use crm_metadata::replica::Position;

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Slot {
    /// Safe to quote in SQL and to use as a file name.
    pub(super) name: String,
    /// The start of the WAL that it keeps.
    pub(super) keeps_from: Option<Position>,
    pub(super) is_physical: bool,
    /// A tool or the server's own slot synchronisation uses it.
    pub(super) is_in_use: bool,
    /// The server has invalidated it.
    pub(super) is_lost: bool,
    /// It holds back vacuum for a replica with `hot_standby_feedback`.
    pub(super) has_xmin: bool,
    /// On a standby: it keeps more WAL than the server would keep anyway.
    pub(super) is_far_behind: bool,
}

impl Slot {
    /// Reads a row of [`query`]. A bare name is a slot about which nothing else is known.
    fn parse(row: &str) -> Option<Slot> {
        let mut fields = row.split('|');
        let is_allowed = |it: u8| it.is_ascii_lowercase() || it.is_ascii_digit() || it == b'_';
        let name = fields.next().filter(|name| !name.is_empty() && name.bytes().all(is_allowed))?;
        let position = fields.next().and_then(Position::parse);
        let [is_physical, is_in_use, is_lost, has_xmin, is_far_behind] =
            std::array::from_fn(|_| fields.next() == Some("t"));
        Some(Slot {
            name: name.to_owned(),
            keeps_from: position.filter(|_| !is_lost),
            is_physical,
            is_in_use,
            is_lost,
            has_xmin,
            is_far_behind,
        })
    }
}

pub(super) fn parse_all(rows: &str) -> Vec<Slot> {
    rows.lines().filter_map(Slot::parse).collect()
}

/// The slots of the local server.
pub(super) fn of_server(session: &Session<'_>) -> Option<Vec<Slot>> {
    session.ask(&[query()]).ok().map(|rows| parse_all(&rows))
}

pub(super) fn find<'a>(slots: &'a [Slot], name: &str) -> Option<&'a Slot> {
    slots.iter().find(|slot| slot.name == name)
}

pub(super) fn physical(slots: &[Slot]) -> impl Iterator<Item = &Slot> {
    slots.iter().filter(|slot| slot.is_physical)
}

/// Returns one column, with a row for each slot.
pub(super) fn query() -> String {
    format!(
        "SELECT format('%s|%s|%s|%s|%s|%s|%s', slot_name, restart_lsn, slot_type = 'physical', \
           active OR to_jsonb(s)->>'synced' = 'true', wal_status = 'lost', \
           coalesce(xmin, catalog_xmin) IS NOT NULL, \
           pg_last_wal_replay_lsn() - restart_lsn > pg_size_bytes(current_setting('wal_segment_size')) \
             + greatest(pg_size_bytes(current_setting('wal_keep_size')), \
                 pg_size_bytes(current_setting('max_wal_size')))) \
         FROM pg_replication_slots s WHERE NOT temporary AND NOT starts_with(slot_name, '{SLOT_PREFIX}')"
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_bare_names_of_earlier_releases_are_read_and_other_text_is_not() {
        let slots = parse_all("barman\nwal|0/10|t||f|f|\ngone|0/10|t||t|f|t\n\n../x|0/1|t\na'b");
        let seen =
            Vec::from_iter(slots.iter().map(|it| (&*it.name, it.is_physical, it.keeps_from)));
        assert_eq!(
            seen,
            [("barman", false, None), ("wal", true, Some(Position(0x10))), ("gone", true, None)]
        );
    }
}
