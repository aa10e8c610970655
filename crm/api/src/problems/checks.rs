//! Health checks that fail or cannot be run, while what they check is left running.

use super::{ClusterProblem, ProblemKind, WHY_CHARS};
use crate::formatting::clause;
use crate::served::runs;
use crm_core::data::checks::{CheckFault, Health};
use crm_core::data::status::{GroupStatus, Status};

pub(super) fn problems(status: &Status) -> Vec<ClusterProblem> {
    let mut all = Vec::from_iter(status.groups.iter().filter_map(|group| of_group(group, status)));
    for service in &status.services {
        for (node, answer) in &service.answers {
            let Some(verdict) = &answer.check else { continue };
            let kind =
                ProblemKind::ServiceCheck { service: service.id.clone(), node: node.clone() };
            let problem = ClusterProblem::new(kind).node(node);
            let next = format!("repair the server or its check on {node}");
            all.push(problem.why(format!("it {}", clause(verdict, WHY_CHARS))).next(next));
        }
    }
    all
}

fn of_group(status: &GroupStatus, cluster: &Status) -> Option<ClusterProblem> {
    let CheckFault { resource, health } = status.check_fault.clone()?;
    let (group, node) = (status.id.clone(), status.owner.clone()?);
    // A group that does not count as running is a problem already.
    if !runs(status, cluster) {
        return None;
    }
    let problem = match health {
        Health::Failing(failure) => {
            let why = clause(&failure.to_string(), WHY_CHARS);
            let next = format!("repair {resource} on {node}, or `crm restart {group}`");
            let kind = ProblemKind::CheckFailing { group, node: node.clone(), resource, failure };
            ClusterProblem::new(kind).why(why).next(next)
        }
        Health::Unknown { reason } => {
            let next = format!("repair the check on {node}; until then a hang goes unnoticed");
            let kind = ProblemKind::CheckUnknown { group, node: node.clone(), resource };
            ClusterProblem::new(kind).why(clause(&reason, WHY_CHARS)).next(next)
        }
        Health::Pending | Health::Passing => return None,
    };
    Some(ClusterProblem { groups: vec![status.id.clone()], ..problem.node(&node) })
}
