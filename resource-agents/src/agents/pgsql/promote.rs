//! Promotion of a standby. A promotion cannot be taken back, so the agent checks all that it can before.

use std::time::Duration;

use super::client::Answer;
use super::server_state::{QUERY, ServerState};
use super::session::{self, Session};
use super::side_directory::SideDirectory;
use super::{Instance, archive, restore_command, slots, standby_limits, sync};
use crate::contract::{Call, Failure, Outcome, Watch};

pub(super) fn promote(call: &Call, instance: &Instance) -> Outcome {
    let session = Session::open(call, instance)?;
    let answer = session.ask(&[QUERY])?;
    let before = ServerState::parse(&answer).ok_or_else(|| {
        Failure::generic(format!("expected the server to report its role, found {answer:?}"))
    })?;
    if before.standby {
        may_be_promoted(&session)?;
    }
    let changed = sync::name_standbys(&session)?;
    let mut restores = restore_command::Promotion::begin(instance, session.pid);
    if before.standby {
        archive::requeue(call, instance, &before);
        session.ask(&["SELECT pg_promote(false)"])?;
    }
    while before.standby && session.ask(&[END_READERS, "SELECT pg_is_in_recovery()"])? != "f" {
        if session.deadline.passed() {
            return Err(Failure::generic(
                "the promotion was requested but has not finished in time; it cannot be taken \
                 back, so check the server's role",
            ));
        }
        if restores.end_slow_call() {
            call.channel
                .progress("restore_command hangs, so the promotion continues without the archive");
        }
        std::thread::sleep(POLL_INTERVAL);
    }
    if changed && !call.context.roles.sync.is_empty() {
        sync::make_commits_wait(&session)?;
    }
    // The address may move here only after a test write has succeeded.
    let mut statements = slots::of_primary(instance, &call.context.node);
    statements.push(QUERY.to_owned());
    let rows = match session.write_then(&statements) {
        // A primary without its slots is better than none. `sync` tries again, and reports the fault.
        Answer::Rejected(_) => session.ask(&[QUERY])?,
        answer => session::rows(answer)?,
    };
    if let Some(facts) = rows.lines().last().and_then(ServerState::parse) {
        facts.report(&call.channel);
    }
    call.channel.watch(Watch::Process(session.pid));
    Ok(())
}

fn may_be_promoted(session: &Session<'_>) -> Outcome {
    if SideDirectory::of(session.instance).has_rewind_marker()? {
        return Err(Failure::generic(
            "the data were rewound and have not streamed since, so they may be inconsistent",
        ));
    }
    standby_limits::too_low_on_standby(session)?.map_or(Ok(()), |why| Err(Failure::generic(why)))
}

/// A promotion replays all that was received. While the replay waits for a reader, this ends every session that is in a
/// transaction. Idle sessions stay connected. It prints no row.
const END_READERS: &str = "\
SELECT 1 FROM pg_stat_activity WHERE CASE WHEN backend_type = 'client backend' AND pid <> pg_backend_pid() \
    AND state IS DISTINCT FROM 'idle' AND application_name <> 'crm-agent' \
    AND EXISTS (SELECT FROM pg_stat_activity WHERE backend_type = 'startup' \
      AND (wait_event_type IN ('Lock', 'BufferPin') OR wait_event LIKE 'RecoveryConflict%')) \
  THEN pg_terminate_backend(pid) IS NULL END";
const POLL_INTERVAL: Duration = Duration::from_millis(10);
