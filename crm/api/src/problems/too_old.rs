//! A node or witness that is reachable, but refused because its release is too old.

use super::{ClusterProblem, ProblemKind};
use crm_core::data::encoding::{MINOR_LOWEST, TOO_OLD_ADVICE};
use crm_core::data::status::{NodeState, NodeStatus, Status};

pub(super) fn problem(node: &NodeStatus, status: &Status) -> Option<ClusterProblem> {
    let is_reachable = matches!(node.state, NodeState::Online | NodeState::Joining);
    let is_too_old = status.versions.get(&node.id).is_some_and(|minor| *minor < MINOR_LOWEST);
    (is_reachable && is_too_old).then(|| {
        ClusterProblem::new(ProblemKind::NodeJoining(node.id.clone()))
            .why(format!("{} is refused, because its release is too old", node.id))
            .next(TOO_OLD_ADVICE)
            .node(&node.id)
    })
}
