//! The grids with one column for each node: groups, the roles of services, and what groups need.

use super::{Badge, Tone};
use crm_api::{
    ClusterProblem, Gravity, Snapshot, degradations, impairment, is_served, progress, replication,
    runs,
};
use crm_core::data::packet::GroupPhase;
use crm_core::data::readiness::Readiness;
use crm_core::data::status::{
    GroupStatus, NeedState, NeedStatus, NodeState, NodeStatus, Obstacle, ServiceStatus, Status,
};
use crm_core::model::{Cluster, Resource};
use crm_metadata::ClaimKind;
use serde::Serialize;

/// Attributes that agents report for the cluster's own use.
const INTERNAL: [&str; 4] = ["eligible", "watched", "recheck_ms", "resync_progress"];

#[derive(Debug, Default, Serialize)]
pub(super) struct Row {
    name: String,
    state: Option<Badge>,
    addresses: Vec<String>,
    /// The resources, in starting order.
    resources: Vec<Badge>,
    /// In the order of the nodes.
    cells: Vec<Badge>,
}

pub(super) fn groups(
    snapshot: &Snapshot,
    problems: &[ClusterProblem],
    cluster: Option<&Cluster>,
) -> Vec<Row> {
    let status = &snapshot.status;
    let row = |group: &GroupStatus| {
        let configured = cluster.and_then(|cluster| cluster.group(&group.id));
        let resources = configured.map(|group| group.resources.as_slice()).unwrap_or_default();
        let claims = resources.iter().flat_map(Resource::claims);
        let addresses = claims.filter(|claim| claim.kind == Some(ClaimKind::Address));
        let state = state(group, snapshot, problems);
        let cell = |node: &NodeStatus| match group.owner.as_ref() == Some(&node.id) {
            true => owner_cell(group, node, state.tone, status),
            false => {
                let mut cell = standby_cell(group, node);
                if group.readiness.contains_key(&node.id) {
                    let own = Some(cell.detail).filter(|detail| !detail.is_empty());
                    let evidence = crm_api::standby_evidence(group, &node.id, snapshot);
                    cell.detail = Vec::from_iter(own.into_iter().chain(evidence)).join("; ");
                }
                cell
            }
        };
        Row {
            name: group.id.to_string(),
            addresses: addresses.map(|claim| claim.value).collect(),
            resources: resources.iter().map(|it| resource(it, group, snapshot)).collect(),
            cells: status.nodes.iter().map(cell).collect(),
            state: Some(state),
        }
    };
    status.groups.iter().map(row).collect()
}

fn state(group: &GroupStatus, snapshot: &Snapshot, problems: &[ClusterProblem]) -> Badge {
    let (status, background) = (&snapshot.status, &snapshot.background);
    let step = progress(group, background).unwrap_or_default();
    let is_down =
        |it: &ClusterProblem| it.gravity == Gravity::Down && it.groups.contains(&group.id);
    if problems.iter().any(is_down) {
        Tone::Bad.badge("down", impairment(group, status).unwrap_or(step))
    } else if is_served(group, status) {
        match degradations(group, background).first() {
            Some((resource, why, _)) => Tone::Warn.badge("degraded", format!("{resource}: {why}")),
            None => Tone::Good.badge("running", ""),
        }
    } else if group.stopped_by_operator || status.cluster_stopped {
        Tone::Idle.badge("stopped", "by an operator")
    } else {
        Tone::Warn.badge("not running", step)
    }
}

fn owner_cell(group: &GroupStatus, node: &NodeStatus, tone: Tone, status: &Status) -> Badge {
    if runs(group, status) {
        let label = if group.ending { "leaving" } else { "running" };
        return if tone == Tone::Bad { tone } else { Tone::Active }.badge(label, "");
    }
    match group.phase {
        _ if !is_reachable(node) => Tone::Bad.badge("unknown", "it ran here; the node is silent"),
        GroupPhase::Running if group.frozen.is_some() => Tone::Bad.badge("frozen", "clients wait"),
        GroupPhase::Starting if status.in_maintenance(&group.id) => {
            Tone::Bad.badge("down", "in maintenance")
        }
        phase => phase_cell(phase),
    }
}

fn phase_cell(phase: GroupPhase) -> Badge {
    match phase {
        GroupPhase::Running => Tone::Bad.badge("second copy", "it should not run here"),
        GroupPhase::Starting => Tone::Warn.badge("starting", ""),
        GroupPhase::Stopping => Tone::Warn.badge("stopping", ""),
        GroupPhase::Stopped => Tone::Warn.badge("not started", ""),
        GroupPhase::Unknown => Tone::Warn.badge("unknown", "no report"),
        GroupPhase::Failed => Tone::Bad.badge("failed", ""),
        GroupPhase::StopFailed => Tone::Bad.badge("stop failed", "it may still run"),
    }
}

/// Whether a node that does not own the group could take it over.
fn standby_cell(group: &GroupStatus, node: &NodeStatus) -> Badge {
    if !is_reachable(node) {
        return Tone::Idle.badge("offline", "");
    }
    if let Some(failure) = group.failures.get(&node.id) {
        return Tone::Bad.badge("failed here", failure);
    }
    if let Some(phase) = group.elsewhere.get(&node.id) {
        return phase_cell(*phase);
    }
    let verdict = group.verdicts.iter().find(|verdict| verdict.node == node.id);
    let obstacle = verdict.and_then(|it| it.exclusion.as_ref()).map(|it| &it.obstacle);
    match (obstacle, group.readiness.get(&node.id)) {
        (Some(Obstacle::Standby), _) => Tone::Idle.badge("standby", ""),
        (Some(Obstacle::NotPreferred { .. }), _) => Tone::Idle.badge("not allowed", ""),
        (Some(Obstacle::Stale { reason }), _) => {
            let resyncs = group.data.get(&node.id).into_iter().flat_map(|it| it.resyncs.values());
            match resyncs.max_by_key(|it| it.left_seconds) {
                Some(progress) => Tone::Warn.badge("resyncing", crm_api::resync_text(*progress)),
                None => Tone::Warn.badge("stale data", reason),
            }
        }
        (_, Some(Readiness::NotReady { faults })) => {
            let faults: Vec<String> = faults.iter().map(ToString::to_string).collect();
            Tone::Warn.badge("not ready", faults.join("; "))
        }
        (Some(Obstacle::OtherRole { wanted, .. }), Some(Readiness::Ready { .. })) => {
            Tone::Good.badge("ready", format!("once it is {wanted}"))
        }
        (Some(Obstacle::OtherRole { held, service, .. }), _) => {
            Tone::Idle.badge("other role", format!("{held} of {service}"))
        }
        (Some(obstacle), _) => Tone::Warn.badge("cannot run it", format!("{} {obstacle}", node.id)),
        (None, Some(Readiness::Ready { .. })) => Tone::Good.badge("ready", ""),
        (None, Some(Readiness::Pending)) => Tone::Idle.badge("checking", ""),
        (None, _) => Tone::Idle.badge("not checked", ""),
    }
}

/// Shows only what the resource claims, such as its mount point. Other parameters may be secret.
fn resource(resource: &Resource, group: &GroupStatus, snapshot: &Snapshot) -> Badge {
    let claims = resource.claims().into_iter();
    let claims = claims.filter(|claim| claim.kind.is_some_and(|kind| kind != ClaimKind::Address));
    let mut details: Vec<String> = claims.map(|claim| claim.value).collect();
    // Only the owner knows more about a single resource.
    let own = group.resources.iter().filter(|_| group.owner == snapshot.status.node);
    let attributes = own.filter(|it| it.id == resource.id).flat_map(|it| &it.attributes);
    let attributes = attributes.filter(|(name, _)| !INTERNAL.contains(&name.as_str()));
    details.extend(attributes.map(|(name, value)| format!("{name} {value}")));
    let tone = match degradations(group, &snapshot.background) {
        _ if !runs(group, &snapshot.status) => Tone::Idle,
        degraded if degraded.iter().any(|(id, ..)| **id == resource.id) => Tone::Warn,
        _ => Tone::Good,
    };
    tone.badge(resource.id.as_str(), details.join(", "))
}

pub(super) fn services(status: &Status) -> Vec<Row> {
    let row = |service: &ServiceStatus| Row {
        name: service.id.to_string(),
        cells: status.nodes.iter().map(|node| role_cell(service, node)).collect(),
        ..Row::default()
    };
    status.services.iter().map(row).collect()
}

fn role_cell(service: &ServiceStatus, node: &NodeStatus) -> Badge {
    let Some(answer) = service.answers.get(&node.id).filter(|_| is_reachable(node)) else {
        return Tone::Idle.badge(if is_reachable(node) { "no report" } else { "offline" }, "");
    };
    let managed = service.managed.as_ref();
    let lag = answer.lag.as_ref().map(|lag| format!("lag {lag}"));
    let state = managed.map(|managed| replication::state(managed, &node.id)).or(lag);
    let detail: Vec<String> = state.into_iter().chain(answer.problem.clone()).collect();
    let tone = match answer.role.as_deref() {
        None => Tone::Warn,
        _ if answer.problem.is_some() => Tone::Warn,
        Some("primary") => Tone::Active,
        _ if managed.is_some_and(|it| !it.is_ready(&node.id)) => Tone::Warn,
        _ => Tone::Good,
    };
    tone.badge(answer.role.as_deref().unwrap_or("unknown"), detail.join("; "))
}

/// The named checks, and the services that run on every node.
pub(super) fn needs(status: &Status) -> Vec<Row> {
    let row = |need: &NeedStatus| Row {
        name: need.name.clone(),
        cells: status.nodes.iter().map(|node| need_cell(need, node)).collect(),
        ..Row::default()
    };
    status.checks.iter().chain(&status.everywhere).map(row).collect()
}

fn need_cell(need: &NeedStatus, node: &NodeStatus) -> Badge {
    let Some(report) = need.nodes.get(&node.id) else {
        return Tone::Idle.badge(if is_reachable(node) { "no report" } else { "offline" }, "");
    };
    let (tone, label) = match report.state {
        _ if need.stopped_by_operator => (Tone::Idle, "stopped"),
        NeedState::Healthy if report.wavering => (Tone::Warn, "last probe failed"),
        NeedState::Healthy => (Tone::Good, "healthy"),
        NeedState::Pending => (Tone::Idle, "pending"),
        NeedState::Failed => (Tone::Bad, "failed"),
        NeedState::Unknown => (Tone::Warn, "unknown"),
    };
    tone.badge(label, &report.reason)
}

fn is_reachable(node: &NodeStatus) -> bool {
    matches!(node.state, NodeState::Online | NodeState::Joining)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_current_result_of_a_reachable_node_is_shown_as_ready_or_running() {
        let node = |state| NodeStatus::new("beta".into(), state);
        let mut group =
            GroupStatus { phase: GroupPhase::Running, ..GroupStatus::new("web".into()) };
        assert_eq!(standby_cell(&group, &node(NodeState::Online)).tone, Tone::Idle);
        group.readiness.insert("beta".into(), Readiness::Ready { unverified: [].into() });
        assert_eq!(standby_cell(&group, &node(NodeState::Online)).tone, Tone::Good);
        assert_eq!(standby_cell(&group, &node(NodeState::Lost)).tone, Tone::Idle);

        group.owner = Some("beta".into());
        let status = Status { nodes: vec![node(NodeState::Lost)], ..Status::default() };
        assert_eq!(owner_cell(&group, &status.nodes[0], Tone::Good, &status).tone, Tone::Bad);
    }
}
