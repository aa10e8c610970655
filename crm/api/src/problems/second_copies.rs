//! Groups that a node reports as running although they are not assigned to it.

use super::{ClusterProblem, ProblemKind};
use crm_collections::SortedMap;
use crm_core::data::readiness::ReadinessFault;
use crm_core::data::status::{GroupStatus, Status};
use crm_core::types::id::{GroupId, NodeId};

pub(super) fn problems(status: &Status) -> Vec<ClusterProblem> {
    let mut copies: SortedMap<&NodeId, Vec<GroupId>> = SortedMap::new();
    for group in &status.groups {
        for (node, _) in status.other_copies(group).filter(|(node, _)| !has_a_line(group, node)) {
            copies.entry(node).or_default().push(group.id.clone());
        }
    }
    copies.into_iter().map(|(node, groups)| line(node, groups)).collect()
}

/// Whether a readiness check has found the same copy.
fn has_a_line(group: &GroupStatus, node: &NodeId) -> bool {
    let mut faults = group.readiness.get(node).into_iter().flat_map(|it| it.faults());
    faults.any(|fault| matches!(fault, ReadinessFault::SecondCopy { .. }))
}

fn line(node: &NodeId, groups: Vec<GroupId>) -> ClusterProblem {
    let kind =
        ProblemKind::SecondCopy { groups: groups.clone(), node: node.clone(), resource: None };
    ClusterProblem { groups, ..ClusterProblem::new(kind) }
        .node(node)
        .why("the cluster state does not assign it to that node")
        .next(format!(
            "if this lasts, `crm status` and the log on {node} show why it has not stopped"
        ))
}
