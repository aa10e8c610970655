//! Decides from a status whether a group has started or stopped, for the commands that wait for it.

use super::wait::Progress;
use crate::group_state::{GroupState, find_group, is_running, other_copies, phase};
use crm_core::data::packet::GroupPhase;
use crm_core::data::replication::Server;
use crm_core::data::status::{GroupStatus, Status};
use crm_core::model::Cluster;
use crm_core::types::id::{GroupId, NodeId};

/// Done when `crm status` shows the group as running (on `on`, if given).
pub(crate) fn runs(status: &Status, group: &GroupId, on: Option<&NodeId>) -> Progress {
    let Some(found) = find_group(status, group) else {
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

pub(super) fn is_stopped(status: &Status, group: &GroupId) -> Progress {
    match find_group(status, group) {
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
        .map(|(node, _)| node)
}

/// The groups that an operator has stopped, and those that cannot run without them.
pub(crate) fn stopped_on_purpose<'a>(status: &'a Status, cluster: &'a Cluster) -> Vec<&'a GroupId> {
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
