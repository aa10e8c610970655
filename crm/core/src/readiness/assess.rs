//! Turns the nodes' reports into the readiness of each node for each group.

use super::schedule::ReadinessChecks;
use crate::consensus::View;
use crate::data::data_report::FindingLevel;
use crate::data::packet::{GroupPhase, Report};
use crate::data::readiness::{NodeFindings, Readiness, ReadinessFault};
use crate::data::record::Record;
use crate::data::status::Status;
use crate::env::Env;
use crate::local_groups::LocalGroups;
use crate::model::{Cluster, Group};
use crate::types::id::{GroupId, NodeId};
use crm_collections::SortedMap;

impl ReadinessChecks {
    /// The readiness of each reachable node that may run the group and does not own it.
    pub(crate) fn readiness_for(
        &self,
        view: View<'_>,
        local: &LocalGroups,
        group: &Group,
        owner: Option<&NodeId>,
    ) -> SortedMap<NodeId, Readiness> {
        if self.report.is_none() {
            return SortedMap::new();
        }
        let nodes = view.env.config.iter().flat_map(|cluster| &cluster.nodes).map(|node| &node.id);
        let nodes =
            nodes.filter(|node| Some(*node) != owner && view.members.is_reachable(view.env, node));
        // A fenced node counts as reachable until its dead time is over, but its report is obsolete.
        let is_off =
            |node: &NodeId| view.peers().get(node).is_some_and(|it| it.late && it.is_proved_dead());
        let assessed = nodes.filter(|node| !is_off(node)).filter_map(|node| {
            let report = local.last_report(view, node);
            let readiness = report.map_or(Readiness::Pending, |it| assess(it, &group.id));
            // A node that may not run the group can still have a copy of it.
            let has_copy = readiness.faults().iter().any(ReadinessFault::is_second_copy);
            (group.may_run_on(node) || has_copy).then(|| (node.clone(), readiness))
        });
        assessed.collect()
    }

    /// For placement: the nodes that are not known to be ready.
    pub(crate) fn unready_nodes(
        &self,
        view: View<'_>,
        local: &LocalGroups,
        cluster: &Cluster,
        record: &Record,
    ) -> SortedMap<GroupId, SortedMap<NodeId, Readiness>> {
        let groups = cluster.groups.iter().filter_map(|group| {
            let mut nodes = self.readiness_for(view, local, group, record.owner(&group.id));
            nodes.retain(|_, readiness| !readiness.is_ready());
            (!nodes.is_empty()).then(|| (group.id.clone(), nodes))
        });
        groups.collect()
    }

    /// Adds this node's own findings to the coordinator's status.
    pub(crate) fn merge_readiness(&self, env: &Env, status: &mut Status) {
        let Some(own) = &self.report else { return };
        status.readiness.insert(env.id.clone(), own.node.clone());
    }
}

/// The findings of each reachable node about itself and its links.
pub(crate) fn node_findings(
    view: View<'_>,
    local: &LocalGroups,
) -> SortedMap<NodeId, NodeFindings> {
    let nodes = view
        .peers()
        .keys()
        .chain([&view.env.id])
        .filter(|node| view.members.is_reachable(view.env, node));
    let findings = nodes.filter_map(|node| {
        Some((node.clone(), local.last_report(view, node)?.readiness.as_ref()?.node.clone()))
    });
    findings.collect()
}

/// What the agents have found wrong with the node's copy of the group's data.
pub(super) fn data_faults(report: &Report, group: &GroupId) -> Vec<ReadinessFault> {
    let data = report.groups.get(group).and_then(|state| state.data.as_ref());
    let unfit =
        data.iter().flat_map(|data| &data.findings).filter(|it| it.level == FindingLevel::Unfit);
    let faults = unfit.map(|it| ReadinessFault::Invalid {
        resource: it.resource.clone(),
        reason: it.text.clone(),
    });
    faults.collect()
}

fn assess(report: &Report, group: &GroupId) -> Readiness {
    let Some(checks) = &report.readiness else { return Readiness::Unsupported };
    let findings = checks.groups.get(group);
    let mut faults = checks.node.faults.clone();
    faults.extend(findings.iter().flat_map(|found| found.faults.clone()));
    faults.extend(data_faults(report, group));

    let phase = report.groups.get(group).map_or(GroupPhase::Unknown, |state| state.phase);
    let is_reported = faults.iter().any(|it| matches!(it, ReadinessFault::SecondCopy { .. }));
    if !phase.is_stopped() && phase != GroupPhase::Unknown && !is_reported {
        faults.push(ReadinessFault::SecondCopy { resource: None });
    }
    let is_complete = checks.node_checked && phase.is_stopped();
    match findings {
        _ if !faults.is_empty() => Readiness::NotReady { faults },
        Some(found) if is_complete => Readiness::Ready { unverified: found.unverified.clone() },
        _ => Readiness::Pending,
    }
}
