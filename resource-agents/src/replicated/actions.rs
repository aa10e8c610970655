//! The actions of a managed service, in the steps that every [`Database`] takes.

use std::time::Duration;

use nix::sys::signal::Signal;

use super::markers::{ROLE, START_FAILURE, UNANSWERED, UNCONNECTED, UNPROMOTED};
use super::{Database, QueryError, status};
use crate::contract::{Action, Call, Failure, Outcome};
use crate::shared::syscall;
use crate::supervised::stop::signal;

pub(crate) const PRIMARY: &str = "primary";
pub(super) const STANDBY: &str = "standby";
/// The last chance of a server that has not answered its status checks.
const LAST_CHANCE: Duration = Duration::from_secs(1);

pub(crate) fn run(call: &Call, database: &impl Database) -> Outcome {
    if call.action != Action::Stop && !call.context.roles.urgent {
        // A new copy, or the search of a large log, must not starve a fence agent.
        syscall::ordinary_priority();
    }
    match call.action {
        Action::MetaData => Ok(()),
        Action::Start => start(call, database),
        Action::Status => status::status(call, database),
        Action::Stop => stop(call, database),
        Action::Validate => database.validate(),
    }
}

/// A stopped server is only launched. The next status check reports its data position, for which
/// the primary may be waiting, and asks for another start, which attaches it.
fn start(call: &Call, database: &impl Database) -> Outcome {
    let primary = call.context.other_primary();
    if database.process()?.is_none() {
        primary.map_or(Ok(()), |primary| database.renew_data(primary))?;
        // A new copy may have started the server, and used up this call's time.
        return if database.process()?.is_some() { Ok(()) } else { launch(call, database) };
    }

    database.launch()?;
    primary.map_or(Ok(()), |primary| database.follow(primary))
}

/// Starts a stopped server, and makes sure that the agent can manage it.
pub(crate) fn launch(call: &Call, database: &impl Database) -> Outcome {
    UNANSWERED.clear(call);
    ROLE.set(call, STANDBY)?;
    UNCONNECTED.set(call, "")?;

    let launched = database.launch().and_then(|()| match database.ping(call.context.deadline) {
        Ok(()) => Ok(()),
        Err(error) => database.shut_down().and(Err(error.into())),
    });
    START_FAILURE.clear(call);
    launched.map_err(|failure| {
        // The status shows only a message's first clause, and the server's own words come later.
        let reason = failure.reason.replacen("; ", ", ", 1);
        let _ = START_FAILURE.set(call, &reason);
        Failure { reason, ..failure }
    })
}

pub(crate) fn promote(call: &Call, database: &impl Database) -> Outcome {
    UNPROMOTED.set(call, "")?;
    database.promote()?;
    UNPROMOTED.clear(call);
    ROLE.set(call, PRIMARY)
}

pub(crate) fn stop(call: &Call, database: &impl Database) -> Outcome {
    // A server that has failed by its silence has had its time, and would not shut down either.
    let last_chance = || database.ping(call.context.deadline.at_most(LAST_CHANCE));
    if !call.context.is_planned_stop
        && UNANSWERED.exists(call)
        && matches!(last_chance(), Err(QueryError::Silent(_)))
    {
        kill(call, database, "it does not answer")?;
    }
    database.shut_down().inspect(|()| UNANSWERED.clear(call))
}

pub(crate) fn kill(call: &Call, database: &impl Database, why: &str) -> Outcome {
    if let Some(pid) = database.process()? {
        call.channel.progress(format!("{why}, so it is killed"));
        signal(&[pid], Signal::SIGKILL);
    }
    Ok(())
}
