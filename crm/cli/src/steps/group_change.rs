//! Sends the command to start, stop, restart or move groups, waits for it and prints the result.

use super::confirm::confirm_if_in_use;
use super::group_progress::{is_stopped, runs, stopped_on_purpose};
use super::restart_progress::RestartProgress;
use super::wait::{Progress, limit, not_in_maintenance, wait, why};
use super::{everywhere, start_obstacle};
use crate::args::Waiting;
use crate::daemon_client::Session;
use crate::group_state::find_group;
use crate::output::{Failure, Output, done};
use crm_api::Exit;
use crm_core::data::command::Command;
use crm_core::data::packet::GroupPhase;
use crm_core::data::status::Status;
use crm_core::types::id::{GroupId, NodeId};

pub(crate) fn start(
    session: &mut Session,
    group: &GroupId,
    waiting: Waiting,
    output: &mut Output,
) -> Result<Exit, Failure> {
    not_in_maintenance(session, waiting, |id, _| id == group, |status| runs(status, group, None))?;
    let message = session.change(Command::Start { group: group.clone() })?;
    if waiting.no_wait {
        return done(output, &message);
    }
    let cluster = session.config()?.and_then(|text| crm_config::parse_for_core(&text).ok());
    wait(session, limit(waiting), &why(group), |status| {
        match cluster.as_ref().and_then(|cluster| start_obstacle::find(status, cluster, group)) {
            Some(why) => {
                Progress::Failed(format!("group {group} may run, but cannot start: {why}"))
            }
            None => runs(status, group, None),
        }
    })?;
    let status = session.status()?;
    let on = find_group(&status, group).and_then(|found| found.owner.clone());
    let on = on.map_or_else(String::new, |node| format!(" on {node}"));
    done(output, &format!("group {group} runs{on}"))
}

pub(crate) fn stop(
    session: &mut Session,
    group: &GroupId,
    waiting: Waiting,
    output: &mut Output,
) -> Result<Exit, Failure> {
    not_in_maintenance(session, waiting, |id, _| id == group, |status| is_stopped(status, group))?;
    confirm_if_in_use(find_group(&session.status()?, group), waiting)?;
    let message = session.change(Command::Stop { group: group.clone() })?;
    if waiting.no_wait {
        return done(output, &message);
    }
    let mut was_ordered = false;
    wait(session, limit(waiting), &why(group), |status| {
        let is_ordered = find_group(status, group).is_none_or(|found| found.stopped_by_operator);
        was_ordered |= is_ordered;
        match was_ordered && !is_ordered {
            true => Progress::Failed(format!("`crm start {group}` has called the stop off")),
            false => is_stopped(status, group),
        }
    })?;
    done(output, &format!("group {group} is stopped"))
}

/// Starts every group and service if `up`, and otherwise stops them.
pub(crate) fn all(
    session: &mut Session,
    up: bool,
    waiting: Waiting,
    output: &mut Output,
) -> Result<Exit, Failure> {
    // Only a start depends on which groups need each other.
    let config = if up { session.config()? } else { None };
    let cluster = config.and_then(|text| crm_config::parse_for_core(&text).ok());
    let every = |status: &Status| {
        let stopped =
            cluster.as_ref().map(|cluster| stopped_on_purpose(status, cluster)).unwrap_or_default();
        for group in &status.groups {
            let progress = if up {
                if group.stopped_by_operator || stopped.contains(&&group.id) {
                    continue;
                }
                runs(status, &group.id, None)
            } else {
                is_stopped(status, &group.id)
            };
            if !matches!(progress, Progress::Done) {
                return progress;
            }
        }
        everywhere::all(status, |service| match up {
            true if service.stopped_by_operator => Progress::Done,
            true => everywhere::runs(service, status),
            false => everywhere::is_stopped(service, None),
        })
    };
    not_in_maintenance(session, waiting, |_, _| true, every)?;
    if !up {
        confirm_if_in_use(&session.status()?.groups, waiting)?;
    }
    let command = if up { Command::StartCluster } else { Command::StopCluster };
    let message = session.change(command)?;
    if waiting.no_wait {
        return done(output, &message);
    }
    wait(session, limit(waiting), "`crm status` shows every group", every)?;
    done(output, if up { "the cluster runs" } else { "every group is stopped" })
}

pub(crate) fn restart(
    session: &mut Session,
    group: &GroupId,
    waiting: Waiting,
    output: &mut Output,
) -> Result<Exit, Failure> {
    let before = session.status()?;
    confirm_if_in_use(find_group(&before, group), waiting)?;
    let message = session.change(Command::Restart { group: group.clone() })?;
    if waiting.no_wait {
        return done(output, &message);
    }
    let mut restart = RestartProgress::new(group, &before, session.status()?.stamp);
    wait(session, limit(waiting), &why(group), |status| {
        restart.judge(status, runs(status, group, None))
    })?;
    done(output, &format!("group {group} was restarted"))
}

pub(crate) fn migrate(
    session: &mut Session,
    group: &GroupId,
    to: Option<NodeId>,
    waiting: Waiting,
    output: &mut Output,
) -> Result<Exit, Failure> {
    let before = session.status()?;
    let from = find_group(&before, group).and_then(|found| found.owner.clone());
    if to.is_none() || to != from {
        confirm_if_in_use(find_group(&before, group), waiting)?;
    }
    let message = session.change(Command::Migrate { group: group.clone(), to: to.clone() })?;
    // If a move is cancelled after its stop has begun, the group has yet to start somewhere.
    let is_leaving = find_group(&before, group).is_some_and(|found| found.ending);
    if waiting.no_wait || (to.is_some() && to == from && !is_leaving) {
        return done(output, &message);
    }
    let mut arrived = None;
    wait(session, limit(waiting), &why(group), |status| {
        let Some(found) = find_group(status, group) else { return runs(status, group, None) };
        let moved = found.owner != from || to.is_some() && found.owner == to;
        let is_elsewhere = if to.is_some() { found.owner != to } else { found.owner == from };
        // The pin ends when the group has arrived or the move has failed.
        if found.pinned_to.is_none()
            && is_elsewhere
            && found.phase == GroupPhase::Running
            && !found.ending
        {
            let failures: Vec<String> =
                found.failures.iter().map(|(node, text)| format!("on {node} {text}")).collect();
            let detail =
                if failures.is_empty() { found.reason.clone() } else { failures.join("; ") };
            let outcome = match found.owner.as_ref().filter(|_| moved) {
                Some(node) => format!("runs on {node} instead"),
                None => "did not move".to_owned(),
            };
            return Progress::Failed(format!("group {group} {outcome}: {detail}"));
        }
        arrived.clone_from(&found.owner);
        match runs(status, group, to.as_ref()) {
            Progress::Done if !moved => {
                Progress::Waiting(format!("group {group} has not moved yet"))
            }
            progress => progress,
        }
    })?;
    let arrived = arrived.map_or_else(String::new, |node| format!(" on {node}"));
    done(output, &format!("group {group} runs{arrived}"))
}
