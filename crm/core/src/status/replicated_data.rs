//! The nodes' reports about a group's replicated data, as the status shows them.

use super::Snapshot;
use crate::data::data_report::{DataFinding, DataReport, FindingLevel};
use crate::model::Group;
use crate::types::id::NodeId;
use crm_collections::SortedMap;

impl Snapshot<'_> {
    /// The settings are replaced by a finding for those that differ from the first node's.
    pub(super) fn data_status(&self, group: &Group) -> SortedMap<NodeId, DataReport> {
        let nodes =
            self.view.env.config.iter().flat_map(|cluster| &cluster.nodes).map(|node| &node.id);
        let reports: Vec<(&NodeId, &DataReport)> = nodes
            .filter(|node| {
                self.view.members.is_reachable(self.view.env, node) && group.may_run_on(node)
            })
            .filter_map(|node| Some((node, self.local.data_of(self.view, node, &group.id)?)))
            .collect();
        let first = reports.iter().find(|(_, report)| !report.settings.is_empty());

        let shown = reports.iter().map(|(node, report)| {
            let mut shown =
                DataReport { settings: SortedMap::new(), answers: None, ..(*report).clone() };
            shown.findings.extend(first.into_iter().flat_map(|first| differences(report, *first)));
            ((*node).clone(), shown)
        });
        shown.collect()
    }
}

fn differences(own: &DataReport, (node, other): (&NodeId, &DataReport)) -> Vec<DataFinding> {
    let findings = own.settings.iter().filter_map(|(resource, own)| {
        let other = other.settings.get(resource)?;
        // Another release of the agent may report other settings.
        let differing =
            own.iter().filter(|(name, value)| other.get(*name).is_some_and(|it| it != *value));
        let names: Vec<&str> = differing.map(|(name, _)| name.as_str()).collect();
        (!names.is_empty()).then(|| DataFinding {
            resource: resource.clone(),
            level: FindingLevel::Risk,
            text: format!(
                "its configuration differs from that on {node} in {}; use the same file on all \
                 nodes",
                names.join(", ")
            ),
        })
    });
    findings.collect()
}
