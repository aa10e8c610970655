//! What every step of a plan reads: the cluster as the coordinator sees it, and the nodes' reports.

use crate::consensus::View;
use crate::data::data_report::DataReport;
use crate::data::packet::{GroupReport, Report};
use crate::data::replication::CopyReport;
use crate::local_groups::LocalGroups;
use crate::model::{Cluster, Service};
use crate::types::id::{GroupId, NodeId};
use crate::types::time::Time;
use crm_collections::SortedMap;

#[derive(Clone, Copy)]
pub(crate) struct Scene<'a> {
    pub(crate) view: View<'a>,
    pub(crate) local: &'a LocalGroups,
    /// The configuration of the record that is being planned.
    pub(crate) cluster: &'a Cluster,
}

impl<'a> Scene<'a> {
    pub(crate) fn now(self) -> Time {
        self.view.env.now
    }

    pub(crate) fn is_reachable(self, node: &NodeId) -> bool {
        self.view.members.is_reachable(self.view.env, node)
    }

    /// The newest report of every node, even if it was sent to an earlier coordinator.
    pub(crate) fn reports(self) -> SortedMap<&'a NodeId, &'a Report> {
        self.local.reports(self.view)
    }

    /// The same for one node.
    pub(crate) fn report_of(self, node: &NodeId) -> Option<&'a Report> {
        self.local.report_of(self.view, node)
    }

    /// The node's newest report, if it was made during this coordinator's term.
    pub(crate) fn last_report(self, node: &NodeId) -> Option<&'a Report> {
        self.local.last_report(self.view, node)
    }

    /// The part of that report about one group.
    pub(crate) fn group_on(self, node: &NodeId, group: &GroupId) -> Option<&'a GroupReport> {
        self.last_report(node)?.groups.get(group)
    }

    /// The part of that report about the group's replicated data.
    pub(crate) fn data_of(self, node: &NodeId, group: &GroupId) -> Option<&'a DataReport> {
        self.local.data_of(self.view, node, group)
    }

    /// A reachable node's report about its copy of a managed service.
    pub(crate) fn copy_on(self, service: &Service, node: &NodeId) -> Option<&'a CopyReport> {
        self.local.copy_on(self.view, service, node)
    }
}
