//! `crm standby` and `crm online`: empty a node, and let it run groups again.

use crate::args::Waiting;
use crate::daemon_client::Session;
use crate::group_state::find_group;
use crate::output::{Failure, Output, done, say};
use crate::steps::confirm::{agreed, confirm_if_in_use};
use crate::steps::everywhere;
use crate::steps::group_progress::stopped_on_purpose;
use crate::steps::script_result::PreviewResult;
use crate::steps::wait::{Progress, limit, not_in_maintenance, wait};
use crm_api::{Exit, Gravity, formatting};
use crm_core::data::command::Command;
use crm_core::data::packet::GroupPhase;
use crm_core::data::preview::Impact;
use crm_core::data::status::{GroupStatus, NodeState, Status};
use crm_core::types::id::{GroupId, NodeId};
use std::io::IsTerminal;
use std::time::{Duration, Instant};

pub(super) fn begin(
    session: &mut Session,
    id: &NodeId,
    preview: Option<&PreviewResult>,
    waiting: Waiting,
    output: &mut Output,
) -> Result<Exit, Failure> {
    let is_empty = |status: &Status| {
        let describe = |group: &GroupStatus| match group.ending || !has_copies(status, group) {
            true => group.id.to_string(),
            false => format!("{} ({})", group.id, group.reason),
        };
        let left: Vec<String> = groups_on(status, id).map(describe).collect();
        if left.is_empty() {
            everywhere::all(status, |service| everywhere::is_stopped(service, Some(id)))
        } else {
            Progress::Waiting(format!("still on {id}: {}", left.join(", ")))
        }
    };
    let runs_there = |name: &GroupId, status: &Status| {
        groups_on(status, id).any(|group| group.id == *name)
            || status
                .everywhere
                .iter()
                .any(|it| it.name == name.as_str() && it.nodes.contains_key(id))
    };
    not_in_maintenance(session, waiting, runs_there, is_empty)?;

    let status = session.status()?;
    confirm_if_in_use(groups_on(&status, id), waiting)?;
    if let Some(outage) = preview.and_then(|preview| outage(&status, id, preview)) {
        // Scripts empty the last node on purpose, so ask only on a terminal.
        let is_person = std::io::stdin().is_terminal() && std::io::stdout().is_terminal();
        if waiting.yes || !is_person {
            say(format!("  {outage}"));
        } else if !agreed(&format!("{outage}. Continue anyway?"))? {
            return Err(Failure::refused(
                "not confirmed; nothing was changed",
                "start another node, or end its standby with `crm online NODE`; --yes stops the groups anyway",
            ));
        }
    }
    let said = session.change(Command::Standby { node: id.clone() })?;
    if waiting.no_wait {
        return done(output, &said);
    }

    let moving = Vec::from_iter(groups_on(&status, id).map(|group| &group.id));
    let mut was_in_standby = false;
    let hint = "do not switch the node off yet; `crm status` shows what is left there, and \
                `crm stop GROUP` stops a group that no other node can serve";
    wait(session, limit(waiting), hint, |status| {
        let is_in_standby = status.nodes.iter().any(|node| node.id == *id && node.standby);
        was_in_standby |= is_in_standby;
        match was_in_standby && !is_in_standby {
            true => Progress::Failed(format!("`crm online {id}` has called the standby off")),
            false => match is_empty(status) {
                Progress::Done => have_arrived(status, &moving),
                other => other,
            },
        }
    })?;
    done(output, &format!("node {id} runs nothing"))
}

pub(super) fn end(
    session: &mut Session,
    id: &NodeId,
    waiting: Option<Waiting>,
    output: &mut Output,
) -> Result<Exit, Failure> {
    let status = session.status()?;
    let said = session.change(Command::Online { node: id.clone() })?;
    if let Some(waiting) = waiting {
        await_redundancy(session, waiting)?;
        let problems = session.snapshot()?.problems();
        let state = match problems.iter().find(|it| it.gravity != Gravity::Note) {
            Some(problem) => format!("it is ready, but `crm status` reports: {}", problem.what),
            None => "the cluster is fully redundant".to_owned(),
        };
        return done(output, &format!("{said}; {state}"));
    }

    if status.nodes.iter().any(|node| node.id == *id && node.state != NodeState::Online) {
        say(format!("  node {id} is not back yet; `crm status` shows when it is online"));
    }
    done(output, &said)
}

fn await_redundancy(session: &mut Session, waiting: Waiting) -> Result<(), Failure> {
    let cluster = session.config()?.and_then(|text| crm_config::parse_for_core(&text).ok());
    let mut lacked = Instant::now();
    wait(session, limit(waiting), "`crm status` shows what is missing", |status| {
        let stopped = cluster.as_ref().map(|it| stopped_on_purpose(status, it)).unwrap_or_default();
        let is_stopped = |id: &GroupId| {
            let follow = find_group(status, id).and_then(|it| it.follows.as_ref());
            stopped
                .iter()
                .any(|it| *it == id || follow.is_some_and(|of| of.service.as_str() == it.as_str()))
        };
        match status.missing_redundancy(|id| !is_stopped(id)) {
            Some(missing) => {
                lacked = Instant::now();
                Progress::Waiting(missing)
            }
            // A failback may be about to begin.
            None if lacked.elapsed() < Duration::from_millis(900) => {
                Progress::Waiting("checking that the cluster has settled".to_owned())
            }
            None => Progress::Done,
        }
    })
}

fn has_copies(status: &Status, group: &GroupStatus) -> bool {
    let mut managed = status.services.iter().filter(|service| service.managed.is_some());
    !group.data.is_empty() || managed.any(|service| service.id.as_str() == group.id.as_str())
}

/// A group with replicated data comes back to the node in standby if it cannot start elsewhere.
fn have_arrived(status: &Status, groups: &[&GroupId]) -> Progress {
    let is_under_way = |group: &&GroupStatus| {
        let has_target = group.verdicts.iter().any(|verdict| verdict.possible);
        has_copies(status, group)
            && has_target
            && !group.stopped_by_operator
            && group.phase != GroupPhase::Running
    };
    match groups.iter().filter_map(|id| find_group(status, id)).find(is_under_way) {
        Some(group) => Progress::Waiting(format!("{} does not run elsewhere yet", group.id)),
        None => Progress::Done,
    }
}

fn groups_on<'a>(status: &'a Status, id: &'a NodeId) -> impl Iterator<Item = &'a GroupStatus> {
    status.groups.iter().filter(move |group| {
        group.owner.as_ref() == Some(id) || status.other_copies(group).any(|(node, _)| node == id)
    })
}

/// A warning about the groups that go down if `id` enters standby and no other node can take them.
fn outage(status: &Status, id: &NodeId, preview: &PreviewResult) -> Option<String> {
    let mut others = status.nodes.iter().filter(|node| node.id != *id);
    let can_take = others.any(|node| node.state == NodeState::Online && !node.standby);
    let stopped = preview.groups.iter().filter(|change| change.effect == Impact::Stops);
    let groups: Vec<&str> = stopped.map(|change| change.group.as_str()).collect();
    (!can_take && !groups.is_empty()).then(|| {
        format!(
            "no other node is online and out of standby, so {} will be DOWN",
            formatting::names(&groups, 3)
        )
    })
}
