//! Groups that are served, although one of their resources has a fault.

use super::replicated_data::{absent_copy_advice, is_safe_target, missing_copy_advice, resyncs};
use super::{ClusterProblem, ProblemInput, ProblemKind};
use crate::served::{reported, runs};
use crate::{Annotations, Remark};
use crm_core::data::status::{GroupStatus, ResourcePhase, Verdict};
use crm_core::types::id::{NodeId, ResourceId};
use std::time::Duration;

pub(super) fn problems(seen: ProblemInput<'_>) -> impl Iterator<Item = ClusterProblem> {
    degraded(seen).into_iter().chain(ignored_failures(seen))
}

/// Resources that have failed and stay so, because of `on_fail: ignore`.
fn ignored_failures(seen: ProblemInput<'_>) -> impl Iterator<Item = ClusterProblem> {
    let served = seen.status.groups.iter().filter(move |group| runs(group, seen.status));
    // A failing health check has a line of its own.
    served.filter(|group| group.check_fault.is_none()).filter_map(move |group| {
        let (id, node) = (&group.id, group.owner.as_ref()?);
        let resource = seen.background.nodes.get(node)?.failed_resources.get(id)?.clone();
        let kind = ProblemKind::ResourceFailed { group: id.clone(), node: node.clone(), resource };
        let problem = ClusterProblem::new(kind)
            .node(node)
            .why(format!("{}; with `on_fail: ignore` it is not restarted", reported(group)?))
            .next(format!("fix the cause on {node}, then `crm clear {id}` restarts it"));
        Some(ClusterProblem { groups: vec![id.clone()], ..problem })
    })
}

/// The resources of a group that run with a fault, why, and since when. The status has only those
/// of the node that made it; the history has those of the owner.
#[must_use]
pub fn degradations<'a>(
    group: &'a GroupStatus,
    background: &'a Annotations,
) -> Vec<(&'a ResourceId, &'a str, Option<Duration>)> {
    let of_owner =
        |remark: &&Remark| remark.group == group.id && group.owner.as_ref() == Some(&remark.node);
    let remarks: Vec<&Remark> = background.degraded.iter().filter(of_owner).collect();
    let found = group.resources.iter().filter_map(|resource| {
        let remark = remarks.iter().find(|remark| remark.resource == resource.id);
        // A stopped resource is the copy of a standby that made the status.
        let own = resource
            .attributes
            .get("degraded")
            .filter(|_| resource.phase != ResourcePhase::Stopped);
        let reason = own.or(remark.map(|remark| &remark.text))?;
        Some((&resource.id, reason.as_str(), remark.map(|remark| remark.at)))
    });
    found.collect()
}

/// Served, but with a fault: a lost disk, a copy that lags.
fn degraded(seen: ProblemInput<'_>) -> Vec<ClusterProblem> {
    let mut all = Vec::new();
    // What a silent node reported last may no longer be so.
    let known = |group: &&GroupStatus| runs(group, seen.status);
    for group in seen.status.groups.iter().filter(known) {
        let (id, on) = (&group.id, group.owner.as_ref().map_or("its node", NodeId::as_str));
        for (resource, reason, since) in degradations(group, seen.background) {
            // An address with a duplicate would start on no node.
            let has_agent =
                |name| group.resources.iter().any(|it| it.id == *resource && it.agent == name);
            let (is_address, is_volume) = (has_agent("vip"), has_agent("drbd"));
            let (node, resource) = (NodeId::new(on), resource.clone());
            let reason = reason.to_owned();
            let kind = ProblemKind::GroupDegraded { group: id.clone(), node, resource, reason };
            let repair = format!("repair that fault (`journalctl` on {on} may show more)");
            let other = group
                .verdicts
                .iter()
                .find(|other| other.node.as_str() != on && is_safe_target(group, &other.node));
            let next = match other {
                _ if !resyncs(group).is_empty() => "wait for the resync".to_owned(),
                _ if is_address => "remove the duplicate before the group has to move".to_owned(),
                Some(Verdict { node, .. }) => format!(
                    "{repair}; if that needs {on} free, first run `crm migrate {id} {node}`"
                ),
                None => missing_copy_advice(group, seen.status)
                    .or_else(|| absent_copy_advice(group, seen.status).filter(|_| is_volume))
                    .unwrap_or(repair),
            };
            let mut problem = ClusterProblem::new(kind).next(next).since(since, seen.now);
            problem.what.extend(since.map(|_| ". It has been so"));
            all.push(ClusterProblem { groups: vec![id.clone()], ..problem });
        }
    }
    all
}
