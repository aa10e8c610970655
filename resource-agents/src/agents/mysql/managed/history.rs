//! Compares the transactions of a copy with those that the primary had at its promotion.
//!
//! The server's own check is not enough. It accepts a GTID from a branch that a failover has
//! abandoned, if the same server has written a later one since.

use super::binlog::gtids::{Gtid, Gtids};
use super::server_state::ServerState;
use super::side_directory::SideDirectory;
use crate::replicated::unix_time;

/// Stands for the file of a promotion at which no copy can begin.
const LOG_RESET: &str = "log-reset";
/// Marks a promotion whose log leaves out some writes.
const FILTERED: &str = "filtered";
/// The cluster passes on only 512 bytes of a published text.
const GTIDS_MAX: usize = 300;

/// The text that a primary publishes: `HOST|FILE|OFFSET|GTIDS|TIME|PREVIOUS`. Replicas of earlier
/// releases begin at the file and offset. `PREVIOUS` is the time of the promotion before.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Promotion(pub(super) String);

impl Promotion {
    /// For a server that is about to take its first write.
    pub(super) fn new(host: &str, state: &ServerState, history: &History) -> Promotion {
        let ((file, offset), gtids) = (state.log_end(), history.all().to_string());
        let previous = history.follows.as_ref().and_then(|it| it.field(4)).unwrap_or_default();
        match gtids.len() <= GTIDS_MAX {
            true => Promotion(format!(
                "{host}|{file}|{offset}|{gtids}|{}|{previous}",
                unix_time().as_millis()
            )),
            false => Promotion(format!("{host}|{file}|{offset}")),
        }
    }

    /// For a primary that already ran when the cluster took it over.
    pub(super) fn unknown(host: &str) -> Promotion {
        Promotion(format!("{host}|position-unknown|4"))
    }

    /// For a primary whose log does not lead from any other copy to its data.
    pub(super) fn without_log(host: &str, time: u64) -> Promotion {
        Promotion(format!("{host}|{LOG_RESET}|4||{time}"))
    }

    /// The same for a log that goes on leaving out writes.
    pub(super) fn filtered(host: &str, time: u64) -> Promotion {
        Promotion(format!("{}|{FILTERED}", Promotion::without_log(host, time).0))
    }

    pub(super) fn is_filtered(&self) -> bool {
        self.field(5) == Some(FILTERED)
    }

    fn field(&self, index: usize) -> Option<&str> {
        self.0.split('|').nth(index)
    }

    pub(super) fn host(&self) -> &str {
        self.field(0).unwrap_or_default()
    }

    /// The primary's transactions at that moment, if they are known.
    pub(super) fn gtids(&self) -> Option<Gtids> {
        self.field(3).map(Gtids::parse)
    }
}

/// The transactions of this node's copy.
#[derive(Clone, Debug, Default)]
pub(super) struct History {
    /// Those that came from other servers.
    replicated: Gtids,
    /// Those that were committed here first.
    pub(super) own: Gtids,
    /// The own ones up to these are known to be on the primary too, or to change no data.
    pub(super) checked: Option<Gtids>,
    /// The last promotion that this copy has followed or made.
    pub(super) follows: Option<Promotion>,
}

/// Where a replica continues.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Resume {
    After(Gtids),
    /// At the position in the primary's log that the server has stored.
    AsConfigured,
}

/// How a copy that is set up as a replica of the primary keeps its position.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Configured {
    ByGtid,
    ByFile,
}

impl History {
    pub(super) fn read(state: &ServerState, side: &SideDirectory) -> History {
        let logged = || Gtid::all_in(state.0.text("gtid_binlog_state"));
        let is_own = |gtid: &Gtid| gtid.server == state.server_id();
        let (follows, checked) = side.followed();
        let own: Gtids = logged().filter(is_own).collect();
        History {
            replicated: state.applied_gtids().merged(&logged().filter(|it| !is_own(it)).collect()),
            // The note is void after a reset of this server's log.
            checked: checked.map(|it| if it.is_ahead_of(&own) { Gtids::default() } else { it }),
            own,
            follows,
        }
    }

    /// Leaves out the own transactions that a replica's check has passed over.
    pub(super) fn all(&self) -> Gtids {
        let is_new = |gtid: &Gtid| self.checked.as_ref().is_none_or(|it| it.ends_before(*gtid));
        self.replicated.merged(&self.own.iter().filter(is_new).collect())
    }

    /// Whether this copy has been attached since this promotion, as far as that can be known.
    pub(super) fn is_following(&self, primary: &Promotion) -> bool {
        // A new copy would soon differ again.
        let stays = primary.is_filtered() && self.follows.is_some();
        primary.gtids().is_none() || self.follows.as_ref() == Some(primary) || stays
    }

    /// The own transactions after these may be missing on the primary.
    pub(super) fn last_shared(&self, primary: &Promotion) -> Gtids {
        match (&self.checked, primary.gtids()) {
            (Some(checked), gtids) => {
                let is_own = |it: &Gtid| {
                    self.own.last_in(it.domain).is_some_and(|own| own.server == it.server)
                };
                checked.merged(&gtids.unwrap_or_default().iter().filter(is_own).collect())
            }
            (None, Some(gtids)) => gtids,
            (None, None) => self.own.clone(),
        }
    }

    /// Writes that the primary never had, or that an operator has given up, do not make a replica's
    /// data newer than the primary's. `received` includes the relay log.
    pub(super) fn data_position(&self, received: &Gtids, primary: Option<&Promotion>) -> u64 {
        let all = self.all().merged(received).count();
        let Some((primary, gtids)) = primary.and_then(|it| Some((it, it.gtids()?))) else {
            return all;
        };
        let shared = all.min(gtids.count());
        if self.is_following(primary) { shared.max(received.count()) } else { shared }
    }

    /// Where a copy without writes of its own continues. The error says why replication would not
    /// make its data equal to the primary's.
    pub(super) fn resume(
        &self,
        primary: &Promotion,
        configured: Option<Configured>,
        primary_logs_all: bool,
    ) -> Result<Resume, String> {
        let Some(gtids) = primary.gtids() else {
            return match configured {
                Some(Configured::ByFile) => Ok(Resume::AsConfigured),
                None if self.all().is_empty() && self.follows.as_ref() != Some(primary) => {
                    Err("it has none of the primary's transactions".to_owned())
                }
                _ => Ok(Resume::After(self.all())),
            };
        };

        // A former primary's own transactions count as far as its successor has them.
        let shared = gtids.iter().filter_map(|last| {
            let own = self.own.last_in(last.domain).filter(|own| own.server == last.server)?;
            Some(Gtid { sequence: own.sequence.min(last.sequence), ..own })
        });
        let position = self.replicated.merged(&shared.collect());

        // A replica may lack the note, for example if an operator has made this copy.
        if self.is_following(primary) || (configured.is_some() && self.follows.is_none()) {
            // A position by file says nothing about the GTIDs before the promotion.
            let is_complete = configured != Some(Configured::ByFile);
            return Ok(Resume::After(if is_complete { position } else { position.merged(&gtids) }));
        }
        if primary.field(1) == Some(LOG_RESET) {
            return Err("the primary's binary log was reset, or lacks some of its data".to_owned());
        }

        // The primary's log has what came before its promotion only if it wrote or logged that.
        let catches_up = self.follows.as_ref().is_some_and(|earlier| {
            let is_previous = earlier.field(4).is_some_and(|time| Some(time) == primary.field(5));
            is_previous && (primary_logs_all || earlier.host() == primary.host())
        });
        let is_behind = gtids.is_ahead_of(&position) && !position.is_ahead_of(&gtids);
        match position == gtids || (catches_up && is_behind) {
            true => Ok(Resume::After(position)),
            false => Err(format!(
                "its data end at GTID '{position}', but the primary's log continues from '{gtids}'"
            )),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn promotion(text: &str) -> Promotion {
        Promotion(text.to_owned())
    }

    /// A copy on alpha, whose server has the id 1.
    fn copy(own: &str, replicated: &str, follows: Option<&str>) -> History {
        let (own, replicated) = (Gtids::parse(own), Gtids::parse(replicated));
        History { own, replicated, checked: None, follows: follows.map(promotion) }
    }

    #[test]
    fn i8_a_copy_continues_only_where_the_primarys_log_leads_to_its_data() {
        let text = "beta|log.2|4|0-1-200|17|11";
        let (previous, older) = (Some("alpha|log.1|4||11|5"), Some("alpha|log.1|4||5|"));
        for (own, replicated, follows, logs_all, expected) in [
            ("0-1-200", "0-2-150", None, false, Some("0-1-200")),
            // The caller has found that the last three change no data.
            ("0-1-203", "", previous, false, Some("0-1-200")),
            ("0-1-203", "0-2-202", Some(text), false, Some("0-2-202")),
            ("0-1-100", "", previous, true, Some("0-1-100")),
            ("0-1-100", "", previous, false, None),
            ("0-1-100", "", older, true, None),
            ("0-1-100", "0-3-200", previous, true, None),
            ("0-1-200", "5-3-1", previous, true, None),
            ("", "", None, true, None),
        ] {
            let resume = copy(own, replicated, follows).resume(&promotion(text), None, logs_all);
            let expected = expected.map(|it| Resume::After(Gtids::parse(it)));
            assert_eq!(resume.ok(), expected, "{own} {replicated} {follows:?}");
        }
    }

    #[test]
    fn a_running_pair_keeps_its_position_and_an_unrelated_copy_has_none() {
        let (primary, empty) = (Promotion::unknown("beta"), copy("", "", None));
        assert_eq!(
            empty.resume(&primary, Some(Configured::ByFile), false),
            Ok(Resume::AsConfigured)
        );
        assert!(empty.resume(&primary, None, false).is_err());

        let of_idle_primary = copy("", "", Some(&primary.0));
        let resume = of_idle_primary.resume(&primary, None, false);
        assert_eq!(resume, Ok(Resume::After(Gtids::default())));
    }

    #[test]
    fn i8_own_writes_are_looked_for_below_the_primarys_number_too() {
        let checked = Some(Gtids::parse("0-1-50"));
        let history = History { checked, ..copy("0-1-60", "0-2-50", None) };
        for (gtids, shared) in [("0-2-70", "0-1-50"), ("0-1-55", "0-1-55")] {
            let primary = promotion(&format!("beta|log.1|4|{gtids}|17|"));
            assert_eq!(history.last_shared(&primary), Gtids::parse(shared));
        }
    }

    #[test]
    fn lost_commits_and_a_reset_log_do_not_raise_a_copys_data_position() {
        let (former, none) = (copy("0-1-210", "", None), Gtids::default());
        assert_eq!(former.data_position(&none, Some(&promotion("beta|log.1|4|0-1-200|17"))), 200);
        assert_eq!(former.data_position(&none, Some(&Promotion::without_log("beta", 17))), 0);
        assert_eq!(former.data_position(&none, None), 210);
    }
}
