//! A machine that gets too little CPU time loses heartbeats as if a firewall dropped them.

use super::{ClusterProblem, ProblemInput, ProblemKind};
use crm_core::types::id::NodeId;
use std::time::Duration;

/// A fault that outlasts the last stall by this much has another cause.
const EXPLAINS_FOR: Duration = Duration::from_secs(15);

/// Replaces advice about the network, if a node at one end has just reported a stall.
pub(super) fn correct_advice(problem: &mut ClusterProblem, seen: ProblemInput<'_>) {
    let (ProblemKind::OneWayLink { from, to, .. }
    | ProblemKind::LargeDatagramsLost { from, to, .. }) = &problem.kind
    else {
        return;
    };
    let has_stalled = |node: &&NodeId| {
        let stalled = seen.background.nodes.get(*node).and_then(|it| it.stalled);
        stalled.is_some_and(|at| seen.now.saturating_sub(at) < EXPLAINS_FOR)
    };
    if let Some(node) = [to, from].into_iter().find(has_stalled) {
        problem.why = format!("{node} has just reported that it did not run for a while");
        problem.next = format!(
            "check the load and the swapping on {node}, and on its host if it is a virtual machine"
        );
    }
}
