//! `crm start`, `stop` and `restart` for a service that runs on every node.

use super::confirm::confirm_if_in_use;
use super::wait::{Progress, limit, not_in_maintenance, wait};
use crate::args::Waiting;
use crate::daemon_client::Session;
use crate::group_state::phase;
use crate::output::{Failure, say};
use crm_api::{formatting, is_wanted_on};
use crm_core::data::command::Command;
use crm_core::data::packet::GroupPhase;
use crm_core::data::status::{NeedState, NeedStatus, Status};
use crm_core::types::id::NodeId;

const HINT: &str = "`crm status` shows the service on every node";

/// Carries the command out if it names such a service, and returns the line to print.
pub(crate) fn run(
    session: &mut Session,
    command: &Command,
    waiting: Waiting,
) -> Result<Option<String>, Failure> {
    let (Command::Start { group } | Command::Stop { group } | Command::Restart { group }) = command
    else {
        return Ok(None);
    };
    let status = session.status()?;
    let service = status.everywhere.iter().find(|it| it.name == group.as_str());
    service.map(|it| carry_out(session, it, &status, command.clone(), waiting)).transpose()
}

fn carry_out(
    session: &mut Session,
    service: &NeedStatus,
    before: &Status,
    command: Command,
    waiting: Waiting,
) -> Result<String, Failure> {
    let name = &service.name;
    let stops = matches!(command, Command::Stop { .. });
    let restarts = matches!(command, Command::Restart { .. });
    let judge = |status: &Status| match status.everywhere.iter().find(|it| it.name == *name) {
        None => Progress::Failed(format!("service {name} is no longer in the configuration")),
        Some(service) if stops => is_stopped(service, None),
        Some(service) if restarts => is_restarted(service, status),
        Some(service) => runs(service, status),
    };
    not_in_maintenance(session, waiting, |id, _| id.as_str() == name, judge)?;
    let dependents = before.groups.iter().filter(|group| service.needed_by.contains(&group.id));
    if restarts {
        confirm_if_in_use(dependents, waiting)?;
    }
    let message = session.change(command)?;
    if waiting.no_wait {
        return Ok(message);
    }
    if restarts {
        say(format!("  {message}"));
    }
    wait(session, limit(waiting), HINT, judge)?;
    let status = session.status()?;
    let nodes = status.everywhere.iter().filter(|it| it.name == *name).flat_map(|it| &it.nodes);
    let running = nodes.filter(|(_, it)| it.state == NeedState::Healthy).map(|(node, _)| node);
    Ok(match formatting::names(&Vec::from_iter(running), 8) {
        _ if stops => format!("service {name} is stopped"),
        nodes if restarts => format!("service {name} was restarted on {nodes}"),
        nodes if nodes.is_empty() => format!("service {name} may run, but no node may run it now"),
        nodes => format!("service {name} runs on {nodes}"),
    })
}

/// Done when the service is healthy wherever it is wanted.
pub(crate) fn runs(service: &NeedStatus, status: &Status) -> Progress {
    let name = &service.name;
    if service.stopped_by_operator {
        return Progress::Waiting(format!("service {name} is stopped by an operator"));
    }
    let mut wanted = service.nodes.iter().filter(|(node, _)| is_wanted_on(service, node, status));
    let Some((node, report)) = wanted.find(|(_, it)| it.state != NeedState::Healthy) else {
        return Progress::Done;
    };
    let text = format!("service {name} is not healthy on {node}: {}", report.reason);
    match report.phase {
        Some(GroupPhase::Failed | GroupPhase::StopFailed) => Progress::Failed(text),
        _ => Progress::Waiting(text),
    }
}

/// Done when the service is stopped on that node, or on all.
pub(crate) fn is_stopped(service: &NeedStatus, on: Option<&NodeId>) -> Progress {
    let (name, reports) = (&service.name, service.nodes.iter());
    let mut reports = reports.filter(|(node, _)| on.is_none_or(|on| on == *node));
    let left = reports.find(|(_, it)| !it.phase.is_some_and(GroupPhase::is_stopped));
    match left.map(|(node, it)| (node, it.phase.unwrap_or_default(), &it.reason)) {
        None => Progress::Done,
        Some((node, GroupPhase::StopFailed, reason)) => {
            Progress::Failed(format!("service {name} did not stop on {node}: {reason}"))
        }
        Some((node, other, _)) => {
            Progress::Waiting(format!("service {name} is {} on {node}", phase(other)))
        }
    }
}

/// The first of the services for which `judge` is not done.
pub(crate) fn all(status: &Status, judge: impl Fn(&NeedStatus) -> Progress) -> Progress {
    let open = status.everywhere.iter().map(judge).find(|it| !matches!(it, Progress::Done));
    open.unwrap_or(Progress::Done)
}

fn is_restarted(service: &NeedStatus, status: &Status) -> Progress {
    let name = &service.name;
    if !status.complete {
        return Progress::Waiting("no coordinator answers".to_owned());
    }
    let refusal =
        service.nodes.iter().find_map(|(node, it)| Some((node, it.refused_restart.as_ref()?)));
    if let Some((node, why)) = refusal.filter(|_| service.restarting.is_empty()) {
        return Progress::Failed(format!("service {name} was not restarted on {node}: {why}"));
    }
    match (service.restarting.first(), runs(service, status)) {
        (Some(node), _) => Progress::Waiting(format!("service {name} restarts on {node}")),
        (None, Progress::Done) => Progress::Done,
        (None, Progress::Waiting(why) | Progress::Failed(why)) => {
            Progress::Failed(format!("{why}; the restart goes no further"))
        }
    }
}
