//! Compares the transactions of a MariaDB copy with those that the primary had at its promotion.
//!
//! The agent replicates by log position, which skips or keeps any difference without an error. The
//! server tracks global transaction ids (GTIDs) all the same, and they are part of its data.

use crm_collections::SortedMap;
use std::fmt;
use std::path::{Path, PathBuf};
use std::time::{SystemTime, UNIX_EPOCH};

use super::mysql::{REPAIR, apply_relay_log, datadir, query};
use crate::contract::deadline::Deadline;
use crate::shared::state_files;

/// Stands in `ID_REPL_INFO` for the file of a promotion whose log no longer exists.
const LOG_RESET: &str = "log-reset";
/// The cluster passes on only 512 bytes of `ID_REPL_INFO`.
const GTIDS_MAX: usize = 300;

/// The sequence number and the server of the last transaction in each replication domain.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Gtids(SortedMap<u64, (u64, u64)>);

impl Gtids {
    /// Reads `DOMAIN-SERVER-SEQUENCE,...`, or only the entries of one server.
    fn parse(list: &str, only: Option<u64>) -> Gtids {
        let mut all = Gtids::default();
        for gtid in list.split(',') {
            let parts: Vec<u64> = gtid.trim().split('-').flat_map(str::parse).collect();
            if let [domain, server, sequence] = parts[..]
                && only.is_none_or(|only| only == server)
            {
                let last = all.0.entry(domain).or_default();
                *last = (sequence, server).max(*last);
            }
        }
        all
    }

    fn merged(&self, other: &Gtids) -> Gtids {
        Gtids::parse(&format!("{self},{other}"), None)
    }

    fn is_ahead_of(&self, other: &Gtids) -> bool {
        let sequence_of_other = |domain| other.0.get(domain).map_or(0, |last| last.0);
        self.0.iter().any(|(domain, last)| last.0 > sequence_of_other(domain))
    }

    fn count(&self) -> u64 {
        self.0.values().fold(0, |sum, last| sum.saturating_add(last.0))
    }
}

impl fmt::Display for Gtids {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let all = self.0.iter().map(|(domain, last)| format!("{domain}-{}-{}", last.1, last.0));
        out.write_str(&all.collect::<Vec<_>>().join(","))
    }
}

/// The transactions of this server.
pub(super) struct History {
    /// Those that it has applied as a replica.
    applied: Gtids,
    /// Those that were committed here first.
    own: Gtids,
    all: Gtids,
    is_read_only: bool,
}

impl History {
    /// `None` for MySQL, which has other GTIDs.
    pub(super) fn read(deadline: Deadline) -> Result<Option<History>, String> {
        let statement = "SHOW GLOBAL VARIABLES WHERE Variable_name IN \
            ('version', 'server_id', 'read_only', 'gtid_binlog_state', 'gtid_slave_pos')";
        let fields = query(statement, deadline)?;
        let logged = fields.text("gtid_binlog_state");
        let applied = Gtids::parse(fields.text("gtid_slave_pos"), None);
        Ok(fields.text("version").contains("MariaDB").then(|| History {
            own: Gtids::parse(logged, fields.number("server_id")),
            all: Gtids::parse(logged, None).merged(&applied),
            is_read_only: fields.text("read_only") != "OFF",
            applied,
        }))
    }

    /// What a server that is about to be promoted appends to its `ID_REPL_INFO`. The time tells
    /// two promotions of the same backup apart.
    pub(super) fn promotion_fields(&self) -> Option<String> {
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs();
        let gtids = self.all.to_string();
        (self.is_read_only && gtids.len() <= GTIDS_MAX).then(|| format!("|{gtids}|{now}"))
    }

    /// Writes that the primary never had, or that an operator has given up, do not make a replica's
    /// data newer than the primary's.
    pub(super) fn data_position(&self, primary: Option<&Promotion<'_>>) -> u64 {
        let Some((primary, gtids)) = primary.and_then(|it| Some((it, it.gtids.as_ref()?))) else {
            return self.all.count();
        };
        let shared = self.all.count().min(gtids.count());
        if primary.is_followed() { shared.max(self.applied.count()) } else { shared }
    }

    pub(super) fn expect_no_own_writes(&self, primary: &Promotion<'_>) -> Result<(), String> {
        match &primary.gtids {
            Some(gtids) if self.own.is_ahead_of(gtids) => Err(format!(
                "it has transactions that the primary lacks, up to GTID {}, so {REPAIR}",
                self.own
            )),
            _ => Ok(()),
        }
    }

    /// Fails unless it can begin at the log position of the promotion.
    fn expect_same_data(&self, primary: &Promotion<'_>) -> Result<(), String> {
        match &primary.gtids {
            Some(gtids) if self.all != *gtids => Err(format!(
                "its data end at GTID '{}', but the primary's log continues from '{gtids}', \
                 so {REPAIR}",
                self.all
            )),
            _ => Ok(()),
        }
    }
}

/// The primary's `ID_REPL_INFO`: `HOST|FILE|POSITION`, which the agent reads, and `|GTIDS|TIME`.
pub(super) struct Promotion<'a> {
    text: &'a str,
    /// Unknown if the primary already ran at `crm service init`, or an earlier release promoted it.
    gtids: Option<Gtids>,
}

impl<'a> Promotion<'a> {
    pub(super) fn parse(text: &'a str) -> Promotion<'a> {
        Promotion { text, gtids: text.split('|').nth(3).map(|it| Gtids::parse(it, None)) }
    }

    /// The text that replaces this one after a reset of the primary's log. No copy has followed it,
    /// and none can begin there.
    pub(super) fn after_reset(&self, reset: u32) -> String {
        format!("{}|{LOG_RESET}|4||{reset}", self.host())
    }

    fn host(&self) -> &str {
        self.text.split('|').next().unwrap_or_default()
    }

    fn is_reset(&self) -> bool {
        self.text.split('|').nth(1) == Some(LOG_RESET)
    }

    /// Whether this copy has been attached since this promotion, as far as that can be known.
    pub(super) fn is_followed(&self) -> bool {
        self.gtids.is_none() || followed().as_deref() == Some(self.text)
    }

    pub(super) fn note_followed(&self) -> Result<(), String> {
        let file = followed_file();
        state_files::store(&file, self.text)
            .map_err(|error| format!("cannot write {}: {error}", file.display()))
    }
}

/// Names the promotion that this copy follows. A backup of the data includes it.
pub(super) fn followed_file() -> PathBuf {
    Path::new(&datadir()).join("crm-primary")
}

pub(super) fn followed() -> Option<String> {
    state_files::load(&followed_file()).ok().flatten().filter(|it| !it.is_empty())
}

/// Where a replica continues.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Resume {
    AtOwnPosition,
    AtPromotion,
}

/// Prepares a running server to follow the primary. Fails, and leaves its data as they are, if
/// replication would not make them equal to the primary's.
pub(super) fn prepare_replica(
    primary: &Promotion<'_>,
    deadline: Deadline,
) -> Result<Resume, String> {
    let status = query("SHOW SLAVE STATUS", deadline)?;
    // A position from before the promotion may point into a log that a restore has replaced.
    let has_position = primary.host() == status.text("Master_Host")
        && !status.text("Master_Log_File").is_empty()
        && (primary.is_followed() || followed().is_none());
    if !has_position && primary.is_reset() {
        query("STOP SLAVE", deadline)?;
        return Err(format!("the primary's binary log was reset, so {REPAIR}"));
    }
    if !has_position && status.text("Slave_SQL_Running") == "Yes" {
        query("STOP SLAVE IO_THREAD", deadline)?;
        apply_relay_log(deadline)?;
    }

    let history = History::read(deadline)?;
    history.iter().try_for_each(|it| it.expect_no_own_writes(primary))?;
    if !has_position {
        history.iter().try_for_each(|it| it.expect_same_data(primary))?;
        return query("STOP SLAVE; RESET SLAVE ALL", deadline).map(|_| Resume::AtPromotion);
    }

    // A dump names only the GTIDs in the primary's own log, which lacks those that it replicated.
    if let Some((history, gtids)) = history.zip(primary.gtids.as_ref())
        && gtids.is_ahead_of(&history.all)
        && status.text("Using_Gtid") == "No"
    {
        query("STOP SLAVE", deadline)?;
        let applied = History::read(deadline)?.unwrap_or(history).applied.merged(gtids);
        query(&format!("SET GLOBAL gtid_slave_pos = '{applied}'"), deadline)?;
    }
    Ok(Resume::AtOwnPosition)
}

/// A replica that was started without being attached has not applied its relay log.
pub(super) fn start_applier(deadline: Deadline) {
    // This fails on a server that is no replica. Any other fault shows in the promotion.
    let _ = query("START SLAVE SQL_THREAD", deadline);
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The server with the id 1.
    fn history(logged: &str, applied: &str) -> History {
        let applied = Gtids::parse(applied, None);
        let all = Gtids::parse(logged, None).merged(&applied);
        History { own: Gtids::parse(logged, Some(1)), all, applied, is_read_only: true }
    }

    #[test]
    fn i8_only_a_copy_with_the_data_of_the_promotion_may_begin_there() {
        let primary = Promotion::parse("beta|binlog.000002|4|0-1-200|17");
        for (logged, applied, has_own_writes, is_same) in [
            ("0-1-200", "", false, true),
            ("0-2-7,0-1-200", "0-2-150", false, true),
            ("0-1-210", "", true, false),
            ("0-1-200,5-1-1", "", true, false),
            ("0-1-100", "", false, false),
            ("0-1-100", "0-3-200", false, false),
            ("", "", false, false),
        ] {
            let copy = history(logged, applied);
            assert_eq!(copy.expect_no_own_writes(&primary).is_err(), has_own_writes, "{logged}");
            assert_eq!(copy.expect_same_data(&primary).is_ok(), is_same, "{logged}");
        }
    }

    #[test]
    fn a_promotion_by_an_earlier_release_refuses_no_copy() {
        let (primary, copy) = (Promotion::parse("beta|binlog.000002|4"), history("0-1-210", ""));
        assert_eq!(
            copy.expect_no_own_writes(&primary).and(copy.expect_same_data(&primary)),
            Ok(())
        );
    }

    #[test]
    fn the_lost_commits_of_a_former_primary_do_not_raise_its_data_position() {
        let copy = history("0-1-210", "");
        assert_eq!(copy.data_position(Some(&Promotion::parse("beta|log.1|4|0-1-200|17"))), 200);
        assert_eq!(copy.data_position(None), 210);
    }

    #[test]
    fn a_copy_from_before_a_reset_of_the_log_is_not_newer_than_the_primary() {
        let text = Promotion::parse("beta|position-unknown|4").after_reset(17);
        let primary = Promotion::parse(&text);
        assert!(primary.is_reset() && !primary.is_followed() && primary.host() == "beta");
        assert_eq!(history("", "0-2-200").data_position(Some(&primary)), 0);
    }
}
