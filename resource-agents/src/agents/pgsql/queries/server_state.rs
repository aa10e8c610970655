//! Queries a running server for its role, its timeline and its positions in the write-ahead log.

use crm_metadata::replica::{Position, Role};

use crate::agents::pgsql::data::segments::Segments;
use crate::contract::fd3_writer::Channel;

/// Answers on a primary and on a standby. `pg_control_checkpoint` shows a new timeline only after a checkpoint, so a
/// primary is asked for the name of the segment that it writes.
pub(crate) const QUERY: &str = "\
SELECT r, \
  CASE WHEN r THEN coalesce((SELECT nullif(received_tli, 0) FROM pg_stat_wal_receiver), \
      nullif((SELECT min_recovery_end_timeline FROM pg_control_recovery()), 0), \
      (SELECT timeline_id FROM pg_control_checkpoint()))::text \
    ELSE 'x' || left(pg_walfile_name(pg_current_wal_lsn()), 8) END, \
  CASE WHEN r THEN greatest(pg_last_wal_receive_lsn(), pg_last_wal_replay_lsn()) ELSE pg_current_wal_lsn() END, \
  CASE WHEN r THEN pg_last_wal_replay_lsn() END, \
  (SELECT latest_end_lsn FROM pg_stat_wal_receiver WHERE status = 'streaming'), \
  CASE WHEN r THEN floor(extract(epoch FROM now() - pg_last_xact_replay_timestamp()))::bigint END, \
  CASE WHEN r THEN pg_is_wal_replay_paused() ELSE false END, \
  (SELECT coalesce(floor(max(extract(epoch FROM now() - state_change))), 0)::bigint FROM pg_stat_activity \
    WHERE application_name = 'crm-agent' AND state = 'active' AND query LIKE 'SELECT pg_logical_emit_message%'), \
  CASE WHEN current_setting('archive_mode') = 'on' THEN pg_size_bytes(current_setting('wal_segment_size')) END \
FROM pg_is_in_recovery() r";

/// A commit of a few bytes, without a table, that waits for no standby.
pub(crate) const WRITE: &str = "SELECT pg_logical_emit_message(true, 'crm', 'probe'), \
    set_config('synchronous_commit', 'local', true)";

/// The result of [`QUERY`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ServerState {
    pub(crate) standby: bool,
    pub(crate) timeline: u32,
    /// The end of its log.
    pub(crate) position: Position,
    /// How far a standby has replayed.
    pub(crate) replayed: Option<Position>,
    /// The end of the primary's log, while the standby streams from it.
    pub(crate) primary: Option<Position>,
    /// Seconds since the last commit that the standby has replayed.
    pub(crate) age: Option<u64>,
    pub(crate) paused: bool,
    /// For how many seconds an earlier test write has been waiting.
    pub(crate) stuck: u64,
    /// `Some` if the server archives its log as a primary, and only then.
    pub(crate) archiving: Option<Segments>,
}

impl ServerState {
    pub(crate) fn parse(line: &str) -> Option<ServerState> {
        let fields: Vec<&str> = line.trim().split('|').collect();
        let [recovery, timeline, position, replayed, primary, age, paused, stuck, archiving] =
            *fields.as_slice()
        else {
            return None;
        };
        let timeline = match timeline.strip_prefix('x') {
            Some(hex) => u32::from_str_radix(hex, 16).ok()?,
            None => timeline.parse().ok()?,
        };
        Some(ServerState {
            standby: recovery == "t",
            timeline,
            position: Position::parse(position)?,
            replayed: Position::parse(replayed),
            primary: Position::parse(primary),
            age: age.parse().ok(),
            paused: paused == "t",
            stuck: stuck.parse().unwrap_or(0),
            archiving: archiving.parse().ok().and_then(Segments::of_size),
        })
    }

    /// How many bytes a standby has not replayed yet; `None` if it does not stream.
    pub(super) fn lag(&self) -> Option<u64> {
        Some(self.primary?.0.saturating_sub(self.replayed?.0))
    }

    pub(crate) fn report(&self, channel: &Channel) {
        channel.report(|it| {
            it.role = Some(if self.standby { Role::Standby } else { Role::Primary });
            (it.timeline, it.position) = (Some(self.timeline), Some(self.position));
            if self.standby {
                (it.streams, it.lag_bytes) = (Some(self.primary.is_some()), self.lag());
                // With nothing left to replay the last commit may be old.
                it.lag_seconds =
                    self.lag().and_then(|lag| if lag == 0 { Some(0) } else { self.age });
            }
        });
        if let Some(replayed) = self.replayed.filter(|_| self.standby) {
            channel.attribute("replayed", replayed);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_lag_is_known_only_while_the_standby_streams() {
        let standby = ServerState::parse("t|2|0/500|0/400|0/600|7|f|0|").expect("whole");
        assert_eq!((standby.standby, standby.timeline, standby.lag()), (true, 2, Some(0x200)));
        let alone = ServerState::parse("t|2|0/500|0/500||90000|f|0|").expect("whole");
        assert_eq!((alone.lag(), alone.age), (None, Some(90_000)));
        let primary = ServerState::parse("f|x0000000A|0/500|||||12|").expect("whole");
        assert_eq!((primary.standby, primary.timeline, primary.stuck), (false, 10, 12));
        for line in
            ["", "f", "f|x1|0/5||||", "f|x1||||||0|", "t||0/5|0/5|||f|0|", "f|xg|0/5|||||0|"]
        {
            assert_eq!(ServerState::parse(line), None, "{line}");
        }
    }
}
