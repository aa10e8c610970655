//! Stops the server, and tells from its binary log what the successor of a primary must have.

use std::path::Path;
use std::time::Duration;

use super::binlog::log_reset::LogMark;
use super::binlog::{FileHeader, Log, position};
use super::history::Promotion;
use super::launch::RUNS_EVENTS;
use super::{Server, events};
use crate::agents::mysql::stop;
use crate::contract::Outcome;
use crate::contract::deadline::Pause;
use crate::replicated::actions::{self, PRIMARY};
use crate::replicated::markers::ROLE;
use crate::replicated::{CATCH_UP, Database, QueryError};
use crm_metadata::replica::LogEnd;

/// The size of the event that ends a binary log at a shutdown. Replicas do not receive it.
const STOP_EVENT_BYTES: u64 = 23;
const QUERY_TIME: Duration = Duration::from_secs(3);

const READ_ONLY: &str = "SET lock_wait_timeout = 1; SET GLOBAL read_only = ON";
/// Counts the replicas that still have to get some of the log, and the commits that wait in vain.
const WAITING: &str = "SELECT \
    SUM(COMMAND LIKE 'Binlog Dump%' AND STATE NOT LIKE '%has sent all binlog%') AS sending, \
    SUM(STATE LIKE '%semi-sync ACK%' AND TIME_MS > 500) AS stuck \
    FROM information_schema.PROCESSLIST";
pub(super) const END_SESSIONS: &str = "DELIMITER $$\nBEGIN NOT ATOMIC \
    DECLARE CONTINUE HANDLER FOR SQLEXCEPTION BEGIN END; \
    FOR found IN (SELECT id FROM information_schema.PROCESSLIST WHERE id <> CONNECTION_ID() \
    AND command IN ('Query', 'Execute', 'Sleep')) DO KILL found.id; END FOR; END$$\nDELIMITER ;\n";

pub(super) fn shut_down(server: &Server<'_>) -> Outcome {
    let call = server.call;
    if ROLE.get(call).as_deref() == Some(PRIMARY) && server.process()?.is_some() {
        match close_to_writes(server) {
            // A shutdown would end their wait, and tell the clients of success.
            Ok(Commits::Stuck) => {
                actions::kill(call, server, "commits wait for a replica that is gone")?
            }
            // The successor's position is checked against the log in any case.
            Ok(Commits::Done) | Err(_) => {}
        }
    }
    stop::stop(call, &server.instance)
}

enum Commits {
    Done,
    Stuck,
}

fn close_to_writes(server: &Server<'_>) -> Result<Commits, QueryError> {
    let deadline = server.call.context.deadline;
    events::list(server, RUNS_EVENTS.exists(server.call), deadline);
    let query = |statements: &str| server.query(statements, deadline.at_most(QUERY_TIME));
    let mut waiting = query(&format!("{READ_ONLY}; {WAITING}")).or_else(|_| {
        // A long statement or a table lock is in the way.
        let waiting = query(WAITING)?;
        match waiting.number("stuck") > Some(0) {
            true => Ok(waiting),
            false => query(&format!("{END_SESSIONS}{READ_ONLY}; {WAITING}")),
        }
    })?;

    let (until, mut pause) =
        (deadline.at_most(CATCH_UP.min(deadline.remaining() / 2)), Pause::new());
    while waiting.number("sending") > Some(0) && pause.sleep(until) {
        waiting = query(WAITING)?;
    }
    Ok(if waiting.number("stuck") > Some(0) { Commits::Stuck } else { Commits::Done })
}

/// The log on disk includes the last writes of accounts that `read_only` does not stop, and is also
/// there if something else has shut the server down.
pub(super) fn report_final_position(server: &Server<'_>) {
    let (call, channel) = (server.call, &server.call.channel);
    let (Ok(side), Some(log)) = (server.side(), Log::remembered(call)) else { return };

    // The replicas' positions say nothing about a log that was reset since the last check.
    let mark = LogMark::current(&side, &log, LogMark::stored(&side));
    let published = call.context.roles.published.clone().map(Promotion);
    if let Some(text) = mark.zip(published).and_then(|(mark, it)| mark.republished(&it)) {
        return channel
            .report(|it| (it.republished, it.end) = (Some(text.0), Some(LogEnd::Unknown)));
    }

    let newest = side.work("read the binary log", || {
        let file = log.newest(&side.datadir)?;
        Ok((FileHeader::read(&file)?.is_closed, file.metadata()?.len(), file))
    });
    let end = |file: &Path, size| {
        position(&file.to_string_lossy(), size).map_or(LogEnd::Unknown, LogEnd::At)
    };
    channel.report(|it| match newest {
        Ok((true, size, file)) => {
            it.set_clean_end(end(&file, size.saturating_sub(STOP_EVENT_BYTES)))
        }
        Ok((false, size, file)) => it.end = Some(end(&file, size)),
        Err(_) => it.end = Some(LogEnd::Unknown),
    });
}
