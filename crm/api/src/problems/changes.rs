//! Operators' work in progress: the maintenance of single groups, and changes that are unfinished.

use super::{ClusterProblem, ProblemKind, WHY_CHARS};
use crate::formatting;
use crm_core::data::packet::{GroupPhase, RestartValidation};
use crm_core::data::reboot::RebootStep;
use crm_core::data::status::{GroupStatus, Status, Warning};
use crm_core::types::id::{GroupId, NodeId, ServiceId};

pub(super) fn problems(status: &Status) -> impl Iterator<Item = ClusterProblem> {
    let maintained = status.maintained.iter().map(|(id, left)| ClusterProblem {
        groups: vec![id.clone()],
        awaits: left.map(|left| format!("that ends in {}", formatting::left(left.as_micros()))),
        ..ClusterProblem::new(ProblemKind::GroupMaintenance(id.clone()))
            .next(format!("`crm maintenance off {id}` ends it now"))
    });

    let rollouts = status.rollouts.iter().map(|(id, rollout)| {
        let problem = ClusterProblem::new(ProblemKind::ServiceOutdated {
            service: ServiceId::new(id.as_str()),
            nodes: rollout.outdated.clone(),
            waits_for: rollout.waits_for.clone(),
        });
        if let Some((node, why)) = rollout.waits_for.as_ref().zip(rollout.failed_stop.as_ref()) {
            let why = formatting::clause(why, WHY_CHARS);
            return problem
                .why(format!("its stop failed on {node}: {why}"))
                .next(format!("stop it by hand on {node}, then run `crm clear {id}`"));
        }
        match (&rollout.waits_for, &rollout.refusal) {
            (Some(node), Some(refusal)) => refused(problem, node, refusal),
            (None, _) => problem.why("the change is rolled out one node at a time"),
            (Some(node), None) => {
                let why = match &rollout.failure {
                    Some(failure) => format!(
                        "with the new configuration, {node} cannot tell its role: {failure}"
                    ),
                    None => format!("the change goes on when {id} works on {node}"),
                };
                problem.why(why).next(format!(
                    "repair it on {node}, or undo the change with `crm apply --rollback`"
                ))
            }
        }
    });

    let edits = status.groups.iter().filter(|group| group.change_waits).filter_map(|group| {
        let Some(RestartValidation::Failed(refusal)) = &group.validation else { return None };
        let node = group.owner.as_ref()?;
        let kind = ProblemKind::ChangeWaits { group: group.id.clone(), node: node.clone() };
        let problem = refused(ClusterProblem::new(kind), node, refusal).next(format!(
            "undo the change with `crm apply --rollback`; or repair that on {node}, and run \
             `crm clear {}`",
            group.id
        ));
        Some(ClusterProblem { groups: vec![group.id.clone()], ..problem })
    });
    let moves =
        status.groups.iter().flat_map(|it| waiting_move(it).into_iter().chain(move_fault(it)));
    maintained.chain(rollouts).chain(edits).chain(moves).chain(reboot(status))
}

/// A migration waits until the related groups rest, and has no time limit.
fn waiting_move(group: &GroupStatus) -> Option<ClusterProblem> {
    let (id, node) = (&group.id, group.pinned_to.clone()?);
    let stays = group.phase == GroupPhase::Running && !group.ending;
    let problem =
        ClusterProblem::new(ProblemKind::MoveWaits { group: id.clone(), node: node.clone() })
            .why(formatting::clause(&group.reason, WHY_CHARS))
            .next(format!(
                "wait, and it begins by itself; `crm why {id}` shows more, and `crm \
                 clear {id}` calls it off"
            ));
    (stays && group.owner != Some(node))
        .then(|| ClusterProblem { groups: vec![id.clone()], ..problem })
}

fn move_fault(group: &GroupStatus) -> Option<ClusterProblem> {
    let problem = ClusterProblem::new(ProblemKind::MoveFault { group: group.id.clone() })
        .why(formatting::clause(group.move_fault.as_ref()?, WHY_CHARS))
        .next(
            "repair that; until then `prepare` or `drain` is skipped, so clients may wait longer \
             and lose requests in a move",
        );
    Some(ClusterProblem { groups: vec![group.id.clone()], ..problem })
}

fn reboot(status: &Status) -> Option<ClusterProblem> {
    let run = status.reboot.as_ref()?;
    let (kind, why, next) = match run.step {
        RebootStep::Failed => (
            ProblemKind::RebootFailed,
            run.reason.clone()?,
            "repair that and run it again, or dismiss this with `crm reboot --cancel`",
        ),
        _ if run.has_ended() => return None,
        _ => (
            ProblemKind::Rebooting,
            run.to_string(),
            "`crm reboot --wait` follows it, and `crm reboot --cancel` ends it",
        ),
    };
    Some(ClusterProblem::new(kind).why(formatting::clause(&why, WHY_CHARS)).next(next.to_owned()))
}

fn refused(problem: ClusterProblem, node: &NodeId, refusal: &str) -> ClusterProblem {
    problem.node(node).why(formatting::clause(refusal, WHY_CHARS)).next(format!(
        "repair that on {node}, and the change goes on; or undo it with `crm apply --rollback`"
    ))
}

/// Whether all groups and services that a problem is about are in maintenance. The outage of a
/// group that the maintenance has interrupted is not intended.
pub(super) fn is_in_maintenance(problem: &ClusterProblem, status: &Status) -> bool {
    let is_excused = |id: &GroupId| status.in_maintenance(id) && !status.interrupted.contains(id);
    match problem.kind.service() {
        Some(service) => is_excused(&GroupId::new(service.as_str())),
        None if matches!(problem.kind, ProblemKind::NoQuorum { .. }) => false,
        None => !problem.groups.is_empty() && problem.groups.iter().all(is_excused),
    }
}

/// Whether it only says that a node is away for `crm reboot`, or has yet to catch up. The run began
/// with full redundancy, and fails with an alert of its own unless that returns in time.
pub(super) fn is_caused_by_reboot(problem: &ClusterProblem, status: &Status) -> bool {
    let run = status.reboot.as_ref().filter(|run| !run.has_ended());
    let Some(away) = run.and_then(|run| run.node().or(run.rebooted.last())) else { return false };
    match &problem.kind {
        ProblemKind::NodeLeft(node)
        | ProblemKind::NodeUnseen(node)
        | ProblemKind::NodeJoining(node)
        | ProblemKind::NodeNotVoting(node)
        | ProblemKind::AlertServiceStopped(node)
        | ProblemKind::StandbyBehind { node, .. }
        | ProblemKind::ServiceCheck { node, .. }
        | ProblemKind::NotReady { node, .. }
        | ProblemKind::Warning(Warning::LinkDown { node, .. }) => node == away,
        ProblemKind::ServiceUnhealthy { nodes, .. }
        | ProblemKind::NodeCheckUnknown { nodes, .. } => nodes.iter().all(|node| node == away),
        ProblemKind::NoOtherNode(_) => true,
        ProblemKind::NoStandby { service } => {
            let services = status.services.iter().filter(|it| it.id == *service);
            services.filter_map(|it| it.managed.as_ref()).any(|it| it.nodes.contains(away))
        }
        // The absence of another node does not degrade an address, a server or the owner's disk.
        ProblemKind::GroupDegraded { group, node, resource, .. } => {
            let groups = status.groups.iter().filter(|it| it.id == *group);
            let groups = groups.filter(|it| it.data.get(node).is_none_or(|own| !own.incomplete));
            let mut resources = groups.flat_map(|it| &it.resources);
            resources.any(|it| it.id == *resource && it.agent == "drbd")
        }
        _ => false,
    }
}
