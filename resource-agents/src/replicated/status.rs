//! The `status` action: turns a server's state into the attributes of the contract.

use super::actions::{PRIMARY, STANDBY};
use super::markers::{ROLE, START_FAILURE, UNANSWERED, UNCONNECTED, UNPROMOTED};
use super::{Database, Files, QueryError, Replication, SYSTEM, State};
use crate::contract::deadline::PROBE_TIMEOUT;
use crate::contract::{Call, Failure, Outcome, Watch};
use crate::supervised::output;
use crm_metadata::replica::{Checked, Data, Position, ReplicaReport};

pub(super) fn status(call: &Call, database: &impl Database) -> Outcome {
    let channel = &call.channel;
    channel.report(|it| (it.system, it.score) = (Some(SYSTEM.to_owned()), Some(1)));
    // This makes `crm service init` refuse. A service that is set up keeps running.
    if call.context.roles.primary.is_none()
        && let Err(failure) = database.validate()
    {
        channel.report(|it| it.unfit = Some(failure.to_string()));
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
        (Ok(state), _) => channel.report(|it| report_running(call, state, it)),
        // Its clients may well be served, and a successor would meet the same limit.
        (Err(QueryError::Refused(why)), Some(role)) => channel.report(|it| {
            it.data = Some(match role.as_str() {
                PRIMARY => Data::Primary,
                STANDBY => Data::Standby,
                _ => Data::Unknown,
            });
            report_fault(why, it);
        }),
        (Err(QueryError::Refused(why)), None) => return Err(QueryError::Silent(why).into()),
        (Err(error), _) => return Err(error.into()),
    }
    channel.report(|it| it.settings = Some(Checked));
    Ok(())
}

fn report_stopped(call: &Call, database: &impl Database, files: Files) {
    let is_named = call.context.is_primary();
    let data = match files {
        Files::Missing => Data::Empty,
        Files::Incomplete => Data::Rewinding,
        // After a failed promotion, this lets the role return to the previous primary.
        Files::Usable if is_named && UNPROMOTED.exists(call) => Data::Standby,
        Files::Usable => Data::Primary,
    };
    call.channel.report(|it| {
        it.data = Some(data);
        if let Some(why) = START_FAILURE.get(call) {
            it.unfit = Some("its server does not start".to_owned());
            it.degraded = Some(format!("the server does not start: {why}"));
        }
    });
    if is_named && ROLE.get(call).as_deref() == Some(PRIMARY) {
        database.report_final_position();
    }
}

fn report_running(call: &Call, state: State, report: &mut ReplicaReport) {
    let is_primary = matches!(state, State::Primary { .. });
    report.data = Some(if is_primary { Data::Primary } else { Data::Standby });
    // A primary that was made read-only by hand still has writes that its successor needs.
    if is_primary || !(call.context.is_primary() && ROLE.exists(call)) {
        let _ = ROLE.set(call, if is_primary { PRIMARY } else { STANDBY });
    }
    START_FAILURE.clear(call);

    match state {
        State::Primary { position, fault } => {
            (report.position, report.degraded) = (position, fault)
        }
        State::Detached if call.context.other_primary().is_none() => {}
        State::Detached => {
            report.unfit = Some("it has not been attached to the primary yet".to_owned());
            report.needs_restart = true;
        }
        State::Faulty { fault, is_repairable } => {
            report_fault(fault, report);
            report.needs_restart = is_repairable;
        }
        State::Replica(replication) => report_replica(call, &replication, report),
    }
}

fn report_replica(call: &Call, replication: &Replication, report: &mut ReplicaReport) {
    let Replication { streams, position, history, is_caught_up, is_excluded } = *replication;
    report.streams = Some(streams);
    (report.position, report.fork) = (Some(position), history.map(Position));
    // Of several replicas, the one that has received most is promoted.
    report.score = Some(if is_excluded { 0 } else { position.0.max(1) });

    if streams {
        UNCONNECTED.clear(call);
    }
    if UNCONNECTED.exists(call) {
        // Its data may have been replaced while it was stopped.
        report.unfit = Some("it has not reached the primary since its start".to_owned());
    } else if !is_caught_up {
        report.unfit = Some("it has not caught up with the primary since it was attached".into());
    }
}

fn report_fault(why: String, report: &mut ReplicaReport) {
    report.degraded = Some(why);
    if report.data == Some(Data::Standby) {
        report.unfit = Some("its server has a fault, which `crm status` shows".to_owned());
    }
}
