//! Looks up the reports of all nodes: this node's own, and those that its peers have sent.

use super::LocalGroups;
use crate::consensus::View;
use crate::data::data_report::DataReport;
use crate::data::packet::Report;
use crate::data::replication::CopyReport;
use crate::model::Service;
use crate::types::id::{GroupId, NodeId};
use crm_collections::SortedMap;

impl LocalGroups {
    /// Newest report of every member, this node's own included.
    pub(crate) fn reports<'a>(&'a self, view: View<'a>) -> SortedMap<&'a NodeId, &'a Report> {
        let mut reports: SortedMap<&NodeId, &Report> = view
            .peers()
            .iter()
            .filter_map(|(name, peer)| peer.report.as_ref().map(|report| (name, report)))
            .collect();
        reports.insert(&view.env.id, &self.report);
        reports
    }

    pub(crate) fn report_of<'a>(&'a self, view: View<'a>, name: &NodeId) -> Option<&'a Report> {
        if *name == view.env.id {
            return Some(&self.report);
        }
        view.peers().get(name).and_then(|peer| peer.report.as_ref())
    }

    /// The last report of a node. Only the coordinator receives reports, so those that another node
    /// still holds are outdated.
    pub(crate) fn last_report<'a>(&'a self, view: View<'a>, node: &NodeId) -> Option<&'a Report> {
        if *node == view.env.id {
            return Some(&self.report);
        }
        let epoch = view.coordinating()?.epoch;
        view.peers().get(node)?.report.as_ref().filter(|report| report.applied.epoch == epoch)
    }

    pub(crate) fn data_of<'a>(
        &'a self,
        view: View<'a>,
        node: &NodeId,
        group: &GroupId,
    ) -> Option<&'a DataReport> {
        self.last_report(view, node)?.groups.get(group)?.data.as_deref()
    }

    /// Whether a complete copy is left if `node` is marked. An owner that has lost a disk may have
    /// acknowledged writes that only `node` has, and the mark would make the owner's copy the
    /// newest.
    pub(crate) fn has_another_copy(
        &self,
        view: View<'_>,
        group: &GroupId,
        owner: &NodeId,
        node: &NodeId,
    ) -> bool {
        let Some(data) = self.data_of(view, owner, group).filter(|it| it.incomplete) else {
            return true;
        };
        let mut others = data.peers.keys().filter(|it| *it != node && data.is_current(it));
        others.any(|other| self.data_of(view, other, group).is_some_and(|it| !it.incomplete))
    }

    /// The last report of a reachable node about its copy.
    pub(crate) fn copy_on<'a>(
        &'a self,
        view: View<'a>,
        service: &Service,
        node: &NodeId,
    ) -> Option<&'a CopyReport> {
        let heard = view.peers().get(node).filter(|peer| peer.alive);
        let report = if *node == view.env.id { &self.report } else { heard?.report.as_ref()? };
        report.copies.get(&service.id).filter(|_| service.nodes.contains(node))
    }
}
