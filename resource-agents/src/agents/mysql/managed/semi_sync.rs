//! `sync: on` and `required`: commits wait until the replica has them in its relay log.
//!
//! The server takes the acknowledgement of any replica, and by default gives up waiting after ten
//! seconds. So the wait counts only while it has no timeout, no second replica can acknowledge, and
//! no commit has gone ahead without an acknowledgement.
//!
//! Commits wait before other sessions can read them (`AFTER_SYNC`). One session waits for a whole
//! group of commits, so a `KILL` of that session releases them all.

use std::time::Duration;

use super::Server;
use super::binlog::position;
use super::queries::is_server_full;
use super::server_state::ServerState;
use crate::contract::{Call, Failure, Outcome};
use crate::replicated::QueryError;
use crate::replicated::markers::Marker;

/// Thirty years, in milliseconds. It also tells our setting from that of an administrator.
const TIMEOUT: u64 = 999_999_999_999;
/// The server's count of unacknowledged commits when the wait was last set up.
const UNACKNOWLEDGED: Marker = Marker("unacknowledged");
const UNACKNOWLEDGED_FIELD: &str = "Rpl_semi_sync_master_no_tx";
/// Exists while commits wait for the replica.
pub(super) const WAITS: Marker = Marker("waits");
/// The server's count of acknowledged commits, while a slow statement waits for the replica.
const ACKNOWLEDGED: Marker = Marker("acknowledged");
/// A shorter wait for an acknowledgement is normal.
const PATIENCE: Duration = Duration::from_millis(500);
/// How long a wait may have lasted before a check saw it. The rest is the statement's own work.
const UNSEEN_MAX: Duration = Duration::from_secs(5);
/// A longer wait for the log's lock means that commits already wait for the replica.
const LOCK_TIME: Duration = Duration::from_secs(1);

/// The action `sync`. It reports the position from which on every commit waits.
pub(super) fn sync(server: &Server<'_>) -> Outcome {
    let (call, deadline) = (server.call, server.call.context.deadline);
    let mut state = ServerState::read(server, deadline)?;
    if let Some(statement) = statement(server, &state) {
        state = ServerState::read_after(server, &statement, deadline)?;
    }
    note_wait(call)?;
    UNACKNOWLEDGED.set(call, state.0.text(UNACKNOWLEDGED_FIELD))?;

    // This also covers commits that are in the log, but not complete yet.
    let logged = server.query("SHOW MASTER STATUS", deadline.at_most(LOCK_TIME)).ok();
    let logged = logged.and_then(|it| position(it.text("File"), it.number("Position")?));
    let barrier = match logged {
        Some(logged) => Some(logged),
        // Commits that were released, and counted above, are complete by now.
        None => ServerState::read(server, deadline)?.written(),
    };
    let barrier =
        barrier.ok_or_else(|| Failure::generic("it writes no binary log; set `log_bin`"))?;
    call.channel.report(|it| it.position = Some(barrier));
    Ok(())
}

/// Makes commits wait as the cluster has ordered. `None` if they neither do nor should.
pub(super) fn statement(server: &Server<'_>, state: &ServerState) -> Option<String> {
    if server.call.context.roles.sync.is_empty() {
        return is_waiting(state)
            .then(|| "SET GLOBAL rpl_semi_sync_master_enabled = OFF".to_owned());
    }

    // A server that has fallen back to asynchronous commits waits again only once it is re-enabled.
    let has_fallen_back = !state.0.is_on("Rpl_semi_sync_master_status");
    let restart =
        if has_fallen_back { "SET GLOBAL rpl_semi_sync_master_enabled = OFF; " } else { "" };
    Some(format!(
        "{restart}SET GLOBAL sync_binlog = 1, GLOBAL innodb_flush_log_at_trx_commit = 1, \
         GLOBAL rpl_semi_sync_master_timeout = {TIMEOUT}, \
         GLOBAL rpl_semi_sync_master_wait_no_slave = ON, \
         GLOBAL rpl_semi_sync_master_wait_point = AFTER_SYNC, \
         GLOBAL rpl_semi_sync_master_enabled = ON"
    ))
}

/// Call it once the [`statement`] has been run.
pub(super) fn note_wait(call: &Call) -> Outcome {
    WAITS.clear(call);
    if call.context.roles.sync.is_empty() { Ok(()) } else { WAITS.set(call, "") }
}

/// Waiting commits of a privileged account can take even the connection that is reserved for the
/// agent. Only a restart can then end a wait that the cluster has given up. It would not help
/// against any other refusal.
pub(super) fn unless_stuck(call: &Call, error: QueryError) -> QueryError {
    let is_given_up = WAITS.exists(call) && call.context.roles.sync.is_empty();
    match error {
        QueryError::Refused(why) if is_given_up && is_server_full(&why) => {
            QueryError::Failed(format!("its commits still wait for a lost replica, because {why}"))
        }
        error => error,
    }
}

fn is_waiting(state: &ServerState) -> bool {
    state.0.is_on("Rpl_semi_sync_master_status")
        && state.0.number("rpl_semi_sync_master_timeout") == Some(TIMEOUT)
}

/// Reports for whom a primary's commits wait. `?` makes the cluster call `sync` again. Returns
/// whether every commit waits.
pub(super) fn report(call: &Call, state: &ServerState) -> bool {
    if !is_waiting(state) {
        return false;
    }
    report_hang(call, state);
    let has_other_replica = state.0.number("Rpl_semi_sync_master_clients") > Some(1);
    if has_other_replica {
        let warning = "several replicas acknowledge commits, so turn `rpl_semi_sync_slave_enabled` off on those outside the cluster";
        call.channel.report(|it| it.wrong_replica = Some(warning.to_owned()));
    }

    // `KILL QUERY` ends the wait of a group of commits, and their clients are told of success.
    let expected = UNACKNOWLEDGED.get(call).unwrap_or_else(|| "0".to_owned());
    let is_reliable = !has_other_replica
        && state.0.is_on("rpl_semi_sync_master_wait_no_slave")
        && state.0.text(UNACKNOWLEDGED_FIELD) == expected;
    let mut others =
        call.context.roles.links().map(|(node, _)| node).filter(|it| *it != call.context.node);
    let awaited = others.next().filter(|_| is_reliable).unwrap_or("?");
    call.channel.report(|it| it.awaits = Some(vec![awaited.to_owned()]));
    is_reliable
}

/// Reports the server as frozen while a commit waits, and the replica acknowledges none.
fn report_hang(call: &Call, state: &ServerState) {
    let statement = Duration::from_millis(state.0.number("unconfirmed_ms").unwrap_or(0));
    if statement < PATIENCE {
        return ACKNOWLEDGED.clear(call);
    }

    let seen = ACKNOWLEDGED.unchanged_for(call, state.0.text("Rpl_semi_sync_master_yes_tx"));
    if seen >= PATIENCE {
        let waited = statement.min(seen + UNSEEN_MAX);
        call.channel.attribute("frozen", "commits wait for the replica");
        call.channel.report(|it| it.frozen_ms = waited.as_millis().try_into().ok());
    }
    call.channel.attribute("recheck_ms", PATIENCE.as_millis());
}
