//! `crm start`, `stop`, `migrate` and the other commands that send a change, wait for it and report the result.

use super::confirm_dead::confirm_dead;
use super::everywhere;
use super::precheck::ObjectionKind;
use super::restart_progress::RestartProgress;
use super::script_result::{self, PreviewResult};
use super::side_effects;
use super::start_obstacle;
use crate::args::{Change, ForScripts, NodePaths, Previewing, Waiting};
use crate::daemon_client::Session;
use crate::group_state::{GroupState, is_running, other_copies};
use crate::output::{Failure, Output, say};
use crate::wait::{Progress, phase, wait};
use crm_api::{Exit, Reply, Request};
use crm_core::data::command::Command;
use crm_core::data::packet::GroupPhase;
use crm_core::data::replication::Server;
use crm_core::data::status::{GroupStatus, Status};
use crm_core::model::Cluster;
use crm_core::types::id::{GroupId, NodeId};
use crm_core::types::time::Span;
use crm_daemon::ReloadCheck;
use std::io::{BufRead, IsTerminal};
use std::time::Duration;

pub(crate) fn run(place: &NodePaths, change: Change, output: &mut Output) -> Result<Exit, Failure> {
    let open = || Session::open(place);
    let force =
        matches!(change, Change::Migrate { force: true, .. } | Change::Standby { force: true, .. });
    let (mut command, previewing, waiting) = match change {
        Change::Start { group, waiting, previewing, .. } => {
            let one = group.map(|it| Command::Start { group: GroupId::new(&it) });
            (one.unwrap_or(Command::StartCluster), previewing, Some(waiting))
        }
        Change::Stop { group, waiting, previewing, .. } => {
            let one = group.map(|it| Command::Stop { group: GroupId::new(&it) });
            (one.unwrap_or(Command::StopCluster), previewing, Some(waiting))
        }
        Change::Restart { group, waiting, previewing } => {
            (Command::Restart { group: GroupId::new(&group) }, previewing, Some(waiting))
        }
        Change::Migrate { group, node, waiting, previewing, .. } => {
            let to = node.as_deref().map(NodeId::new);
            (Command::Migrate { group: GroupId::new(&group), to }, previewing, Some(waiting))
        }
        Change::Standby { node, waiting, previewing, .. } => {
            (Command::Standby { node: NodeId::new(&node) }, previewing, Some(waiting))
        }
        Change::Online { node, previewing, wait, waiting } => (
            Command::Online { node: NodeId::new(&node) },
            previewing,
            wait.then_some(Waiting { yes: true, ..waiting }),
        ),
        Change::Maintenance { switch, group, lasts, previewing } => {
            let micros = |time: Duration| u64::try_from(time.as_micros()).unwrap_or(u64::MAX);
            let (on, lasts) = (switch == "on", lasts.map(micros).map(Span::micros));
            let one = group.map(|it| Command::Maintain { group: GroupId::new(&it), on, lasts });
            (one.unwrap_or(Command::Maintenance { on, lasts }), previewing, None)
        }
        Change::Clear { group: Some(group), node: Some(node), resynced: true, previewing } => {
            let (group, node) = (GroupId::new(&group), NodeId::new(&node));
            (Command::Resynced { group, node }, previewing, None)
        }
        Change::Clear { group, node, previewing, .. } => {
            let node = node.as_deref().map(NodeId::new);
            (Command::Clear { group: group.as_deref().map(GroupId::new), node }, previewing, None)
        }

        Change::Promote(promote) => return super::promote::run(&mut open()?, &promote, output),
        Change::Fence { node, waiting } => {
            let mut session = open()?;
            let node = session.node(&node)?;
            return fence(&mut session, node, waiting, output);
        }
        Change::FenceDrill { node, cycle, yes } => {
            return super::fence_drill::run(place, &mut open()?, &node, cycle, yes, output);
        }
        Change::ConfirmDead(args) => return confirm_dead(&mut open()?, args, output),
        Change::Reboot(args) => return super::reboot::run(place, &args, output),
        Change::Leave => return leave(&mut open()?, output),
        Change::Keep => return keep(&mut open()?, output),
    };

    let Previewing { json, dry_run, .. } = previewing;
    script_result::run(ForScripts { json, exit_code: false }, output, |result, output| {
        let mut session = open()?;
        if let Command::Standby { node }
        | Command::Online { node }
        | Command::Resynced { node, .. }
        | Command::Migrate { to: Some(node), .. }
        | Command::Clear { node: Some(node), .. } = &mut command
        {
            *node = session.node(node.as_str())?;
        }
        if let (Command::Migrate { group, to }, Some(waiting)) = (&command, waiting) {
            super::booting_target::await_target(&mut session, group, to.as_ref(), waiting)?;
        }
        if command.begins_maintenance() && !dry_run {
            super::maintenance::await_steps(&mut session, &command, previewing.safe)?;
        }

        side_effects::announce(place, &mut session, (&command, previewing), result, output)?;
        if dry_run {
            return Ok(());
        }
        side_effects::heed_prechecks(
            &result.prechecks,
            &command,
            force,
            waiting.is_none_or(|it| it.yes),
        )?;
        let is_confirmed = result.prechecks.first(ObjectionKind::CannotStop).is_some();
        let waiting = waiting.map(|it| Waiting { yes: it.yes || is_confirmed, ..it });
        let ended = carry_out(&mut session, command, waiting, result.preview.as_ref(), output);
        result.applied = session.has_committed();
        ended?;
        match waiting.filter(|it| !it.no_wait).and(result.preview.as_ref()) {
            Some(preview) => super::drained::report(&mut session, preview, output),
            None => Ok(()),
        }
    })
}

fn carry_out(
    session: &mut Session,
    command: Command,
    waiting: Option<Waiting>,
    preview: Option<&PreviewResult>,
    output: &mut Output,
) -> Result<Exit, Failure> {
    if let Some(waiting) = waiting
        && let Some(text) = everywhere::run(session, &command, waiting)?
    {
        return done(output, &text);
    }
    match (command, waiting) {
        (Command::Start { group }, Some(waiting)) => start(session, &group, waiting, output),
        (Command::Stop { group }, Some(waiting)) => stop(session, &group, waiting, output),
        (Command::StartCluster, Some(waiting)) => all(session, true, waiting, output),
        (Command::StopCluster, Some(waiting)) => all(session, false, waiting, output),
        (Command::Restart { group }, Some(waiting)) => restart(session, &group, waiting, output),
        (Command::Migrate { group, to }, Some(waiting)) => {
            migrate(session, &group, to, waiting, output)
        }
        (Command::Standby { node }, Some(waiting)) => {
            super::standby::begin(session, &node, preview, waiting, output)
        }
        (Command::Online { node }, waiting) => super::standby::end(session, &node, waiting, output),
        (command, _) => done(output, &session.change(command)?),
    }
}

pub(super) fn done(output: &mut Output, text: &str) -> Result<Exit, Failure> {
    output.line(text)?;
    Ok(Exit::Done)
}

pub(super) fn why(group: &GroupId) -> String {
    format!("see `crm why {group}` for details")
}

pub(super) fn find<'a>(status: &'a Status, group: &GroupId) -> Option<&'a GroupStatus> {
    status.groups.iter().find(|found| found.id == *group)
}

/// Done when `crm status` shows the group as running (on `on`, if given).
pub(super) fn runs(status: &Status, group: &GroupId, on: Option<&NodeId>) -> Progress {
    let Some(found) = find(status, group) else {
        return Progress::Failed(format!("group {group} is no longer in the configuration"));
    };
    let there = on.is_none() || found.owner.as_ref() == on;
    let has_candidate = found.verdicts.iter().any(|verdict| verdict.possible);
    match found.phase {
        _ if there && is_running(found, status) => runs_nowhere_else(found, status),
        GroupPhase::StopFailed => Progress::Failed(format!("group {group}: {}", found.reason)),
        GroupPhase::Stopped
            if found.owner.is_none() && !found.failures.is_empty() && !has_candidate =>
        {
            Progress::Failed(format!("group {group} runs nowhere: {}", found.reason))
        }
        _ => {
            let where_now = found.owner.as_ref().map_or_else(String::new, |n| format!(" on {n}"));
            Progress::Waiting(format!(
                "group {group} is {}{where_now}: {}",
                GroupState::of(found, status).word(),
                found.reason
            ))
        }
    }
}

fn runs_nowhere_else(group: &GroupStatus, status: &Status) -> Progress {
    let Some(copies) = other_copies(group, status) else { return Progress::Done };
    let text = format!("group {} has another copy: {copies}", group.id);
    match status.other_copies(group).any(|(_, phase)| phase == GroupPhase::StopFailed) {
        true => Progress::Failed(text),
        false => Progress::Waiting(text),
    }
}

/// The groups that an operator has stopped, and those that cannot run without them.
pub(super) fn stopped_on_purpose<'a>(status: &'a Status, cluster: &'a Cluster) -> Vec<&'a GroupId> {
    let groups = status.groups.iter();
    let groups = groups.filter(|group| group.stopped_by_operator);
    let mut stopped: Vec<&GroupId> = groups.map(|group| &group.id).collect();
    while let Some(dependent) = cluster.groups.iter().find(|group| {
        let mut needed = group.runs_with.iter().chain(&group.starts_after);
        !stopped.contains(&&group.id) && needed.any(|other| stopped.contains(&other))
    }) {
        stopped.push(&dependent.id);
    }
    stopped
}

/// Refuses a command that would wait in vain, because nothing is started, stopped or moved during maintenance. The command is allowed if its goal is
/// already reached. `concerns` selects the groups and services that it waits for.
pub(super) fn not_in_maintenance(
    session: &mut Session,
    waiting: Waiting,
    concerns: impl Fn(&GroupId, &Status) -> bool,
    judge: impl Fn(&Status) -> Progress,
) -> Result<(), Failure> {
    if waiting.no_wait {
        return Ok(());
    }
    let status = session.status()?;
    let is_reached = |status: &Status| matches!(judge(status), Progress::Done);
    let (what, of) =
        match (&status.maintenance, status.maintained.keys().find(|id| concerns(id, &status))) {
            _ if is_reached(&status) => return Ok(()),
            (Some(maintenance), _) => {
                (format!("maintenance is {maintenance}: until then nothing is"), String::new())
            }
            (None, Some(id)) => (format!("{id} is in maintenance, so it is not"), format!(" {id}")),
            (None, None) => return Ok(()),
        };
    Err(Failure::refused(
        format!("{what} started, stopped or moved"),
        format!(
            "run `crm maintenance off{of}` first, or pass `--no-wait` to have it done when the maintenance ends"
        ),
    ))
}

fn start(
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
        match cluster.as_ref().and_then(|it| start_obstacle::find(status, it, group)) {
            Some(why) => {
                Progress::Failed(format!("group {group} may run, but cannot start: {why}"))
            }
            None => runs(status, group, None),
        }
    })?;
    let status = session.status()?;
    let on = find(&status, group).and_then(|found| found.owner.clone());
    let on = on.map_or_else(String::new, |node| format!(" on {node}"));
    done(output, &format!("group {group} runs{on}"))
}

fn stop(
    session: &mut Session,
    group: &GroupId,
    waiting: Waiting,
    output: &mut Output,
) -> Result<Exit, Failure> {
    not_in_maintenance(session, waiting, |id, _| id == group, |status| is_stopped(status, group))?;
    confirm_if_in_use(find(&session.status()?, group), waiting)?;
    let message = session.change(Command::Stop { group: group.clone() })?;
    if waiting.no_wait {
        return done(output, &message);
    }
    let mut was_ordered = false;
    wait(session, limit(waiting), &why(group), |status| {
        let is_ordered = find(status, group).is_none_or(|found| found.stopped_by_operator);
        was_ordered |= is_ordered;
        match was_ordered && !is_ordered {
            true => Progress::Failed(format!("`crm start {group}` has called the stop off")),
            false => is_stopped(status, group),
        }
    })?;
    done(output, &format!("group {group} is stopped"))
}

fn is_stopped(status: &Status, group: &GroupId) -> Progress {
    match find(status, group) {
        None => Progress::Done,
        Some(found) if found.owner.is_none() => match running_standby(status, group) {
            Some(node) => Progress::Waiting(format!("the standby on {node} still runs")),
            None => runs_nowhere_else(found, status),
        },
        Some(found) if found.phase == GroupPhase::StopFailed => {
            Progress::Failed(format!("group {group} did not stop: {}", found.reason))
        }
        Some(found) => Progress::Waiting(format!("group {group} is {}", phase(found.phase))),
    }
}

/// The standbys of a managed service stop after its primary. A restore must not begin before that.
fn running_standby<'a>(status: &'a Status, group: &GroupId) -> Option<&'a NodeId> {
    let service = status.services.iter().find(|service| service.id.as_str() == group.as_str())?;
    let managed = service.managed.as_ref().filter(|managed| managed.ledger.is_some())?;
    let mut copies = managed.copies.iter();
    copies
        .find(|(_, copy)| matches!(copy.server, Server::Standby | Server::Starting))
        .map(|it| it.0)
}

fn all(
    session: &mut Session,
    up: bool,
    waiting: Waiting,
    output: &mut Output,
) -> Result<Exit, Failure> {
    // Only a start depends on which groups need each other.
    let config = if up { session.config()? } else { None };
    let cluster = config.and_then(|text| crm_config::parse_for_core(&text).ok());
    let every = |status: &Status| {
        let stopped = cluster.as_ref().map(|it| stopped_on_purpose(status, it)).unwrap_or_default();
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

pub(super) fn restart(
    session: &mut Session,
    group: &GroupId,
    waiting: Waiting,
    output: &mut Output,
) -> Result<Exit, Failure> {
    let before = session.status()?;
    confirm_if_in_use(find(&before, group), waiting)?;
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

pub(super) fn migrate(
    session: &mut Session,
    group: &GroupId,
    to: Option<NodeId>,
    waiting: Waiting,
    output: &mut Output,
) -> Result<Exit, Failure> {
    let before = session.status()?;
    let from = find(&before, group).and_then(|found| found.owner.clone());
    if to.is_none() || to != from {
        confirm_if_in_use(find(&before, group), waiting)?;
    }
    let message = session.change(Command::Migrate { group: group.clone(), to: to.clone() })?;
    // If a move is cancelled after its stop has begun, the group has yet to start somewhere.
    let is_leaving = find(&before, group).is_some_and(|found| found.ending);
    if waiting.no_wait || (to.is_some() && to == from && !is_leaving) {
        return done(output, &message);
    }
    let mut arrived = None;
    wait(session, limit(waiting), &why(group), |status| {
        let Some(found) = find(status, group) else { return runs(status, group, None) };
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

/// Warns before stopping a group whose resources are in use by other processes: a failed stop gets the node fenced.
pub(super) fn confirm_if_in_use<'a>(
    groups: impl IntoIterator<Item = &'a GroupStatus>,
    waiting: Waiting,
) -> Result<(), Failure> {
    let used = groups.into_iter().find_map(|group| Some((&group.id, group.in_use.as_ref()?)));
    let Some((group, users)) = used.filter(|_| !waiting.yes) else { return Ok(()) };
    confirm_blocked_stop(&format!("group {group} could not be stopped: {users}"))
}

pub(super) fn confirm_blocked_stop(why: &str) -> Result<(), Failure> {
    let what =
        format!("{why}; if the stop fails, the node is fenced, provided it has a fencing device");
    if std::io::stdin().is_terminal() && agreed(&format!("{what}. Continue anyway?"))? {
        return Ok(());
    }
    Err(Failure::refused(
        what,
        "end those processes, wait one `interval`, and try again; --yes stops the group anyway",
    ))
}

fn fence(
    session: &mut Session,
    node: NodeId,
    waiting: Waiting,
    output: &mut Output,
) -> Result<Exit, Failure> {
    let question = format!("power node {node} off, with everything that runs there?");
    if !waiting.yes && !agreed(&question)? {
        return Err(Failure::refused("not confirmed", "pass --yes to confirm"));
    }
    let message = session.change(Command::Fence { node })?;
    done(output, &message)
}

/// A node that leaves stops even a group in maintenance, and no other node may then start it.
fn leave(session: &mut Session, output: &mut Output) -> Result<Exit, Failure> {
    let status = session.status().unwrap_or_default();
    let own =
        status.groups.iter().filter(|group| group.owner.is_some() && group.owner == status.node);
    for GroupStatus { id, .. } in own {
        if status.maintenance.is_none() && status.maintained.contains_key(id) {
            say(format!(
                "warning: {id} is in maintenance, so it stops and stays DOWN with all that depends on it, until you run `crm maintenance off {id}` on another node"
            ));
        }
    }
    ending(session, Request::Leave, output)
}

fn keep(session: &mut Session, output: &mut Output) -> Result<Exit, Failure> {
    if let Reply::Version(daemon) = session.ask(Request::Version)? {
        match crm_daemon::check_for_older_daemon(&daemon) {
            ReloadCheck::Proceed => {}
            ReloadCheck::Impossible(error) => {
                say(format!("warning: cannot check that the next daemon will start: {error}"));
            }
            ReloadCheck::Refused(why) => return Err(Failure::refusal(why)),
        }
    }
    ending(session, Request::Keep, output)
}

fn ending(session: &mut Session, request: Request, output: &mut Output) -> Result<Exit, Failure> {
    session.end(request)?;
    done(output, "the daemon is exiting")
}

pub(super) fn limit(waiting: Waiting) -> Duration {
    waiting.timeout.clamp(Duration::from_secs(1), Duration::from_secs(86_400))
}

/// Asks a yes/no question. Fails if there is no terminal.
pub(crate) fn agreed(text: &str) -> Result<bool, Failure> {
    let answer = question(&format!("{text} [y/N] "))?;
    Ok(matches!(answer.trim(), "y" | "Y" | "yes"))
}

pub(super) fn question(text: &str) -> Result<String, Failure> {
    if !std::io::stdin().is_terminal() {
        return Err(Failure::usage(
            "this command needs a confirmation, but there is no terminal to ask on",
            "see this command's --help for the option that confirms without a prompt",
        ));
    }
    eprint(text);
    let mut line = String::new();
    std::io::stdin().lock().read_line(&mut line)?;
    Ok(line)
}

fn eprint(text: &str) {
    use std::io::Write;
    let mut err = std::io::stderr().lock();
    // If the terminal is gone, the read that follows finds no answer.
    let _ = err.write_all(text.as_bytes()).and_then(|()| err.flush());
}

#[cfg(test)]
mod tests {
    use super::*;
    use crm_core::data::status::NodeState;
    use crm_core::data::status::{NodeStatus, Verdict};

    #[test]
    fn a_wait_ends_only_when_the_status_shows_the_group_as_running() {
        let web = GroupStatus {
            owner: Some("alpha".into()),
            phase: GroupPhase::Running,
            ..GroupStatus::new("web".into())
        };
        let frozen = GroupStatus { frozen: Some("no quorum".into()), ..web.clone() };
        let ending = GroupStatus { ending: true, ..web.clone() };
        for (group, owner, shown) in [
            (&web, NodeState::Online, "running"),
            (&web, NodeState::Lost, "unknown"),
            (&web, NodeState::Dead, "unknown"),
            (&frozen, NodeState::Online, "frozen"),
            (&ending, NodeState::Online, "ending"),
        ] {
            let nodes = vec![NodeStatus::new("alpha".into(), owner)];
            let status = Status { nodes, groups: vec![group.clone()], ..Status::default() };
            assert_eq!(GroupState::of(group, &status).word(), shown);
            let is_done = matches!(runs(&status, &group.id, None), Progress::Done);
            assert_eq!(is_done, shown == "running", "{shown}");
        }
    }

    #[test]
    fn no_wait_ends_while_another_reachable_node_reports_a_copy() {
        let elsewhere = [("beta".into(), GroupPhase::Running)].into();
        let stopped = GroupStatus { elsewhere, ..GroupStatus::new("web".into()) };
        let running = GroupStatus {
            owner: Some("alpha".into()),
            phase: GroupPhase::Running,
            ..stopped.clone()
        };
        for (beta, ends) in [(NodeState::Online, false), (NodeState::Dead, true)] {
            let status = |group: &GroupStatus| Status {
                nodes: vec![
                    NodeStatus::new("alpha".into(), NodeState::Online),
                    NodeStatus::new("beta".into(), beta),
                ],
                groups: vec![group.clone()],
                ..Status::default()
            };
            assert_eq!(matches!(is_stopped(&status(&stopped), &stopped.id), Progress::Done), ends);
            assert_eq!(matches!(runs(&status(&running), &running.id, None), Progress::Done), ends);
        }
    }

    #[test]
    fn an_old_failure_ends_a_wait_only_if_no_node_is_left() {
        for possible in [true, false] {
            let verdict =
                Verdict { node: "beta".into(), possible, reason: String::new(), exclusion: None };
            let web = GroupStatus {
                failures: [("alpha".into(), "its start failed".into())].into(),
                verdicts: vec![verdict],
                ..GroupStatus::new("web".into())
            };
            let status = Status { groups: vec![web], ..Status::default() };
            let progress = runs(&status, &"web".into(), None);
            assert_eq!(matches!(progress, Progress::Waiting(_)), possible);
        }
    }
}
