//! Promotes a replica once it has applied all that it has received.

use std::time::{Duration, Instant};

use super::binlog::log_reset::LogMark;
use super::history::{History, Promotion};
use super::launch::{DETACHED, RUNS_EVENTS};
use super::server_state::ServerState;
use super::stop::END_SESSIONS;
use super::{Server, divergence, events, lost_writes, semi_sync, write_guard};
use crate::contract::deadline::Pause;
use crate::contract::{Failure, Outcome};
use crate::replicated::markers::{Marker, ROLE};
use crate::replicated::{actions, unix_time};

/// The text of the last promotion here, until the cluster has recorded it.
const PUBLISHED: Marker = Marker("published");
/// How long a replica that has read its whole relay log may apply nothing before we conclude that
/// the log ends with an incomplete transaction.
const IDLE_APPLIER: Duration = Duration::from_secs(3);
/// How long a promotion waits for an applier that a reader's lock may hold up, such as a dump's.
const STALLED_APPLIER: Duration = Duration::from_secs(2);
const SLOW_PROMOTION: Duration = Duration::from_secs(1);

pub(super) fn promote(server: &Server<'_>) -> Outcome {
    let (call, deadline, side) = (server.call, server.call.context.deadline, server.side()?);
    let mut state = ServerState::read(server, deadline)?;
    state.log().iter().for_each(|log| log.remember(call));
    let is_new = call.context.roles.published.is_none();

    if state.source().is_some() && !state.is_writable() {
        state = apply_relay_log(server, state)?;
    }
    if is_new && !state.is_writable() && state.is_mariadb() {
        divergence::search_log(server, &side, &state, deadline);
        PUBLISHED.set(call, &describe(server, &state)?.0)?;
        LogMark::forget(&side);
        // A status check repeats this if it fails.
        let _ = state
            .log()
            .and_then(|log| LogMark::current(&side, &log, None))
            .map(|it| it.store(&side));
    }

    // No commit may come before the wait for the replica.
    let mut statements = Vec::from_iter(semi_sync::statement(server, &state));
    statements.push("SET GLOBAL read_only = OFF".to_owned());
    statements
        .extend(RUNS_EVENTS.exists(call).then(|| "SET GLOBAL event_scheduler = ON".to_owned()));
    let mut statements = statements.join("; ");
    if !state.is_writable() {
        events::restore(server);
        statements = write_guard::lifted(server, &statements);
    }
    server.query(&statements, deadline)?;

    divergence::forget(&side);
    ROLE.set(call, actions::PRIMARY)?;
    semi_sync::note_wait(call)?;
    DETACHED.clear(call);
    call.channel.report(|it| it.published = published(server).map(|text| text.0));
    Ok(())
}

/// The text that this primary has for its replicas.
pub(super) fn published(server: &Server<'_>) -> Option<Promotion> {
    let (call, context) = (server.call, &server.call.context);
    if let Some(recorded) = &context.roles.published {
        PUBLISHED.clear(call);
        return Some(Promotion(recorded.clone()));
    }
    let unknown = || context.roles.link_of(&context.node).ok().map(Promotion::unknown);
    PUBLISHED.get(call).map(Promotion).or_else(unknown)
}

fn describe(server: &Server<'_>, state: &ServerState) -> Result<Promotion, Failure> {
    let (context, side) = (&server.call.context, server.side()?);
    let (host, mut history) = (context.roles.link_of(&context.node)?, History::read(state, &side));
    if divergence::reason(&side).is_some() {
        return Ok(Promotion::without_log(host, unix_time().as_secs()));
    }
    if let Some(checked) = history.checked.as_ref().filter(|_| state.source().is_some()) {
        // An operator has chosen a replica with writes that no other copy can fetch.
        if lost_writes::exist(server, &side, &history, checked) {
            return Ok(Promotion::without_log(host, unix_time().as_secs()));
        }
        history.checked = Some(history.own.clone());
        history.follows.iter().try_for_each(|it| side.note_followed(it, Some(&history.own)))?;
    }
    Ok(Promotion::new(host, state, &history))
}

/// Returns the state after the SQL thread has applied everything, and has stopped.
pub(super) fn apply_relay_log(
    server: &Server<'_>,
    mut state: ServerState,
) -> Result<ServerState, Failure> {
    let (call, deadline) = (server.call, server.call.context.deadline);
    if state.has_backlog() && !state.runs("SQL") {
        state = ServerState::read_after(server, "START SLAVE SQL_THREAD", deadline)?;
    }

    let (mut pause, began) = (Pause::new(), Instant::now());
    let (mut last, mut is_reported) = ((None, Instant::now()), false);
    let mut advanced = (state.applied(), began);
    while state.has_backlog() {
        if advanced.0 != state.applied() {
            advanced = (state.applied(), Instant::now());
        } else if advanced.1.elapsed() >= STALLED_APPLIER && call.context.is_primary() {
            call.channel
                .progress("the replica closes its clients' sessions to apply its relay log");
            server.query(END_SESSIONS, deadline)?;
            advanced.1 = Instant::now();
        }

        // Without GTIDs, the position also counts the part of a transaction that was cut off.
        let is_idle = !state.uses_gtids() && is_applier_idle(&state);
        if !is_idle || last.0 != state.applied() {
            last = (state.applied(), Instant::now());
        } else if last.1.elapsed() >= IDLE_APPLIER {
            break;
        }

        if !state.runs("SQL") {
            let number = state.error("SQL").unwrap_or("0");
            return Err(Failure::generic(format!(
                "the replica cannot apply its relay log, with error {number}; see its log"
            )));
        }
        if began.elapsed() >= SLOW_PROMOTION && !std::mem::replace(&mut is_reported, true) {
            call.channel.progress("the replica applies its relay log");
        }
        if !pause.sleep(deadline) {
            return Err(Failure::generic(
                "the replica has not applied its relay log in time; raise `timeouts.start`",
            ));
        }
        state = ServerState::read_after(server, BUSY_WORKERS, deadline)?;
    }
    if !state.runs("SQL") {
        return Ok(state);
    }
    Ok(ServerState::read_after(server, "STOP SLAVE SQL_THREAD", deadline)?)
}

const BUSY_WORKERS: &str = "SELECT COUNT(*) AS busy FROM information_schema.PROCESSLIST \
    WHERE COMMAND = 'Slave_worker' AND STATE NOT LIKE 'Waiting for work%'";

fn is_applier_idle(state: &ServerState) -> bool {
    state.0.text("Slave_SQL_Running_State").contains("has read all relay log")
        && state.0.number("busy") == Some(0)
}
