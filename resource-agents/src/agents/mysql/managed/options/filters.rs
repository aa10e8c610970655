//! Finds the options that keep writes from a replica, or make it pass over errors. The positions of
//! the two servers stay equal all the same, so nothing else would show the difference.

use super::server_options::ServerOptions;
use crate::agents::mysql::managed::Server;
use crate::agents::mysql::managed::server_state::ServerState;
use crate::contract::deadline::Deadline;
use crate::replicated::Database;
use crate::replicated::markers::Marker;

/// Each with its column in `SHOW MASTER STATUS`.
const OF_THE_LOG: [(&str, &str); 2] =
    [("binlog_do_db", "Binlog_Do_DB"), ("binlog_ignore_db", "Binlog_Ignore_DB")];
/// Each with the values that do no harm, besides an empty one. The last three are set with
/// `CHANGE MASTER`.
const OF_A_REPLICA: [(&str, &[&str]); 15] = [
    ("replicate_do_db", &[]),
    ("replicate_ignore_db", &[]),
    ("replicate_do_table", &[]),
    ("replicate_ignore_table", &[]),
    ("replicate_wild_do_table", &[]),
    ("replicate_wild_ignore_table", &[]),
    ("replicate_rewrite_db", &[]),
    ("replicate_events_marked_for_skip", &["REPLICATE", "0"]),
    ("slave_skip_errors", &["OFF", "0"]),
    ("slave_exec_mode", &["STRICT", "0"]),
    ("slave_type_conversions", &["ALL_NON_LOSSY"]),
    ("slave_run_triggers_for_rbr", &["NO", "0"]),
    ("Replicate_Ignore_Server_Ids", &[]),
    ("Replicate_Do_Domain_Ids", &[]),
    ("Replicate_Ignore_Domain_Ids", &[]),
];
/// A server's process, and the filter of its log, which only a restart can change.
const LOG_FILTER: Marker = Marker("log-filter");

pub(crate) fn fault(option: &str) -> String {
    format!("`{option}` makes a replica differ, so remove that option and restart the server")
}

pub(crate) fn in_options(options: &ServerOptions) -> Option<&'static str> {
    let value = |name: &str| options.value(name).unwrap_or_default();
    let of_log = OF_THE_LOG.into_iter().map(|(name, _)| name).find(|it| !value(it).is_empty());
    of_log.or_else(|| first_harmful(value))
}

/// The option with which a running server leaves out some of what it receives.
pub(crate) fn of_replica(state: &ServerState) -> Option<&'static str> {
    first_harmful(|name| state.0.text(name))
}

fn first_harmful<'a>(value: impl Fn(&str) -> &'a str) -> Option<&'static str> {
    let is_harmful = |(name, harmless): &(&str, &[&str])| {
        let value = value(name);
        !value.is_empty() && !harmless.iter().any(|it| value.eq_ignore_ascii_case(it))
    };
    OF_A_REPLICA.into_iter().find(is_harmful).map(|(name, _)| name)
}

/// What a running server writes to its binary log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Logged {
    Everything,
    FilteredBy(&'static str),
    Unknown,
}

impl Logged {
    pub(crate) fn ask(server: &Server<'_>, state: &ServerState, deadline: Deadline) -> Logged {
        let pid = format!("{} ", server.process().ok().flatten().unwrap_or_default());
        let known = LOG_FILTER.get(server.call).and_then(|it| Some(it.strip_prefix(&pid)?.into()));
        let found: Option<String> = known.or_else(|| {
            // The query would wait for as long as those commits do.
            if state.0.number("Rpl_semi_sync_master_wait_sessions") > Some(0) {
                return None;
            }
            let row = server.query("SHOW MASTER STATUS", deadline).ok()?;
            let filter = OF_THE_LOG.into_iter().find(|(_, column)| !row.text(column).is_empty());
            let name = filter.map_or("none", |(name, _)| name);
            let _ = LOG_FILTER.set(server.call, &format!("{pid}{name}"));
            Some(name.to_owned())
        });

        let Some(found) = found else { return Logged::Unknown };
        let filter = OF_THE_LOG.into_iter().find(|(name, _)| *name == found);
        filter.map_or(Logged::Everything, |(name, _)| Logged::FilteredBy(name))
    }

    pub(crate) fn filter(self) -> Option<&'static str> {
        if let Logged::FilteredBy(name) = self { Some(name) } else { None }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_options_that_leave_something_out_are_refused() {
        for (words, refused) in [
            ("--log-bin --slave-skip-errors=off --slave_exec_mode=STRICT --replicate-do-db=", None),
            ("--replicate-annotate-row-events --slave-type-conversions=ALL_NON_LOSSY", None),
            ("--binlog-do-db=shop", Some("binlog_do_db")),
            ("--loose-replicate-wild-ignore-table=blog.%", Some("replicate_wild_ignore_table")),
            ("--slave-skip-errors=1062", Some("slave_skip_errors")),
            ("--slave-exec-mode=idempotent", Some("slave_exec_mode")),
        ] {
            assert_eq!(in_options(&ServerOptions::parse(words.split(' '))), refused, "{words}");
        }
    }
}
