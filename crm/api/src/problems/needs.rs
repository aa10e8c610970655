//! Named checks and everywhere services that are not healthy, and groups that run without them.

use super::{ClusterProblem, NAMED, ProblemKind, WHY_CHARS};
use crate::formatting::{clause, names};
use crate::served::{lacks_service, runs};
use crm_core::data::packet::GroupPhase;
use crm_core::data::status::{GroupStatus, NeedReport, NeedState, NeedStatus, Status};
use crm_core::types::id::{NodeId, ServiceId};

pub(super) fn problems(status: &Status) -> Vec<ClusterProblem> {
    let mut all: Vec<_> = status.groups.iter().filter_map(|it| without_needs(it, status)).collect();
    for service in &status.everywhere {
        all.extend(service_down(service, status));
        let (id, name) = (ServiceId::new(&service.name), &service.name);
        if service.stopped_by_operator {
            let kind = ProblemKind::ServiceStopped { service: id };
            all.push(ClusterProblem::new(kind).next(format!("`crm start {name}`")));
        } else if !service.restarting.is_empty() {
            let nodes = service.restarting.clone();
            all.push(ClusterProblem::new(ProblemKind::ServiceRestarting { service: id, nodes }));
        }
    }
    for need in &status.checks {
        let (check, name) = (|| need.name.clone(), &need.name);
        let failed = on_nodes(
            need,
            |_, report| report.state == NeedState::Failed,
            |nodes| ProblemKind::NodeCheckFailed { check: check(), nodes },
        );
        all.extend(failed.map(|it| it.next(format!("repair what check {name} tests"))));
        let unknown = on_nodes(
            need,
            |_, report| matches!(report.state, NeedState::Pending | NeedState::Unknown),
            |nodes| ProblemKind::NodeCheckUnknown { check: check(), nodes },
        );
        all.extend(unknown.map(|it| it.next(format!("if that lasts, repair check {name} there"))));
    }
    all
}

/// One problem for all nodes that `is_affected` selects, with the reason of the first.
fn on_nodes(
    need: &NeedStatus,
    is_affected: impl Fn(&NodeId, &NeedReport) -> bool,
    kind: impl FnOnce(Vec<NodeId>) -> ProblemKind,
) -> Option<ClusterProblem> {
    let affected: Vec<_> = need.nodes.iter().filter(|(node, it)| is_affected(node, it)).collect();
    let (first, report) = affected.first()?;
    let kind = kind(affected.iter().map(|(node, _)| (*node).clone()).collect());
    let (problem, why) = (ClusterProblem::new(kind), clause(&report.reason, WHY_CHARS));
    Some(match affected.len() {
        1 => problem.node(first).why(why),
        _ if affected.iter().all(|(_, it)| it.reason == report.reason) => problem.why(why),
        _ => problem.why(format!("on {first} {why}")),
    })
}

fn service_down(service: &NeedStatus, status: &Status) -> Option<ClusterProblem> {
    let is_down = |node: &NodeId, report: &NeedReport| {
        report.phase == Some(GroupPhase::StopFailed)
            || (report.state != NeedState::Healthy
                && is_wanted_on(service, node, status)
                && service.restarting.first() != Some(node))
    };
    let name = &service.name;
    let kind = |nodes| ProblemKind::ServiceUnhealthy { service: ServiceId::new(name), nodes };
    let problem = on_nodes(service, is_down, kind)?;
    Some(
        problem.next(format!(
            "if that lasts, repair the cause; `crm clear {name}` tries again at once"
        )),
    )
}

/// Whether the operators want an everywhere service to run on this node.
#[must_use]
pub fn is_wanted_on(service: &NeedStatus, node: &NodeId, status: &Status) -> bool {
    let is_emptied = status.nodes.iter().any(|it| it.id == *node && (it.standby || it.leaving));
    !service.stopped_by_operator && !status.cluster_stopped && !is_emptied
}

fn without_needs(group: &GroupStatus, status: &Status) -> Option<ClusterProblem> {
    let node = group.owner.as_ref().filter(|_| runs(group, status) && !group.ending)?;
    let failed = group.unmet_needs.iter().filter(|unmet| unmet.state == NeedState::Failed);
    let needs: Vec<String> = failed.map(|unmet| unmet.need.clone()).collect();
    let first = needs.first()?;
    let mut all = status.everywhere.iter().chain(&status.checks);
    let reports = &all.find(|need| need.name == *first)?.nodes;
    let cause = reports.get(node).map(|report| clause(&report.reason, WHY_CHARS));
    let cause = cause.filter(|cause| !cause.is_empty()).map(|cause| cause + "; ");
    let next = match status.everywhere.iter().find(|service| service.name == *first) {
        Some(service) if service.stopped_by_operator => format!("`crm start {first}`"),
        Some(_) => format!("repair {first} on {node}, then `crm clear {first}` starts it at once"),
        None => format!("repair what check {first} tests on {node}"),
    };
    let why = if status.in_maintenance(&group.id) {
        "nothing moves during maintenance".to_owned()
    } else if !status.complete {
        "nothing moves without a coordinator".to_owned()
    } else if reports.values().all(|report| report.state == NeedState::Failed) {
        let nodes = Vec::from_iter(reports.keys());
        format!(
            "{first} fails on every reachable node ({}), so a move would not help",
            names(&nodes, NAMED)
        )
    } else {
        "it stays until another node can run it with all that it needs".to_owned()
    };
    let lacks_service = lacks_service(group, status);
    let (id, node) = (group.id.clone(), node.clone());
    let kind =
        ProblemKind::NeedsUnmet { group: id.clone(), node: node.clone(), needs, lacks_service };
    let why = cause.unwrap_or_default() + &why;
    let problem = ClusterProblem::new(kind).node(&node).why(why).next(next);
    Some(ClusterProblem { groups: vec![id], ..problem })
}
