//! Two machines under one node's name, and links that work in one direction only.

use super::{ClusterProblem, ProblemKind};
use crate::formatting::lasting;
use crm_core::data::status::{DaemonInstance, Duplicate, OneWayLink, Status};
use std::time::Duration;

pub(super) fn problems(status: &Status) -> Vec<ClusterProblem> {
    let duplicates = status.duplicates.iter().map(|found| duplicate(found, status));
    duplicates.chain(status.one_way_links.iter().map(one_way)).collect()
}

/// Whether this status was made by the second machine under a node's name.
pub(super) fn is_a_duplicate(status: &Status) -> bool {
    status.duplicates.iter().any(|found| found.second.incarnation == status.incarnation)
}

fn duplicate(found: &Duplicate, status: &Status) -> ClusterProblem {
    let (node, second) = (&found.node, instance(&found.second));
    let is_local = found.second.incarnation == status.incarnation;
    let duplicate =
        ClusterProblem::new(ProblemKind::DuplicateNode { node: node.clone(), is_local });
    let problem = match &found.first {
        Some(first) if is_local => duplicate
            .why(format!(
                "the cluster uses {}. This is {second}, so it runs no groups and does not vote",
                instance(first)
            ))
            .next(
                "if this is a clone or a restored backup, `systemctl disable --now crmd` \
                 here. If it replaces the other machine, switch that one off",
            ),
        Some(first) => duplicate
            .why(format!("the cluster uses {}, and ignores {second}", instance(first)))
            .next(
                "stop `crmd` on the clone or restored backup; `crm status` on each machine shows \
                 which one it is. For a replacement, switch the old machine off",
            ),
        None => ClusterProblem::new(ProblemKind::ReplacementWaits(node.clone()))
            .why(format!(
                "the old machine is silent, but may still be running, so the cluster \
                 ignores {second}"
            ))
            .next(format!(
                "only if the old machine is off for good: `crm confirm-dead {node}`, \
                 which lets the new one join"
            )),
    };
    problem.node(node)
}

fn instance(instance: &DaemonInstance) -> String {
    let uptime = instance.uptime.map(|span| lasting(Duration::from_micros(span.as_micros())));
    let uptime = uptime.map(|uptime| format!(" that has been up for {uptime}")).unwrap_or_default();
    format!("the machine{uptime} (daemon instance {})", instance.incarnation)
}

fn one_way(found: &OneWayLink) -> ClusterProblem {
    let OneWayLink { from, to, link, port } = found;
    ClusterProblem::new(ProblemKind::OneWayLink { from: from.clone(), to: to.clone(), link: *link })
        .node(to)
        .why(format!("{to} does not receive the heartbeats of {from}, while its own arrive"))
        .next(format!(
            "check the firewall on {to}, which must let UDP port {port} in, then the outgoing \
             rules on {from} and any firewall between the two"
        ))
}
