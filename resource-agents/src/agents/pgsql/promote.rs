//! Promotion of a standby. A promotion cannot be taken back, so the agent checks all that it can before.

use nix::sys::signal::Signal;

use super::data::side_directory::SideDirectory;
use super::queries::client::{Answer, Connection};
use super::queries::server_state::{QUERY, ServerState};
use super::queries::session::{self, Session};
use super::replication::{restore_command, slots, standby_limits, sync};
use super::{Instance, archive};
use crate::contract::deadline::Pause;
use crate::contract::{Call, Failure, Outcome, Watch};
use crate::shared::procfs::Stat;
use crate::supervised::stop;

pub(super) fn promote(call: &Call, instance: &Instance) -> Outcome {
    let connection = Connection::default();
    let session = Session::open(call, instance)?.over(&connection);
    let answer = session.ask(&[QUERY])?;
    let before = ServerState::parse(&answer).ok_or_else(|| {
        Failure::generic(format!("expected the server to report its role, found {answer:?}"))
    })?;
    if before.standby {
        may_be_promoted(&session)?;
    }
    let begins_to_wait = !call.context.roles.sync.is_empty() && !sync::has_names(&session)?;
    sync::name_standbys(&session)?;
    let restores = restore_command::Promotion::begin(instance, session.pid);
    if before.standby {
        archive::requeue(call, instance, &before);
        session.ask(&["SELECT pg_promote(false) WHERE pg_is_in_recovery()"])?;
        await_promotion(&session, restores)?;
    }
    if begins_to_wait {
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

/// Waits until the recovery has ended, and removes whatever holds it up.
fn await_promotion(session: &Session<'_>, mut restores: restore_command::Promotion<'_>) -> Outcome {
    let mut pause = Pause::new();
    loop {
        let rows = match session.answer(&[END_READERS, SLEEPER, "SELECT pg_is_in_recovery()"]) {
            // The server is up, and continues the promotion whether or not it answers us.
            Answer::Refuses(_) | Answer::Rejected(_) => String::new(),
            answer => session::rows(answer)?,
        };
        if rows.lines().last() == Some("f") {
            return Ok(());
        }
        let sleeper = rows.lines().find_map(|row| Stat::of(row.parse().ok()?));
        if let Some(sleeper) = sleeper.filter(|stat| stat.parent == session.pid) {
            stop::signal(&[sleeper.pid], Signal::SIGHUP);
        }
        if restores.end_slow_call() {
            let text = "restore_command hangs, so the promotion continues without the archive";
            session.call.channel.progress(text);
        }
        if !pause.sleep(session.deadline) {
            return Err(Failure::generic(
                "the promotion was requested but has not finished in time; it cannot be taken \
                 back, so check the server's role",
            ));
        }
    }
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

/// The startup process, if it sleeps. A request that arrives just as it tries to reconnect does not keep it from sleeping for
/// `wal_retrieve_retry_interval` once more. SIGHUP wakes it.
const SLEEPER: &str = "SELECT pid FROM pg_stat_activity \
    WHERE backend_type = 'startup' AND wait_event = 'RecoveryRetrieveRetryInterval'";
