//! A lost quorum. It is an outage unless every group is known to be served.

use super::{ClusterProblem, Gravity, ProblemInput, ProblemKind, links, too_old};
use crate::formatting::names;
use crate::served::{is_served, runs};
use crm_core::data::status::{
    GroupStatus, NodeState, NodeStatus, OneWayLink, Status, Warning, WithoutQuorum,
};
use crm_core::types::id::NodeId;

/// The effect of the lost quorum on the groups.
#[must_use]
pub fn lost_quorum(status: &Status) -> ProblemKind {
    let is_maintained = |group: &&GroupStatus| {
        group.without_quorum == Some(WithoutQuorum::Maintained) && runs(group, status)
    };
    let acts_alone = status.groups.iter().any(|group| group.without_quorum.is_some());
    let mut wanted = status.groups.iter().filter(|group| !group.stopped_by_operator).peekable();
    ProblemKind::NoQuorum {
        acts_alone: status.node.clone().filter(|_| acts_alone),
        running: status.groups.iter().filter(is_maintained).map(|it| it.id.clone()).collect(),
        all_served: wanted.peek().is_some() && wanted.all(|group| is_served(group, status)),
    }
}

pub(super) fn problem(seen: ProblemInput<'_>) -> Option<ClusterProblem> {
    let status = seen.status;
    if status.quorum {
        return None;
    }
    let mut problem = ClusterProblem::new(lost_quorum(status));
    if status.maintenance.is_some() {
        // A daemon may be stopped during maintenance, and its groups then keep running.
        problem.gravity = Gravity::Risk;
    }
    if let Some(cause) = links::isolation(seen) {
        return Some(problem.why("this node is cut off").next(cause.next));
    }
    if let Some(cause) = links::firewall(seen) {
        return Some(problem.why("this node receives no heartbeats").next(cause.next));
    }
    let warnings = &status.warning_details;
    if let Some(cause) = warnings.iter().find(|warning| is_own_cause(warning, seen)) {
        let next = match cause {
            Warning::NotJoined { .. } => {
                "if the address is wrong, `crm join ADDRESS` with that of a running node, then `systemctl restart crmd`. Otherwise check that cluster.yaml there names this node, and that both have the same authkeys"
            }
            Warning::ConnectionFault { .. } => {
                let why = "the other nodes are running, but this node cannot use their packets";
                let next = "correct that; `crm status` on another node shows what runs";
                return Some(problem.why(format!("{why}: {cause}")).next(next));
            }
            Warning::HistoriesDiverged { .. } if !status.nodes.iter().all(is_heard) => {
                return Some(
                    problem.why(cause.to_string()).next(take_over_after_divergence(status)),
                );
            }
            _ => {
                "repair this node first; the other nodes may be well, and `crm status` there shows \
                 what runs"
            }
        };
        return Some(problem.why(cause.to_string()).next(next));
    }
    if let Some(cause) = voters(status).find_map(|node| too_old::problem(node, status)) {
        return Some(problem.why(cause.why).next(cause.next));
    }
    let silent: Vec<&NodeId> = voters(status).filter(|it| !is_heard(it)).map(|it| &it.id).collect();
    let unreachable = warnings.iter().find_map(|warning| match warning {
        Warning::NodesUnreachable { nodes } => Some(nodes.iter().collect()),
        _ => None,
    });
    let missing: Vec<&NodeId> = unreachable.unwrap_or(silent);
    let one_way = status.one_way_links.iter().find(|it| it.link.is_none());
    if let Some(OneWayLink { from, to, port, .. }) = one_way.filter(|_| missing.is_empty()) {
        let next = format!("let UDP port {port} from {from} through the firewall of {to}");
        return Some(problem.why("heartbeats pass in one direction only").next(next));
    }
    if let Some(wait) = warnings.iter().find(|it| matches!(it, Warning::AwaitsSuccessors { .. }))
        && missing.is_empty()
    {
        let silent = status.nodes.iter().filter(|it| !is_heard(it)).map(|it| &it.id);
        let mut next = "bring the other nodes up, or repair the links to them; the cluster then \
                        forms by itself"
            .to_owned();
        let commands = confirmations(silent, "");
        if !commands.is_empty() {
            next += &format!(". Only if they are certainly off: {commands}");
        }
        return Some(problem.why(wait.to_string()).next(next));
    }
    if missing.is_empty() {
        let blocker = warnings.iter().find(|it| matches!(it, Warning::VoteLostWithDisk { .. }));
        let problem = problem.why(blocker.unwrap_or(&Warning::NoCoordinator).to_string());
        return Some(match blocker {
            // A node that sends heartbeats cannot be proved dead.
            Some(Warning::VoteLostWithDisk { node, .. }) => problem.next(format!(
                "if this lasts more than a few seconds, switch {node} off, and follow the advice \
                 that `crm status` then gives here"
            )),
            _ => problem.next(
                "wait a few seconds; if that lasts, `crm events` shows what stops the election",
            ),
        });
    }

    let problem = problem.why(format!("no heartbeats from {}", names(&missing, 8)));
    let check = "first check every silent machine (console, network)";
    let unfenced = status.nodes.iter().filter(|node| !is_heard(node));
    let unfenced = unfenced.filter(|node| node.fencing_failure().is_some());
    let unfenced = Vec::from_iter(unfenced.map(|node| node.id.clone()));
    let is_stuck = !unfenced.is_empty() && !is_minority(status);
    Some(problem.next(match to_confirm(status).or(is_stuck.then_some(&unfenced)) {
        Some(nodes) => {
            let commands = confirmations(nodes.iter(), "");
            format!("{check}. Only if it is dead: cut its power, then {commands}")
        }
        None if is_minority(status) => format!(
            "{check} and this node's network and firewall. Switch on what is off: a quorum needs {} of {} votes. If the others are running, `crm status` there shows what they serve. Only if all are dead and will stay off: {}",
            voters(status).count() / 2 + 1,
            voters(status).count(),
            confirmations(missing.into_iter(), " --override-quorum")
        ),
        None => format!("{check}; switch it on, or start its `crmd`"),
    }))
}

/// What restores the quorum. The problems that follow from its loss repeat this, because each of
/// them may be read alone, in an alert.
pub(super) fn next_step(seen: ProblemInput<'_>) -> String {
    problem(seen).map(|problem| problem.next).unwrap_or_default()
}

/// A node that has given way never takes over by itself, even if the serving side falls silent.
fn take_over_after_divergence(status: &Status) -> String {
    let silent = status.nodes.iter().filter(|it| !is_heard(it)).map(|it| &it.id);
    format!(
        "`crm status` on the other side shows what runs. Only if that side is off for good, and \
         you give up its changes: {}",
        confirmations(silent, "")
    )
}

fn confirmations<'a>(nodes: impl Iterator<Item = &'a NodeId>, option: &str) -> String {
    Vec::from_iter(nodes.map(|node| format!("`crm confirm-dead {node}{option}`"))).join(" and ")
}

/// Whether the warning explains the lost quorum, so that no silent node is to blame.
fn is_own_cause(warning: &Warning, seen: ProblemInput<'_>) -> bool {
    match warning {
        Warning::HistoriesDiverged { .. }
        | Warning::ConfigUnreadable { .. }
        | Warning::DiskStalled { .. }
        | Warning::Removed { .. }
        | Warning::Outdated { .. }
        | Warning::NotJoined { .. } => true,
        Warning::ConnectionFault { .. } => {
            seen.status.nodes.iter().any(|it| !is_heard(it) && links::is_running(&it.id, seen))
        }
        _ => false,
    }
}

/// Whether there is no quorum because this node cannot use the packets of the others.
pub(super) fn is_rejecting(seen: ProblemInput<'_>) -> bool {
    let cause = seen.status.warning_details.iter().find(|it| is_own_cause(it, seen));
    !seen.status.quorum && matches!(cause, Some(Warning::ConnectionFault { .. }))
}

/// Whether this node's own fault is why it has no quorum.
pub(super) fn is_own_fault(seen: ProblemInput<'_>) -> bool {
    let mut warnings = seen.status.warning_details.iter();
    let is_cut_off = links::is_isolated(seen) || links::firewall(seen).is_some();
    !seen.status.quorum && (is_cut_off || warnings.any(|it| is_own_cause(it, seen)))
}

/// Whether so few voters are reachable that only an override would restore the quorum.
pub(super) fn is_minority(status: &Status) -> bool {
    let heard = voters(status).filter(|node| is_heard(node)).count();
    !status.quorum && to_confirm(status).is_none() && heard * 2 < voters(status).count()
}

fn to_confirm(status: &Status) -> Option<&[NodeId]> {
    status.warning_details.iter().find_map(|warning| match warning {
        Warning::NeedsConfirmation { nodes } => Some(nodes.as_slice()),
        _ => None,
    })
}

fn voters(status: &Status) -> impl Iterator<Item = &NodeStatus> {
    status.nodes.iter().chain(&status.witness).filter(|node| node.voter)
}

fn is_heard(node: &NodeStatus) -> bool {
    matches!(node.state, NodeState::Online | NodeState::Joining)
}
