//! I11: nodes that could not take a group over, and nodes of which that is not known.

use super::{ClusterProblem, ProblemKind};
use crm_collections::SortedSet;
use crm_core::data::readiness::{LinkFinding, Readiness, ReadinessFault};
use crm_core::data::status::{GroupStatus, NodeState, Obstacle, Status};
use crm_core::types::id::{GroupId, NodeId};

pub(super) fn problems(status: &Status) -> Vec<ClusterProblem> {
    // Groups with the same finding on the same node share a line. `None`: it has no result.
    let mut lines: Vec<(&NodeId, Option<&ReadinessFault>, Vec<GroupId>)> = Vec::new();
    for group in &status.groups {
        for (node, readiness) in &group.readiness {
            let counts = is_successor(group, node, status);
            let is_unknown = matches!(readiness, Readiness::Pending | Readiness::Unsupported);
            let faults = readiness.faults().iter();
            let faults = faults.filter(|it| counts || it.is_second_copy());
            for fault in faults.map(Some).chain((counts && is_unknown).then_some(None)) {
                match lines.iter_mut().find(|line| (line.0, line.1) == (node, fault)) {
                    Some((.., groups)) => groups.push(group.id.clone()),
                    None => lines.push((node, fault, vec![group.id.clone()])),
                }
            }
        }
    }
    let mut all = Vec::new();
    for (node, findings) in &status.readiness {
        let is_new = |fault: &&ReadinessFault| {
            lines.iter().all(|line| (line.0, line.1) != (node, Some(*fault)))
        };
        all.extend(findings.faults.iter().filter(is_new).map(|fault| {
            let kind = ProblemKind::NodeUnfit { node: node.clone(), fault: fault.clone() };
            ClusterProblem::new(kind).node(node).why(fault.to_string()).next(repair(node, fault))
        }));
    }
    all.extend(lines.into_iter().map(|(node, fault, groups)| ClusterProblem {
        groups: groups.clone(),
        ..line(node, fault, groups, status).node(node)
    }));
    all.extend(setup_faults(status));
    all.extend(links(status));
    all
}

fn setup_faults(status: &Status) -> Vec<ClusterProblem> {
    let mut all = Vec::new();
    for (node, findings) in &status.readiness {
        for fault in &findings.setup {
            let group = fault.resource.as_ref().map(|(group, _)| group.clone());
            let groups = Vec::from_iter(group.clone());
            let kind = ProblemKind::SetupFault {
                node: node.clone(),
                group,
                finding: fault.reason.clone(),
            };
            let problem = ClusterProblem::new(kind)
                .node(node)
                .why(&fault.reason)
                .next(format!("on {node}: {}", fault.help));
            all.push(ClusterProblem { groups, ..problem });
        }
    }
    all
}

/// Whether the group would go to this node, now or when the roles change. Other problems cover the
/// nodes that placement excludes.
#[must_use]
pub fn is_successor(group: &GroupStatus, node: &NodeId, status: &Status) -> bool {
    let is_online = status.nodes.iter().any(|it| it.id == *node && it.state == NodeState::Online);
    let verdict = group.verdicts.iter().find(|verdict| verdict.node == *node);
    let exclusion = verdict.and_then(|verdict| verdict.exclusion.as_ref());
    is_online
        && status.quorum
        && !status.cluster_stopped
        && !group.stopped_by_operator
        && exclusion.is_none_or(|it| matches!(it.obstacle, Obstacle::OtherRole { .. }))
}

fn line(
    id: &NodeId,
    fault: Option<&ReadinessFault>,
    groups: Vec<GroupId>,
    status: &Status,
) -> ClusterProblem {
    let node = id.clone();
    match fault {
        None => {
            let kind = ProblemKind::ReadinessUnknown { groups, node, older_release: false };
            ClusterProblem::new(kind).why("its readiness checks are under way")
        }
        Some(fault @ ReadinessFault::SecondCopy { resource }) => {
            let is_lost = status.nodes.iter().any(|it| it.id == *id && it.state == NodeState::Lost);
            let is_former_owner = status.groups.iter().any(|group| {
                groups.contains(&group.id)
                    && group.takeover.is_some()
                    && group.stale_marks.contains_key(id)
            });
            let why = match is_former_owner {
                true => {
                    "another node has taken over (`early_takeover`), and this old copy is harmless \
                     because its writes are blocked"
                }
                false => "the cluster did not start it there",
            };
            let next = match status.maintenance {
                _ if is_lost => format!(
                    "bring {id} back. Only if it is dead: cut its power, then \
                     `crm confirm-dead {id}`"
                ),
                None if is_former_owner => format!("wait until the watchdog has reset {id}"),
                Some(_) if is_former_owner => format!("reboot {id}, unless its watchdog resets it"),
                Some(_) => format!("stop it on {id}, or `crm maintenance off` does"),
                None => repair(id, fault),
            };
            let kind = ProblemKind::SecondCopy { groups, node, resource: resource.clone() };
            ClusterProblem::new(kind).why(why).next(next)
        }
        Some(fault @ ReadinessFault::DiskMounted { resource, .. }) => {
            let kind = ProblemKind::SecondCopy { groups, node, resource: Some(resource.clone()) };
            ClusterProblem::new(kind).why(fault.to_string()).next(repair(id, fault))
        }
        Some(fault) => {
            ClusterProblem::new(ProblemKind::NotReady { groups, node, fault: fault.clone() })
                .why(fault.to_string())
                .next(repair(id, fault))
        }
    }
}

fn repair(node: &NodeId, fault: &ReadinessFault) -> String {
    match fault {
        ReadinessFault::Overdue => format!("look for a hanging disk or agent on {node}"),
        ReadinessFault::AgentMissing { .. } => format!("install the agent on {node}"),
        ReadinessFault::Invalid { .. } => format!("repair that on {node}"),
        ReadinessFault::SecondCopy { .. } => {
            format!("if this lasts, stop it by hand on {node}; find out what started it")
        }
        ReadinessFault::DiskMounted { writable: false, .. } => {
            format!("unmount it on {node}, which cannot take over until then")
        }
        ReadinessFault::DiskMounted { writable: true, .. } => format!(
            "unmount it on {node}; no node can take over until then. Two mounts may have damaged the filesystem, so plan an fsck"
        ),
        ReadinessFault::FileDiffers { .. } => {
            "copy the right version to the other nodes".to_owned()
        }
        ReadinessFault::FileUnreadable { node, .. } => {
            format!("install its package on {node}, or copy the right version to the other nodes")
        }
        ReadinessFault::NotWritable { .. } => {
            format!("free space or repair the disk on {node}; `df` and `dmesg` there show which")
        }
        ReadinessFault::LinkAddressMissing { .. } => format!("`ip address` on {node}"),
        ReadinessFault::NeedsReboot { .. } => {
            format!("reboot {node}; its kernel may panic, so it takes no group until then")
        }
    }
}

/// Both ends of a link may report the same.
fn links(status: &Status) -> Vec<ClusterProblem> {
    let findings: SortedSet<&LinkFinding> =
        status.readiness.values().flat_map(|findings| &findings.links).collect();
    let mut skewed = SortedSet::new();
    let problems = findings.into_iter().cloned().filter_map(|finding| match finding {
        LinkFinding::LargeDatagramsLost { from, to, link } => Some(
            ClusterProblem::new(ProblemKind::LargeDatagramsLost { from, to: to.clone(), link })
                .node(&to)
                .why("heartbeats pass, but changes and takeovers need datagrams of 1200 bytes")
                .next("check the MTU and the firewalls on that path"),
        ),
        LinkFinding::ClockSkew { ahead, behind, by } => {
            let seconds = by.as_millis() / 1000;
            skewed.insert((ahead.clone(), behind.clone())).then(|| {
                ClusterProblem::new(ProblemKind::ClockSkew { ahead, behind, seconds })
                    .why("the cluster does not depend on it, but logs, certificates and databases do")
                    .next("`timedatectl` on both")
            })
        }
    });
    problems.collect()
}
