//! What follows from the loss of a node: its groups' outages, their missing standbys, its links.

use super::advice::find_node;
use super::{ClusterProblem, ProblemInput, ProblemKind, quorum};
use crate::served::is_silent;
use crm_core::data::readiness::ReadinessFault;
use crm_core::data::served::database;
use crm_core::data::status::event::LinkFault;
use crm_core::data::status::{GroupStatus, Warning};
use crm_core::types::id::NodeId;

impl ClusterProblem {
    /// Whether this problem is to be expected while the node is away, or catches up after that.
    #[must_use]
    pub fn is_explained_by(&self, node: &NodeId, seen: ProblemInput<'_>) -> bool {
        use ProblemKind as Kind;
        let (status, background) = (seen.status, seen.background);
        let is_away = find_node(status, node).is_some_and(is_silent);
        let needs_reboot = status.readiness.get(node).is_some_and(|findings| {
            findings.faults.iter().any(|it| matches!(it, ReadinessFault::NeedsReboot { .. }))
        });
        let groups = || status.groups.iter().filter(|group| self.groups.contains(&group.id));
        let all_groups = |holds: &dyn Fn(&GroupStatus) -> bool| groups().all(holds);
        let lacks_copy = |group: &GroupStatus| {
            let shares_data = group.data.values().any(|it| it.peers.contains_key(node));
            let is_leaving = needs_reboot && group.owner.as_ref() == Some(node);
            (is_away || needs_reboot) && shares_data
                || is_leaving
                || group.stale_marks.contains_key(node)
        };

        let has_server = |service: &str| {
            let found = status.services.iter().find(|it| it.id.as_str() == service);
            found
                .and_then(|it| it.managed.as_ref())
                .is_some_and(|managed| managed.nodes.contains(node))
        };

        match &self.kind {
            Kind::NoQuorum { .. } if quorum::is_own_fault(seen) => {
                status.node.as_ref() == Some(node)
            }
            Kind::NoQuorum { .. } => is_away,
            Kind::GroupFrozen(_) => all_groups(&|group| {
                let has_replica = has_server(database(&group.id, group.follows.as_ref()));
                is_away && (has_replica || lacks_copy(group))
            }),
            Kind::GroupMaybeDown(_)
            | Kind::GroupDown(_)
            | Kind::GroupStopping(_)
            | Kind::GroupStarting(_)
            | Kind::GroupUnknown(_) => {
                let ran_there = |group: &GroupStatus| {
                    (is_away || needs_reboot) && group.owner.as_ref() == Some(node)
                        || background.interrupted_on.get(&group.id) == Some(node)
                };
                // The history may already have the start of some of them.
                groups().any(ran_there)
                    && all_groups(&|it| !background.failing.contains_key(&it.id))
            }
            Kind::GroupRecovered { .. } => all_groups(&|group| {
                background.recovered.get(&group.id).is_some_and(|it| it.from.as_ref() == Some(node))
            }),
            Kind::NoOtherNode(_) => all_groups(&|group| {
                group.verdicts.iter().any(|it| it.node == *node && !it.possible)
            }),
            Kind::GroupDegraded { resource, .. } => all_groups(&|group| {
                let mut resources = group.resources.iter();
                lacks_copy(group) && resources.any(|it| it.id == *resource && it.agent == "drbd")
            }),
            Kind::Resyncing { .. } => all_groups(&lacks_copy),
            Kind::NotReady { node: other, .. } => other == node && all_groups(&lacks_copy),
            Kind::NoPrimary { service }
            | Kind::CommitsWait { service }
            | Kind::NoStandby { service } => has_server(service.as_str()),
            // A direct cable loses its carrier with the power at its other end.
            Kind::LinkFault { fault: LinkFault::NoCarrier { .. }, .. } => is_away,
            Kind::OneWayLink { from, to, .. } => from == node || to == node,
            Kind::ServiceUnhealthy { nodes, .. } | Kind::NodeCheckUnknown { nodes, .. } => {
                nodes.iter().all(|it| it == node)
            }
            Kind::StandbyBehind { node: other, .. }
            | Kind::ReadinessUnknown { node: other, .. }
            | Kind::DeviceFailed { node: other, .. }
            | Kind::WatchdogNotInEffect { node: other }
            | Kind::AlertServiceStopped(other)
            | Kind::Warning(
                Warning::LinkDown { node: other, .. } | Warning::FencingFailed { node: other, .. },
            ) => other == node,
            _ => false,
        }
    }
}

pub(super) fn mark(all: &mut [ClusterProblem], seen: ProblemInput<'_>) {
    let absent = Vec::from_iter(all.iter().filter_map(|it| it.kind.absent_node().cloned()));
    for problem in all {
        let cause = absent.iter().find(|node| problem.is_explained_by(node, seen));
        problem.follows_from = cause.cloned();
    }
}

/// The order for a reader: a lost node comes first, with all that follows from it. Only a graver
/// problem with another cause stands above it.
#[must_use]
pub fn by_cause(problems: &[ClusterProblem]) -> Vec<ClusterProblem> {
    let node = |it: &ClusterProblem| it.follows_from.as_ref().or(it.kind.absent_node()).cloned();
    let mut ordered = problems.to_vec();
    ordered.sort_by_cached_key(|problem| {
        let cause = node(problem);
        let related = problems.iter().filter(|other| cause.is_some() && node(other) == cause);
        let worst = related.map(|other| other.gravity).min().unwrap_or(problem.gravity);
        (worst, cause.is_none(), cause, problem.follows_from.is_some())
    });
    ordered
}
