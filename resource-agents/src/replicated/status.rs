//! The `status` action: turns a server's state into the attributes of the contract.

use super::actions::{PRIMARY, STANDBY};
use super::markers::{ROLE, START_FAILURE, UNANSWERED, UNCONNECTED, UNPROMOTED};
use super::position::Position;
use super::{Database, Files, QueryError, Replication, SYSTEM, State};
use crate::contract::deadline::PROBE_TIMEOUT;
use crate::contract::{Call, Failure, Outcome, Watch};
use crate::supervised::output;

pub(super) fn status(call: &Call, database: &impl Database) -> Outcome {
    let channel = &call.channel;
    channel.attribute("system", SYSTEM);
    channel.attribute("score", 1);
    // This makes `crm service init` refuse. A service that is set up keeps running.
    if call.context.roles.primary.is_none()
        && let Err(failure) = database.validate()
    {
        channel.attribute("unfit", failure);
    }

    let files = database.report_files();
    let Some(pid) = database.process()? else {
        report_stopped(call, database, files);
        return Err(Failure::not_running("the server is stopped"));
    };
    channel.watch(Watch::Process(pid));
    output::truncate_if_long(&call.context);

    // The check after an unanswered one gets the whole timeout, so the first one has to be short.
    let context = &call.context;
    let deadline =
        if context.was_slow { context.deadline } else { context.deadline.at_most(PROBE_TIMEOUT) };
    let state = database.check(deadline);
    match state {
        Err(QueryError::Silent(_)) => drop(UNANSWERED.set(call, "")),
        _ => UNANSWERED.clear(call),
    }
    match (state, ROLE.get(call)) {
        (Ok(state), _) => report_running(call, state),
        // Its clients may well be served, and a successor would meet the same limit.
        (Err(QueryError::Refused(why)), Some(role)) => {
            channel.attribute("data", &role);
            report_fault(call, &why, role == STANDBY);
        }
        (Err(QueryError::Refused(why)), None) => return Err(QueryError::Silent(why).into()),
        (Err(error), _) => return Err(error.into()),
    }
    channel.attribute("settings", "checked");
    Ok(())
}

fn report_stopped(call: &Call, database: &impl Database, files: Files) {
    let is_named = call.context.is_primary();
    let data = match files {
        Files::Missing => "empty",
        Files::Incomplete => "rewinding",
        // After a failed promotion, this lets the role return to the previous primary.
        Files::Usable if is_named && UNPROMOTED.exists(call) => STANDBY,
        Files::Usable => PRIMARY,
    };
    call.channel.attribute("data", data);

    if let Some(why) = START_FAILURE.get(call) {
        call.channel.attribute("unfit", "its server does not start");
        call.channel.attribute("degraded", format!("the server does not start: {why}"));
    }
    if is_named && ROLE.get(call).as_deref() == Some(PRIMARY) {
        database.report_final_position();
    }
}

fn report_running(call: &Call, state: State) {
    let channel = &call.channel;
    let is_primary = matches!(state, State::Primary { .. });
    channel.attribute("data", if is_primary { PRIMARY } else { STANDBY });
    // A primary that was made read-only by hand still has writes that its successor needs.
    if is_primary || !(call.context.is_primary() && ROLE.exists(call)) {
        let _ = ROLE.set(call, if is_primary { PRIMARY } else { STANDBY });
    }
    START_FAILURE.clear(call);

    match state {
        State::Primary { position, fault } => {
            position.into_iter().for_each(|it| channel.attribute("position", it));
            fault.into_iter().for_each(|why| report_fault(call, &why, false));
        }
        State::Detached if call.context.other_primary().is_none() => {}
        State::Detached => {
            channel.attribute("unfit", "it has not been attached to the primary yet");
            channel.attribute("needs_restart", "yes");
        }
        State::Faulty { fault, is_repairable } => {
            report_fault(call, &fault, true);
            if is_repairable {
                channel.attribute("needs_restart", "yes");
            }
        }
        State::Replica(replication) => report_replica(call, &replication),
    }
}

fn report_replica(call: &Call, replication: &Replication) {
    let Replication { streams, position, history, is_caught_up, is_excluded } = *replication;
    let channel = &call.channel;
    channel.attribute("streams", if streams { "yes" } else { "no" });
    channel.attribute("position", position);
    history.into_iter().for_each(|it| channel.attribute("fork", Position(it)));
    // Of several replicas, the one that has received most is promoted.
    channel.attribute("score", if is_excluded { 0 } else { position.0.max(1) });

    if streams {
        UNCONNECTED.clear(call);
    }
    if UNCONNECTED.exists(call) {
        // Its data may have been replaced while it was stopped.
        channel.attribute("unfit", "it has not reached the primary since its start");
    } else if !is_caught_up {
        channel.attribute("unfit", "it has not caught up with the primary since it was attached");
    }
}

fn report_fault(call: &Call, why: &str, is_replica: bool) {
    call.channel.attribute("degraded", why);
    if is_replica {
        call.channel.attribute("unfit", "its server has a fault, which `crm status` shows");
    }
}
