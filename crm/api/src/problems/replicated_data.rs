//! What the agents have found out about replicated data, and the progress of resyncs.

use super::{ClusterProblem, ProblemKind, is_successor};
use crate::formatting::lasting;
use crate::served::runs;
use crm_collections::SortedMap;
use crm_core::data::data_report::{DataFinding, FindingLevel, PeerCopy, Resync};
use crm_core::data::stale_mark::{MarkKind, mark_reason};
use crm_core::data::status::{GroupStatus, NodeState, Status};
use crm_core::types::id::{NodeId, ResourceId};
use std::time::Duration;

pub(super) fn problems(status: &Status) -> Vec<ClusterProblem> {
    let mut all = Vec::new();
    for group in &status.groups {
        let resyncs = resyncs(group).into_iter().map(|(resource, progress)| {
            let (group, resource) = (group.id.clone(), resource.clone());
            ClusterProblem::new(ProblemKind::Resyncing { group, resource, progress })
                .why(resync_text(progress))
        });
        let problems = rollbacks(group, status).chain(findings(group, status)).chain(resyncs);
        all.extend(problems.map(|it| ClusterProblem { groups: vec![group.id.clone()], ..it }));
    }
    all
}

fn rollbacks(group: &GroupStatus, status: &Status) -> impl Iterator<Item = ClusterProblem> {
    let marks =
        group.stale_marks.iter().filter(|(_, it)| MarkKind::of(it) == MarkKind::NeedsFullResync);
    marks.map(|(node, mark)| {
        let kind = ProblemKind::CopyRolledBack { group: group.id.clone(), node: node.clone() };
        ClusterProblem::new(kind)
            .node(node)
            .why(mark_reason(mark))
            .next(resync_advice(group, node, status))
    })
}

/// A copy is given up only while another one serves.
fn resync_advice(group: &GroupStatus, node: &NodeId, status: &Status) -> String {
    let id = &group.id;
    if status.services.iter().any(|service| service.id.as_str() == id.as_str()) {
        let confirm = format!("`crm clear {id} --node {node} --resynced`");
        return match runs(group, status) {
            true => format!("give {node} a new copy of the primary's data, then run {confirm}"),
            false => format!(
                "`crm service promote {id} NODE` chooses the data of another node, and {confirm} \
                 accepts the older data"
            ),
        };
    }
    if !runs(group, status)
        || group.owner.as_ref().is_none_or(|it| group.stale_marks.contains_key(it))
    {
        return format!(
            "keep this copy until {id} runs on another node; if no better copy is left, run \
             `crm promote --stale {node} {id}` on {node}"
        );
    }
    match group.data.get(node).map(|it| it.discard_commands.as_slice()) {
        None | Some([]) => format!(
            "copy all data to {node} again (with DRBD, `drbdadm invalidate RESOURCE` there); if \
             this line stays after the resync, run `crm clear {id} --node {node} --resynced`"
        ),
        Some(commands) => format!("run `{}` on {node}", commands.join("; ")),
    }
}

/// Nodes with the same finding share a line.
fn findings(group: &GroupStatus, status: &Status) -> Vec<ClusterProblem> {
    let mut lines: Vec<(&DataFinding, Vec<NodeId>)> = Vec::new();
    for (node, report) in &group.data {
        for finding in &report.findings {
            match lines.iter_mut().find(|line| line.0 == finding) {
                Some((_, nodes)) => nodes.push(node.clone()),
                None => lines.push((finding, vec![node.clone()])),
            }
        }
    }

    // A standby that is unfit is reported as not ready.
    let is_standby = |node: &NodeId| {
        group.readiness.get(node).is_some_and(|it| !it.faults().is_empty())
            && is_successor(group, node, status)
    };
    lines.retain(|(it, nodes)| it.level != FindingLevel::Unfit || !nodes.iter().any(is_standby));

    let problems = lines.into_iter().map(|(it, nodes)| {
        let (group, resource, finding) = (group.id.clone(), it.resource.clone(), it.text.clone());
        let kind = match it.level {
            FindingLevel::Note => ProblemKind::DataNote { group, resource, nodes, finding },
            _ => ProblemKind::DataRisk { group, resource, nodes, finding },
        };
        let next = match it.level {
            FindingLevel::Note => "check that this is intended",
            _ => "correct that; after an edit of DRBD's file, run `drbdadm adjust` on each node",
        };
        ClusterProblem::new(kind).why(&it.text).next(next)
    });
    problems.collect()
}

/// Whether a move to that node is possible and known to lose no write, so that it may be suggested.
#[must_use]
pub fn is_safe_target(group: &GroupStatus, node: &NodeId) -> bool {
    let of_owner = group.owner.as_ref().and_then(|owner| group.data.get(owner));
    let mut findings = group.data.values().flat_map(|report| &report.findings);
    let is_confirmed = of_owner.is_some_and(|report| report.is_current(node))
        && findings.all(|it| it.level == FindingLevel::Note);

    group.verdicts.iter().any(|verdict| verdict.node == *node && verdict.possible)
        && (group.data.is_empty() || is_confirmed)
}

/// The way out for a frozen group whose owner has lost a standby that has every write (R50).
pub(super) fn stuck_owner_advice(group: &GroupStatus, owner: &NodeId) -> Option<String> {
    let of_owner = group.data.get(owner).filter(|it| !it.writes_alone)?;
    let possible = group.verdicts.iter().filter(|it| it.possible && it.node != *owner);
    let standby = possible.map(|it| &it.node).find(|node| {
        group.data.get(*node).is_some_and(|it| it.awaits_peer)
            && of_owner.peers.get(*node) != Some(&PeerCopy::Behind)
    })?;
    Some(format!(
        "{standby} has every write. If this lasts, run `crm fence {owner}` there, or reset {owner} \
         if it has no fencing device; otherwise the cluster waits for `disk_timeout`"
    ))
}

/// Whether the owner and this node both try to connect, and neither sees the other one.
#[must_use]
pub fn is_copy_cut_off(group: &GroupStatus, node: &NodeId) -> bool {
    let misses = |from: &NodeId, to: &NodeId| {
        group.data.get(from).is_some_and(|it| it.awaits_peer && !it.is_current(to))
    };
    group.owner.as_ref().is_some_and(|owner| misses(owner, node) && misses(node, owner))
}

/// Advice for a reachable node whose copy is not connected to the owner. Only that node's report
/// shows the cause; the owner cannot see it.
pub(super) fn missing_copy_advice(group: &GroupStatus, status: &Status) -> Option<String> {
    let of_owner = group.data.get(group.owner.as_ref()?)?;
    let online = status.nodes.iter().filter(|it| it.state == NodeState::Online);
    let mut nodes = online.map(|node| &node.id).filter(|id| of_owner.peers.contains_key(*id));
    let node = nodes.find(|it| !of_owner.is_current(it))?;
    if is_copy_cut_off(group, node) {
        return Some(format!(
            "{node} tries to connect too, so check the network and the firewalls for \
             DRBD's TCP port"
        ));
    }
    let is_down = group.data.get(node).is_none_or(|it| it.peers.is_empty());
    is_down.then(|| format!("bring up the copy on {node}; `crm why {}` shows its state", group.id))
}

/// Advice for a copy whose node is away, as after every failover. The owner has nothing to repair.
pub(super) fn absent_copy_advice(group: &GroupStatus, status: &Status) -> Option<String> {
    let mut absent = status.nodes.iter().filter(|it| it.state != NodeState::Online);
    let node = absent.find(|it| group.stale_marks.contains_key(&it.id))?;
    Some(format!("bring {} back; its copy then catches up by itself", node.id))
}

/// The resyncs of a group. Both ends report each one; the owner's report is preferred.
#[must_use]
pub fn resyncs(group: &GroupStatus) -> SortedMap<&ResourceId, Resync> {
    let of_owner = group.owner.as_ref().and_then(|owner| group.data.get(owner));
    let all = group.data.values().chain(of_owner).flat_map(|report| &report.resyncs);
    all.map(|(resource, progress)| (resource, *progress)).collect()
}

/// `18.8 % done, about 9 s left`.
#[must_use]
pub fn resync_text(progress: Resync) -> String {
    let done = progress.done_per_mille.map(|it| format!("{}.{} % done, ", it / 10, it % 10));
    let left = match progress.left_seconds {
        Some(seconds) => format!("about {} left", lasting(Duration::from_secs(seconds))),
        None => "the remaining time is not known".to_owned(),
    };
    done.unwrap_or_default() + &left
}
