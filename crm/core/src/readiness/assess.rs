//! Turns the nodes' reports into the readiness of each node for each group.

use super::{NodeFindings, Readiness, ReadinessFault};
use crate::consensus::record::Record;
use crate::model::{Cluster, Group};
use crate::node::Node;
use crate::protocol::data_report::FindingLevel;
use crate::protocol::packet::{GroupPhase, Report};
use crate::rules::Rules;
use crate::status::Status;
use crate::types::id::{GroupId, NodeId};
use std::collections::BTreeMap;

impl<R: Rules> Node<R> {
    /// Why this node could not take the group over, by its own checks.
    #[must_use]
    pub fn unready_here(&self, group: &GroupId) -> Option<&ReadinessFault> {
        let report = self.readiness.report.as_ref()?;
        let of_group = report.groups.get(group).into_iter().flat_map(|found| &found.faults);
        report.node.faults.iter().chain(of_group).next()
    }

    /// The readiness of each reachable node that may run the group and does not own it.
    pub(crate) fn readiness_for(
        &self,
        group: &Group,
        owner: Option<&NodeId>,
    ) -> BTreeMap<NodeId, Readiness> {
        if self.readiness.report.is_none() {
            return BTreeMap::new();
        }
        let nodes = self.config.iter().flat_map(|cluster| &cluster.nodes).map(|node| &node.id);
        let nodes = nodes.filter(|node| Some(*node) != owner && self.is_reachable(node));
        let assessed = nodes.filter_map(|node| {
            let report = self.last_report(node);
            let readiness = report.map_or(Readiness::Pending, |it| assess(it, &group.id));
            // A node that may not run the group can still have a copy of it.
            let has_copy =
                readiness.faults().iter().any(|it| matches!(it, ReadinessFault::SecondCopy { .. }));
            (group.may_run_on(node) || has_copy).then(|| (node.clone(), readiness))
        });
        assessed.collect()
    }

    /// For placement: the nodes that are not known to be ready.
    pub(crate) fn unready_nodes(
        &self,
        cluster: &Cluster,
        record: &Record,
    ) -> BTreeMap<GroupId, BTreeMap<NodeId, Readiness>> {
        let groups = cluster.groups.iter().filter_map(|group| {
            let mut nodes = self.readiness_for(group, record.owner(&group.id));
            nodes.retain(|_, readiness| !readiness.is_ready());
            (!nodes.is_empty()).then(|| (group.id.clone(), nodes))
        });
        groups.collect()
    }

    /// The findings of each reachable node about itself and its links.
    pub(crate) fn node_findings(&self) -> BTreeMap<NodeId, NodeFindings> {
        let nodes = self.peers.keys().chain([&self.id]).filter(|node| self.is_reachable(node));
        let findings = nodes.filter_map(|node| {
            Some((node.clone(), self.last_report(node)?.readiness.as_ref()?.node.clone()))
        });
        findings.collect()
    }

    /// Adds this node's own findings to the coordinator's status. A coordinator of an older release
    /// passes on no results, which must not look as if all nodes were ready.
    pub(crate) fn merge_readiness(&self, status: &mut Status) {
        let Some(own) = &self.readiness.report else { return };
        if status.readiness.is_empty() {
            for group in &mut status.groups {
                let nodes = group.verdicts.iter().map(|verdict| &verdict.node);
                let others = nodes.filter(|node| Some(*node) != group.owner.as_ref());
                group.readiness = others.map(|it| (it.clone(), Readiness::Unsupported)).collect();
            }
        }
        status.readiness.insert(self.id.clone(), own.node.clone());
    }

    pub(crate) fn is_reachable(&self, node: &NodeId) -> bool {
        *node == self.id || self.peers.get(node).is_some_and(|peer| peer.alive)
    }

    /// Only the coordinator is sent reports. What another node still has of them is outdated.
    pub(crate) fn last_report(&self, node: &NodeId) -> Option<&Report> {
        if *node == self.id {
            return Some(&self.local.report);
        }
        let epoch = self.coordinating()?.epoch;
        self.peers.get(node)?.report.as_ref().filter(|report| report.obeyed.epoch == epoch)
    }
}

fn assess(report: &Report, group: &GroupId) -> Readiness {
    let Some(checks) = &report.readiness else { return Readiness::Unsupported };
    let findings = checks.groups.get(group);
    let mut faults = checks.node.faults.clone();
    faults.extend(findings.iter().flat_map(|found| found.faults.clone()));
    let data = report.groups.get(group).and_then(|state| state.data.as_ref());
    let unfit =
        data.iter().flat_map(|data| &data.findings).filter(|it| it.level == FindingLevel::Unfit);
    faults.extend(unfit.map(|it| ReadinessFault::Invalid {
        resource: it.resource.clone(),
        reason: it.text.clone(),
    }));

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
